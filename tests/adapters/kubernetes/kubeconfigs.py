"""Writes the kubeconfig of the test's user, and credential plugins."""

import json
import os
from pathlib import Path

import yaml

from tests.testbeds.kubernetes import kubeconfig

V1 = "client.authentication.k8s.io/v1"


def own_kubeconfig():
    return Path(os.environ["KUBECONFIG"])


def save_kubeconfig(cluster, user, namespace="default", *, name="test", file=None, **keys):
    """`keys` are those of the cluster's entry, with underscores for hyphens."""
    entry = {"server": cluster.server, "certificate-authority-data": cluster.ca_data}
    entry |= {key.replace("_", "-"): value for key, value in keys.items()}
    file = file or own_kubeconfig()
    file.write_text(yaml.safe_dump(kubeconfig(entry, user, namespace, name)))
    return file


def switch_context(cluster, namespace):
    """Add a context for another namespace, and make it the current one."""
    config = {"kubeconfig": own_kubeconfig()}
    options = ("--cluster=test", "--user=test", f"--namespace={namespace}")
    cluster.kubectl("config", "set-context", "other", *options, **config)
    cluster.kubectl("config", "use-context", "other", **config)


class Plugin:
    """A program that prints a credential, and records the environment of each run."""

    def __init__(self, folder, version=V1):
        self.version = version
        self.file = folder / "get-token"
        self.file.write_text('#!/bin/sh\nenv >>"$0.runs"\necho sign-in-hint >&2\nexec cat "$0.json"\n')
        self.file.chmod(0o755)

    def issues(self, **status):
        printed = {"apiVersion": self.version, "kind": "ExecCredential", "status": status}
        self.file.with_suffix(".json").write_text(json.dumps(printed))

    def user(self, **keys):
        return {"exec": {"apiVersion": self.version, "command": str(self.file), **keys}}

    @property
    def log(self):
        runs = self.file.with_suffix(".runs")
        return runs.read_text() if runs.exists() else ""

    @property
    def runs(self):
        return self.log.count("KUBERNETES_EXEC_INFO=")
