"""Reads from the API server, finds kinds, and keeps calls within the namespaces that the operator allowed."""

import json
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import partial
from typing import Any, Final

from adapters.kubernetes.connection.client import KubeClient, Response
from adapters.kubernetes.connection.discovery import Discovered, GroupDiscovery
from adapters.kubernetes.connection.inventory import Freshness, Inventory, Listing
from adapters.kubernetes.connection.object_lists import ObjectList, list_objects
from adapters.kubernetes.connection.parallel import in_parallel
from adapters.kubernetes.connection.refusals import (
    NO_ROUTE,
    confirms_absence,
    document_if_possible,
    document_of,
    refusal,
)
from adapters.kubernetes.connection.response_cache import ResponseCache
from adapters.kubernetes.connection.shared_reads import ReadKey, Reads, RecentPlans, Survey
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import NAMESPACE, Address, Kind, api_path, discovered_kinds, is_built_in_group
from adapters.kubernetes.settings import ALL_NAMESPACES, Settings
from remit import Rejected, Unavailable

BUILT_IN_KINDS_S: Final = 600.0
"""Built-in kinds change only when the cluster is upgraded."""
INVENTORY: Final = "inventory"
_ACCESS_REVIEWS: Final = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_API_VERSION: Final = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z0-9][a-z0-9-]*")
_GROUP_PATH: Final = re.compile(r"/apis/(?P<version>[^/]+/[^/]+)(/namespaces/[^/]+)?(/(?P<plural>[^/]+))?")
_NAMESPACE_NAME: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_OBJECT_NAME: Final = re.compile(r"(?!\.\.?\Z)[^/%\x00-\x1f\x7f]{1,253}")


