"""The audit as configured: once for an operator, or from time to time in a worker, with alerts about what is new."""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any, Final

from execution.audit import Auditor, AuditReport, Files, Finding, Wanted
from execution.core.events import canonical
from execution.engine.throttle import Pace
from execution.ports import Ports
from execution.ports.alerts import Alert, Notifier
from execution.store import periodic_jobs
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.registry import Cursor
from server.configuration.loader import Config, ConfigError
from server.installation import Installation, paces
from server.jobs import schedule
from server.sandbox_process import is_listening

ACTOR: Final = "audit"
TOLD: Final = "audit_told"
"""The round that keeps what people were told last."""
REACHED: Final = "audit_reached"
"""The round that keeps how far back commands were gone over: the next audit goes on from there, and begins anew at the
window's end."""
PATIENCE_S: Final = 120.0
"""An audit is in no hurry: so long it waits for a system that takes nothing now."""
TURN_S: Final = 60.0
"""How often a worker asks whether the next audit is due and its own."""
DAY_S: Final = 86_400.0

log = logging.getLogger("remit.audit")


async def run_audit(at: Installation, wanted: Wanted, *, actor: str | None) -> AuditReport:
    """Audit once, with adapters of its own. `actor`: who opens reviews; None opens none. Raises ConfigError."""
    from server.intents.ports import adapters_of

    if at.config.settings.sandbox.start and not is_listening(at.config):
        fix = "Start it with `remit serve`, `remit worker` or `remit sandbox`: nothing can be compared without it."
        raise ConfigError(f"{at.config.home}, [sandbox]", "the sandbox is not running", fix)
    outside = adapters_of(at)
    try:
        return await auditor(at, outside.ports, Pace(at.clock, paces(at.config.settings)), actor).audit(wanted)
    finally:
        await outside.aclose()


def auditor(at: Installation, ports: Ports, pace: Pace, actor: str | None) -> Auditor:
    """Joined by hand; it keeps to the pace that it is given."""
    files = None if actor is None else Files(store=at.store, clock=at.clock, ids=at.ids, actor=actor)
    looker = at.looker(ports, pace, PATIENCE_S)
    return Auditor(store=at.store, catalog=at.catalog, ports=ports, looker=looker, clock=at.clock, files=files)


async def audit_from_time_to_time(at: Installation, ports: Ports, pace: Pace, notifier: Notifier) -> None:
    """Until it is cancelled. One of all workers has each turn; the others find it taken."""
    every_h = at.config.settings.audit.every_h
    assert every_h is not None, "asked for only where it is configured"
    every_ms = int(every_h * 3_600_000)
    while True:
        try:
            if await _is_ours(at, every_ms):
                await audit_and_tell(at, ports, pace, notifier)
        except StoreError as error:
            log.warning("the audit was interrupted: %s", error.code)
        await asyncio.sleep(min(TURN_S, every_h * 900))


async def _is_ours(at: Installation, every_ms: int) -> bool:
    now_ms = at.clock.now_ms()
    return await at.store.transact(
        lambda conn: schedule.take(conn, periodic_jobs.AUDIT, now_ms=now_ms, every_ms=every_ms)
    )


async def audit_and_tell(at: Installation, ports: Ports, pace: Pace, notifier: Notifier) -> None:
    """One turn."""
    wanted = replace(wanted_of(at.config, at.clock.now_ms()), beyond=await at.store.read(_reached))
    report = await auditor(at, ports, pace, ACTOR).audit(wanted)
    result = canonical({"commands": report.commands, "findings": len(report.findings), "fresh": len(report.fresh)})
    now_ms = at.clock.now_ms()
    await at.store.transact(lambda conn: periodic_jobs.finish(conn, periodic_jobs.AUDIT, now_ms=now_ms, result=result))
    reached = {} if report.reached is None else asdict(report.reached)
    await at.store.transact(lambda conn: _keep(conn, REACHED, reached, now_ms))
    log.info("the audit looked at %d commands: %d findings", report.commands, len(report.findings))
    lines = [_line(finding) for finding in report.fresh]
    new = await at.store.transact(lambda conn: _untold(conn, lines, now_ms))
    if new:
        await notifier.alert(Alert(kind="audit.findings", summary=f"{len(new)} new findings of the audit", lines=new))


def _untold(conn: Connection, lines: Sequence[str], now_ms: int) -> tuple[str, ...]:
    """Those that the audit before did not tell. No question is kept of a system that does not answer: without this it
    would be new every time."""
    before = periodic_jobs.last(conn, TOLD)
    told = [] if before is None else json.loads(before.result).get("told", [])
    named = {hashlib.sha256(line.encode()).hexdigest()[:16]: line for line in lines}
    _keep(conn, TOLD, {"told": sorted(named)}, now_ms)
    return tuple(line for name, line in named.items() if name not in told)


def _reached(conn: Connection) -> Cursor | None:
    before = periodic_jobs.last(conn, REACHED)
    known = {} if before is None else json.loads(before.result)
    return Cursor(**known) if known else None


def _keep(conn: Connection, name: str, known: Mapping[str, Any], now_ms: int) -> None:
    periodic_jobs.note(conn, name, now_ms=now_ms)
    periodic_jobs.finish(conn, name, now_ms=now_ms, result=canonical(known))


def wanted_of(config: Config, now_ms: int) -> Wanted:
    """The window that is configured, back from now."""
    section = config.settings.audit
    return Wanted(
        tenant=config.settings.gateway.tenant,
        since_ms=now_ms - int(section.window_days * DAY_S * 1000),
        commands_max=section.commands_max,
        pace_s=section.pace_s,
        review_old_s=section.review_old_days * DAY_S,
        stuck_s=section.stuck_min * 60.0,
    )


def _line(found: Finding) -> str:
    """What people are told of it."""
    said = (found.kind, found.code, found.about, found.step, found.command_id, found.review_id)
    return " ".join(part for part in said if part)
