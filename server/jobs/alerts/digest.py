"""Batches pending approvals, reviews and other conditions that need an operator into alerts.

One message per item would be ignored, and would let an agent flood the operators. The first item after a quiet period
is sent at once; later ones wait until `[alerts] every_min` has passed. By default, a review or a new kind of
proposal waits only a minute. Reuse of a spent or revoked token has its own alert, because it may have been stolen.
"""

import asyncio
import json
import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from execution.core.command import Command
from execution.core.events import canonical
from execution.core.person import agent_with_person, person_of, requester_of
from execution.core.plans.readiness import FOLLOW_MS
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind
from execution.ports.alerts import Alert, Notifier
from execution.store.access import token_replays
from execution.store.access.token_replays import ReplayedToken
from execution.store.approvals import pending
from execution.store.approvals.pending import APPROVAL, PendingGroup
from execution.store.approvals.readiness import StuckWrite, observation_at, stuck_writes
from execution.store.commands import registry
from execution.store.commands.journal import last_position
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.fleet import periodic_jobs
from execution.store.maintenance.diagnostics import WAL_BYTES_MAX, held_back_bytes
from execution.text.plurals import count_of
from execution.text.sizes import format_size
from execution.text.timestamps import format_timestamp
from server.configuration.settings import Settings
from server.jobs import schedule
from server.jobs.access_watch import AccessWatch
from server.jobs.alert_readers import about_commands, divided, divided_by_journal, for_everyone
from server.jobs.alerts import dropped_writes
from server.jobs.alerts.bot_reminders import bot_alerts
from server.jobs.alerts.emergencies import emergency_alerts
from server.jobs.alerts.outages import outage_alerts
from server.jobs.alerts.pending_groups import ALIKE_SHOWN, suggested_command
from server.jobs.alerts.reminder_alerts import reminder_alerts
from server.jobs.alerts.restore_alert import restore_alerts
from server.jobs.alerts.waiting import describe_change
from server.jobs.loosening import ModeWatch, loosening_alerts
from server.permissions.reloading import with_current_people
from server.permissions.terminal import everyone_uses_terminal
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

TURN_S: Final = 10.0
"""How often a worker checks for new alerts."""
IDLE_TURNS: Final = 3
"""After this many turns without a new event in the journal, only one in this many turns checks."""
WRITTEN_WITHIN_MS: Final = 10_000
"""Newer items wait for the next alert, because a row is committed slightly after its timestamp."""
CAUGHT_UP_MS: Final = 60_000
INCIDENT_EVERY_MS: Final = 20_000
STUCK_FOR_S: Final = 60.0
"""Unless the connector gives a time, a write raises an alert once it has been stuck for this long."""
JOURNAL_DOWN_S: Final = 60.0
"""Shorter outages of the journal, such as a restart, raise no alert."""
_JOURNAL_BACK_ALERT: Final = for_everyone(Alert(kind="journal.available", summary="the journal is available again"))
PAGES_MAX: Final = 5
"""Teams shows six buttons, and one of them opens the overview."""
TOKENS_MAX: Final = 50
VISIBLE_MAX: Final = 5_000
"""A person with limits is told of at most this many waiting commands, the newest."""

log = logging.getLogger("remit.attention")

type Topic = Callable[[Connection, Settings, int, int], tuple[Alert, int] | None]
"""Returns the alert for a time range and the time at which the next one continues, or None if nothing is new."""


async def send_digests_periodically(at: Installation, notifier: Notifier) -> None:
    """Run until cancelled. Only one worker sends each alert, except about the journal through which they agree."""
    down_since_s, has_alerted = None, False
    modes, access = ModeWatch(at), AccessWatch(at)
    position = None
    idle_turns = 0
    while True:
        try:
            await modes.check()
            await access.check()
            latest = await at.store.hot(last_position)
            idle_turns = idle_turns + 1 if latest == position and down_since_s is None else 0
            position = latest
            is_skipped = idle_turns > IDLE_TURNS and idle_turns % IDLE_TURNS
            alerts = () if is_skipped else await claim_due_alerts(at, at.clock.now_ms())
            at.store.outage.succeeded("alerts")
            if has_alerted:
                alerts = (_JOURNAL_BACK_ALERT, *alerts)
            down_since_s, has_alerted = None, False
        except StoreError as error:
            log.debug("could not check for new alerts: %s", error)
            at.store.outage.failed("alerts", error, at.clock.awake_s())
            alerts, down_since_s = (), at.clock.awake_s() if down_since_s is None else down_since_s
            if not has_alerted and at.clock.awake_s() - down_since_s >= JOURNAL_DOWN_S:
                alerts, has_alerted = (_journal_down_alert(error),), True
        for alert in alerts:
            await notifier.alert(alert)
        await asyncio.sleep(TURN_S)


