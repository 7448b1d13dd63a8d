"""The image runs the commands of the Helm chart and of the one-container Compose file, behind nginx.

The control plane has no nodes, so the tests mount the volumes and start the containers that it asks for.
"""

import json
import os
import re
import sqlite3
import subprocess
from contextlib import closing

import pytest
import yaml

from tests.repo.tree import ROOT, text
from tests.support.sampling import sampled
from tests.support.services import wait_until
from tests.testbeds.image import USER_ID, Container, built_image
from tests.testbeds.kubernetes import PROGRAMS
from tests.testbeds.shared_server import TlsProxy, call

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
DATA = "/var/lib/remit"


@pytest.fixture(scope="module")
def image():
    with built_image() as built:
        yield built


@pytest.fixture
def proxy(tmp_path):
    with TlsProxy(tmp_path).proxying() as running:
        yield running


def helm_install(cluster, namespace, **values):
    given = {"image": "localhost/remit", "url": "https://remit.example.org", "operator": "anna", **values}
    given["cluster"] = {"server": cluster.server, "namespaces": given.pop("namespaces")}
    command = [PROGRAMS / "helm", "upgrade", "--install", "remit", ROOT / "deploy/chart", "-n", namespace, "-f", "-"]
    environment = {"HOME": str(cluster.folder), "KUBECONFIG": str(cluster.kubeconfig), "PATH": os.defpath}
    return subprocess.run(
        command, input=json.dumps(given), env=environment, capture_output=True, text=True, check=False
    )


def volume(folder, files=None):
    """Make a folder with the owner and modes that `fsGroup` gives a volume."""
    folder.mkdir()
    os.chown(folder, 0, USER_ID)
    folder.chmod(0o2775)
    for name, content in (files or {}).items():
        (folder / name).write_text(content)
        (folder / name).chmod(0o440)
    return folder


def issue_token(container, data, system):
    """Give a token to an unattended agent. Its proposals count as those of Anna, the only operator."""
    container.remit("people", "self-approval", system)
    container.remit("token", "issue", "--agent", "bot", "--intent", system, "--out", f"{DATA}/token")
    return (data / "token").read_text()


def make_change(container, http, token, tool, arguments):
    def status(name, **given):
        return call(http, token, name, **given).json()["result"]["structuredContent"]

    def wait_for(state):
        wait_until(lambda: status("query_command_status", command_id=command_id)["state"] == state, timeout_s=120)

    command_id = status(tool, arguments=arguments, wait_seconds=0)["command_id"]
    wait_for("AWAITING_APPROVAL")
    shown = container.json("approve", command_id, "--show")
    key = f"{DATA}/home/operators/anna.pem"
    container.remit("approve", command_id, "--hash", shown["content_hash"], "--operator-key", key)
    wait_for("SUCCESS")


