"""A namespace behind the connector: through the engine, or by calling the connector's functions directly."""

import contextlib
import json
import time
import uuid
from dataclasses import replace

from adapters.kubernetes import connector
from execution.intents.connectors.definition import Call, Done
from tests.support.connectors import connector_home
from tests.support.services import wait_until

TOOLS = {tool.name: tool for tool in connector.tools}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
_GROUPS = {
    "deployments": "apis/apps/v1",
    "replicasets": "apis/apps/v1",
    "daemonsets": "apis/apps/v1",
    "statefulsets": "apis/apps/v1",
    "jobs": "apis/batch/v1",
    "widgets": "apis/example.com/v1",
    "horizontalpodautoscalers": "apis/autoscaling/v2",
    "roles": "apis/rbac.authorization.k8s.io/v1",
}


def manifest(kind, name, api_version="v1", metadata=None, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


def config_map(name="settings", **data):
    return manifest("ConfigMap", name, data=data)


def deployment(name="web", replicas=4, image="web:1", **container):
    pod = {"containers": [{"name": "web", "image": image, **container}]}
    spec = {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
    }
    return manifest("Deployment", name, "apps/v1", spec=spec | ({} if replicas is None else {"replicas": replicas}))


def service(name="web", **spec):
    return manifest("Service", name, spec={"selector": {"app": "web"}, "ports": [{"port": 80}], **spec})


def job(name="migrate"):
    pod = {"restartPolicy": "Never", "containers": [{"name": "run", "image": "run:1"}]}
    return manifest("Job", name, "batch/v1", spec={"template": {"spec": pod}})


def chart():
    """Return 30 objects like those of a Helm chart with five components."""
    objects = []
    for name in ("core", "portal", "registry", "jobs", "scanner"):
        objects += [
            manifest("ServiceAccount", name),
            config_map(name, mode="on"),
            config_map(f"{name}-env", level="info"),
            service(name, selector={"app": name}),
            deployment(name, replicas=1),
            manifest("Widget", name, "example.com/v1", spec={"size": 1}),
        ]
    return objects


def scale(replicas, name="web"):
    return {"kind": "deploy", "name": name, "patch": {"spec": {"replicas": replicas}}}


def containers(*items):
    return {"spec": {"template": {"spec": {"containers": list(items)}}}}


class Shop:
    """What a colleague with kubectl sees and does in one namespace."""

    def __init__(self, cluster, namespace):
        self.cluster = cluster
        self.namespace = namespace

    def path(self, plural, name=""):
        return f"/{_GROUPS.get(plural, 'api/v1')}/namespaces/{self.namespace}/{plural}/{name}".rstrip("/")

    def get(self, plural, name=""):
        response = self.cluster.admin.get(self.path(plural, name))
        return None if response.status_code == 404 else response.raise_for_status().json()

    def create(self, body, manager="kubectl-create"):
        return self.cluster.create(f"{self.path(body['kind'].lower() + 's')}?fieldManager={manager}", body)

    def apply(self, body, manager):
        path = f"{self.path(body['kind'].lower() + 's', body['metadata']['name'])}?fieldManager={manager}"
        self.cluster.admin.patch(path, content=json.dumps(body), headers=APPLY).raise_for_status()

    def patch(self, plural, name, body):
        headers = {"Content-Type": "application/merge-patch+json"}
        path = f"{self.path(plural, name)}?fieldManager=kubectl-patch"
        self.cluster.admin.patch(path, content=json.dumps(body), headers=headers).raise_for_status()

    def delete(self, plural, name):
        self.cluster.admin.delete(self.path(plural, name)).raise_for_status()

    def data(self, name="settings"):
        return self.get("configmaps", name).get("data")

    def replicas(self):
        return self.get("deployments", "web")["spec"]["replicas"]

    def container(self):
        return self.get("deployments", "web")["spec"]["template"]["spec"]["containers"][0]

    def wait_for_pods(self, count):
        wait_until(lambda: len(self.get("pods")["items"]) == count, timeout_s=60)

    def home(self, folder, token, **settings):
        section = {
            "connector": "kubernetes",
            "server": self.cluster.server,
            "cluster": "test",
            "certificate_authority_data": self.cluster.ca_data,
            "namespaces": [self.namespace],
            "credential_file": "credential",
        }
        return connector_home(folder, {"credential": token}, prod=section | settings)


class Direct:
    """Calls the connector's functions in the engine's order, without the cost of a journal."""

    def __init__(self, settings, client):
        self.settings = settings
        self.client = client

    def call(self, tool, **arguments):
        key = uuid.uuid4().hex
        return Call(
            args=TOOLS[tool].arguments(**arguments),
            client=self.client,
            settings=self.settings,
            place="default",
            step=tool,
            key=key,
            key_of=lambda step: key,
            results={},
            command_id=key,
            accepted_at_ms=int(time.time() * 1000),
        )

    async def read(self, tool, **arguments):
        return await TOOLS[tool].run(self.call(tool, **arguments))

    async def preview(self, tool, **arguments):
        return await TOOLS[tool].preview(self.call(tool, **arguments))

    async def approved(self, tool, **arguments):
        """Return the call as `apply` and `lookup` get it."""
        call = self.call(tool, **arguments)
        preview = await TOOLS[tool].preview(call)
        call = replace(call, approved=preview.state, memo=preview.memo, planned={})
        return replace(call, saved=json.loads(json.dumps(await TOOLS[tool].save(call))))

    async def run(self, tool, **arguments):
        """Make a write, and return the call of its undo."""
        [undo] = await self.plan((tool, arguments))
        return undo

    async def plan(self, *calls):
        """Preview all calls, then make each, provided that it is as previewed. Returns the calls of their undos."""
        return await self._run_all([(TOOLS[tool], self.call(tool, **arguments)) for tool, arguments in calls])

    async def undo(self, *undos):
        return await self._run_all([(TOOLS[call.step].undo, call) for call in reversed(undos)])

    async def _run_all(self, steps):
        plan_id = uuid.uuid4().hex if len(steps) > 1 else ""
        steps = [(tool, replace(call, plan_id=plan_id)) for tool, call in steps]
        planned = {}
        self.previews = [await tool.preview(replace(call, planned=planned, stage="proposal")) for tool, call in steps]
        undos = []
        for (tool, call), preview in zip(steps, self.previews, strict=True):
            state = (await tool.preview(replace(call, planned={}, memo=preview.memo))).state
            assert state.items() >= preview.state.items() if preview.is_provisional else state == preview.state
            call = replace(call, approved=state, planned={})
            saved = json.loads(json.dumps(await tool.save(call)))
            result = await tool.apply(replace(call, saved=saved))
            assert "stored_differently" not in result.data
            done = Done(key=call.key, approved=state, saved=saved, result=result)
            undos.append(replace(call, approved=None, original=done, plan_id=""))
        return undos


@contextlib.asynccontextmanager
async def direct(settings):
    async with contextlib.aclosing(connector.connect(settings)) as client:
        yield Direct(settings, client)


def fields(preview):
    """Return the changed fields of a preview, as {path: (before, after)}."""
    [change] = preview.changes.changes
    return {path: (change.before.get(path), change.after.get(path)) for path in change.before | change.after}


def notes(preview):
    return " ".join(preview.changes.notes)


def irreversible(preview):
    return preview.changes.changes[0].irreversible
