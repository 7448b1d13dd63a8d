"""What has happened since a proposal was made and may change the approver's decision. None of it is signed."""

from contextlib import suppress
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt
from execution.core.calls.batches import recorded_progress
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.order import held_after, is_held_by_paths, outdated_by
from execution.core.calls.risks import NEW_RISK
from execution.core.calls.tools import wrapped_tool_name
from execution.core.calls.unread import NOW_READABLE
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.decisions.restored_steps import NOTHING_CHANGED, asks_whether_it_ran
from execution.core.decisions.stale_approvals import OUTDATED, STALE, WAIVED, is_untouched
from execution.core.editor_changes import (
    REVISED,
    is_asked_again_for_upkeep,
    is_idle_save,
    latest_revision,
    upkeep_notes,
)
from execution.core.person import responsible_person
from execution.core.plans.groups import NOT_REPRODUCIBLE, NOT_REPRODUCIBLE_MESSAGE
from execution.core.plans.selection import is_work_undo
from execution.core.principals import PERSON
from execution.core.states import ApprovalState
from execution.store.approvals import attention
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.same_object import Unfinished
from execution.store.reads.rechecks import find_recheck, found_change
from execution.text.phrases import OffPage, Quotation, join_phrases, phrase
from execution.views.status import own_ending
from execution.views.titles import command_title
from execution.views.waits.same_object import notes_for_approver
from server.configuration.loader import Config
from server.configuration.sso.memberships import Standing, read_memberships, standing_of
from server.exits import CommandFailed
from server.operations.approvals.related_requests import request_notes
from server.operations.approvals.run_time import earlier_time_notes, run_time_notes

_ASKED_AGAIN: Final = {
    "APPROVAL_INVALID": "That approval no longer counts: the approver, their key or their permission was removed.",
    "APPROVAL_MISSING": "That approval was no longer in force when the change was due.",
    STALE: "That approval expired before the change could run, so Remit asks again.",
    OUTDATED: "That approval was for an earlier preview, so it no longer counts.",
    WAIVED: "That approval was for an earlier preview, so it no longer counts.",
    ErrorCode.CHOICE_NEEDED: "Triggers then changed values that need your choice, so the undo was rolled back.",
    NEW_RISK: "A new warning came up after that approval, so Remit asks again.",
    NOW_READABLE: "That page could not show what the call replaces. Remit can read it now, so it asks again.",
    REVISED: "The draft was changed in WordPress since then.",
    "withdrawn": "That approval was withdrawn.",
    ErrorCode.ARTICLE_CHANGED: "The article has changed since then.",
    "policy": "The configuration has changed since then.",
}
"""Why an approval was voided, by the stored reason."""
_NOT_BY_A_CHANGE: Final = {
    NOT_REPRODUCIBLE: NOT_REPRODUCIBLE_MESSAGE,
    "plan_damaged": "Its stored document is missing or was altered. The plan must be proposed again.",
}
"""Why a plan's comparison can fail although its system is as before. A new preview would fail in the same way."""
_NO_ACCESS: Final = {
    Standing.WITHDRAWN: "the single sign-on provider has withdrawn their account or its sign-in",
    Standing.REFUSED: "the single sign-on provider refuses their account",
    Standing.NO_GROUP: "the single sign-on provider has removed them from their groups",
    Standing.EXPIRED: "they must log in with single sign-on again",
    Standing.OVERDUE: "Remit could not check their account with the single sign-on provider",
}


def approval_notes(
    conn: Connection, saga: SagaState, now_ms: int, config: Config | None = None, unfinished: Unfinished | None = None
) -> tuple[str, ...]:
    """Say why the request has returned, and what may have changed the state of a wrapped server."""
    notes = _why_held(conn, saga) or _why_previewed_again(saga) or _why_asked_again(saga)
    root = saga.root
    if is_idle_save(latest_revision(saga)):
        notes.append("Nothing changed when the draft was saved. The article is as the agent proposed it.")
    notes += upkeep_notes(latest_revision(saga))
    notes += _finished_batches(saga)
    notes += run_time_notes(saga) or earlier_time_notes(saga, now_ms)
    if config is not None:
        notes += _affected_articles(conn, saga, config)
        notes += _proposer_without_access(config, root, now_ms)
    notes += _open_reviews(saga) or _restored_plan(saga)
    notes += _outdated_diff(conn, saga, now_ms)
    notes += request_notes(conn, saga, now_ms)
    notes += notes_for_approver(conn, root, own_ending, unfinished)
    if not wrapped_tool_name(root.command_type) or _reads_its_objects(saga):
        return tuple(notes)
    if others := attention.calls_by_others(conn, root):
        calls = ", ".join(f"{count} by {name.removeprefix('agent:')}" for name, count in sorted(others.items()))
        notes.append(
            f"Other agents share the server {root.object_kind} and have called it since this was proposed ({calls}). "
            "The call may now act on something else, such as another open page."
        )
    return tuple(notes)


def _affected_articles(conn: Connection, saga: SagaState, config: Config) -> list[str]:
    if not config.settings.site_intents():
        return []
    from server.operations.approvals.articles.affected_articles import affected_articles  # only upkeep needs it

    return affected_articles(conn, saga, config.settings)


def _finished_batches(saga: SagaState) -> list[str]:
    progress = recorded_progress(saga)
    if progress is None or not progress.done:
        return []
    return [
        f"This has already done {progress.done:,} of {progress.total:,} {progress.unit}, and the preview is from "
        "before that. If you approve, it continues. If you reject it, the finished batches stay in effect."
    ]


