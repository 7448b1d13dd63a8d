"""Reports what the reads around a write have found: a possible loss before it, or other values after it."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.existing import steps_found_existing, was_already_there
from execution.core.calls.read_back import (
    ALSO_LOST,
    DIFFERS,
    LOST_VALUES,
    MERGED,
    NOT_SHOWN_YET,
    NOT_STORED,
    NOTICE,
    PARTIAL,
    READ_BACK,
    REMARK,
    SHOWN_OTHERWISE,
    STORED,
    UNFINISHED,
)
from execution.core.calls.refusals import READ_AGAIN, READ_AGAIN_ADVICE, REFUSALS
from execution.core.command import SagaState, parse_receipt
from execution.core.states import CommandKind
from execution.proposal import CommandView, StatusMessage
from execution.text.phrases import with_agent_advice

_CUT_OFF: Final = with_agent_advice(
    "A new text stops where a read cuts the stored one, so the rest would be lost.",
    "Unless the user wants that, propose a change of only the passage that differs.",
)
ACCEPTED: Final = "was accepted by the server"
_NOT_SHOWN_YET: Final = (
    "Remit's reads in the next seconds did not confirm the accepted change. The server may still make it, or fail to."
)


def with_possible_losses(view: CommandView, saga: SagaState) -> CommandView:
    """Give the agent the warnings that the approver gets, and let it correct a call that was refused for a loss."""
    if view.done and view.error_code in READ_AGAIN:
        return replace(view, next_action="fix_input", revision_advice=READ_AGAIN_ADVICE)
    if view.done and view.ending != "completed":
        return replace(view, next_action="fix_input") if view.error_code in REFUSALS else view
    checks = (row.receipt for row in saga.members if row.kind is CommandKind.GATE and row.receipt)
    previews = [PreviewData.of(full_receipt(saga, parse_receipt(receipt)).data) for receipt in checks]
    warnings = [each.stale_warning for each in previews]  # these stay, because a rule may have approved at once
    warnings += [each.stale_note for each in previews]
    if not view.done:
        warnings += [text for each in previews for text in (each.warning, each.doubt)]
    if not view.done and any(each.is_cut_off for each in previews):
        warnings.append(_CUT_OFF)
    return replace(view, warnings=(*filter(None, warnings), *view.warnings)) if any(warnings) else view


def with_read_back(view: CommandView, saga: SagaState) -> CommandView:
    """Replace the claim that a finished command was verified, or not checked, with what Remit found."""
    found = _read_back_fields(saga)
    if view.ending != "completed":
        return view
    if not found and is_only_accepted(saga):
        return replace(view.with_outcome(ACCEPTED), verified=False)
    if not found:
        return _with_existing(view, saga)
    was_applied = not _differs(found)
    view = view.with_message(_describe(found))
    return replace(
        view,
        verified=None if was_applied else False,
        live=view.live and was_applied,
    )


def _with_existing(view: CommandView, saga: SagaState) -> CommandView:
    steps = steps_found_existing(saga)
    if not steps:
        return view
    if was_already_there(saga):
        outcome = "changed nothing, because a matching object was already there"
    else:
        outcome = f"ran, but wrote nothing for {', '.join(steps)}, because a matching object was already there"
    caveat = "It may be someone else's and have other values, and no undo will remove it."
    return view.with_outcome(outcome, caveat)


def with_notices(view: CommandView, saga: SagaState) -> CommandView:
    """Add what the steps of a finished command have said about their outcome."""
    return view.with_failures(*notices_of(saga), *_skipped_steps(saga)) if view.done else view


def _skipped_steps(saga: SagaState) -> list[str]:
    names = [row.command_type.lower() for row in saga.members if row.is_skipped]
    if not names:
        return []
    if len(names) == 1:
        return [f"The step {names[0]} was skipped, because its condition was false."]
    return [f"The steps {', '.join(names)} were skipped, because their conditions were false."]


def notices_of(saga: SagaState) -> list[str]:
    """Return what the steps have said about their outcome."""
    return [notice for data in step_fields(saga) for notice in _notices(data)]


def _notices(data: Mapping[str, Any]) -> Iterator[str]:
    if NOT_SHOWN_YET in data:
        yield _NOT_SHOWN_YET
    if NOTICE in data:
        yield str(data[NOTICE])
    if REMARK in data:
        yield str(data[REMARK])
    if PARTIAL in data and UNFINISHED in data:
        yield str(data[UNFINISHED])


def _describe(found: Mapping[str, Any]) -> StatusMessage:
    if found[READ_BACK] == DIFFERS:
        outcome = "ran, but the system did not store everything as it was approved"
    elif found[READ_BACK] == SHOWN_OTHERWISE:
        outcome = "ran, but the server's read does not show everything as it was approved"
    elif found[READ_BACK] == ALSO_LOST:
        outcome = "ran, but the object also lost values that the page did not show"
        return StatusMessage(outcome, (f"Its result has their earlier values under `{LOST_VALUES}`.",))
    elif _differs(found):
        outcome = "ran, but when Remit read the object back, nothing had changed and the new values were missing"
    else:
        return StatusMessage("ran", ("When Remit read the object back, nothing had changed.",))
    where = next((f"Its result has the values under `{name}`." for name in (NOT_STORED, STORED) if name in found), "")
    return StatusMessage(outcome, (where,))


def was_stored_differently(saga: SagaState) -> bool:
    """Whether something that was approved is known not to be in the system."""
    found = _read_back_fields(saga)
    return bool(found) and _differs(found)


def is_only_accepted(saga: SagaState) -> bool:
    """Whether the server responded with HTTP 202, and the reads after that did not show the write."""
    return any(NOT_SHOWN_YET in data for data in step_fields(saga))


def was_merged(saga: SagaState) -> bool:
    """Whether the server kept members of a list or map that the call omitted."""
    return any(MERGED in data for data in step_fields(saga))


def changed_nothing(saga: SagaState) -> bool:
    """Whether the objects were as before after the write, and nothing that was approved is known to be missing."""
    found = _read_back_fields(saga)
    return bool(found) and not _differs(found)


def _differs(found: Mapping[str, Any]) -> bool:
    return found[READ_BACK] in (DIFFERS, SHOWN_OTHERWISE, ALSO_LOST) or STORED in found or NOT_STORED in found


def _read_back_fields(saga: SagaState) -> Mapping[str, Any]:
    return next((data for data in step_fields(saga) if READ_BACK in data), {})


def step_fields(saga: SagaState) -> Iterator[Mapping[str, Any]]:
    """Yield the data of each step's result."""
    rows = (row for row in saga.members if row.kind is CommandKind.STEP and row.compensates is None)
    return (full_receipt(saga, parse_receipt(row.receipt)).data for row in rows if row.receipt)
