"""The files in deploy/ agree with the limits and dependencies of the code."""

import json
import re
import subprocess
from importlib import metadata

import pytest
import yaml
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from server.cli.run.shared_server.messages import _proxy_configurations
from server.configuration.team import TeamSection
from server.endpoints.http_guard import REQUEST_S_MAX
from server.endpoints.slow_reads import PROXY_TIMEOUT_S, READ_S_MAX
from tests.repo.tree import ROOT, text
from tests.support.availability import require_service
from tests.testbeds.kubernetes import PROGRAMS


def test_haproxy_outwaits_the_gateways_longest_request():
    limits = dict(re.findall(r"timeout (client|server) (\d+)s", text("deploy/haproxy.cfg")))
    assert min(int(limits["client"]), int(limits["server"])) > REQUEST_S_MAX + READ_S_MAX


def dependencies(name, extras):
    """Return everything that this installed package needs with these extras."""
    found = set()
    for each in map(Requirement, metadata.requires(name) or ()):
        if each.marker is None or any(each.marker.evaluate({"extra": extra}) for extra in ("", *extras)):
            found |= {canonicalize_name(each.name), *dependencies(each.name, each.extras)}
    return found


def test_the_images_script_installs_what_every_extra_needs(tmp_path):
    python = tmp_path / "python"  # it makes a virtual environment whose pip installs nothing
    python.write_text('#!/bin/sh\nmkdir -p "$3/bin" && ln -s /bin/true "$3/bin/python"\n')
    python.chmod(0o755)
    script = [ROOT / "deploy/install.sh", tmp_path / "venv"]
    subprocess.run(script, env={"PYTHON": str(python), "PATH": "/usr/bin:/bin"}, check=True)
    [extras] = (tmp_path / "venv").glob("*.lock")
    installed = set(re.findall(r"^([a-z0-9-]+)==", extras.read_text() + text("requirements.lock"), re.MULTILINE))
    assert dependencies("remit", metadata.metadata("remit").get_all("Provides-Extra")) - installed == set()


def render_chart(tmp_path, **values):
    require_service("Helm", (PROGRAMS / "helm").exists())
    given = {"image": "remit", "url": "https://remit.example.org", "operator": "a", "cluster": {"namespaces": ["shop"]}}
    command = [PROGRAMS / "helm", "template", "remit", ROOT / "deploy/chart", "-n", "remit", "-f", "-"]
    options = {"env": {"HOME": str(tmp_path)}, "capture_output": True, "text": True}
    done = subprocess.run(command, input=json.dumps(given | values), check=False, **options)
    return {each["kind"]: each for each in yaml.safe_load_all(done.stdout) if each}, done.stderr


@pytest.mark.services
@pytest.mark.parametrize("has_monitor", [False, True])
def test_the_chart_serves_metrics_only_on_request_and_only_on_the_pods_address(tmp_path, has_monitor):
    default, _ = render_chart(tmp_path)
    assert "Ingress" in default
    assert "metrics" not in json.dumps(default).lower()

    objects, _ = render_chart(tmp_path, metrics={"enabled": True, "podMonitor": has_monitor})
    assert (objects["Service"], objects["Ingress"]) == (default["Service"], default["Ingress"])
    pod = objects["Deployment"]["spec"]["template"]
    [server] = pod["spec"]["containers"]
    assert server["env"][-2:] == [
        {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
        {"name": "REMIT_METRICS_ADDRESS", "value": "$(POD_IP):9464"},
    ]
    assert {"name": "metrics", "containerPort": 9464} in server["ports"]
    assert ("PodMonitor" in objects) is has_monitor
    assert pod["metadata"]["annotations"].get("prometheus.io/port") == (None if has_monitor else "9464")


@pytest.mark.services
def test_the_chart_refuses_metrics_on_the_port_behind_the_ingress(tmp_path):
    objects, error = render_chart(tmp_path, metrics={"enabled": True, "port": 8780})
    assert (objects, "another port" in error) == ({}, True)


def test_every_proxy_waits_as_long_as_the_manual_says():
    assert PROXY_TIMEOUT_S > REQUEST_S_MAX + READ_S_MAX
    nginx = _proxy_configurations(TeamSection(url="https://remit.example.org"))["nginx"]
    for source in (nginx, text("deploy/chart/values.yaml"), text("docs/guides/several-machines.md")):
        assert set(re.findall(r"proxy.read.timeout\D+(\d+)", source)) == {str(PROXY_TIMEOUT_S)}


@pytest.mark.services
def test_the_chart_takes_more_volumes_variables_and_annotations(tmp_path):
    volume = {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}
    mount = {"name": "backups", "mountPath": "/backups"}
    variable, source = {"name": "AWS_REGION", "value": "eu-west-1"}, {"secretRef": {"name": "bucket"}}
    objects, error = render_chart(
        tmp_path,
        extraVolumes=[volume],
        extraVolumeMounts=[mount],
        extraEnv=[variable],
        extraEnvFrom=[source],
        podAnnotations={"example.org/count": 1},
        serviceAccountAnnotations={"example.org/role": "backups"},
    )
    assert error == ""
    pod = objects["Deployment"]["spec"]["template"]
    assert pod["metadata"]["annotations"]["example.org/count"] == "1"
    assert volume in pod["spec"]["volumes"]
    for container in (*pod["spec"]["containers"], *pod["spec"]["initContainers"]):
        assert mount in container["volumeMounts"]
        assert variable in container["env"]
        assert container["envFrom"] == [source]
    assert objects["ServiceAccount"]["metadata"]["annotations"] == {"example.org/role": "backups"}