def _proposer_without_access(config: Config, root: Command, now_ms: int) -> list[str]:
    name = responsible_person(root)
    person = config.settings.operator.get(name)
    if person is None or not person.is_locked_out:
        return []
    cause = None
    if person.sso is not None:
        with suppress(CommandFailed):
            cause = _NO_ACCESS.get(standing_of(config.settings, read_memberships(config.home), name, now_ms))
    because = f", because {cause}" if cause else ""
    return [f"This was proposed for {name}, who no longer has access{because}. If they have left, reject it."]


def _reads_its_objects(saga: SagaState) -> bool:
    """Such a call names what it acts on, so it does not depend on what the server keeps in memory."""
    receipts = (full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt)
    previews = (PreviewData.of(receipt.data) for receipt in receipts)
    return any((each.changes_json, each.diff, each.state_digest) != (None, None, None) for each in previews)


def _open_reviews(saga: SagaState) -> list[str]:
    reviews = ", ".join(review.review_id for review in saga.reviews if asks_whether_it_ran(review))
    if not reviews:
        return []
    note = (
        f"This may already have run, for example after the backup that was restored. Rule on its review ({reviews}) "
        "before you approve: see the inbox"
    )
    return [join_phrases((note, OffPage(" or `remit review ls`"), "."), "")]


def _restored_plan(saga: SagaState) -> list[str]:
    if not any(review.reason == NOTHING_CHANGED for review in saga.reviews):
        return []
    return [
        "The journal was restored while this plan waited. Its objects are unchanged, but it may have run after the "
        "backup and been rolled back or undone. If so, approving it runs it again."
    ]


def is_too_outdated_to_run(conn: Connection, saga: SagaState, now_ms: int) -> bool:
    """Whether the latest comparison found a change because of which nothing would be written."""
    change = found_change(find_recheck(conn, saga.root.command_id, now_ms))
    return bool(change) and not _runs_anyway(saga, change)


def fails_any_preview(conn: Connection, saga: SagaState, now_ms: int) -> bool:
    """Whether the latest comparison found a fault of the plan itself, which a new preview cannot correct."""
    return found_change(find_recheck(conn, saga.root.command_id, now_ms)).get("code") in _NOT_BY_A_CHANGE


def _runs_anyway(saga: SagaState, change: dict[str, Any]) -> bool:
    if "call" in change:
        return bool(change["runs_anyway"])
    receipts = (full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt)
    return any(PreviewData.of(receipt.data).is_advisory for receipt in receipts)


def _outdated_diff(conn: Connection, saga: SagaState, now_ms: int) -> list[str]:
    if not (change := found_change(find_recheck(conn, saga.root.command_id, now_ms))):
        return []
    if cause := _NOT_BY_A_CHANGE.get(change.get("code", "")):
        return [f"Call {change['call']} cannot run, so nothing is written. {cause}"]
    if is_work_undo(saga.root):
        return ["This page is out of date, because an object has changed. The undo does not overwrite that edit."]
    what = f"The diff of call {change['call']}" if "call" in change else "This diff"
    effect = "Without a new preview, nothing is written"
    if _runs_anyway(saga, change):
        effect = "If you approve, the call runs on the new content"
    return [f"{what} is out of date, because the value changed after it was made. {effect}."]


def _why_previewed_again(saga: SagaState) -> list[str]:
    other_id = outdated_by(saga)
    if other_id is None:
        return []
    voided = next(each for each in reversed(saga.approvals) if each.state is ApprovalState.VOID)
    names = " and ".join(name.removeprefix(PERSON) for name in (voided.decided_by or "").split())
    return [
        f"This was approved before, by {names}. The command {other_id} then changed the same values. "
        "This preview is new, and shows them as they are now."
    ]


def _why_held(conn: Connection, saga: SagaState) -> list[str]:
    if (failed := held_after(saga)) is None:
        return []
    earlier = registry.load_saga(conn, failed) if registry.find(conn, failed) else None
    title = f"“{command_title(earlier)}”" if earlier else "an earlier call"
    outcome = own_ending(earlier).predicate if earlier else "has ended"
    note = "Held, because {title} {outcome}. Approve this again only if it is safe without that call."
    if is_held_by_paths(saga):
        note = "Held, because it was approved before {title} had succeeded. It has written nothing."
    return [phrase(note, title=Quotation(title), outcome=outcome)]


def _why_asked_again(saga: SagaState) -> list[str]:
    earlier = saga.approvals[-2] if len(saga.approvals) > 1 else None
    if earlier is None or not earlier.decided_by:
        return []
    why = "That approval has expired." if earlier.state is ApprovalState.EXPIRED else None
    why = why or _ASKED_AGAIN.get(earlier.reason or "")
    if earlier.reason == REVISED and is_idle_save(latest_revision(saga)):
        why = "The draft was saved in WordPress since then, so Remit asks again."
    if earlier.reason == REVISED and is_asked_again_for_upkeep(saga, earlier.approval_id):
        why = "Upkeep by Remit has changed its categories or tags since then."
    if earlier.reason == STALE and is_untouched(saga):
        why = f"{why} This preview is new, and may differ from the earlier one."
    names = " and ".join(name.removeprefix(PERSON) for name in earlier.decided_by.split())
    return [f"This was approved before, by {names}. {why}"] if why else []