def test_the_charts_pod_changes_its_cluster_after_its_token_was_rotated(cluster, namespace, image, proxy, tmp_path):
    own = cluster.new_namespace()
    api = f"/api/v1/namespaces/{own}"
    prices = f"/api/v1/namespaces/{namespace}/configmaps/prices"
    cluster.kubectl("create", "configmap", "prices", "-n", namespace, "--from-literal=tea=3")
    cluster.kubectl("label", "namespace", own, "pod-security.kubernetes.io/enforce=restricted")
    listen = {"host": "127.0.0.1", "port": proxy.listen_port}
    installed = helm_install(cluster, own, url=proxy.url, listen=listen, namespaces=[namespace], slackSecret="slack")
    assert installed.returncode == 0, installed.stderr
    wait_until(lambda: cluster.admin.get(f"{api}/pods").json()["items"], timeout_s=120)
    [pod] = cluster.admin.get(f"{api}/pods").json()["items"]
    [setup], [server] = pod["spec"]["initContainers"], pod["spec"]["containers"]

    def account_token(*options):
        return cluster.kubectl("create", "token", pod["spec"]["serviceAccountName"], "-n", own, *options).stdout.strip()

    def status_with(token, path):
        return cluster.admin.get(path, headers={"Authorization": f"Bearer {token}"}).status_code

    first = account_token("--bound-object-kind=Pod", f"--bound-object-name={pod['metadata']['name']}")
    assert status_with(first, f"{api}/secrets") == 403
    files = {
        ACCOUNT: {"token": first, "ca.crt": cluster.ca_file.read_text()},
        "/etc/remit/cluster": cluster.admin.get(f"{api}/configmaps/remit").json()["data"],
        "/etc/remit/slack": {"url": f"http://127.0.0.1:{proxy.port}/refused"},
    }
    paths = {each["mountPath"]: tmp_path / each["name"] for each in server["volumeMounts"]}
    mounts = {path: volume(folder, files.get(path)) for path, folder in paths.items()}
    container = Container(image, {each["name"]: each["value"] for each in server["env"]}, mounts)
    container.remit(*setup["args"])
    if sampled(False, full=True):  # an earlier pod has used the volume
        with container.serving(server["args"], tmp_path / "earlier.log"):
            pass
        container.remit(*setup["args"])

    with container.serving(server["args"], tmp_path / "up.log"), proxy.http() as http:
        token = issue_token(container, mounts[DATA], "cluster")
        assert http.get(server["readinessProbe"]["httpGet"]["path"]).status_code == 200
        target = {"kind": "ConfigMap", "name": "prices"}
        assert "tea" in call(http, token, "query_cluster_get", arguments=target).text
        (mounts[ACCOUNT] / "token").write_text(account_token())
        cluster.admin.delete(f"{api}/pods/{pod['metadata']['name']}").raise_for_status()
        wait_until(lambda: status_with(first, prices) == 401, timeout_s=120)

        make_change(container, http, token, "propose_cluster_delete", target)

    assert cluster.admin.get(prices).status_code == 404


def test_the_chart_refuses_missing_values_and_its_own_namespace(cluster, namespace):
    for values, cause in [
        ({"namespaces": [namespace]}, "namespace of its own"),
        ({"namespaces": []}, "List the namespaces"),
        ({"namespaces": ["default"], "url": "remit.example.org"}, "HTTPS URL"),
        ({"namespaces": ["default"], "operator": ""}, "Set operator"),
    ]:
        refused = helm_install(cluster, namespace, **values)
        assert (refused.returncode, cause in refused.stderr) == (1, True), refused.stderr


@pytest.mark.services
@pytest.mark.xdist_group("kubernetes")  # the image is built once
def test_the_compose_service_changes_a_database(image, proxy, tmp_path):
    compose = text("deploy/team/compose.yaml").replace("0.0.0.0", "127.0.0.1").replace("8780", str(proxy.listen_port))
    [service] = yaml.safe_load(re.sub(r"\$\{REMIT_URL.*?\}", proxy.url, compose))["services"].values()
    data, shop = volume(tmp_path / "data"), volume(tmp_path / "shop")
    container = Container(image, service["environment"], {service["volumes"][0].split(":")[1]: data, "/srv": shop})
    with closing(sqlite3.connect(shop / "shop.db")) as database:
        database.executescript("CREATE TABLE price (id integer PRIMARY KEY, cents); INSERT INTO price VALUES (1, 3)")
        os.chown(shop / "shop.db", USER_ID, USER_ID)
        container.execute("python", "-c", "import nats, opentelemetry.exporter.otlp.proto.http.trace_exporter")
        container.remit("wrap", "shop", "--database", "/srv/shop.db", "--operator", "anna", "--yes")

        with container.serving(service["command"], tmp_path / "up.log"), proxy.http() as http:
            container.execute(*service["healthcheck"]["test"][1:])
            assets = re.findall(r'"(/static/[^"]+)"', http.get("/login").text)
            assert {http.get(asset).status_code for asset in assets} == {200}
            change = {
                "title": "Raise a price",
                "statements": [{"sql": "UPDATE price SET cents = cents + 1", "rows": 1}],
            }
            make_change(container, http, issue_token(container, data, "shop"), "propose_shop_sql", change)

        assert database.execute("SELECT cents FROM price").fetchall() == [(4,)]
    assert (data / "home/remit.toml").stat().st_uid == USER_ID
