"""Reads what the webhook, the pages, the approval log, alerts and reports say about a command."""

from dataclasses import dataclass

from execution.outcome_events.events import build_event, outcome_of
from execution.store.approvals.attention import failed_after_approval
from execution.store.approvals.log import decided_page
from execution.views.history.caveats import caveat_of
from execution.views.status import own_ending
from server.cli.history.ls_view import _format_state
from server.console.history import _result_of
from server.console.layout.wording import result_badge
from server.console.rendering import _TEMPLATES
from server.console.timeline import TimelineGroup, timeline_of
from server.jobs.alerts.dropped_writes import summarize
from server.operations.history.audit import commands as audit


@dataclass
class Listing:
    badge: str
    result: str
    """The filter of History that finds it."""
    logged_states: set[str]
    needs_attention: bool


async def load_event(harness, view):
    def build(conn):
        return build_event(conn, view, outcome_of(view), lambda section, name: None, None).message.data

    return await harness.store.read(build)


async def load_listing(harness, view):
    log = await harness.store.read(lambda conn: decided_page(conn, view.tenant, since_ms=0, after=""))
    failures = await harness.store.read(lambda conn: failed_after_approval(conn, view.tenant, 0))
    return Listing(
        badge=badge_of(view),
        result=_result_of(view),
        logged_states={row["command_state"] for row in log if row["root_id"] == view.command_id},
        needs_attention=view.command_id in failures,
    )


async def load_attempts(harness, view):
    saga = await harness.saga(view.command_id)
    timeline = timeline_of(saga, ())

    def leaves(entries):
        for entry in entries:
            yield from leaves(entry.entries) if isinstance(entry, TimelineGroup) else [entry]

    return {each.row.command_type.lower(): each.attempts for each in leaves([*timeline.steps, *timeline.compensations])}


async def load_endings(harness, view):
    """Return what each view says in a few words, by the view's name. Only the notice may add the status."""
    saga = await harness.saga(view.command_id)
    notice = _TEMPLATES.from_string('{% from "parts.html" import notice %}{{ notice(view) }}')
    said = {
        "the notice": notice.render(view=view, visit=None).partition(". ")[0],
        "the note on a later call": own_ending(saga).predicate,
    }
    if not saga.root.is_terminal:
        return said
    said["the badge"] = badge_of(view)
    said["the list"] = _format_state(view)
    said["the report"] = audit.outcome_of(view)
    if view.extent != "whole":
        said["the alert"] = summarize([view])
    if not view.has_succeeded:
        said["the caveat"] = caveat_of(saga, view)
    return said


def badge_of(view):
    return result_badge(view).striptags()
