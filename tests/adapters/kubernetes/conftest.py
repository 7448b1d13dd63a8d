"""A real control plane for all these tests, and a namespace for each test."""

import json
import os
from pathlib import Path

import pytest

from execution.intents.model import Secret
from tests.adapters.kubernetes.kubeconfigs import Plugin
from tests.adapters.kubernetes.shop import Shop, direct, manifest
from tests.support.availability import require_service
from tests.support.kubernetes.faults import Worker, WriteProxy
from tests.support.services import wait_until
from tests.testbeds.kubelet import running_kubelet
from tests.testbeds.kubernetes import PROGRAMS, Cluster, control_plane


def pytest_itemcollected(item):
    """Tests that need the cluster run in one process, so it starts once."""
    if "cluster" in item.fixturenames and Path(__file__).parent in item.path.parents:
        item.add_marker(pytest.mark.services)
        item.add_marker(pytest.mark.xdist_group("kubernetes"))


@pytest.fixture(scope="package")
def cluster(nearby_cluster):
    """It has the custom resource `Widget`, of example.com/v1. TEST_DISTANCE_MS puts it that far from Remit."""
    distance_ms = float(os.environ.get("TEST_DISTANCE_MS") or 0)
    if not distance_ms:
        yield nearby_cluster
        return
    with nearby_cluster.at_distance(distance_ms / 1000) as distant:
        yield distant


@pytest.fixture(scope="package")
def nearby_cluster(tmp_path_factory):
    if folder := os.environ.get("TEST_KUBERNETES"):
        running = Cluster(folder)
        with running.admin:
            yield running
        return
    require_service("Kubernetes", PROGRAMS)
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as running:
        yield running


@pytest.fixture(autouse=True)
def no_real_kubeconfig(tmp_path, monkeypatch):
    """A test must never reach a cluster that the developer uses."""
    (tmp_path / "user").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "user"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "user/kubeconfig"))
    for variable in ("https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(variable, raising=False)


@pytest.fixture
def namespace(cluster):
    """A new namespace. It is left behind, because deleting one costs about a hundred requests."""
    return cluster.new_namespace()


@pytest.fixture
def limited_token(cluster, namespace):
    """The token of an account that RBAC limits to `namespace`."""
    return cluster.limited_token(namespace)


@pytest.fixture
def settings(cluster, namespace, limited_token):
    """The connector's settings for that account."""
    return cluster.settings(namespace, token=limited_token)


@pytest.fixture
def admin_settings(cluster, namespace):
    """The connector's settings for an administrator, with all namespaces and cluster-wide objects allowed."""
    return cluster.settings(namespace, "*", cluster_wide=True)


@pytest.fixture
def shop(cluster, namespace):
    return Shop(cluster, namespace)


@pytest.fixture
def kubelet(cluster, namespace):
    """Makes the pods in `namespace` ready, unless their image says otherwise."""
    with running_kubelet(cluster, namespace) as running:
        yield running


@pytest.fixture
async def tools(settings):
    """The connector's functions, for the account that RBAC limits to `namespace`."""
    async with direct(settings) as functions:
        yield functions


@pytest.fixture
async def admin_tools(admin_settings):
    async with direct(admin_settings) as functions:
        yield functions


@pytest.fixture
def plugin(cluster, shop, tmp_path):
    shop.create(manifest("ServiceAccount", "editor"))
    subject = {"kind": "ServiceAccount", "name": "editor", "namespace": shop.namespace}
    binding = {
        "metadata": {"name": "editor"},
        "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [subject],
    }
    cluster.create(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{shop.namespace}/rolebindings", binding)
    token = cluster.create(shop.path("serviceaccounts", "editor/token"), {"spec": {}})["status"]["token"]
    headers = {"Authorization": f"Bearer {token}"}
    wait_until(lambda: cluster.admin.get(shop.path("pods"), headers=headers).is_success, timeout_s=60)
    plugin = Plugin(tmp_path)
    plugin.issues(token=token)
    return plugin


@pytest.fixture
async def editor(cluster, namespace, plugin):
    async with direct(cluster.settings(namespace, credential=Secret(json.dumps(plugin.user())))) as tools:
        yield tools


@pytest.fixture
def proxy(cluster):
    proxy = WriteProxy(cluster)
    proxy.start()
    yield proxy
    proxy.stop()


@pytest.fixture
def worker(desk):
    worker = Worker(desk.home)
    yield worker
    worker.kill()
