"""Sends one alert per outage of an external system, however many commands and workers it affects.

Each check records when a system was last seen down. An outage is new if every command now waiting for that system began
to wait after that time.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.catalog import Catalog
from execution.ports.alerts import Alert
from execution.store._commands import registry
from execution.store._fleet import outages, periodic_jobs
from execution.store.connection import Connection
from execution.store.writer import Store
from execution.text.timestamps import format_timestamp
from execution.views.causes import explain_transport_error
from execution.views.outages import describe_outage, outage_advice, outage_cause
from server.jobs import schedule

ALERT_AFTER_MS: Final = 60_000
"""Shorter outages, such as a restart, raise no alert."""
DUE_WITHIN_MS: Final = 2 * 3_600_000
"""Longer than any delay between two tries."""


@dataclass(slots=True, kw_only=True)
class SystemOutage:
    """A system that steps are waiting for. `example` is the ID of one affected command."""

    system: str
    since_ms: int
    example: str
    code: str | None = None
    steps: int = 0


async def outage_alerts(store: Store, catalog: Catalog, now_ms: int) -> list[Alert]:
    """Return the alerts that this worker must send. They count as sent."""
    current = await store.read(partial(current_outages, catalog, now_ms))
    return [
        _outage_alert(outage)
        for outage in current
        if await store.transact(partial(_claim_outage_alert, outage, now_ms), locks=schedule.LOCKS)
    ]


def current_outages(catalog: Catalog, now_ms: int, conn: Connection) -> list[SystemOutage]:
    """Return one outage per system, oldest first."""
    found: dict[str, SystemOutage] = {}
    for group in sorted(outages.waiting_step_groups(conn, now_ms + DUE_WITHIN_MS), key=lambda group: group.since_ms):
        row = registry.find(conn, group.example)
        if row is None:
            continue
        saga = registry.load_saga(conn, row.root_id)
        system, code = outage_cause(saga, catalog.find(saga.root.command_type, saga.root.definition_version), row)
        outage = found.setdefault(system, SystemOutage(system=system, since_ms=group.since_ms, example=row.root_id))
        outage.code = outage.code or code
        outage.steps += group.steps
    return list(found.values())


def _claim_outage_alert(outage: SystemOutage, now_ms: int, conn: Connection) -> bool:
    name, lasted_ms = f"outage:{outage.system}", now_ms - outage.since_ms
    if schedule.last_start_ms(conn, name, now_ms) >= outage.since_ms:
        periodic_jobs.record_running(conn, name, now_ms=now_ms)
        return False
    return lasted_ms >= ALERT_AFTER_MS and schedule.claim_job(conn, name, now_ms=now_ms, every_ms=lasted_ms)


def _outage_alert(outage: SystemOutage) -> Alert:
    lines = (
        f"Steps waiting: {outage.steps}. For one of them, run `remit status {outage.example}`.",
        explain_transport_error(outage.code),
        outage_advice(outage.code),
    )
    summary = f"{outage.system} has been {describe_outage(outage.code)} since {format_timestamp(outage.since_ms)}"
    pages = (("Open a waiting command", "commands", outage.example),)
    return Alert(kind="system.unavailable", summary=summary, lines=tuple(filter(None, lines)), pages=pages)