class Api:
    """The connector's client. Outside the preview of a plan's call, `survey` is None and `rules` keeps nothing."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.http = KubeClient(settings)
        self.plans = RecentPlans()
        self.survey: Survey | None = None
        self.rules = ResponseCache()
        self._reads: Reads = {}
        self._is_ahead = False
        self._lists = ResponseCache()
        self._groups = GroupDiscovery()
        self._built_in_kinds = ResponseCache(BUILT_IN_KINDS_S)

    def during(self, survey: Survey, reads: Reads) -> Api:
        """Return a client on the same connections that shares its reads within the survey and its plan.

        It records its repeatable reads in `reads`.
        """
        sharing = copy(self)
        sharing.survey = survey
        sharing.rules = survey.plan.rules
        sharing._lists = survey.responses
        sharing._reads = reads
        return sharing

    async def aclose(self) -> None:
        await self.http.aclose()

    async def read_ahead(self, reads: Sequence[Callable[[Api], Awaitable[object]]]) -> None:
        """Send at once the reads that a survey will probably make. It then runs as always, but finds their results."""
        ahead = copy(self)
        ahead._reads = {}
        ahead._is_ahead = True

        async def send(read: Callable[[Api], Awaitable[object]]) -> None:
            with suppress(Rejected):  # only the preview can tell whether a refusal matters
                await read(ahead)

        await in_parallel(send, reads)

    async def ask(self, method: str, path: str, **options: Any) -> Response:
        """Send a repeatable request, which changes nothing, with the options of `KubeClient.request`."""
        key = ("request", method, path, repr(options))
        return await self._repeatable(key, lambda api: api.http.request(method, path, **options))

    async def read(self, path: str, query: Mapping[str, str] | None = None, accept: str = "application/json") -> Any:
        """Return the JSON at a path, or None if the API server confirms that nothing is there."""
        return await self._content(await self.ask("GET", path, query=query, accept=accept), path)

    async def read_list(self, path: str, query: Mapping[str, str]) -> Any:
        """Like `read`, but only once in a survey."""
        return await self._content(await self._get_list(path, query), path)

    async def read_if_possible(
        self, path: str, query: Mapping[str, str] | None = None, accept: str = "application/json"
    ) -> Any:
        """Return None also if RBAC forbids the read, or if the extension that serves the path is down."""
        return document_if_possible(await self._get_list(path, query, accept))

    async def read_metadata(self, path: str) -> ObjectList:
        return await self._repeatable(("metadata", path), lambda api: list_objects(api.http, path, api._lists))

    async def read_objects(self, path: str) -> ObjectList:
        key = ("objects", path)
        return await self._repeatable(key, lambda api: list_objects(api.http, path, api._lists, with_content=True))

    async def read_inventory(self, kinds: tuple[Kind, ...], namespace: str, target: Address) -> list[Listing]:
        """Return a current list of each kind, for the deletion of `target`."""

        def read(api: Api) -> Awaitable[list[Listing]]:
            inventory = api.survey.plan.inventory if api.survey else Inventory(api.http)
            return inventory.read(kinds, namespace, target, api.survey.freshness if api.survey else Freshness())

        return await self._repeatable((INVENTORY, kinds, namespace, target), read)

    async def read_rules(self, path: str) -> Any:
        """Like `read_if_possible`, for the cluster's own configuration, which a plan's calls share."""
        return document_if_possible(await self._ask_rules("GET", path))

    async def discover(self) -> Discovered:
        """Return every kind that the cluster serves now."""
        return await self._repeatable(("discovery",), Api._discover)

    async def kind_called(self, text: str, planned: Sequence[Kind] = ()) -> Kind:
        """Find a kind by any name that kubectl accepts. Built-in kinds come first."""
        core = await self._kinds_in("v1")
        kind = None
        with suppress(Rejected):  # the name may no longer be ambiguous
            kind = await self._served_kind(text, (*core, *self._groups.latest.kinds), ())
        if kind is None:  # a definition may have been added or changed since the last discovery
            groups = await self._groups.read(self.http)
            kind = await self._served_kind(text, groups.kinds, planned)
        if kind is None:
            raise Rejected("unknown_kind", f'The cluster has no kind "{text}". Give one kind, without a name or "/".')
        return kind

    async def kind_of(self, api_version: str, name: str, planned: Sequence[Kind] = ()) -> Kind:
        """Find the kind of a manifest."""
        if _API_VERSION.fullmatch(api_version):
            served = await self._find_kind(api_version, lambda kind: kind.name == name)
            if served is not None:
                return served
        for kind in planned:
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
            service = (await self.read_rules(path) or {}).get("spec", {}).get("service")
        if service or not kind.is_stored or not {"get", verb} <= set(kind.verbs):
            message = f"Remit cannot preview a write to {kind.label}, which the API server itself does not store."
            raise Rejected("unsupported_kind", message)

    async def may(self, verb: str, address: Address) -> bool:
        """Ask whether the account may make a request that has no dry run. If the server cannot tell, assume so."""
        return await self.permission(verb, address) is not False

    async def permission(self, verb: str, address: Address, subresource: str = "") -> bool | None:
        """Return whether the account may make a request, or None if the server does not review access."""
        if self.survey and address.kind.label != NAMESPACE:
            every_object = replace(address, name="")
            if await self._review_access(verb, every_object, subresource):
                return True
        return await self._review_access(verb, address, subresource)

    async def _review_access(self, verb: str, address: Address, subresource: str) -> bool | None:
        attributes = {"verb": verb, "group": address.kind.group, "resource": address.kind.plural}
        attributes |= {"namespace": address.namespace, "name": "" if verb == "create" else address.name}
        if subresource:
            attributes |= {"subresource": subresource, "name": address.name}
        if address.kind.label == NAMESPACE and verb != "create":
            attributes["namespace"] = address.name
        body = json.dumps({"spec": {"resourceAttributes": attributes}}).encode()
        response = await self._ask_rules("POST", _ACCESS_REVIEWS, body)
        if response.status == 429 or response.status >= 500:
            raise refusal(response)
        if response.status not in (200, 201):  # an access proxy such as Teleport denies with 200
            return None
        return bool(dig(document_of(response), "status", "allowed"))

    async def own_user(self) -> Object:
        """Return the account's `username` and `groups`, or nothing before Kubernetes 1.28."""
        response = await self._ask_rules("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", b"{}")
        review = document_of(response) if response.status in (200, 201) else {}
        return dig(review, "status", "userInfo") or {}

    async def _repeatable[T](self, key: ReadKey, read: Callable[[Api], Awaitable[T]]) -> T:
        """Make a read that may have been sent ahead. `key` must name all that its result depends on."""
        if self.survey is None:
            return await read(self)
        ahead = self.survey.ahead
        self._reads[key] = lambda api: api._repeatable(key, read)
        result: T = ahead.pop(key) if key in ahead else await read(self)
        if self._is_ahead:
            ahead[key] = result
        return result

    async def _discover(self) -> Discovered:
        if self.survey and self.survey.discovered:
            return self.survey.discovered
        groups = await self._groups.read(self.http)
        discovered = Discovered((*await self._kinds_in("v1"), *groups.kinds), groups.missing)
        if self.survey:
            self.survey.discovered = discovered
            self.survey.plan.discovered = discovered
        return discovered

    async def _get_list(self, path: str, query: Mapping[str, str] | None, accept: str = "application/json") -> Response:
        key = (path, accept, *(query or {}).items())
        send = partial(self.http.request, "GET", path, query=query, accept=accept)
        return await self._repeatable(key, lambda api: api._lists.get(key, send))

    async def _ask_rules(self, method: str, path: str, body: bytes | None = None) -> Response:
        key = (method, path, body)
        send = partial(self.http.request, method, path, body=body)
        return await self._repeatable(key, lambda api: api.rules.get(key, send))

    async def _content(self, response: Response, path: str) -> Object | None:
        if response.status == 404:
            if confirms_absence(response, path) or await self._is_unserved(path):
                return None
            raise Unavailable(message=NO_ROUTE)
        if response.status != 200:
            raise refusal(response)
        return document_of(response)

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

    async def _served_kind(self, text: str, discovered: Sequence[Kind], planned: Sequence[Kind]) -> Kind | None:
        """Choose among the kinds with that name, and return the choice as its API version describes it."""
        found = [kind for kind in (*discovered, *planned) if kind.is_called(text)]
        if not found:
            return None
        built_in = [kind for kind in found if kind.is_built_in]
        labels = sorted({kind.label for kind in found})
        if not built_in and len(labels) > 1:
            raise Rejected("ambiguous_kind", f'"{text}" can mean {" or ".join(labels)}. Use one of those names.')
        chosen = (built_in or found)[0]
        if chosen in planned:
            return chosen
        return await self._find_kind(chosen.api_version, lambda kind: kind.is_called(text))

    async def _find_kind(self, api_version: str, is_wanted: Callable[[Kind], bool]) -> Kind | None:
        """A cached document never proves that a kind is missing."""
        kind = next(filter(is_wanted, await self._kinds_in(api_version)), None)
        if kind is None and self._cache_for(api_version).discard(api_version):
            kind = next(filter(is_wanted, await self._kinds_in(api_version)), None)
        return kind

    async def _kinds_in(self, api_version: str) -> list[Kind]:
        path = api_path(api_version)
        cache = self._cache_for(api_version)
        response = await cache.get(api_version, partial(self.http.request, "GET", path))
        try:
            document = await self._content(response, path)
        except Rejected, Unavailable:
            cache.discard(api_version)  # a gateway's sign-in page must not outlast its cause
            raise
        if document is None and api_version == "v1":
            raise Unavailable(message="The cluster did not list its kinds.")
        return discovered_kinds(api_version, dig(document, "resources") or [])

    def _cache_for(self, api_version: str) -> ResponseCache:
        group = api_version.rpartition("/")[0]
        return self._built_in_kinds if is_built_in_group(group) else self.rules

    def _allowed(self, namespace: str) -> str:
        if not _NAMESPACE_NAME.fullmatch(namespace):
            raise Rejected("invalid_name", "A namespace's name has up to 63 characters from a-z, 0-9 and -.")
        if not self.allows(namespace):
            allowed = ", ".join(self.settings.namespaces)
            raise Rejected("namespace_not_allowed", f'Namespace "{namespace}" is not allowed. Allowed: {allowed}.')
        return namespace


def default_namespace(settings: Settings) -> str:
    return next((name for name in settings.namespaces if name != ALL_NAMESPACES), "default")
