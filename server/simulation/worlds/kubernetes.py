"""An API server for the simulation. It stores one Deployment in memory, and the connector's real code talks to it.

It has preconditions, dry runs and the owners of updated fields. It has no controllers and no server-side apply.
"""

import asyncio
import json
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from typing import Any, Final, cast

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.objects.fields import MISSING, Object
from adapters.kubernetes.objects.managed_fields import (
    UPDATE,
    Owner,
    Path,
    entries_of,
    owned_paths,
    value_at,
    with_paths,
)
from adapters.kubernetes.settings import Settings
from remit import Secret

SETTINGS: Final = Settings(
    server="https://cluster.invalid", namespaces=("shop",), credential=Secret("unused-credential"), wait_ready_s=0
)
"""The server is never contacted."""
_API_VERSION: Final = "apps/v1"
_LIST: Final = f"/apis/{_API_VERSION}/namespaces/shop/deployments"
_GROUP: Final = {"groupVersion": _API_VERSION}
_RESOURCE: Final = {"name": "deployments", "kind": "Deployment", "namespaced": True, "storageVersionHash": "1"}
_VERBS: Final = ["get", "list", "create", "patch", "delete"]
_DISCOVERY: Final[dict[str, Object]] = {
    "/apis": {"groups": [{"preferredVersion": _GROUP, "versions": [_GROUP]}]},
    "/api/v1": {"resources": []},
    f"/apis/{_API_VERSION}": {
        "resources": [_RESOURCE | {"verbs": _VERBS}, _RESOURCE | {"name": "deployments/status", "verbs": ["get"]}]
    },
}
_LATENCY_S: Final = 0.02


class MemoryCluster:
    """`stored` is the Deployment `shop/web`, or None."""

    def __init__(self) -> None:
        self.stored: Object | None = None
        self._version = 1

    def content(self) -> dict[Path, object]:
        """Return the Deployment's fields, without what the server maintains."""
        return dict(_leaves(self.stored))

    def owners(self) -> dict[Owner, set[Path]]:
        """Return each owner's fields."""
        return owned_paths(entries_of(self.stored))

    def create(self, labels: Mapping[str, str], manager: str) -> None:
        """Create the Deployment, as another tool would."""
        pod = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web:1"}]}}
        spec = {"replicas": 0, "selector": {"matchLabels": {"app": "web"}}, "template": pod}
        metadata = {"name": "web", "namespace": "shop", "labels": dict(labels)}
        body = {"apiVersion": _API_VERSION, "kind": "Deployment", "metadata": metadata, "spec": spec}
        self._store(body, {"fieldManager": manager})

    def label(self, labels: Mapping[str, str | None], manager: str) -> None:
        """Set or remove labels, as another tool would."""
        if self.stored is not None:
            self._store(_merged(self.stored, {"metadata": {"labels": labels}}), {"fieldManager": manager})

    def respond(self, method: str, path: str, query: Mapping[str, str], body: Any) -> tuple[int, Object]:
        """Return the status and the body of the response to a request."""
        if path in _DISCOVERY:
            return 200, _DISCOVERY[path]
        if path.endswith("/selfsubjectaccessreviews"):
            return 201, {"status": {"allowed": True}}
        if (method, path) == ("POST", _LIST):
            return _failure(409, "AlreadyExists") if self.stored else (201, self._store(body, query))
        if path == f"{_LIST}/web":
            return self._respond_about_object(method, query, body)
        if method == "GET":
            return 200, {"metadata": {}, "items": [self.stored] if self.stored and path == _LIST else []}
        return _failure(403, "Forbidden")

    def _respond_about_object(self, method: str, query: Mapping[str, str], body: Any) -> tuple[int, Object]:
        if self.stored is None:
            return _failure(404, "NotFound")
        if method == "GET":
            return 200, self.stored
        changed = None if method == "DELETE" else _patched(self.stored, body)
        pins = body["preconditions"] if changed is None else changed["metadata"]
        if any(pins[key] != self.stored["metadata"][key] for key in ("uid", "resourceVersion")):
            return _failure(409, "Conflict")
        if changed is not None:
            return 200, self._store(changed, query)
        self.stored = None
        return 200, {"kind": "Status", "status": "Success"}

    def _store(self, changed: Object, query: Mapping[str, str]) -> Object:
        """The writer becomes the only owner of each field that it changes."""
        written = {path for path, value in _leaves(changed) if value_at(self.stored, path) != value}
        present = {path for path, _ in _leaves(changed)} | {("f:metadata", "f:selfLink")}
        entries = entries_of(changed) or entries_of(self.stored)
        owned = {owner: (paths & present) - written for owner, paths in owned_paths(entries).items()}
        writer = Owner(query["fieldManager"], UPDATE, api_version=_API_VERSION)
        owned[writer] = owned.get(writer, set()) | written
        managed = [
            with_paths({"manager": owner.manager, "operation": UPDATE, "apiVersion": _API_VERSION}, paths)
            for owner, paths in owned.items()
            if paths
        ]
        metadata = {"uid": f"{self._version:036}", "generation": 1} | changed["metadata"] | {"managedFields": managed}
        if "dryRun" in query:
            return changed | {"metadata": metadata}
        self._version += 1
        self.stored = changed | {"metadata": metadata | {"resourceVersion": str(self._version)}}
        return self.stored


