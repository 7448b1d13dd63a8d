"""Compares the fields that the connector's preview names with those that `kubectl diff --server-side` finds.

    python -m tests.testbeds.kubernetes /tmp/cluster &
    python -m tests.adapters.kubernetes.compare_diffs /tmp/cluster FOLDER_OF_MANIFESTS

Each namespaced object in the folder's YAML files is created with kubectl, and then changed in several ways. Remit's
parser reads the changed text, and kubectl reads the same text. The comparison below shares no code with the connector.
It ignores positions in lists.

For 40 objects from 33 files of the repository `kubernetes/examples`, each in four variants, the two agreed in all 160
cases: 81 had the same changed fields, 77 had none, and both refused 2.
"""

import asyncio
import json
import re
import subprocess
import sys
import tempfile
from collections import Counter
from copy import deepcopy
from pathlib import Path

import yaml

from execution.intents.model import Rejected
from tests.adapters.kubernetes.shop import direct
from tests.testbeds.kubernetes import PROGRAMS, Cluster

MAINTAINED = re.compile(r"status\..*|metadata\.(generation|resourceVersion)")


def mappings(value):
    """Yield every mapping inside a value."""
    if isinstance(value, dict):
        yield value
    for child in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from mappings(child)


def change_values(body):
    for each in mappings(body.get("spec")):
        for key in ("replicas", "targetPort", "minAvailable", "maxReplicas"):
            if type(each.get(key)) is int:
                each[key] += 1
        if isinstance(each.get("image"), str):
            each["image"] += "-next"


def add_fields(body):
    body["metadata"]["annotations"] = (body["metadata"].get("annotations") or {}) | {"example.com/note": "new"}
    for each in mappings(body.get("spec")):
        if "image" in each:
            each["env"] = [*(each.get("env") or ()), {"name": "ADDED", "value": "1"}]


def remove_fields(body):
    body["metadata"].pop("labels", None)
    for each in mappings(body.get("spec")):
        for key in ("env", "resources", "ports", "args") if "image" in each else ("replicas", "sessionAffinity"):
            each.pop(key, None)


def change_nothing(body):
    pass


def leaves(value, path=""):
    """Yield the path and value of each field. List items are not told apart, because their positions may shift."""
    if isinstance(value, dict):
        for key, child in value.items():
            yield from leaves(child, f"{path}.{key}".lstrip("."))
    elif isinstance(value, list):
        for child in value:
            yield from leaves(child, path)
    else:
        yield path, json.dumps(value)


def differing(before, after):
    old = Counter(leaves(before))
    new = Counter(leaves(after))
    return {path for path, _ in (old - new) + (new - old) if not MAINTAINED.fullmatch(path)}


def kubectl_fields(cluster, namespace, text):
    """Return the fields that differ between the two files that kubectl compares, or None if it is refused."""
    with tempfile.TemporaryDirectory() as folder:
        copier = Path(folder, "copy")
        copier.write_text(f'#!/bin/sh\ncat "$1"/* > {folder}/live\ncat "$2"/* > {folder}/merged\n')
        copier.chmod(0o700)
        environment = {"KUBECONFIG": str(cluster.kubeconfig), "KUBECTL_EXTERNAL_DIFF": str(copier)}
        environment |= {"HOME": str(cluster.folder), "PATH": "/usr/bin:/bin"}
        options = ["--server-side", "--force-conflicts", "--field-manager=remit", "-n", namespace, "-f", "-"]
        command = [PROGRAMS / "kubectl", "diff", *options]
        if subprocess.run(command, input=text, text=True, env=environment, capture_output=True, check=False).returncode:
            return None
        return differing(*(yaml.safe_load(Path(folder, name).read_text()) for name in ("live", "merged")))


async def remit_fields(tools, text):
    try:
        changes = (await tools.preview("apply", manifest=text)).changes.changes
    except Rejected:
        return None

    def plain(fields):
        for path, value in fields.items():
            path = re.sub(r'\["(.*?)"\]', r".\1", path)
            yield from (leaf for leaf, _ in leaves(value, re.sub(r"\[.*?\]", "", path)))

    return {path for change in changes for fields in (change.before, change.after) for path in plain(fields)}


async def compare(cluster, folder):
    counts = Counter()
    for file in sorted(folder.rglob("*.y*ml")):
        namespace = cluster.new_namespace()
        async with direct(cluster.settings(namespace)) as tools:
            for body in filter(None, yaml.safe_load_all(file.read_text())):
                body["metadata"].pop("namespace", None)
                way = ["--server-side", "--field-manager=remit"] if counts["objects"] % 2 else []
                if cluster.kubectl(
                    "apply", *way, "-n", namespace, "-f", "-", stdin=yaml.dump(body), check=False
                ).returncode:
                    counts["not created"] += 1
                    continue
                counts["objects"] += 1
                for change in (change_values, add_fields, remove_fields, change_nothing):
                    changed = deepcopy(body)
                    change(changed)
                    theirs = kubectl_fields(cluster, namespace, yaml.dump(changed))
                    ours = await remit_fields(tools, yaml.dump(changed))
                    verdict = "both refuse" if theirs is None else "same fields" if theirs else "both find no change"
                    counts[verdict if ours == theirs else "different"] += 1
                    if ours != theirs:
                        print(f"{file.name}, {body['kind']}, {change.__name__}: kubectl {theirs}, Remit {ours}")
        counts["files"] += 1
    print(dict(counts))
    return counts["different"]


if __name__ == "__main__":
    running = Cluster(sys.argv[1])
    with running.admin:
        sys.exit(bool(asyncio.run(compare(running, Path(sys.argv[2])))))
