"""Turns a refused operator action into an error that gives the cause and the next step."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from _remit.error_codes import ErrorCode
from execution.admin.operations import OperationRefused
from execution.core.identity import ARTICLE
from execution.policy.permissions import ACCESS_ENDED, OWN_CHANGE
from server.exits import WHICH_COMMAND, ExitCode
from server.permissions.refusals import NothingChanged

_AUTH: Final = frozenset(
    {
        ErrorCode.PROPOSER_CANNOT_APPROVE,
        *OWN_CHANGE,
        ACCESS_ENDED,
        ErrorCode.NO_EMERGENCY_ACCESS,
        ErrorCode.UNKNOWN_APPROVER,
        ErrorCode.BAD_SIGNATURE,
        ErrorCode.NOT_WHAT_WAS_SHOWN,
        ErrorCode.SAME_PERSON,
        ErrorCode.OUTSIDE_LIMITS,
    }
)
_FOR_ARTICLES: Final = " To unpublish an article, run `remit withdraw COMMAND`."
_REFUSALS: Final = {
    "unknown_command": ("the command does not exist", WHICH_COMMAND),
    "unknown_review": ("the review does not exist", "Run `remit review ls` to list open reviews."),
    "not_awaiting_approval": ("the command is not awaiting approval", "Run `remit why COMMAND`."),
    "hash_differs": ("the hash does not match the current request", "Run `remit approve COMMAND --show` again."),
    "not_approved": ("the command has no approval to withdraw", "To reject it, run `remit reject COMMAND`."),
    "already_withdrawn": ("the approval was already withdrawn", "Run `remit review ls`."),
    "already_decided": ("someone has already decided", "Run `remit why COMMAND`."),
    "already_ended": (
        "the command has already ended",
        f"Run `remit why COMMAND`.{_FOR_ARTICLES}",
    ),
    "approval_expired": ("the approval request has expired", "Run `remit repeat COMMAND` to request approval again."),
    "proposer_cannot_approve": ("you cannot approve your own proposal", "Ask another approver."),
    "own_agent": (
        "you cannot approve your own agent's change on a shared server",
        "Ask another approver. An administrator can allow it with `remit people self-approval SYSTEM`.",
    ),
    "own_undo": (
        "you asked for this undo, so on a shared server someone else must approve it",
        "Ask another approver. An administrator can allow it with `remit people self-approval SYSTEM`.",
    ),
    "own_repeat": (
        "you asked for this repeat, so on a shared server someone else must approve it",
        "Ask another approver. An administrator can allow it with `remit people self-approval SYSTEM`.",
    ),
    "signed_access": (
        "you signed this agent's access, and its person has not confirmed on the proposal's page that it is theirs",
        "Ask another approver.",
    ),
    "no_emergency_access": ("you do not have emergency access", "Ask another approver."),
    "access_ended": ("your access has ended", "Ask an administrator."),
    "outside_limits": ("you cannot approve proposals for this intent or site", "Ask another approver."),
    "same_person": ("you have already approved this", "The next approval must come from a different person."),
    "unknown_approver": ("the operator's configured public key cannot be read", "Run `remit doctor`."),
    "not_what_was_shown": ("the approval request was altered in the journal", "Run `remit verify`."),
    "bad_signature": (
        "the key does not match the operator's configured public key",
        "Pass the right key with --operator-key.",
    ),
    "not_held": ("the command is not paused", "Run `remit freeze ls` to list holds and freezes."),
    "too_late": (
        "the command has gone too far for this action",
        f"Run `remit why COMMAND`.{_FOR_ARTICLES}",
    ),
    "would_roll_back": (
        "the command is before its point of no return, so a cancellation rolls back its completed steps",
        "To do that, cancel it without --keep-done. To leave it as it is, run `remit hold COMMAND`.",
    ),
    "no_pause_point": (
        "the command cannot pause after that step",
        "Run `remit status COMMAND` to list its steps, or pause it at once without --after.",
    ),
    "until_is_past": ("the end time is in the past", "Use a future time."),
    "reason_too_long": ("the reason has too many characters", "Shorten it."),
    "busy": ("the command kept changing during the operation", "Try again."),
    "ruling_under_way": ("an earlier ruling is still being applied", "Run `remit why COMMAND`."),
    "verdict_not_offered": (
        "this review does not offer that verdict",
        "Run `remit review show REVIEW` to list its verdicts.",
    ),
    "artifact_missing": ("the artifact does not exist", "Check the reference."),
    "artifact_erased": ("the artifact was already erased", "Only its hash is kept."),
    "artifact_in_use": ("the artifact is in use", "Wait for those commands to finish, or cancel them."),
    "already_taken": ("the review is already assigned", "Run `remit review assign` to reassign it."),
}
"""The cause and the next step for each refusal code."""


@asynccontextmanager
async def explain_refusals() -> AsyncIterator[None]:
    """Convert OperationRefused into an error for the operator."""
    try:
        yield
    except OperationRefused as error:
        exit_code = ExitCode.AUTH if error.code in _AUTH else ExitCode.FAILED
        cause, fix = _REFUSALS.get(error.code, (error.code.replace("_", " "), ""))
        if error.object_kind != ARTICLE:
            fix = fix.removesuffix(_FOR_ARTICLES)
        fix = error.advice or fix.replace("COMMAND", error.command_id or "COMMAND")
        detail = f" ({error.detail})" if error.detail else ""
        raise NothingChanged(error.code, f"{cause}{detail}", fix, exit_code) from None