class SimulatedApi(Api):
    """The connector's client. `on_change` is told of each of its requests that changes the Deployment's content."""

    def __init__(self, cluster: MemoryCluster, on_change: Callable[[], None]) -> None:
        super().__init__(SETTINGS)
        self.http = cast("Any", _MemoryClient(cluster, on_change))


class _MemoryClient:
    def __init__(self, cluster: MemoryCluster, on_change: Callable[[], None]) -> None:
        self._cluster = cluster
        self._on_change = on_change

    async def request(
        self, method: str, path: str, *, query: Mapping[str, str] | None = None, body: bytes | None = None, **_: object
    ) -> Response:
        await asyncio.sleep(_LATENCY_S)
        before = self._cluster.content()
        status, document = self._cluster.respond(method, path, query or {}, json.loads(body or b"null"))
        if self._cluster.content() != before:
            self._on_change()
        return Response(status=status, body=json.dumps(document).encode())

    async def connect_for_write(self) -> None:
        """Do nothing, because there is no connection."""

    async def aclose(self) -> None:
        """Do nothing, because there is no connection."""


def _failure(code: int, reason: str) -> tuple[int, Object]:
    details = {"name": "web", "group": "apps", "kind": "deployments"}
    status = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code}
    return code, status | {"reason": reason, "message": reason, "details": details}


def _leaves(stored: Object | None) -> Iterator[tuple[Path, object]]:
    for path in (("f:metadata", "f:labels"), ("f:spec",)):
        yield from _leaves_under(path, value_at(stored, path))


def _leaves_under(path: Path, value: object) -> Iterator[tuple[Path, object]]:
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _leaves_under((*path, f"f:{key}"), child)
    elif value is not MISSING:
        yield path, value


def _patched(stored: Object, patch: Any) -> Object:
    """Apply a merge patch, or a JSON patch that adds and removes keys."""
    if isinstance(patch, dict):
        return _merged(stored, patch)
    changed = deepcopy(stored)
    for operation in patch:
        *parents, key = operation["path"].split("/")[1:]
        parent = value_at(changed, tuple(f"f:{each}" for each in parents))
        if operation["op"] == "remove":
            del parent[key]
        else:
            parent[key] = deepcopy(operation["value"])
    return changed


def _merged(stored: Object, patch: Mapping[str, Any]) -> Object:
    merged = dict(stored)
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _merged(stored.get(key, {}), value) if isinstance(value, Mapping) else value
    return merged
