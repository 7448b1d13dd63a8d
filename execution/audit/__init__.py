"""The audit: check that external systems still agree with the journal, and that no work is forgotten.

The engine stops checking a saga once it has finished. The audit repeats the engine's lookups, rate-limited, for a range
of finished sagas (`effects`), lists objects that carry a Remit marker but belong to no command (`orphans`), and finds
stalled work in the journal (`stalled`). It repairs nothing. On request it opens reviews (`findings`): the command stays
SUCCESS but is no longer reported as verified. An unchanged finding does not open a second review.
"""

from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from execution.audit.effects import EffectAudit
from execution.audit.findings import ReviewOpener, latest_review_of_kind
from execution.audit.orphans import OrphanSearch
from execution.audit.report import AuditFinding, AuditReport, AuditScope, FindingKind
from execution.audit.stalled import find_stalled_work
from execution.audit.values import ValueAudit
from execution.catalog import Catalog
from execution.core.plans.groups import progress_of
from execution.core.reviews.auditing import Discrepancy
from execution.core.root_kinds import Kind
from execution.core.states import TERMINAL, ReviewKind
from execution.engine.observer import Observer
from execution.ports import Clock, Ports
from execution.store.commands import registry
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.writer import Store

__all__ = ["AuditFinding", "AuditReport", "AuditScope", "Auditor", "ReviewOpener"]

_STANDING_STILL: Final = {
    FindingKind.STUCK: ReviewKind.GHOST_RUNNING,
    FindingKind.COMPENSATION_UNFINISHED: ReviewKind.STUCK,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Auditor:
    """Runs audits. It writes only with `files`, which opens reviews, or `records_losses`, which marks findings.

    With `compares_values`, it also reads the objects of each command for the report's `results`.
    """

    store: Store
    catalog: Catalog
    ports: Ports
    looker: Observer
    clock: Clock
    files: ReviewOpener | None = None
    records_losses: bool = False
    compares_values: bool = False

    async def audit(self, wanted: AuditScope) -> AuditReport:
        """Run one audit."""
        began = self.clock.now_ms()
        root_ids, reached = await self._select_root_ids(wanted)
        effects = EffectAudit(
            store=self.store,
            catalog=self.catalog,
            looker=self.looker,
            wanted=wanted,
            records_losses=self.records_losses,
        )
        findings = [finding for root_id in root_ids for finding in await self._audit_effects(effects, root_id)]
        known, now = self.catalog.known_definitions, self.clock.now_ms()
        waiting = await self.store.read(lambda conn: find_stalled_work(conn, wanted, now, known))
        findings += [await self._review_stalled_command(finding) for finding in waiting]
        findings += effects.unchecked_findings()
        if wanted.command_id is None:
            findings += await self._find_orphans(wanted.tenant).findings()
        results = await ValueAudit(effects).results(root_ids) if self.compares_values else ()
        return AuditReport(
            began_ms=began,
            ended_ms=self.clock.now_ms(),
            commands=len(root_ids),
            looks=effects.looks,
            in_motion=effects.in_motion,
            findings=tuple(findings),
            reached=reached,
            results=results,
        )

    def _find_orphans(self, tenant: str) -> OrphanSearch:
        return OrphanSearch(
            store=self.store,
            catalog=self.catalog,
            ports=self.ports,
            clock=self.clock,
            installation=self.looker.installation,
            tenant=tenant,
            files=self.files,
        )

    async def _select_root_ids(self, wanted: AuditScope) -> tuple[tuple[str, ...], PageCursor | None]:
        if wanted.command_id is not None:
            saga = await self.store.read(partial(registry.load_saga, root_id=wanted.command_id))
            calls = progress_of(saga).calls if saga.kind is Kind.PLAN else ()
            return (wanted.command_id, *filter(None, calls)), None
        since = registry.RootFilter(tenant=wanted.tenant, states=TERMINAL, ended_since_ms=wanted.since_ms)

        def read_journal(conn: Connection) -> tuple[tuple[str, ...], PageCursor | None]:
            roots, reached = registry.page_of_roots(conn, since, limit=wanted.commands_max)
            if wanted.beyond is not None:
                older, reached = registry.page_of_roots(conn, since, limit=wanted.commands_max, after=wanted.beyond)
                roots += older
            return tuple(dict.fromkeys(root.command_id for root in roots)), reached

        return await self.store.read(read_journal)

    async def _audit_effects(self, effects: EffectAudit, root_id: str) -> list[AuditFinding]:
        found: list[AuditFinding] = []
        async for odd in effects.discrepancies(root_id):
            known, command_id = odd.was_reviewed, odd.look.command_id
            review_id = latest_review_of_kind(odd.saga, command_id, odd.oddity) if known else None
            if self.files is not None and not known:
                review_id = await self.files.ensure_review(root_id, command_id, odd.oddity, odd.look)
            found.append(odd.finding(known=known, review_id=review_id))
        return found

    async def _review_stalled_command(self, finding: AuditFinding) -> AuditFinding:
        """Open a review for a stalled command that has none."""
        asked = _STANDING_STILL.get(finding.kind)
        if self.files is None or finding.known or finding.command_id is None or asked is None:
            return finding
        oddity = Discrepancy(kind=asked, facts={"code": finding.code})
        review_id = await self.files.ensure_review(finding.command_id, finding.command_id, oddity)
        return replace(finding, review_id=review_id)
