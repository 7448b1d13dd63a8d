"""Lets a background job report that a system has changed in a way that needs a person. Both raise StoreError."""

from execution.core.decisions.outage import SYSTEM_CHANGED
from execution.store.fleet import conditions
from execution.store.fleet.conditions import ConditionReport
from server.runtime.installation import Installation


async def report_change(
    at: Installation, system: str, place: str, *, source: str, cause: str, fix: str, code: str = SYSTEM_CHANGED
) -> None:
    """Record the change until `clear_change` is called with the same `source`. The texts must contain no secret."""
    report = ConditionReport(
        system=system, place=place, source=source, code=code, cause=cause, fix=fix, since_ms=at.clock.now_ms()
    )
    recorded = await at.store.read(lambda conn: conditions.find(conn, system, place, source))
    if not report.says_same_as(recorded):
        await at.store.transact(lambda conn: conditions.save(conn, report), locks=conditions.LOCKS)


async def clear_change(at: Installation, system: str, place: str, *, source: str) -> None:
    """Remove what `source` has reported, if anything."""
    if await at.store.read(lambda conn: conditions.find(conn, system, place, source)):
        await at.store.transact(lambda conn: conditions.clear(conn, system, place, source), locks=conditions.LOCKS)
