"""The audit: check that external systems still agree with the journal, and that no work is forgotten.

The engine stops checking a saga once it has finished. The audit repeats the engine's lookups, rate-limited, for a range
of finished sagas (`effects`), lists objects that carry a Remit marker but belong to no command (`orphans`), and finds
stalled work in the journal (`stalled`). It repairs nothing. On request it opens reviews (`findings`): the command stays
SUCCESS but is no longer reported as verified. An unchanged finding does not open a second review.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from execution.audit.effects import Effects
from execution.audit.findings import Files, question_about
from execution.audit.orphans import Orphans
from execution.audit.report import AuditReport, Finding, Kind, Wanted
from execution.audit.stalled import forgotten
from execution.catalog import Catalog
from execution.core.auditing import Oddity
from execution.core.states import TERMINAL, ReviewKind
from execution.engine.observer import Observer
from execution.ports import Clock, Ports
from execution.store import registry
from execution.store.connection import Connection
from execution.store.registry import Cursor
from execution.store.writer import Store

__all__ = ["AuditReport", "Auditor", "Files", "Finding", "Wanted"]

_STANDING_STILL: Final = {
    Kind.STUCK: ReviewKind.GHOST_RUNNING,
    Kind.COMPENSATION_UNFINISHED: ReviewKind.STUCK,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Auditor:
    """Runs audits. `files` opens reviews; without it nothing is written."""

    store: Store
    catalog: Catalog
    ports: Ports
    looker: Observer
    clock: Clock
    files: Files | None = None

    async def audit(self, wanted: Wanted) -> AuditReport:
        """Run one audit."""
        began = self.clock.now_ms()
        root_ids, reached = await self._roots(wanted)
        effects = Effects(store=self.store, catalog=self.catalog, looker=self.looker, wanted=wanted)
        findings = [finding for root_id in root_ids for finding in await self._effects(effects, root_id)]
        known, now = self.catalog.known, self.clock.now_ms()
        waiting = await self.store.read(lambda conn: forgotten(conn, wanted, now, known))
        findings += [await self._asked_about(finding) for finding in waiting]
        findings += effects.unreadable()
        if wanted.command_id is None:
            findings += await self._orphans(wanted.tenant).findings()
        return AuditReport(
            began_ms=began,
            ended_ms=self.clock.now_ms(),
            commands=len(root_ids),
            looks=effects.looks,
            in_motion=effects.in_motion,
            findings=tuple(findings),
            reached=reached,
        )

    def _orphans(self, tenant: str) -> Orphans:
        return Orphans(
            store=self.store,
            catalog=self.catalog,
            ports=self.ports,
            clock=self.clock,
            installation=self.looker.installation,
            tenant=tenant,
            files=self.files,
        )

    async def _roots(self, wanted: Wanted) -> tuple[tuple[str, ...], Cursor | None]:
        if wanted.command_id is not None:
            return (wanted.command_id,), None
        since = registry.Filter(tenant=wanted.tenant, states=TERMINAL, since_ms=wanted.since_ms)

        def read(conn: Connection) -> tuple[tuple[str, ...], Cursor | None]:
            roots, reached = registry.page(conn, since, limit=wanted.commands_max)
            if wanted.beyond is not None:
                older, reached = registry.page(conn, since, limit=wanted.commands_max, after=wanted.beyond)
                roots += older
            return tuple(dict.fromkeys(root.command_id for root in roots)), reached

        return await self.store.read(read)

    async def _effects(self, effects: Effects, root_id: str) -> list[Finding]:
        found: list[Finding] = []
        async for odd in effects.oddities(root_id):
            known, command_id = odd.known, odd.look.command_id
            review_id = question_about(odd.saga, command_id, odd.oddity) if known else None
            if self.files is not None and not known:
                review_id = await self.files.ask(root_id, command_id, odd.oddity, odd.look)
            found.append(odd.finding(known=known, review_id=review_id))
        return found

    async def _asked_about(self, finding: Finding) -> Finding:
        """Open a review for a stalled command that has none."""
        asked = _STANDING_STILL.get(finding.kind)
        if self.files is None or finding.known or finding.command_id is None or asked is None:
            return finding
        oddity = Oddity(kind=asked, facts={"code": finding.code})
        review_id = await self.files.ask(finding.command_id, finding.command_id, oddity)
        return replace(finding, review_id=review_id)
