"""A real Kubernetes control plane on loopback: etcd, the API server and some controllers. `kubelet` plays the pods.

`python -m tests.testbeds.kubernetes FOLDER` keeps one running until it is interrupted. Tests use that one instead of
starting their own if TEST_KUBERNETES names the folder.
"""

import base64
import copy
import json
import os
import secrets
import signal
import ssl
import subprocess
import sys
import uuid
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx

from adapters.kubernetes.settings import Settings
from execution.intents.model import Secret
from tests.support.ports import free_port
from tests.support.services import wait_until
from tests.testbeds.child import Child
from tests.testbeds.delay_proxy import delay_proxy

CACHES = (Path("/var/cache/remit"), Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "remit"))
PROGRAMS = next((cache / "kubernetes" for cache in CACHES if (cache / "kubernetes/installed").exists()), None)
CONTROLLERS = (
    "deployment,replicaset,job,garbagecollector,namespace,serviceaccount,pvc-protection,"
    "statefulset,daemonset,resourcequota,clusterrole-aggregation,disruption,ttl-after-finished"
)
GO_RUNTIME = {"GOGC": "400", "GOMAXPROCS": "2"}
WIDGETS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets", "singular": "widget", "shortNames": ["wd"]},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "properties": {
                            "spec": {
                                "type": "object",
                                "properties": {
                                    "size": {"type": "integer", "minimum": 0},
                                    "color": {"type": "string", "default": "grey"},
                                    "tags": {"type": "array", "items": {"type": "string"}},
                                },
                            },
                            "status": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
                        },
                    }
                },
            }
        ],
    },
}


