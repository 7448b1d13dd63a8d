"""What agents ask for, whatever the tool: which intent a token must allow, on what, and the proposal that it becomes.

An equal intent always becomes an equal proposal: content enters it by its hash, however it was handed over, and what
means nothing (how long to wait, whether to look only) is left out.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from capabilities.details import Intent
from execution.core.events import canonical
from execution.core.identity import ARTICLE, resource_name
from execution.proposal import Proposal
from execution.sagas.provisioning.plan import SERVICE
from server.agent_api.arguments import Arguments, ProposeProvisioning, ProposePublish
from server.agent_api.errors import GatewayRefused, refusal, refused

BY_HASH: Final = "artifact://sha256/"
MEDIA_TYPES: Final = {
    "markdown": "text/markdown",
    "html": "text/html",
    "blocks": "text/x-wordpress-blocks",
    "text": "text/plain",
}
_VOLATILE: Final = frozenset({"version", "content", "payload_ref", "wait_seconds", "preview", "repeat_of"})
_OMITTED_DEFAULTS: Final = {"take_over": False}
"""Left out of the fingerprint, so that proposals stored without these arguments still deduplicate."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Payload:
    """Stored content: its hash (64 hex digits) and size."""

    sha256: str
    size: int


class Contents(Protocol):
    """Where stored content is looked up."""

    async def payload(self, ref: str) -> Payload | None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Asked:
    """One proposal, as it was asked for.

    place, object_id: where and what it is about, given as the arguments `place_named` and `object_named`. meaning: what
    else it means. content, or payload_ref of stored bytes. lists: names of notification lists that it uses.
    """

    intent: Intent
    kind: str
    place: str
    place_named: str
    object_id: str
    object_named: str
    version: int
    meaning: Mapping[str, Any]
    content: bytes | None
    payload_ref: str | None = None
    media_type: str = "application/json"
    lists: frozenset[str] = field(default_factory=frozenset)
    repeat_of: str | None = None

    @property
    def target(self) -> str:
        """The resource that a token must cover."""
        return resource_name(self.kind, self.place, self.object_id)


def publication(arguments: ProposePublish) -> Asked:
    """One version of an article, to be published."""
    return Asked(
        intent=Intent.PUBLISH,
        kind=ARTICLE,
        place=arguments.site,
        place_named="site",
        object_id=arguments.article_id,
        object_named="article_id",
        version=arguments.version,
        meaning=_meaning(arguments, "site", "article_id"),
        content=None if arguments.content is None else arguments.content.encode(),
        payload_ref=arguments.payload_ref,
        media_type=MEDIA_TYPES[arguments.content_format],
        lists=frozenset(arguments.notify or ()),
        repeat_of=arguments.repeat_of,
    )


def provisioning(arguments: ProposeProvisioning) -> Asked:
    """The service of one application, to be opened. What names it is all that there is to keep."""
    named = {"application_id": arguments.application_id, "version": arguments.version}
    return Asked(
        intent=Intent.PROVISION,
        kind=SERVICE,
        place=arguments.service,
        place_named="service",
        object_id=arguments.application_id,
        object_named="application_id",
        version=arguments.version,
        meaning=_meaning(arguments, "service", "application_id"),
        content=canonical(named).encode(),
        repeat_of=arguments.repeat_of,
    )


def _meaning(arguments: Arguments, *named: str) -> Mapping[str, Any]:
    values = arguments.model_dump(mode="json", exclude={*_VOLATILE, *named}, exclude_none=True)
    return {name: value for name, value in values.items() if value != _OMITTED_DEFAULTS.get(name)}


async def payload_of(asked: Asked, contents: Contents) -> Payload:
    """The content of a proposal, however it was handed over. Raises GatewayRefused."""
    if (asked.content is None) == (asked.payload_ref is None):
        fix = "Give exactly one of content and payload_ref."
        raise GatewayRefused(refusal("invalid_argument", field="content", fix=fix))
    if asked.content is not None:
        return Payload(sha256=hashlib.sha256(asked.content).hexdigest(), size=len(asked.content))
    found = await contents.payload(asked.payload_ref or "")
    if found is None:
        raise refused("payload_missing", field="payload_ref")
    return found


def proposal_of(asked: Asked, payload: Payload, correlation_id: str, trace_id: str | None) -> Proposal:
    """The proposal in normal form."""
    return Proposal(
        intent=asked.intent.action,
        site=asked.place,
        object_id=asked.object_id,
        version=asked.version,
        arguments={**asked.meaning, "content_sha256": payload.sha256},
        content=asked.content,
        content_media_type=asked.media_type,
        payload_ref=asked.payload_ref,
        repeat_of=asked.repeat_of,
        correlation_id=correlation_id,
        trace_id=trace_id,
    )