def _journal_down_alert(error: StoreError) -> Alert:
    effect = "Nothing can be proposed, approved or sent until it is back. Run `remit doctor`."
    alert = Alert(kind="journal.unavailable", summary="a worker cannot use the journal", lines=(effect,))
    return divided(replace(alert, lines=(f"Cause: {error}", effect)), lambda _: alert)


async def claim_due_alerts(at: Installation, now_ms: int) -> tuple[Alert, ...]:
    """Return the alerts that this worker should send now, and record them as sent."""
    due = await at.store.read(partial(_due_topics, at, now_ms))
    found = [await _claim_alert(at, each, now_ms) for each in due]
    found += await restore_alerts(at.store, now_ms)
    found += await outage_alerts(at.store, at.catalog, now_ms)
    found += await loosening_alerts(at)
    found += await emergency_alerts(at)
    found += await bot_alerts(at, now_ms)
    found += await reminder_alerts(at, now_ms)
    return tuple(alert for alert in found if alert is not None)


class _DueTopic(NamedTuple):
    name: str
    every_ms: int
    alert: Alert
    until_ms: int


def _due_topics(at: Installation, now_ms: int, conn: Connection) -> list[_DueTopic]:
    """Check all topics in one read, because this runs every few seconds and usually finds nothing."""
    settings = with_current_people(at.config)
    due = []
    for name, topic in _topics(at).items():
        every_ms = _interval_ms(conn, settings, name, now_ms)
        began_ms = schedule.last_start_ms(conn, name, now_ms)
        if began_ms <= now_ms - every_ms:
            after_ms = _alerted_until_ms(conn, name) if began_ms else 0
            if found := topic(conn, settings, after_ms, now_ms - WRITTEN_WITHIN_MS):
                due.append(_DueTopic(name, every_ms, *found))
    return due


async def _claim_alert(at: Installation, due: _DueTopic, now_ms: int) -> Alert | None:
    name, every_ms, alert, until_ms = due

    def claim_topic(conn: Connection) -> bool:
        ours = schedule.claim_job(conn, name, now_ms=now_ms, every_ms=every_ms)
        if ours:
            periodic_jobs.finish_run(conn, name, now_ms=now_ms, result=canonical({"until_ms": until_ms}))
        return ours

    return alert if await at.store.transact(claim_topic, locks=schedule.LOCKS) else None


def _alerted_until_ms(conn: Connection, name: str) -> int:
    last = periodic_jobs.last_run(conn, name)
    until_ms: int = 0 if last is None else json.loads(last.result).get("until_ms", last.began_ms - WRITTEN_WITHIN_MS)
    return until_ms


def _pending_work_alert(
    at: Installation, conn: Connection, settings: Settings, after_ms: int, until_ms: int
) -> tuple[Alert, int] | None:
    describe = partial(_describe_pending_work, settings, after_ms, until_ms)
    whole = describe(ADMINISTRATOR, conn)
    return None if whole is None else (divided_by_journal(whole, at.store, describe), until_ms)


def _describe_pending_work(
    settings: Settings, after_ms: int, until_ms: int, viewer: Viewer, conn: Connection
) -> Alert | None:
    tenant = settings.gateway.tenant
    among = None if viewer.sees_all else viewer.visible_among(conn, pending.pending_roots(conn, tenant))[:VISIBLE_MAX]
    groups = pending.group_pending(conn, tenant, after_ms=after_ms, until_ms=until_ms, among=among)
    fresh, every = sum(group.fresh for group in groups), sum(group.count for group in groups)
    if not fresh:
        return None
    summary = f"{every} {'approval or review' if every == 1 else 'approvals or reviews'} waiting, {fresh} new"
    lines = tuple(_format_group(conn, group, settings) for group in groups)
    pages, changes = _new_items(conn, tenant, after_ms, among)
    shown = changes if settings.alerts.titles else ()
    return Alert(kind="questions.open", summary=summary, lines=lines, pages=pages, changes=shown)


