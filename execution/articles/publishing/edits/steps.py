"""The steps and gates that serve both a post and another part of a site. An edit of such a part has no draft."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import TEXTS, changed_fields
from execution.articles.publishing.edits import parts as part_edits
from execution.articles.publishing.edits.editable_draft import prepare_editable_draft
from execution.articles.publishing.gates.edit_checks import (
    MARKUP_STRIPPED,
    NOTHING_TO_CHANGE,
    changed_finding,
    unrestorable_references,
)
from execution.articles.publishing.gates.fields import FIELD_REFUSED
from execution.articles.publishing.gates.gates import HUMAN_APPROVAL, VALIDATE_PUBLICATION
from execution.articles.publishing.params import SAVE_REVISION, PublishParams, guarded_stamps
from execution.articles.publishing.site.former_address import former_url_entry
from execution.articles.publishing.site.target import FIND_EXISTING_POST, site_of
from execution.articles.publishing.site.visibility import utc_text
from execution.articles.publishing.steps.draft_revision import draft_revision
from execution.articles.publishing.steps.wordpress import (
    CREATE_WORDPRESS_DRAFT,
    PUBLISH_WORDPRESS_POST,
    TRASH_STAGED_DRAFT,
)
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import StepContext
from execution.core.definition import ApprovalGate, CheckFinding, CheckGate, StepDefinition
from execution.core.outcomes import BASE_CHANGED, CannotTell, Receipt
from execution.ports import Ports

type _Function[T] = Callable[[Ports, StepContext], Awaitable[T]]


def _either[T](for_part: _Function[T], for_post: _Function[T]) -> _Function[T]:
    def run(ports: Ports, context: StepContext) -> Awaitable[T]:
        return (for_part if part_edits.is_part_edit(context.params) else for_post)(ports, context)

    return run


def _only_for_posts(when: Callable[[Mapping[str, Any]], bool]) -> Callable[[Mapping[str, Any]], bool]:
    return lambda params: when(params) and not part_edits.is_part_edit(params)


async def _find_post_and_address(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    found = await _find_edited_post(ports, context)
    if found == () and context.params["post_id"]:
        known = Receipt(resource_id=context.params["post_id"], data={"planned": True})
    elif isinstance(found, Receipt) and found.data.get("status") != "gone":
        known = found
    else:
        return found
    former = await former_url_entry(ports, context, known.resource_id)
    if isinstance(former, CannotTell):
        return former
    return replace(known, data={**known.data, **former}) if former else found


async def _find_edited_post(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    """Also record what decides the bytes of an edit's pivot: a future date to discard, and a revision to save."""
    found, params = await FIND_EXISTING_POST.check(ports, context), PublishParams.of(context.params)
    if params.edit is None or params.post_id is None or isinstance(found, CannotTell):
        return found
    if isinstance(found, tuple) and found:
        return (changed_finding(params),) if params.undoes else found
    site, more = site_of(ports, context), dict[str, Any]()
    if unrestorable := await unrestorable_references(site, params):
        return unrestorable
    if params.undoes or "status" in params.named:
        post = await site.field_values(post_id=params.post_id)
        if isinstance(post, CannotTell):
            return post
        if params.undoes and changed_fields(post, guarded_stamps(params)):
            return (changed_finding(params),)
        if "status" in params.named and post["date_gmt"] > utc_text(context.accepted_at_ms):
            more["scheduled_at"] = post["date_gmt"]
    if site.structure and site.key_strategy != "plugin" and set(TEXTS).intersection(params.named):
        revisions = await site.structure.revision_state(params.post_id)
        if isinstance(revisions, CannotTell):
            return revisions
        more |= {SAVE_REVISION: True} if revisions == "can_be_added" else {}
    known = found if isinstance(found, Receipt) else Receipt(resource_id=params.post_id, data={"planned": True})
    return replace(known, data={**known.data, **more}) if more else found


def _also_for_parts(pivot: StepDefinition[Ports]) -> StepDefinition[Ports]:
    action = pivot.action
    assert action.observe and action.compare, "the pivot has a lookup and a comparison"
    either = replace(
        action,
        forward=_either(part_edits.prepare_part_write, action.forward),
        observe=_either(part_edits.find_part_write, action.observe),
        compare=_either(part_edits.compare_part, action.compare),
    )
    return replace(pivot, action=either)


FIND_POST_OR_PART: Final[CheckGate[Ports]] = replace(
    FIND_EXISTING_POST,
    check=_either(part_edits.check_part, _find_post_and_address),
    ends=FIND_EXISTING_POST.ends | {CHANGED_SINCE, FIELD_REFUSED},
)
CREATE_DRAFT_OF_POST: Final[StepDefinition[Ports]] = replace(
    CREATE_WORDPRESS_DRAFT, when=_only_for_posts(CREATE_WORDPRESS_DRAFT.when)
)
CREATE_EDITABLE_DRAFT_OF_POST: Final[StepDefinition[Ports]] = replace(
    CREATE_DRAFT_OF_POST, action=replace(CREATE_DRAFT_OF_POST.action, forward=prepare_editable_draft)
)
VALIDATE_POST_OR_PART: Final[CheckGate[Ports]] = replace(
    VALIDATE_PUBLICATION,
    check=_either(part_edits.validate_part, VALIDATE_PUBLICATION.check),
    ends=frozenset(
        {ErrorCode.SLUG_TAKEN, BASE_CHANGED, MARKUP_STRIPPED, FIELD_REFUSED, NOTHING_TO_CHANGE, CHANGED_SINCE}
    ),
)
APPROVE_POST_OR_PART: Final[ApprovalGate[Ports]] = replace(
    HUMAN_APPROVAL, subject=_either(part_edits.part_subject, HUMAN_APPROVAL.subject), revision=draft_revision
)
PUBLISH_POST_OR_PART: Final[StepDefinition[Ports]] = _also_for_parts(PUBLISH_WORDPRESS_POST)
TRASH_DRAFT_OF_POST: Final[StepDefinition[Ports]] = replace(
    TRASH_STAGED_DRAFT, when=_only_for_posts(TRASH_STAGED_DRAFT.when)
)
