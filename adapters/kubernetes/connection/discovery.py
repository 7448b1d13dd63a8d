"""Finds the kinds in all API groups: with one request from Kubernetes 1.27 on, and else with one for each version."""

from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.connection.parallel import in_parallel
from adapters.kubernetes.connection.refusals import document_if_possible, document_of, refusal
from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.kinds import Kind, aggregated_kinds, api_path, discovered_kinds

_AGGREGATED: Final = (
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,"
    "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json"
)


@dataclass(frozen=True, slots=True)
class Discovered:
    """`kinds` has preferred versions first. `missing` are the API versions whose server does not respond."""

    kinds: tuple[Kind, ...] = ()
    missing: tuple[str, ...] = ()


class GroupDiscovery:
    """`latest` may be out of date. `read` always asks the server, which sends the document only if it has changed."""

    def __init__(self) -> None:
        self.latest = Discovered()
        self._etag = ""

    async def read(self, http: KubeClient) -> Discovered:
        known = self.latest
        response = await http.request("GET", "/apis", accept=_AGGREGATED, unless_etag=self._etag)
        if response.status == 304:
            return known
        if response.status != 200:
            raise refusal(response)
        document = document_of(response)
        if document.get("kind") == "APIGroupDiscoveryList":
            self.latest = _from_aggregated(document)
            self._etag = response.headers.get("etag", "")
        else:
            self.latest = await _read_each_version(http, document)
            self._etag = ""  # this document stays the same when a group gains a kind
        return self.latest


def _from_aggregated(document: Object) -> Discovered:
    kinds: list[Kind] = []
    missing = []
    for group in document.get("items") or ():
        for version in group.get("versions") or ():
            api_version = f"{group['metadata']['name']}/{version['version']}"
            if version.get("freshness") == "Stale":
                missing.append(api_version)
            else:
                kinds += aggregated_kinds(api_version, version.get("resources") or [])
    return Discovered(tuple(kinds), tuple(missing))


async def _read_each_version(http: KubeClient, document: Object) -> Discovered:
    versions: list[str] = []
    for group in document.get("groups", ()):
        listed = (group["preferredVersion"], *group["versions"])
        versions += dict.fromkeys(each["groupVersion"] for each in listed)
    responses = await in_parallel(lambda version: http.request("GET", api_path(version)), versions)
    kinds: list[Kind] = []
    missing = []
    for version, response in zip(versions, responses, strict=True):
        if (found := document_if_possible(response)) is None:
            missing.append(version)
        else:
            kinds += discovered_kinds(version, found.get("resources") or [])
    return Discovered(tuple(kinds), tuple(missing))
