"""The write requests. Each is conditional, and a dry run is the same request with one more option."""

import json
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.kinds import Address

MANAGER: Final = "remit"
_UNUSED_VERSION: Final = "1"
"""No object has this version, because it is that of the empty store."""


class Verb(StrEnum):
    APPLY = "apply"
    STRATEGIC = "strategic"
    MERGE = "merge"
    JSON = "json"
    POST = "post"
    DELETE = "delete"


_PATCH_TYPES: Final = {
    Verb.APPLY: "application/apply-patch+yaml",
    Verb.STRATEGIC: "application/strategic-merge-patch+json",
    Verb.MERGE: "application/merge-patch+json",
    Verb.JSON: "application/json-patch+json",
}


@dataclass(frozen=True, slots=True)
class Request:
    verb: Verb
    body: Any = None
    manager: str = MANAGER
    subresource: str = ""
    keeps_dependents: bool = False
    is_forced: bool = False
    evicts: bool = False

    async def dry_run(self, api: Api, address: Address, live: Object | None) -> Response:
        assert self.verb is not Verb.DELETE, "the options in a DELETE's body would replace dryRun, so it would delete"
        return await self._send(api, address, live, is_write=False)

    async def write(self, api: Api, address: Address, live: Object | None) -> Response:
        """Send it once. The server responds with 409 unless the object is still `live`, or still absent."""
        return await self._send(api, address, live, is_write=True)

    async def _send(self, api: Api, address: Address, live: Object | None, *, is_write: bool) -> Response:
        # An apply with a version that never existed creates the object, but cannot overwrite one. After a POST,
        # the fields would not count as applied, and a later manifest could not remove them.
        pins = {key: live["metadata"][key] for key in ("uid", "resourceVersion")} if live else {}
        if self.verb is Verb.DELETE:
            return await self._delete(api, address, pins)
        query = {"fieldManager": self.manager, "fieldValidation": "Strict"} | ({} if is_write else {"dryRun": "All"})
        # The dry run of a custom kind must not be sent ahead of the check that its server honours one.
        is_repeatable = not is_write and address.kind.is_built_in
        send = api.ask if is_repeatable else api.http.request
        if self.verb is Verb.POST:
            path = address.kind.path(address.namespace)
            return await send("POST", path, query=query, body=_encoded(self.body), is_write=is_write)
        if self.verb is Verb.JSON:
            body = [*self.body, *({"op": "add", "path": f"/metadata/{key}", "value": pins[key]} for key in pins)]
        else:
            metadata = self.body.get("metadata", {}) | (pins or {"resourceVersion": _UNUSED_VERSION})
            body = self.body | {"metadata": metadata}
        if self.verb is Verb.APPLY:
            query["force"] = "true"  # the page names the owners of the fields that this takes over
        return await send(
            "PATCH",
            f"{address.path}/{self.subresource}" if self.subresource else address.path,
            query=query,
            body=_encoded(body),
            content_type=_PATCH_TYPES[self.verb],
            is_write=is_write,
        )

    async def _delete(self, api: Api, address: Address, pins: Object) -> Response:
        options: Object = {"preconditions": pins}
        options["propagationPolicy"] = "Orphan" if self.keeps_dependents else "Background"
        if self.is_forced:
            options["gracePeriodSeconds"] = 0
        if not self.evicts:
            return await api.http.request("DELETE", address.path, body=_encoded(options), is_write=True)
        metadata = {"name": address.name, "namespace": address.namespace}
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata, "deleteOptions": options}
        return await api.http.request("POST", f"{address.path}/eviction", body=_encoded(eviction), is_write=True)


def replacement(address: Address, live: Object, content: Object) -> Request:
    """Return a patch that gives `live` exactly this content. Unlike a PUT, it needs no further permission."""
    kept = {"status"} if address.kind.has_status else set()
    maintained = {key: live["metadata"][key] for key in ("creationTimestamp", "generation") if key in live["metadata"]}
    content = content | {"metadata": content["metadata"] | maintained}
    operations = [{"op": "remove", "path": _pointer(key)} for key in sorted(live.keys() - content.keys() - kept)]
    operations += [{"op": "add", "path": _pointer(key), "value": content[key]} for key in content if key not in kept]
    return Request(Verb.JSON, operations)


def _pointer(key: str) -> str:
    return "/" + key.replace("~", "~0").replace("/", "~1")


def _encoded(body: Any) -> bytes:
    """The server reads an apply as YAML, which has no surrogate pairs and folds or refuses some characters."""
    text = json.dumps(body, ensure_ascii=False)
    unsafe = (*range(0x7F, 0xA0), 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF)
    return text.translate({code: f"\\u{code:04x}" for code in unsafe}).encode(errors="backslashreplace")
