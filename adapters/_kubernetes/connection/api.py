"""Reads from the API server, finds kinds, and keeps calls within the namespaces that the operator allowed."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, TypeVar

from adapters._kubernetes.connection.client import KubeClient, Response
from adapters._kubernetes.connection.refusals import NO_ROUTE, confirms_absence, refusal
from adapters._kubernetes.objects.fields import Object, dig
from adapters._kubernetes.objects.kinds import NAMESPACE, Address, Kind, api_path, discovered_kinds
from adapters._kubernetes.settings import ALL_NAMESPACES, Settings
from remit import Rejected, Unavailable

PARALLEL_READS_MAX: Final = 6
_T = TypeVar("_T")
_API_VERSION: Final = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z0-9][a-z0-9-]*")
_GROUP_PATH: Final = re.compile(r"/apis/(?P<version>[^/]+/[^/]+)(/namespaces/[^/]+)?(/(?P<plural>[^/]+))?")
_NAMESPACE_NAME: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_OBJECT_NAME: Final = re.compile(r"(?!\.\.?\Z)[^/%\x00-\x1f\x7f]{1,253}")


class Api:
    """The connector's client."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.http = KubeClient(settings)
        self._kinds: list[Kind] = []

    async def aclose(self) -> None:
        await self.http.aclose()

    async def read(self, path: str, query: Mapping[str, str] | None = None, accept: str = "application/json") -> Any:
        """Return the JSON at a path, or None if the API server confirms that nothing is there."""
        response = await self.http.request("GET", path, query=query, accept=accept)
        if response.status == 404:
            if confirms_absence(response, path) or await self._is_unserved(path):
                return None
            raise Unavailable(message=NO_ROUTE)
        if response.status != 200:
            raise refusal(response)
        return self._document(response)

    async def read_if_possible(
        self, path: str, query: Mapping[str, str] | None = None, accept: str = "application/json"
    ) -> Any:
        """Return None also if RBAC forbids the read, or if the extension that serves the path is down."""
        response = await self.http.request("GET", path, query=query, accept=accept)
        if response.status == 429:
            raise refusal(response)
        return self._document(response) if response.status == 200 else None

    async def discover(self) -> tuple[list[Kind], list[str]]:
        """Return every kind, preferred versions first, and the API versions that did not respond."""
        versions = ["v1"]
        for group in (await self.read("/apis") or {}).get("groups", ()):
            listed = (group["preferredVersion"], *group["versions"])
            versions += dict.fromkeys(each["groupVersion"] for each in listed)
        documents = await in_parallel(self.read_if_possible(api_path(version)) for version in versions)
        found = dict(zip(versions, documents, strict=True))
        self._kinds = [
            kind
            for version, document in found.items()
            for kind in discovered_kinds(version, (document or {}).get("resources") or [])
        ]
        return self._kinds, [version for version, document in found.items() if document is None]

    async def kind_called(self, text: str, planned: Sequence[Kind] = ()) -> Kind:
        """Find a kind by any name that kubectl accepts. Built-in kinds come first."""
        found = [kind for kind in self._kinds if kind.is_called(text)]
        if not (found and await self._is_current(found[0])):
            kinds, missing = await self.discover()
            found = [kind for kind in (*kinds, *planned) if kind.is_called(text)]
            if not found and "v1" in missing:
                raise Unavailable(message="The cluster did not list its kinds.")
        if not found:
            raise Rejected("unknown_kind", f'The cluster has no kind "{text}". Give one kind, without a name or "/".')
        built_in = [kind for kind in found if kind.is_built_in]
        labels = sorted({kind.label for kind in found})
        if not built_in and len(labels) > 1:
            raise Rejected("ambiguous_kind", f'"{text}" can mean {" or ".join(labels)}. Use one of those names.')
        return (built_in or found)[0]

    async def kind_of(self, api_version: str, name: str, planned: Sequence[Kind] = ()) -> Kind:
        """Find the kind of a manifest."""
        document = await self.read(api_path(api_version)) if _API_VERSION.fullmatch(api_version) else None
        for kind in (*discovered_kinds(api_version, (document or {}).get("resources") or []), *planned):
            if (kind.api_version, kind.name) == (api_version, name):
                return kind
        raise Rejected("unknown_kind", f'The cluster has no kind "{name}" in apiVersion "{api_version}".')

    def allows(self, namespace: str) -> bool:
        return ALL_NAMESPACES in self.settings.namespaces or namespace in self.settings.namespaces

    def namespace_for(self, kind: Kind, namespace: str) -> str:
        """Return the namespace to use, which is empty for a cluster-wide kind. Raises Rejected if it is off limits."""
        if not kind.is_namespaced:
            if not self.settings.cluster_wide:
                message = f"{kind.label} is a cluster-wide kind, and the operator has not allowed those."
                raise Rejected("cluster_wide_not_allowed", message)
            return ""
        return self._allowed(namespace or default_namespace(self.settings))

    def address(self, kind: Kind, namespace: str, name: str) -> Address:
        """Return the address of an object. Raises Rejected if it is off limits."""
        if not _OBJECT_NAME.fullmatch(name):
            raise Rejected("invalid_name", 'A name cannot be "." or "..", or contain "/", "%" or a control character.')
        address = Address(kind, self.namespace_for(kind, namespace), name)
        if kind.label == NAMESPACE:
            self._allowed(name)
        return address

    async def require_writable(self, kind: Kind, verb: str) -> None:
        """Refuse a kind for which a dry run or a precondition might be ignored."""
        service: Object | None = None
        if not kind.is_built_in:
            path = f"/apis/apiregistration.k8s.io/v1/apiservices/{kind.version}.{kind.group}"
            service = (await self.read_if_possible(path) or {}).get("spec", {}).get("service")
        if service or not kind.is_stored or not {"get", verb} <= set(kind.verbs):
            message = f"Remit cannot preview a write to {kind.label}, which the API server itself does not store."
            raise Rejected("unsupported_kind", message)

    async def may(self, verb: str, address: Address) -> bool:
        """Ask whether the account may make a request that has no dry run. If the server cannot tell, assume so."""
        return await self.permission(verb, address) is not False

    async def permission(self, verb: str, address: Address, subresource: str = "") -> bool | None:
        """Return whether the account may make a request, or None if the server does not review access."""
        attributes = {"verb": verb, "group": address.kind.group, "resource": address.kind.plural}
        attributes |= {"namespace": address.namespace, "name": "" if verb == "create" else address.name}
        if subresource:
            attributes |= {"subresource": subresource, "name": address.name}
        if address.kind.label == NAMESPACE and verb != "create":
            attributes["namespace"] = address.name
        body = json.dumps({"spec": {"resourceAttributes": attributes}}).encode()
        response = await self.http.request("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", body=body)
        if response.status == 429 or response.status >= 500:
            raise refusal(response)
        if response.status not in (200, 201):  # an access proxy such as Teleport denies with 200
            return None
        return bool(dig(self._document(response), "status", "allowed"))

    async def own_user(self) -> Object:
        """Return the account's `username` and `groups`, or nothing before Kubernetes 1.28."""
        response = await self.http.request("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", body=b"{}")
        review = self._document(response) if response.status in (200, 201) else {}
        return dig(review, "status", "userInfo") or {}

    def _document(self, response: Response) -> Object:
        with suppress(ValueError):
            if isinstance(document := json.loads(response.body), dict):
                return document
        raise Unavailable(message=f"{self.settings.server} did not respond with JSON.")

    async def _is_unserved(self, path: str) -> bool:
        """Whether discovery lacks the path's kind. The API server then responds with a plain 404, like a gateway."""
        found = _GROUP_PATH.match(path)
        if found is None:
            return False
        groups = dig(await self.read_if_possible("/apis"), "groups")
        if groups is None:
            return False
        if found["version"] not in (each["groupVersion"] for group in groups for each in group["versions"]):
            return True
        resources = dig(await self.read_if_possible(api_path(found["version"])), "resources")
        return bool(resources and found["plural"]) and all(each["name"] != found["plural"] for each in resources)

    async def _is_current(self, kind: Kind) -> bool:
        """A custom resource's definition may have changed since discovery."""
        if kind.is_built_in:
            return True
        document = await self.read_if_possible(api_path(kind.api_version)) or {}
        return kind in discovered_kinds(kind.api_version, document.get("resources") or [])

    def _allowed(self, namespace: str) -> str:
        if not _NAMESPACE_NAME.fullmatch(namespace):
            raise Rejected("invalid_name", "A namespace's name has up to 63 characters from a-z, 0-9 and -.")
        if not self.allows(namespace):
            allowed = ", ".join(self.settings.namespaces)
            raise Rejected("namespace_not_allowed", f'Namespace "{namespace}" is not allowed. Allowed: {allowed}.')
        return namespace


def default_namespace(settings: Settings) -> str:
    return next((name for name in settings.namespaces if name != ALL_NAMESPACES), "default")


async def in_parallel(reads: Iterable[Awaitable[_T]]) -> list[_T]:
    """Await a few reads at a time. The first error is raised once all have ended, so that none is left running."""
    slots = asyncio.Semaphore(PARALLEL_READS_MAX)

    async def limited(read: Awaitable[_T]) -> _T:
        async with slots:
            return await read

    results = []
    for result in await asyncio.gather(*map(limited, reads), return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
        results.append(result)
    return results
