"""Announces each reminder once, also across restarts and workers."""

from contextlib import suppress
from typing import Final

from execution.catalog import Catalog
from execution.ports.alerts import Alert
from execution.store.connection import Connection
from server.configuration.loader import ConfigError, load_config
from server.configuration.settings import Settings
from server.jobs import schedule
from server.jobs.alert_readers import divided_by_journal
from server.jobs.alerts import expiry_alerts
from server.jobs.alerts.reminders import (
    ACCESS_ENDING,
    EXPIRED,
    PERSON_ENDING,
    RECONFIGURED,
    RULE_ENDING,
    UNAUTHORIZED,
    Reminder,
    load_reminders,
    visible_reminders,
)
from server.jobs.alerts.revised_schedules import TIME_AT_STAKE, times_at_stake
from server.jobs.alerts.waiting import describe_change
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation

# Bots have a daily alert of their own.
_SUMMARIES: Final = {
    ACCESS_ENDING: ("an agent's access needs a renewal", "the access of {} agents needs a renewal"),
    PERSON_ENDING: ("a person's access ends within a week", "the access of {} people ends within a week"),
    RULE_ENDING: ("an approval rule expires within a week", "{} approval rules expire within a week"),
    UNAUTHORIZED: ("a change waits for a new authorization", "{} changes wait for a new authorization"),
    RECONFIGURED: ("a scheduled change will not run", "{} scheduled changes will not run"),
    TIME_AT_STAKE: ("a scheduled article needs a new approval", "{} scheduled articles need a new approval"),
    EXPIRED: ("a proposal has expired", "{} proposals have expired"),
}
_TITLES_MAX: Final = 5


async def reminder_alerts(installation: Installation, now_ms: int, channel: str = "alerts") -> list[Alert]:
    """Return an alert for each kind of reminder that is new to the channel, and record them as announced."""
    store = installation.store
    settings = installation.config.settings
    with suppress(ConfigError):  # end dates change without a restart
        settings = load_config(installation.config.home).settings
    catalog = installation.catalog
    state_name = f"reminders for {channel}"

    def has_news(conn: Connection) -> bool:
        if set(map(_key, _due_reminders(settings, catalog, now_ms, conn))) != _announced(conn, state_name):
            return True
        return expiry_alerts.has_due_reminder(settings, channel, now_ms, conn)

    def claim_news(conn: Connection) -> list[Alert]:
        alerts = _claim_alerts(installation, settings, state_name, now_ms, conn)
        if expiring := expiry_alerts.claim_reminder(store, settings, channel, now_ms, conn):
            alerts.append(expiring)
        return alerts

    if not await store.read(has_news):
        return []
    return await store.transact(claim_news, locks=schedule.LOCKS)


def _due_reminders(settings: Settings, catalog: Catalog, now_ms: int, conn: Connection) -> list[Reminder]:
    """The inbox and `remit ls` already list an article whose time is at stake as waiting."""
    return [*load_reminders(settings, catalog, now_ms, conn), *times_at_stake(settings, now_ms, conn)]


def _key(reminder: Reminder) -> str:
    return f"{reminder.kind} {reminder.subject} {reminder.stage}"


def _announced(conn: Connection, state_name: str) -> set[str]:
    return set(schedule.load_state(conn, state_name).get("announced", ()))


def _claim_alerts(at: Installation, settings: Settings, state_name: str, now_ms: int, conn: Connection) -> list[Alert]:
    reminders = _due_reminders(settings, at.catalog, now_ms, conn)
    announced = _announced(conn, state_name)
    schedule.save_state(conn, state_name, {"announced": sorted(map(_key, reminders))}, now_ms)
    alerts = []
    for kind in _SUMMARIES:
        if new := [each for each in reminders if each.kind == kind and _key(each) not in announced]:
            alerts.append(_divided_alert(at, conn, new, with_titles=settings.alerts.titles))
    return alerts


def _divided_alert(at: Installation, conn: Connection, reminders: list[Reminder], *, with_titles: bool) -> Alert:
    def build_part(viewer: Viewer, conn: Connection) -> Alert | None:
        own = visible_reminders(viewer, reminders, conn)
        return _alert(conn, own, with_titles=with_titles) if own else None

    return divided_by_journal(_alert(conn, reminders, with_titles=with_titles), at.store, build_part)


def _alert(conn: Connection, reminders: list[Reminder], *, with_titles: bool) -> Alert:
    first = reminders[0]
    one, several = _SUMMARIES[first.kind]
    is_single = len(reminders) == 1
    is_about_commands = first.kind in (EXPIRED, UNAUTHORIZED, RECONFIGURED, TIME_AT_STAKE)
    titled = reminders[:_TITLES_MAX] if with_titles and is_about_commands else []
    label = "See the change" if is_about_commands else "Renew it"
    if first.kind == RULE_ENDING:
        label = "See the rules"
    return Alert(
        kind=first.kind,
        summary=one if is_single else several.format(len(reminders)),
        lines=tuple(each.text for each in reminders),
        pages=((label, *first.page),) if first.page and is_single else (),
        changes=tuple(f"Not done: {describe_change(conn, each.subject)}" for each in titled),
    )
