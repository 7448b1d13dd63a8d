"""Checks and describes the time at which an approver wants a change to run."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import SagaState
from execution.core.decisions.run_later import earlier_run_time_ms, missed_run_time_ms
from execution.core.root_kinds import Kind
from execution.core.run_time import run_time_ms
from execution.text.phrases import Timestamp, phrase, timestamp
from execution.text.timestamps import InvalidTimestamp, format_timestamp, parse_instant
from server.exits import CommandFailed, ExitCode
from server.operations.access.freeze_scopes import freeze_windows
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation

_START_MARGIN_MS: Final = 300_000
"""The change needs this long to start before its approval expires."""


def parse_run_time(installation: Installation, screen: RequestScreen, text: str) -> int:
    """Return a time with an offset or a zone as Unix milliseconds. Raises CommandFailed if it cannot be used."""
    try:
        run_at_ms = int(parse_instant(text.strip()).timestamp()) * 1000
    except InvalidTimestamp as error:
        raise _refusal(str(error)) from None
    check_run_time(installation, screen, run_at_ms)
    return run_at_ms


def run_time_to_sign(installation: Installation, screen: RequestScreen, text: str | None) -> int | None:
    """Like `parse_run_time`. Without a text, a time that was chosen before is kept, and `now` drops it."""
    if text is None:
        return screen.kept_run_time_ms
    return None if text == "now" else parse_run_time(installation, screen, text)


def latest_run_time_ms(screen: RequestScreen) -> int:
    """Return the last time that can be chosen."""
    return min(screen.deadline_ms, screen.saga.root.deadline_at_ms or screen.deadline_ms) - _START_MARGIN_MS


def check_run_time(installation: Installation, screen: RequestScreen, run_at_ms: int) -> None:
    """Raise CommandFailed if the change could not run at this time."""
    root = screen.saga.root
    if root.saga_kind is Kind.STEP_RUN:
        raise _refusal("a run of steps sends the article as it is now")
    if root.not_before_ms is not None:
        raise _refusal(f"the proposal has its own time, {format_timestamp(root.not_before_ms)}")
    if run_at_ms <= installation.clock.now_ms():
        raise _refusal("that time has passed")
    latest_ms = latest_run_time_ms(screen)
    if run_at_ms > latest_ms:
        raise _refusal(f"the proposal expires before that time. Choose one up to {format_timestamp(latest_ms)}")
    if freeze := freeze_windows(installation, screen.saga).active_freeze(run_at_ms):
        raise _refusal(f"that time is in a freeze window, which ends at {freeze.until_local}")


def run_time_notes(saga: SagaState) -> list[str]:
    """Return what the next approver must know about a time that was chosen earlier."""
    approval = saga.approval_pending_or_given()
    if approval is not None and (chosen_ms := run_time_ms(approval)):
        return [phrase("The first approver chose a time: it runs no earlier than {time}.", time=timestamp(chosen_ms))]
    if missed_ms := missed_run_time_ms(saga):
        return [phrase("This was approved for {time}, but Remit could not start it then.", time=timestamp(missed_ms))]
    return []


def kept_run_time_ms(saga: SagaState, now_ms: int) -> int | None:
    """Return the time that was chosen before the request was renewed, if it is still ahead."""
    chosen_ms = earlier_run_time_ms(saga)
    return chosen_ms if chosen_ms is not None and chosen_ms > now_ms else None


def earlier_time_notes(saga: SagaState, now_ms: int) -> list[str]:
    """Say what has become of a time that was chosen before the request was renewed."""
    chosen_ms = earlier_run_time_ms(saga) if saga.approvals else None
    if chosen_ms is None:
        return []
    time = Timestamp(format_timestamp(chosen_ms))
    if chosen_ms > now_ms:
        return [phrase("The time that was chosen before is {time}. Approving keeps it.", time=time)]
    return [phrase("The time that was chosen before, {time}, has passed. Approving runs it at once.", time=time)]


def _refusal(cause: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, f"Nothing was approved: {cause}.", "", ExitCode.USAGE)