def _new_items(
    conn: Connection, tenant: str, after_ms: int, among: Sequence[str] | None
) -> tuple[tuple[tuple[str, ...], ...], tuple[str, ...]]:
    """Return the pages and titles of the first new reviews and approvals. Labels of links have no agent's text."""
    wanted = pending.ReviewFilter(tenant=tenant, opened_after_ms=after_ms, among=among)
    reviews = [each.review for each in pending.open_reviews(conn, wanted, ALIKE_SHOWN).questions]
    commands = pending.awaiting_approval(
        conn, tenant, pending.ApprovalFilter(requested_after_ms=after_ms, among=among), PAGES_MAX - len(reviews)
    )
    pages = (
        *_numbered_pages("Review", "reviews", [each.review_id for each in reviews]),
        *_numbered_pages("Approve or reject", "approvals", commands),
    )
    changes = (
        *(f"To review: {describe_change(conn, each.root_id)}" for each in reviews),
        *(f"To approve: {describe_change(conn, each)}" for each in commands),
    )
    return pages, changes


def _numbered_pages(label: str, folder: str, ids: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """Several links are numbered in the order of their titles."""
    for number, each in enumerate(ids, 1):
        position = f" ({number} of {len(ids)})" if len(ids) > 1 else ""
        yield label + position, folder, each


def _interval_ms(conn: Connection, settings: Settings, name: str, now_ms: int) -> int:
    """Return the time between alerts. By default only more of a kind of proposal that still waits is held back."""
    if name == periodic_jobs.QUESTIONS and "every_min" not in settings.alerts.model_fields_set:
        after_ms = _alerted_until_ms(conn, name)
        groups = pending.group_pending(conn, settings.gateway.tenant, after_ms=after_ms, until_ms=now_ms)
        if any(group.fresh == group.count or (group.fresh and group.asked != APPROVAL) for group in groups):
            return CAUGHT_UP_MS
    every_ms = int(settings.alerts.every_min * 60_000)
    if name in (periodic_jobs.STUCK_WRITES, dropped_writes.JOB):  # each is reported once, and may be an incident
        return min(every_ms, INCIDENT_EVERY_MS)
    return every_ms


def _format_group(conn: Connection, group: PendingGroup, settings: Settings) -> str:
    """Describe a group without any agent's text. People without a terminal have the alert's links."""
    awaited = "approval" if group.asked == APPROVAL else f"a review ({_review_cause(group.asked)})"
    line = f"{_describe_items(conn, group)}, waiting for {awaited} since {format_timestamp(group.oldest_ms)}."
    return f"{line} Run {suggested_command(group, settings)}." if everyone_uses_terminal(settings) else line


def _review_cause(kind: str) -> str:
    from execution.views.review_titles import REVIEW_TITLES

    title = REVIEW_TITLES.get(kind, kind)
    return title[0].lower() + title[1:]


def _describe_items(conn: Connection, group: PendingGroup) -> str:
    """Return, for example, `2 changes in shop for ann.claude-code`."""
    example = registry.find(conn, group.example) if group.example else None
    if example is None:
        return f"{count_of(group.count, 'object')} in {group.site}"
    agent = agent_with_person(group.principal, person_of(example)).removeprefix("agent:").removeprefix(PERSON)
    if group.count == 1 and person_of(example) and requester_of(example):  # a larger group can have several
        agent = f"{agent}, requested by {requester_of(example)}"
    if example.saga_kind is Kind.PLAN:
        return f"{count_of(group.count, 'plan')} for {agent}"
    noun = "undo request" if example.is_undo else "change"
    return f"{count_of(group.count, noun)} in {_system_name(example)} for {agent}"


def _system_name(root: Command) -> str:
    if root.saga_kind.writes_article:
        return root.site
    return root.object_kind if root.site == "default" else f"{root.object_kind} ({root.site})"


def _replayed_tokens_alert(
    conn: Connection, settings: Settings, after_ms: int, until_ms: int
) -> tuple[Alert, int] | None:
    count, found = token_replays.replays_between(conn, settings.gateway.tenant, after_ms, until_ms, TOKENS_MAX)
    if not found:
        return None
    summary, more = f"{count_of(count, 'token')} presented after being used up or revoked", count - len(found)
    if more:
        summary, until_ms = f"{summary}; {more} of them will be listed in the next alert", found[-1].at_ms
    return Alert(kind="tokens.returned", summary=summary, lines=tuple(_describe_replayed_tokens(conn, found))), until_ms


def _describe_replayed_tokens(conn: Connection, found: tuple[ReplayedToken, ...]) -> Iterator[str]:
    for token in found:
        whose = f"{token.jti} of {token.sub}, client {token.client_id}"
        used = ", ".join(token_replays.commands_of_token(conn, token)) or "none"
        undo = f"if the agent did not send these, run `remit revoke token {token.jti}`"
        yield f"{whose}: {token.code} at {format_timestamp(token.at_ms)}. Commands accepted with it: {used}; {undo}"


def _stuck_writes_alert(
    at: Installation, conn: Connection, settings: Settings, after_ms: int, until_ms: int
) -> tuple[Alert, int] | None:
    """A connector's reason is a fixed sentence. The system's own explanation stays on the command's page."""
    if not settings.intent:
        return None
    stuck = stuck_writes(conn, settings.gateway.tenant, until_ms - FOLLOW_MS)
    confirmed = (each for each in stuck if after_ms < _confirmed_ms(each) <= until_ms)
    fresh = {each.job.command_id: each for each in confirmed if not _was_reported(conn, each, after_ms)}
    if not fresh:
        return None
    build = partial(_describe_stuck_writes, settings)
    return about_commands(at.store, conn, list(fresh.values()), lambda each: each.job.command_id, build), until_ms


def _describe_stuck_writes(settings: Settings, conn: Connection, fresh: list[StuckWrite]) -> Alert:
    summary = "1 change was made but is stuck" if len(fresh) == 1 else f"{len(fresh)} changes were made but are stuck"
    lines = tuple(_describe_stuck_write(each, settings) for each in fresh)
    linked = [each.job.command_id for each in fresh[:PAGES_MAX]]
    pages = tuple(_numbered_pages("See why it is stuck", "commands", linked))
    changes = tuple(f"Stuck: {describe_change(conn, each)}" for each in linked if settings.alerts.titles)
    return Alert(kind="commands.stuck", summary=summary, lines=lines, pages=pages, changes=changes)


def _confirmed_ms(stuck: StuckWrite) -> int:
    """Return when the command had ended and the obstacle had lasted, since many go away by themselves."""
    confirm_s = stuck.seen.readiness.confirm_s
    lasted_ms = stuck.seen.since_ms + int((STUCK_FOR_S if confirm_s is None else confirm_s) * 1000)
    return max(lasted_ms, stuck.job.completed_at_ms or 0)


def _was_reported(conn: Connection, stuck: StuckWrite, alerted_until_ms: int) -> bool:
    """Whether it was stuck for the same reason at the last alert. What keeps crashing gets stuck again and again."""
    then = observation_at(conn, stuck.call.command_id, alerted_until_ms + WRITTEN_WITHIN_MS)
    if then is None or not then.needs_attention or then.readiness.reason != stuck.seen.readiness.reason:
        return False
    return _confirmed_ms(stuck._replace(seen=then)) <= alerted_until_ms


def _describe_stuck_write(stuck: StuckWrite, settings: Settings) -> str:
    since = format_timestamp(stuck.seen.since_ms)
    line = (
        f"A change in {_system_name(stuck.call)} has been stuck since {since}. {stuck.seen.readiness.reason}".rstrip()
    )
    return f"{line} Run `remit show {stuck.job.command_id}`." if everyone_uses_terminal(settings) else line


def _wal_growth_alert(conn: Connection, settings: Settings, after_ms: int, until_ms: int) -> tuple[Alert, int] | None:
    held = held_back_bytes(conn.engine)
    if held <= WAL_BYTES_MAX:
        return None
    summary = f"the journal's write-ahead log is growing: a long-running read is holding back {format_size(held)}"
    line = "Run `remit doctor` to see which processes have the journal open, and stop the one that is reading."
    return Alert(kind="journal.held_back", summary=summary, lines=(line,)), until_ms


def _topics(at: Installation) -> dict[str, Topic]:
    return {
        periodic_jobs.QUESTIONS: partial(_pending_work_alert, at),
        periodic_jobs.RETURNED_TOKENS: _replayed_tokens_alert,
        periodic_jobs.STUCK_WRITES: partial(_stuck_writes_alert, at),
        dropped_writes.JOB: partial(dropped_writes.dropped_writes_alert, at),
        periodic_jobs.LOG: _wal_growth_alert,
    }
