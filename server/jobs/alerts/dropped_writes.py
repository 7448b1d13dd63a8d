"""Alerts about approved changes that failed, stopped halfway or will not run, whatever ended them."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from execution.core.calls.lost_values import VALUES_LOST
from execution.ports.alerts import Alert
from execution.proposal import CommandView
from execution.store.approvals.dropped_writes import DroppedWrite, dropped_writes
from execution.store.connection import Connection
from execution.text.plurals import plural
from execution.views.ending import Result, ending_before_undo, ending_of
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
    views = [at.status._load_status_view(conn, each.command_id) for each in dropped]
    lines = list(map(_describe_outcome, views[:DESCRIBED_MAX]))
    lines += [f"The approved change {view.command_id} {_predicate(view)}." for view in views[DESCRIBED_MAX:]]
    linked = views[:LINKED_MAX]
    return Alert(
        kind="commands.failed",
        summary=summarize(views),
        lines=tuple(lines),
        pages=tuple(("See why", "commands", view.command_id) for view in linked),
        changes=tuple(_title_line(conn, view) for view in linked if settings.alerts.titles),
    )


def _title_line(conn: Connection, view: CommandView) -> str:
    ending = ending_of(view)
    label = ending.badge.capitalize() if ending.may_stand else "Not completed"
    if view.error_code == VALUES_LOST:
        label = "Lost other values"
    return f"{label}: {describe_change(conn, view.command_id)}"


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


def summarize(views: Sequence[CommandView]) -> str:
    """Return, for example, `2 approved changes failed, and 1 may have had an effect`."""
    (predicate, count), *others = Counter(map(_predicate, views)).most_common()
    clauses = [f"{count} {plural('approved change', count)} {predicate}"]
    clauses += [f"{count} {predicate}" for predicate, count in others]
    return ", and ".join(clauses)


def _predicate(view: CommandView) -> str:
    """It must fit one change as well as several, and so says nothing of an undo or of who stopped the change."""
    if view.error_code == VALUES_LOST:
        return "lost values that were not shown"
    ending = ending_before_undo(view)
    return "will not be completed" if ending.result is Result.STOPPED else ending.predicate


def _describe_outcome(view: CommandView) -> str:
    """Return the status's own sentence. Its name and its problems can quote an agent, so they are left out."""
    details = tuple(each for each in view.message_parts.details if each not in view.problems)
    message = replace(view.message_parts, details=details)
    article = "the" if message.lead else "The"
    return message.text(f"{article} approved change {view.command_id}")
