"""The real Helm and kubectl, each deploying the same small application."""

import json
import os
import subprocess

from tests.adapters.kubernetes.shop import config_map, deployment
from tests.testbeds.kubernetes import PROGRAMS


def application(version):
    """Return the objects of a version. Every value that the tests change through Remit differs between versions."""
    web = deployment(replicas=version, image=f"web:{version}", env=[{"name": "MODE", "value": f"m{version}"}])
    web["spec"]["paused"] = True  # so that the controllers create no pods
    return [web, config_map(mode=f"m{version}")]


class Kubectl:
    def __init__(self, shop, *options):
        self.shop = shop
        self.options = options

    def apply(self, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.shop.cluster.kubectl("apply", *self.options, "-n", self.shop.namespace, "-f", "-", stdin=text)

    def deploy(self, version):
        self.apply(*application(version))

    def roll_back(self, version):
        self.deploy(version)


class Helm:
    def __init__(self, shop, folder):
        self.shop = shop
        self.chart = folder / "chart"
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text("{apiVersion: v2, name: store, version: 1.0.0}")
        self.revisions = []

    def run(self, *arguments, check=True):
        folder = self.shop.cluster.folder
        environment = {"HOME": str(folder), "KUBECONFIG": str(self.shop.cluster.kubeconfig), "PATH": os.defpath}
        command = [PROGRAMS / "helm", *arguments, "--namespace", self.shop.namespace]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert not (check and done.returncode), done.stderr
        return done

    def apply(self, *objects, check=True):
        (self.chart / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
        return self.run("upgrade", "--install", "store", self.chart, "--disable-openapi-validation", check=check)

    def deploy(self, version):
        self.apply(*application(version))
        self.revisions.append(version)

    def roll_back(self, version):
        self.run("rollback", "store", str(self.revisions.index(version) + 1))
        self.revisions.append(version)


DEPLOYERS = {
    "helm": Helm,
    "kubectl": lambda shop, folder: Kubectl(shop),
    "server-side": lambda shop, folder: Kubectl(shop, "--server-side"),
}


def owners(stored):
    """Return the fields of each manager other than the controllers and the marker of an undone deletion."""
    return {
        (entry["manager"], entry["operation"]): entry["fieldsV1"]
        for entry in stored["metadata"]["managedFields"]
        if not entry["manager"].startswith(("kube-controller-manager", "remit-undo-"))
    }


def assert_deployed(shop, version):
    [web, settings] = application(version)
    wanted = web["spec"]["template"]["spec"]["containers"][0]
    assert (shop.replicas(), shop.container()["image"]) == (version, wanted["image"])
    assert [each for each in shop.container()["env"] if each["name"] == "MODE"] == wanted["env"]
    assert shop.data()["mode"] == settings["data"]["mode"]
