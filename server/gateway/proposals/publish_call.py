"""Decides whether a call of `propose_publish` is one proposal, several edits with one approval, or an undo."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from capabilities.details import GrantAction
from execution.core.calls.tools import BASE_PREFIX
from server.gateway.arguments import ProposePublish, PublishOptions, parse_arguments
from server.gateway.articles.edit_title import plan_title
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.request import publish_proposal
from server.gateway.requests import ListedCall, PlanCall, ProposalCall, ToolRequest, UndoCall

_OPTIONS: Final = frozenset(PublishOptions.model_fields)
_NAMES_A_POST: Final = frozenset({"site", "article_id", "version", "base_version", "content_format", "post_type"})
_SHARED_BY_EDITS: Final = ("site", "skip_steps")
"""These apply to each of `more_edits` that does not have its own."""


def publish_call(given: Mapping[str, Any]) -> ToolRequest:
    """Validate normalized arguments. Raises GatewayRefused."""
    if not given.get("more_edits") and not given.get("undo"):
        arguments = parse_arguments(ProposePublish, given, is_proposal=True)
        return ProposalCall(publish_proposal(arguments), arguments.wait_seconds, arguments.preview)
    options = parse_arguments(PublishOptions, {name: value for name, value in given.items() if name in _OPTIONS})
    first = {name: value for name, value in given.items() if name not in _OPTIONS}
    changes = [name for name, value in first.items() if value and name not in _NAMES_A_POST]
    if options.undo is None:
        shared = {name: first.get(name) for name in _SHARED_BY_EDITS}
        return _several_edits([first] if set(changes) - shared.keys() else [], options, shared)
    if extra := [*changes, *(name for name in ("more_edits", "repeat_of") if getattr(options, name))]:
        known = ", ".join(f"`{name}`" for name in extra if name in ProposePublish.model_fields)
        fix = f"`undo` only reverses that command. Remove {known or 'the other arguments'}."
        raise GatewayRefused(standard_refusal("invalid_argument", field="undo", fix=fix))
    return UndoCall(command_id=options.undo, wait_s=options.wait_seconds, preview=options.preview)


def _several_edits(
    first: list[dict[str, Any]], options: PublishOptions, shared: Mapping[str, Any]
) -> ProposalCall | PlanCall:
    """Models also put every edit in `more_edits`, and only name a post in the other arguments."""
    edits = [parse_arguments(ProposePublish, each, is_proposal=True) for each in first]
    proposals = list(map(publish_proposal, edits))
    for index, given in enumerate(options.more_edits or ()):
        try:
            inherited = {name: given.get(name) or value for name, value in shared.items()}
            edits.append(parse_arguments(ProposePublish, {**given, **inherited}))
            proposals.append(publish_proposal(edits[-1]))
        except GatewayRefused as error:
            field = f"more_edits.{index}.{error.refusal.field or ''}".rstrip(".")
            fix = f"In item {index + 1} of `more_edits`: {error.refusal.fix}"
            raise GatewayRefused(replace(error.refusal, field=field, fix=fix)) from None
    if any(each.preview for each in edits):
        fix = "A single edit cannot be a dry run. Set `preview` beside `more_edits`."
        raise GatewayRefused(standard_refusal("invalid_argument", field="preview", fix=fix))
    if len(proposals) == 1:
        return ProposalCall(replace(proposals[0], repeat_of=options.repeat_of), options.wait_seconds, options.preview)
    if any(each.unpublish for each in edits):
        fix = (
            "`unpublish` needs its own approval, because Remit cannot roll a takedown back. Propose it by itself, and "
            "the edits in another call. The user can approve both from the inbox."
        )
        raise GatewayRefused(standard_refusal("invalid_argument", field="unpublish", fix=fix))
    _refuse_repeated_post(edits)
    return PlanCall(
        title=options.plan_title or plan_title(edits),
        calls=tuple(ListedCall(tool=GrantAction.PUBLISH.action, proposal=each) for each in proposals),
        repeat_of=options.repeat_of,
        wait_s=options.wait_seconds,
        preview=options.preview,
    )


def _refuse_repeated_post(edits: list[ProposePublish]) -> None:
    """Each edit starts from a read, so a second one of the same post would conflict with the first."""
    first_by_post: dict[tuple[str, str], int] = {}
    for number, edit in enumerate(edits, start=1):
        read = edit.base_version or ""
        if not read.startswith(BASE_PREFIX):
            continue
        first = first_by_post.setdefault((edit.site, read.rpartition("-")[0]), number)
        if first != number:
            fix = f"Edits {first} and {number} change the same post. Combine them into one edit."
            raise GatewayRefused(standard_refusal("invalid_argument", field="more_edits", fix=fix))
