"""Converts validated tool arguments into a `Proposal`.

Equivalent calls produce equal proposals: content is identified by its hash, whether inline or stored, and arguments
that do not affect the result (`wait_seconds`, `preview`) are left out.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from capabilities.details import GrantAction, IntentName, grant_action_named
from capabilities.scope import WITHDRAW_ACTION
from execution.bundled.provisioning.plan import SERVICE
from execution.core.calls.tools import required_token_action
from execution.core.events import canonical
from execution.core.identity import ARTICLE, resource_name
from execution.proposal import Proposal
from server.gateway.arguments import ProposeProvisioning, ProposePublish, StrictArguments
from server.gateway.articles.edit_request import with_edit
from server.gateway.articles.featured_image import with_featured_image
from server.gateway.articles.unpublish import unpublish_proposal
from server.gateway.errors import GatewayRefused, refusal_error, standard_refusal

BY_HASH: Final = "artifact://sha256/"
MEDIA_TYPES: Final = {
    "markdown": "text/markdown",
    "html": "text/html",
    "blocks": "text/x-wordpress-blocks",
    "text": "text/plain",
}
_VOLATILE: Final = frozenset(
    {"version", "content", "payload_ref", "wait_seconds", "preview", "repeat_of", "more_edits", "plan_title"}
)
_OMITTED_DEFAULTS: Final = {
    "take_over": False,
    "replace_scheduled": False,
    "unpublish": False,
    "show_sources": False,
    "skip_steps": [],
}
"""Left out of the fingerprint, so that proposals stored without these arguments still deduplicate."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Payload:
    """Stored content: its hash (64 hex digits) and size."""

    sha256: str
    size: int


class ContentLookup(Protocol):
    """Where stored content is looked up."""

    async def payload(self, ref: str) -> Payload | None: ...


@dataclass(frozen=True, slots=True)
class ToolTarget:
    """What a tool acts on: the intent that a token needs, the kind of object, and the two arguments that name it."""

    intent: IntentName
    kind: str
    site_argument: str
    object_argument: str


TARGETS: Final = {
    GrantAction.PUBLISH.action: ToolTarget(GrantAction.PUBLISH, ARTICLE, "site", "article_id"),
    WITHDRAW_ACTION: ToolTarget(GrantAction.PUBLISH, ARTICLE, "site", "article_id"),
    GrantAction.PROVISION.action: ToolTarget(GrantAction.PROVISION, SERVICE, "service", "application_id"),
}


def target_of(tool: str) -> ToolTarget:
    """Return a tool's target. A custom intent's object ID may come from several arguments, so it is called `key`."""
    name = required_token_action(tool).removeprefix("propose_")
    return TARGETS.get(tool) or ToolTarget(grant_action_named(name), name, "place", "key")


def resource_of(proposal: Proposal) -> str:
    """Return the resource that a token must cover."""
    return resource_name(target_of(proposal.intent).kind, proposal.site, proposal.object_id)


def publish_proposal(arguments: ProposePublish) -> Proposal:
    """Build the proposal to publish one version of an article."""
    if nested := next((name for name in ("more_edits", "undo") if getattr(arguments, name)), None):
        fix = f"`{nested}` cannot be used in one of several calls. Remove it."
        raise GatewayRefused(standard_refusal("invalid_argument", field=nested, fix=fix))
    if arguments.unpublish:
        return unpublish_proposal(arguments)
    if arguments.redirect_to:
        fix = "Only a post that is taken down can redirect. Add `unpublish`, or remove `redirect_to`."
        raise GatewayRefused(standard_refusal("invalid_argument", field="redirect_to", fix=fix))
    proposal = Proposal(
        intent=GrantAction.PUBLISH.action,
        site=arguments.site,
        object_id=arguments.article_id,
        version=arguments.version,
        arguments=_fingerprint_arguments(arguments, "site", "article_id"),
        content=None if arguments.content is None else arguments.content.encode(),
        content_media_type=MEDIA_TYPES[arguments.content_format],
        payload_ref=arguments.payload_ref,
        repeat_of=arguments.repeat_of,
    )
    return with_edit(with_featured_image(proposal), arguments)


def provision_proposal(arguments: ProposeProvisioning) -> Proposal:
    """Build the proposal to provision a service. Its content is only the application's ID and version."""
    return Proposal(
        intent=GrantAction.PROVISION.action,
        site=arguments.service,
        object_id=arguments.application_id,
        version=arguments.version,
        arguments=_fingerprint_arguments(arguments, "service", "application_id"),
        content=canonical({"application_id": arguments.application_id, "version": arguments.version}).encode(),
        content_media_type="application/json",
        repeat_of=arguments.repeat_of,
    )


def _fingerprint_arguments(arguments: StrictArguments, *in_key: str) -> Mapping[str, Any]:
    values = arguments.model_dump(mode="json", exclude={*_VOLATILE, *in_key}, exclude_none=True)
    return {name: value for name, value in values.items() if value != _OMITTED_DEFAULTS.get(name)}


async def find_payload(proposal: Proposal, contents: ContentLookup) -> Payload:
    """Return the hash and size of the content, whether inline or stored. Raises GatewayRefused."""
    if (proposal.content is None) == (proposal.payload_ref is None):
        problem = "`content` is missing or empty." if proposal.content is None else "The text was sent twice."
        fix = f"{problem} Send exactly one of `content` and `payload_ref`."
        raise GatewayRefused(standard_refusal("invalid_argument", field="content", fix=fix))
    if proposal.content is not None:
        return Payload(sha256=hashlib.sha256(proposal.content).hexdigest(), size=len(proposal.content))
    found = await contents.payload(proposal.payload_ref or "")
    if found is None:
        raise refusal_error("payload_missing", field="payload_ref")
    return found


def with_payload(proposal: Proposal, payload: Payload) -> Proposal:
    """Add the content's hash to the fingerprinted arguments. A custom intent has no content but its arguments."""
    if proposal.intent not in TARGETS:
        return proposal
    return replace(proposal, arguments={**proposal.arguments, "content_sha256": payload.sha256})