class Cluster:
    """The control plane whose files are in `folder`. `admin` is an HTTP client that may do anything."""

    def __init__(self, folder):
        self.folder = Path(folder)
        self.kubeconfig = self.folder / "admin.kubeconfig"
        self.ca_file = self.folder / "ca.crt"
        self.ca_data = base64.b64encode(self.ca_file.read_bytes()).decode()
        config = json.loads(self.kubeconfig.read_text())
        self.server = config["clusters"][0]["cluster"]["server"]
        self.admin_token = config["users"][0]["user"]["token"]
        self.admin = httpx.Client(
            base_url=self.server,
            verify=ssl.create_default_context(cafile=self.ca_file),
            headers={"Authorization": f"Bearer {self.admin_token}"},
            trust_env=False,
            timeout=60,
        )

    def create(self, path, body):
        response = self.admin.post(path, json=body)
        assert response.is_success, response.text
        return response.json()

    def kubectl(self, *arguments, stdin=None, check=True, kubeconfig=None):
        """Run kubectl as the administrator, and return the finished process."""
        environment = {"HOME": str(self.folder), "KUBECONFIG": str(kubeconfig or self.kubeconfig), "PATH": os.defpath}
        command = [PROGRAMS / "kubectl", *arguments]
        done = subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, check=False)
        assert not (check and done.returncode), done.stderr
        return done

    @contextmanager
    def at_distance(self, round_trip_s):
        """Yield the cluster with a `server` that leads through its `relay`. `admin` and `kubectl` stay direct."""
        with delay_proxy(self.admin.base_url.port, round_trip_s) as relay:
            distant = copy.copy(self)
            distant.server = f"https://127.0.0.1:{relay.port}"
            distant.relay = relay
            yield distant

    def define_kinds(self, groups, kinds):
        """Define each of the namespaced kinds in each group, and wait until all are served."""
        paths = []
        for group in groups:
            for kind in kinds:
                plural = f"{kind.lower()}s"
                spec = WIDGETS["spec"] | {"group": group, "names": {"kind": kind, "plural": plural}}
                definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
                self.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
                paths.append(f"/apis/{group}/v1/{plural}?limit=1")
        for path in paths:
            wait_until(lambda path=path: _responds(self, path), timeout_s=60)
        wait_until(lambda: f'"{plural}"' in self.admin.get(f"/apis/{group}/v1").text, timeout_s=60)

    def define_100_kinds(self):
        self.define_kinds([f"vendor{n}.example.com" for n in range(20)], [f"Part{letter}" for letter in "ABCDE"])

    def new_namespace(self):
        name = f"t{uuid.uuid4().hex[:10]}"
        self.create("/api/v1/namespaces", {"metadata": {"name": name}})
        return name

    def limited_token(self, namespace):
        """Return the token of a new account that may do anything in the namespace, and nothing outside it."""
        named = {"metadata": {"name": "remit"}}
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}"
        accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
        self.create(accounts, named)
        self.create(f"{rbac}/roles", named | {"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]})
        subject = {"kind": "ServiceAccount", "name": "remit", "namespace": namespace}
        self.create(
            f"{rbac}/rolebindings", named | {"roleRef": {"kind": "Role", "name": "remit"}, "subjects": [subject]}
        )
        token = self.create(f"{accounts}/remit/token", {"spec": {"expirationSeconds": 86_400}})["status"]["token"]
        wait_until(
            lambda: self.admin.get(accounts, headers={"Authorization": f"Bearer {token}"}).is_success, timeout_s=60
        )
        return token

    def client_certificate(self, folder, user):
        """Write client.crt and client.key for an administrator into the folder."""
        _issue(self.folder, folder / "client", f"/CN={user}/O=system:masters", "extendedKeyUsage=clientAuth")

    def settings(self, *namespaces, token=None, **others):
        """Return the connector's settings, by default for the administrator."""
        values = {"server": self.server, "cluster": "test", "certificate_authority_data": self.ca_data}
        values["credential"] = Secret(token or self.admin_token)
        return Settings(namespaces=namespaces, **values | others)


def kubeconfig(cluster, user, namespace="default", name="test"):
    """Return a kubeconfig with one context."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": namespace}}],
    }


@contextmanager
def control_plane(folder, *server_options):
    with ExitStack() as stack:

        def start(program, *arguments):
            command = [PROGRAMS / program, *arguments]
            child = Child(command, folder / f"{program}.log", cwd=folder, env=GO_RUNTIME)
            stack.callback(child.stop)
            return child

        port = free_port()
        _write_credentials(folder, f"https://127.0.0.1:{port}")
        etcd = f"http://127.0.0.1:{free_port()}"
        start(
            "etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls=http://127.0.0.1:{free_port()}",
            "--unsafe-no-fsync",
        )
        options = (*_API_SERVER_OPTIONS, *server_options)
        server = start("kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={port}", *options)
        cluster = Cluster(folder)
        stack.callback(cluster.admin.close)
        server.wait_for(lambda: _responds(cluster, "/readyz"))
        cluster.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", WIDGETS)
        server.wait_for(lambda: _responds(cluster, "/apis/example.com/v1/widgets"))
        controllers = start(
            "kube-controller-manager",
            f"--kubeconfig={cluster.kubeconfig}",
            f"--controllers={CONTROLLERS}",
            "--leader-elect=false",
            "--secure-port=0",
            "--kube-api-qps=200",
        )
        controllers.wait_for(lambda: _responds(cluster, "/api/v1/namespaces/default/serviceaccounts/default"))
        yield cluster


_API_SERVER_OPTIONS = (
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--tls-cert-file=server.crt",
    "--tls-private-key-file=server.key",
    "--client-ca-file=ca.crt",
    "--token-auth-file=tokens.csv",
    "--authorization-mode=RBAC",
    "--allow-privileged=true",
    "--service-account-key-file=server.crt",
    "--service-account-signing-key-file=server.key",
    "--service-account-issuer=https://127.0.0.1",
    "--service-cluster-ip-range=10.0.0.0/16",
    "--enable-priority-and-fairness=false",
    "--profiling=false",
)
_NEW_CERTIFICATE = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")


def _write_credentials(folder, server):
    authority = ["-keyout", "ca.key", "-out", "ca.crt", "-subj", "/CN=test", "-addext", "keyUsage=keyCertSign"]
    subprocess.run([*_NEW_CERTIFICATE, *authority], cwd=folder, check=True, capture_output=True)
    _issue(folder, folder / "server", "/CN=server", "subjectAltName=IP:127.0.0.1,DNS:kubernetes.test")
    token = secrets.token_hex(16)
    (folder / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
    config = kubeconfig({"server": server, "certificate-authority": str(folder / "ca.crt")}, {"token": token})
    (folder / "admin.kubeconfig").write_text(json.dumps(config))


def _issue(folder, stem, subject, extension):
    files = ["-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", f"{stem}.key", "-out", f"{stem}.crt"]
    fields = ["-subj", subject, "-addext", extension, "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*_NEW_CERTIFICATE, *files, *fields], cwd=folder, check=True, capture_output=True)


def _responds(cluster, path):
    try:
        return cluster.admin.get(path).is_success
    except httpx.TransportError:
        return False


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir(mode=0o700)
    with control_plane(Path(sys.argv[1]).resolve()) as running:
        print(f"export TEST_KUBERNETES={running.folder} KUBECONFIG={running.kubeconfig}", flush=True)
        signal.pause()
