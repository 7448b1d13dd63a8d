"""Turns `propose_publish` with `unpublish` into a withdrawal, and checks the token's permission for it."""

from typing import Final

from capabilities.details import AuthorizationDetail, GrantAction
from capabilities.scope import WITHDRAW_ACTION
from execution.core.calls.undo import HIDES_POST
from execution.core.identity import generation_suffix
from execution.proposal import Proposal
from server.gateway.arguments import ProposePublish
from server.gateway.errors import GatewayRefused, refusal_error, standard_refusal

_FINGERPRINTED: Final = frozenset({"unpublish", "base_version", "replace_scheduled", "redirect_to", "skip_steps"})
_ACCEPTED: Final = _FINGERPRINTED | {
    *("site", "article_id", "version", "preview", "repeat_of", "wait_seconds"),
    *("title", "plan_title", "post_type", "content_format"),  # models add these to describe the post
}
_GENERATION: Final = generation_suffix("unpublish")
"""Keeps the keys apart from those of an operator's withdrawal, which carry the published version's number."""


def unpublish_proposal(arguments: ProposePublish) -> Proposal:
    """Build the proposal to take a post down. Raises GatewayRefused if the arguments also ask for a change."""
    given = arguments.model_dump(mode="json", exclude_defaults=True)
    extra = [
        name
        for name, value in given.items()
        if value and name not in _ACCEPTED and (name, value) != ("status", "draft")
    ]
    if extra:
        fix = f"`unpublish` only turns the post into a draft, as soon as it is approved. Remove `{'`, `'.join(extra)}`."
        raise GatewayRefused(standard_refusal("invalid_argument", field=extra[0], fix=fix))
    return Proposal(
        intent=WITHDRAW_ACTION,
        site=arguments.site,
        object_id=arguments.article_id,
        version=arguments.version,
        generation=_GENERATION,
        arguments={name: value for name, value in given.items() if name in _FINGERPRINTED},
        content=b"unpublish",
        content_media_type="text/plain",
        repeat_of=arguments.repeat_of,
    )


def takes_post_down(proposal: Proposal) -> bool:
    """Whether it is a withdrawal, or an undo that makes a post hidden again."""
    is_hiding = proposal.intent == GrantAction.PUBLISH.action and HIDES_POST in proposal.arguments
    return is_hiding or proposal.intent == WITHDRAW_ACTION


def check_may_unpublish(proposal: Proposal, detail: AuthorizationDetail) -> None:
    """Raise GatewayRefused if the proposal takes a post down without the permission."""
    if takes_post_down(proposal) and not detail.constraints.unpublish:
        raise refusal_error("unpublish_not_granted", field="unpublish")
