"""Sends one alert for each condition of a system, however many commands and workers it affects.

A condition is new if it began after the time stored for it. While commands wait, that time keeps moving, because the
start that they show moves too when the oldest of them ends.
"""

from functools import partial
from typing import Final

from execution.catalog import Catalog
from execution.ports.alerts import Alert
from execution.store.connection import Connection
from execution.store.fleet import periodic_jobs
from execution.store.writer import Store
from execution.views.waits.conditions import WEBHOOK_FAILING, Condition, ConditionState
from server.jobs import schedule
from server.jobs.alert_readers import about_command
from server.runtime.conditions.current import current_conditions
from server.runtime.conditions.waiting import DUE_WITHIN_MS, SystemOutage, current_outages

__all__ = ["ALERT_AFTER_MS", "DUE_WITHIN_MS", "SystemOutage", "current_outages", "outage_alerts"]

ALERT_AFTER_MS: Final = 60_000
"""Shorter outages, such as a restart, raise no alert."""


async def outage_alerts(store: Store, catalog: Catalog, now_ms: int) -> list[Alert]:
    """Return the alerts that this worker must send. They count as sent."""
    return [
        about_command(_condition_alert(condition), store, condition.example)
        for condition in await store.read(partial(_conditions_to_claim, catalog, now_ms))
        if await store.transact(partial(_claim_outage_alert, condition, now_ms), locks=schedule.LOCKS)
    ]


def _conditions_to_claim(catalog: Catalog, now_ms: int, conn: Connection) -> list[Condition]:
    """A slow system matters only while something waits for it."""
    return [
        each
        for each in current_conditions(catalog, now_ms, conn)
        if each.steps or (each.state is not ConditionState.SLOW and not _was_alerted(each, now_ms, conn))
    ]


def _job_name(condition: Condition) -> str:
    """A system that comes back but refuses the login gets a second alert, because now someone must act."""
    name = f"outage:{condition.system}"
    return f"{name}:{condition.source}:{condition.state}" if condition.needs_person else name


def _was_alerted(condition: Condition, now_ms: int, conn: Connection) -> bool:
    return schedule.last_start_ms(conn, _job_name(condition), now_ms) >= condition.since_ms


def _claim_outage_alert(condition: Condition, now_ms: int, conn: Connection) -> bool:
    name = _job_name(condition)
    if _was_alerted(condition, now_ms, conn):
        periodic_jobs.record_running(conn, name, now_ms=now_ms)
        return False
    lasted_ms = now_ms - condition.since_ms
    return lasted_ms >= ALERT_AFTER_MS and schedule.claim_job(conn, name, now_ms=now_ms, every_ms=lasted_ms)


def _condition_alert(condition: Condition) -> Alert:
    lines = [line for line in (condition.cause, condition.fix) if line]
    if condition.code == WEBHOOK_FAILING:
        return Alert(kind="webhook.failing", summary=condition.summary, lines=tuple(lines))
    page: tuple[str, ...] = ("See the system", "systems")
    if condition.steps:
        lines.append(f"Steps waiting: {condition.steps}. For one of them, run `remit status {condition.example}`.")
        page = ("Open a waiting command", "commands", condition.example)
    kind = "system.changed" if condition.is_usable else "system.unavailable"
    return Alert(kind=kind, summary=condition.summary, lines=tuple(lines), pages=(page,))
