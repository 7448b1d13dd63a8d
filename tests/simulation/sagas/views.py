"""Reads what the webhook, History, the approval log, the timeline and the inbox say about a command."""

from dataclasses import dataclass

from execution.outcome_events.events import build_event, outcome_of
from execution.store.approvals.attention import failed_after_approval
from execution.store.approvals.log import decided_page
from server.console.history import _result_of
from server.console.layout.wording import result_badge
from server.console.timeline import TimelineGroup, timeline_of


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
    root = (await harness.saga(view.command_id)).root
    log = await harness.store.read(lambda conn: decided_page(conn, view.tenant, since_ms=0, after=""))
    failures = await harness.store.read(lambda conn: failed_after_approval(conn, view.tenant, 0))
    return Listing(
        badge=badge_of(view),
        result=_result_of(root, view),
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


def badge_of(view):
    return result_badge(view).striptags()
