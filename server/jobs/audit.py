"""Runs the audit, on demand or periodically in a worker, and sends an alert about new findings."""

import asyncio
import hashlib
import logging
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Final

from execution.audit import AuditFinding, Auditor, AuditReport, AuditScope, ReviewOpener
from execution.core.events import canonical
from execution.engine.scheduling.throttle import Throttle
from execution.ports import Ports
from execution.ports.alerts import Alert, Notifier
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.fleet import periodic_jobs
from server.configuration.loader import Config, ConfigError
from server.jobs import schedule
from server.runtime.children.sandbox_process import is_listening
from server.runtime.installation import Installation

ACTOR: Final = "audit"
TOLD: Final = "audit_told"
"""Job state: the findings in the last alert."""
REACHED: Final = "audit_reached"
"""Job state: where the next audit continues. It starts again at the end of the window."""
PATIENCE_S: Final = 120.0
"""How long an audit waits for a throttled system."""
TURN_S: Final = 60.0
"""How often a worker checks whether it should run an audit."""
DAY_S: Final = 86_400.0

log = logging.getLogger("remit.audit")


async def run_audit(at: Installation, wanted: AuditScope, *, actor: str | None) -> AuditReport:
    """Audit once, with adapters of its own. `actor`: who opens reviews; None opens none. Raises ConfigError."""
    from server.intents.ports import build_adapters

    if at.config.settings.sandbox.start and not is_listening(at.config):
        fix = "Start it with `remit serve`, `remit worker` or `remit sandbox`, then run the audit again."
        raise ConfigError(f"{at.config.home}, [sandbox]", "the sandbox is not running", fix)
    outside = build_adapters(at)
    try:
        auditor = build_auditor(at, outside.ports, at.throttle(), actor)
        return await replace(auditor, compares_values=True).audit(wanted)
    finally:
        await outside.aclose()


def build_auditor(at: Installation, ports: Ports, pace: Throttle, actor: str | None) -> Auditor:
    """Build an auditor that respects the given rate limits."""
    files = None if actor is None else ReviewOpener(store=at.store, clock=at.clock, ids=at.ids, actor=actor)
    looker = at.build_observer(ports, pace, PATIENCE_S)
    return Auditor(
        store=at.store, catalog=at.catalog, ports=ports, looker=looker, clock=at.clock, files=files, records_losses=True
    )


async def audit_periodically(at: Installation, ports: Ports, pace: Throttle, notifier: Notifier) -> None:
    """Run until cancelled. Only one worker does each audit."""
    every_h = at.config.settings.audit.every_h
    assert every_h is not None, "called only when the section is configured"
    every_ms = int(every_h * 3_600_000)
    while True:
        try:
            if await _claim_audit(at, every_ms):
                await audit_and_alert(at, ports, pace, notifier)
        except StoreError as error:
            if not at.store.outage.explains(error):
                log.warning("the audit was interrupted: %s", error.code)
        await asyncio.sleep(min(TURN_S, every_h * 900))


async def _claim_audit(at: Installation, every_ms: int) -> bool:
    now_ms = at.clock.now_ms()
    return await at.store.transact(
        lambda conn: schedule.claim_job(conn, periodic_jobs.AUDIT, now_ms=now_ms, every_ms=every_ms),
        locks=schedule.LOCKS,
    )


async def audit_and_alert(at: Installation, ports: Ports, pace: Throttle, notifier: Notifier) -> None:
    """Run one audit and send an alert about new findings."""
    wanted = replace(configured_audit_scope(at.config, at.clock.now_ms()), beyond=await at.store.read(_saved_cursor))
    report = await build_auditor(at, ports, pace, ACTOR).audit(wanted)
    result = canonical(
        {"commands": report.commands, "findings": len(report.findings), "fresh": len(report.new_findings)}
    )
    now_ms = at.clock.now_ms()
    await at.store.transact(
        lambda conn: periodic_jobs.finish_run(conn, periodic_jobs.AUDIT, now_ms=now_ms, result=result),
        locks=schedule.LOCKS,
    )
    reached = {} if report.reached is None else asdict(report.reached)
    await at.store.transact(lambda conn: schedule.save_state(conn, REACHED, reached, now_ms), locks=schedule.LOCKS)
    log.info("the audit checked %d commands: %d findings", report.commands, len(report.findings))
    lines = [_format_finding(finding) for finding in report.new_findings]
    new = await at.store.transact(lambda conn: _not_yet_alerted(conn, lines, now_ms), locks=schedule.LOCKS)
    if new:
        await notifier.alert(Alert(kind="audit.findings", summary=f"new audit findings: {len(new)}", lines=new))


def _not_yet_alerted(conn: Connection, lines: Sequence[str], now_ms: int) -> tuple[str, ...]:
    """Drop findings that the last audit reported. An unreachable system has no review, so it always looks new."""
    told = schedule.load_state(conn, TOLD).get("told", [])
    named = {hashlib.sha256(line.encode()).hexdigest()[:16]: line for line in lines}
    schedule.save_state(conn, TOLD, {"told": sorted(named)}, now_ms)
    return tuple(line for name, line in named.items() if name not in told)


def _saved_cursor(conn: Connection) -> PageCursor | None:
    known = schedule.load_state(conn, REACHED)
    return PageCursor(**known) if known else None


def configured_audit_scope(config: Config, now_ms: int) -> AuditScope:
    """Return the configured audit period, ending now."""
    section = config.settings.audit
    return AuditScope(
        tenant=config.settings.gateway.tenant,
        since_ms=now_ms - int(section.window_days * DAY_S * 1000),
        commands_max=section.commands_max,
        pace_s=section.pace_s,
        review_old_s=section.review_old_days * DAY_S,
        stuck_s=section.stuck_min * 60.0,
    )


def _format_finding(found: AuditFinding) -> str:
    """Format a finding for an alert."""
    said = (found.kind, found.code, found.about, found.step, found.command_id, found.review_id)
    return " ".join(part for part in said if part)
