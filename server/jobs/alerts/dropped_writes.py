"""Alerts about approved changes that failed, stopped halfway or will not run, whatever ended them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from execution.core.calls.lost_values import VALUES_LOST
from execution.ports.alerts import Alert
from execution.store.approvals.dropped_writes import FAILED, DroppedWrite, dropped_writes
from execution.store.connection import Connection
from server.configuration.settings import Settings
from server.jobs.alert_readers import about_commands
from server.jobs.alerts.waiting import describe_change
from server.jobs.seen_outcomes import seen_outcomes
from server.runtime.installation import Installation

JOB: Final = "dropped_writes"
LINKED_MAX: Final = 5
DESCRIBED_MAX: Final = 20
REPORTED_FOR_MS: Final = 7 * 86_400_000
BURST_MS: Final = 60_000
"""Failures that are closer than this belong to one burst. Its first alert waits at most this long for the rest."""


def dropped_writes_alert(
    at: Installation, conn: Connection, settings: Settings, after_ms: int, until_ms: int
) -> tuple[Alert, int] | None:
    """Return the alert for that time range and the range's end, or None if nothing is due yet."""
    after_ms = max(after_ms, until_ms - REPORTED_FOR_MS)
    recent = dropped_writes(conn, at.tenant, after_ms - BURST_MS)
    if not recent:
        return None
    seen = seen_outcomes(at.config.home)
    unseen = [each for each in recent if each.command_id not in seen]
    dropped = [each for each in unseen if after_ms < each.ended_at_ms <= until_ms]
    if not dropped or _waits_for_more(unseen, after_ms, until_ms, int(settings.alerts.every_min * 60_000)):
        return None
    return about_commands(
        at.store, conn, dropped, lambda each: each.command_id, partial(_alert, at, settings)
    ), until_ms


def _alert(at: Installation, settings: Settings, conn: Connection, dropped: list[DroppedWrite]) -> Alert:
    lines = [_describe_outcome(at, conn, each.command_id) for each in dropped[:DESCRIBED_MAX]]
    lines += [f"The approved change {each.command_id} was not completed." for each in dropped[DESCRIBED_MAX:]]
    linked = [each.command_id for each in dropped[:LINKED_MAX]]
    return Alert(
        kind="commands.failed",
        summary=_summarize(dropped),
        lines=tuple(lines),
        pages=tuple(("See why", "commands", each) for each in linked),
        changes=tuple(_title_line(conn, each) for each in dropped[:LINKED_MAX] if settings.alerts.titles),
    )


def _title_line(conn: Connection, write: DroppedWrite) -> str:
    label = "Lost other values" if write.code == VALUES_LOST else "Not completed"
    return f"{label}: {describe_change(conn, write.command_id)}"


def _waits_for_more(writes: Sequence[DroppedWrite], after_ms: int, until_ms: int, every_ms: int) -> bool:
    """Whether a burst is still going on. `writes` are newest first, and those up to `after_ms` have been reported."""
    reported = [each for each in writes if each.ended_at_ms <= after_ms]
    unreported = [each for each in writes if each.ended_at_ms > after_ms]
    first_ms, last_ms = unreported[-1].ended_at_ms, unreported[0].ended_at_ms

    known_codes = {each.code for each in reported if first_ms - each.ended_at_ms < BURST_MS}
    if all(each.code in known_codes for each in unreported):
        # People know of this burst, so the rest of it is reported when it has ended.
        return until_ms - last_ms < BURST_MS and until_ms - after_ms < every_ms
    return last_ms > until_ms and until_ms - first_ms < BURST_MS


def _summarize(dropped: Sequence[DroppedWrite]) -> str:
    """Return, for example, `2 approved changes failed`."""
    subject = "1 approved change" if len(dropped) == 1 else f"{len(dropped)} approved changes"
    if all(each.code == VALUES_LOST for each in dropped):
        return f"{subject} lost values that were not shown"
    outcome = "failed" if all(each.ending == FAILED for each in dropped) else "will not be completed"
    return f"{subject} {outcome}"


def _describe_outcome(at: Installation, conn: Connection, command_id: str) -> str:
    """Return the status's own sentence. Its name and its problems can quote an agent, so they are left out."""
    view = at.status._load_status_view(conn, command_id)
    details = tuple(each for each in view.message_parts.details if each not in view.problems)
    message = replace(view.message_parts, details=details)
    article = "the" if message.lead else "The"
    return message.text(f"{article} approved change {command_id}")
