"""Look up the effects of finished sagas in the external systems, one object at a time and rate-limited."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.audit.divergence import record_divergence
from execution.audit.losses import record_presence
from execution.audit.report import AuditFinding, AuditScope, FindingKind
from execution.audit.results import Standing
from execution.catalog import Catalog
from execution.core.calls.attachments import is_erased
from execution.core.calls.losses import is_lost
from execution.core.calls.undo import undoes
from execution.core.command import SagaState, parse_receipt
from execution.core.decisions.restored_steps import LOOKUP_NEEDS_RESULT
from execution.core.definition import SagaDefinition
from execution.core.outcomes import CannotTell, Present
from execution.core.reviews.auditing import (
    AuditSubject,
    Discrepancy,
    ExpectedEffect,
    audit_subjects,
    find_discrepancy,
    may_be_changing,
    was_already_reviewed,
)
from execution.core.states import Phase, ReviewKind, State
from execution.engine.observer import Observer, StepLookup
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.maintenance import archives
from execution.store.objects.targets import replaced_by
from execution.store.objects.undone import standing_parts, undone_by, undos_of
from execution.store.writer import Store

SILENT_MAX: Final = 3
"""After this many consecutive failed lookups, a system is skipped for the rest of the audit."""
RELATED_MAX: Final = 200
"""The maximum number of an object's sagas read to find its last writer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectDiscrepancy:
    """A discrepancy in one row, with the lookup that found it."""

    saga: SagaState
    look: StepLookup
    oddity: Discrepancy

    def finding(self, *, known: bool, review_id: str | None) -> AuditFinding:
        """Convert the discrepancy to a report finding."""
        root = self.saga.root
        return AuditFinding(
            kind=FindingKind(self.oddity.kind.value),
            code=self.oddity.code,
            command_id=root.command_id,
            step=self.look.step,
            about=describe_object(self.saga),
            asked_at_ms=self.look.asked_at_ms,
            facts=self.oddity.facts,
            known=known,
            review_id=review_id,
        )

    @property
    def was_reviewed(self) -> bool:
        """Whether this exact discrepancy has or had a review."""
        return was_already_reviewed(self.saga, self.look.command_id, self.oddity)


def describe_object(saga: SagaState) -> str:
    """Describe a saga's object for display."""
    root = saga.root
    return f"{root.object_id} v{root.object_version} on {root.site}"


def _was_made_again(lost: SagaState, conn: Connection) -> bool:
    """All whole undos of a command have the same key, so the record of a later one would pass for this one's."""
    original = registry.find(conn, undoes(lost.root) or "")
    if original is None:
        return False
    parts = standing_parts(conn, undos_of(conn, original))
    has_same_rows = any(each.request_fingerprint == lost.root.request_fingerprint for each in parts)
    return has_same_rows or undone_by(conn, original) not in (None, lost.root.command_id)


def _is_lasting(definition: SagaDefinition[Ports], subject: AuditSubject) -> bool:
    """Whether it matters what has become of the effect. It always does if the step did not succeed."""
    steps = (step for step in definition.steps if step.name == subject.row.command_type)
    return subject.row.state is not State.SUCCESS or all(step.action.lasting for step in steps)


def _standing(
    subject: AuditSubject, look: StepLookup, oddity: Discrepancy | None, *, is_explained: bool
) -> Standing | None:
    """Return what one lookup shows of its command. Counting an object says nothing about its values."""
    if subject.expected is not ExpectedEffect.STANDS or isinstance(look.sighting, CannotTell):
        return None
    if is_explained:
        return Standing.SUPERSEDED
    if oddity is None or oddity.kind is ReviewKind.DUPLICATE:
        return Standing.STILL_THERE
    is_gone = oddity.code in (ErrorCode.EFFECT_VANISHED, ErrorCode.GONE)
    return Standing.GONE if is_gone else Standing.CHANGED_SINCE


@dataclass(slots=True, kw_only=True)
class EffectAudit:
    """One audit of external effects.

    `looks` and `in_motion` are counters. `silent` counts consecutive failed lookups per system, and `unread` all
    failed lookups by system and code. `standings` has what the lookups showed of each command, and `unanswered` the
    commands with a lookup that failed or was skipped.
    """

    store: Store
    catalog: Catalog
    looker: Observer
    wanted: AuditScope
    records_losses: bool = False
    looks: int = 0
    in_motion: int = 0
    silent: dict[str, int] = field(default_factory=dict)
    unread: dict[tuple[str, str], int] = field(default_factory=dict)
    standings: dict[str, Standing] = field(default_factory=dict)
    unanswered: set[str] = field(default_factory=set)
    _unchecked: list[AuditFinding] = field(default_factory=list)
    _related: dict[str, tuple[SagaState, ...]] = field(default_factory=dict)

    async def discrepancies(self, root_id: str) -> AsyncIterator[EffectDiscrepancy]:
        """Yield the discrepancies in a saga's effects."""
        saga = await self.store.read(lambda conn: registry.load_saga(conn, root_id))
        named = saga.root.command_type, saga.root.definition_version
        related = await self._sagas_of_same_object(saga)
        if named not in self.catalog.known_definitions:
            return
        if self._is_recorded_by_system(saga):
            if lost := await self._find_lost_record(saga):
                self.standings[root_id] = Standing.GONE
                yield lost
            return
        if not saga.kind.writes_article and (saga.root.is_undo or await self._is_being_undone(saga)):
            return
        if may_be_changing(related):
            self.in_motion += 1
            self.unanswered.add(root_id)
            return
        definition = self.catalog.definition(*named)
        for subject in audit_subjects(saga, related):
            look = await self._look_up(saga, definition, subject) if _is_lasting(definition, subject) else None
            if look is None:
                continue
            await self._record_lookup(look)
            self._note_public_page(saga, subject, look)
            oddity = find_discrepancy(subject, look.sighting)
            is_explained = oddity is not None and await self._is_explained_by_later_command(saga, oddity)
            if standing := _standing(subject, look, oddity, is_explained=is_explained):
                self._record_standing(root_id, standing)
            if self.records_losses and not is_explained:
                await record_divergence(self.store, self.looker.clock, saga, look, subject.expected, oddity)
            if oddity is not None and not is_explained:
                yield EffectDiscrepancy(saga=saga, look=look, oddity=oddity)

    async def _look_up(
        self, saga: SagaState, definition: SagaDefinition[Ports], subject: AuditSubject
    ) -> StepLookup | None:
        """Return None unless the system was asked."""
        if self.silent.get(subject.row.target_system, 0) >= SILENT_MAX:
            self.unanswered.add(saga.root.command_id)
            return None
        look = await self.looker.look(saga, definition, subject.row.command_id, json.loads(saga.root.params)["plan"])
        if look is None or (isinstance(look.sighting, Present) and not look.sighting.seen):
            return None  # a saved receipt is no lookup
        if not isinstance(look.sighting, CannotTell):
            return look
        self.unanswered.add(saga.root.command_id)
        if look.sighting.code == ErrorCode.ARTIFACT_MISSING:
            await self._report_missing_content(saga, subject)
            return None
        return None if look.sighting.code == LOOKUP_NEEDS_RESULT else look

    def _record_standing(self, root_id: str, standing: Standing) -> None:
        """A command whose steps disagree has changed in part."""
        known = {standing, self.standings.get(root_id, standing)} - {Standing.SUPERSEDED}
        if len(known) > 1:
            self.standings[root_id] = Standing.CHANGED_SINCE
        else:
            self.standings[root_id] = next(iter(known), Standing.SUPERSEDED)

    def _is_recorded_by_system(self, saga: SagaState) -> bool:
        definition = self.catalog.definition(saga.root.command_type, saga.root.definition_version)
        entry = self.catalog.intents.get(definition.intent)
        return entry is not None and entry.is_recorded_by_system

    async def _find_lost_record(self, saga: SagaState) -> EffectDiscrepancy | None:
        """Neither an undo nor a later write explains a missing record, so the command is judged by itself."""
        if is_erased(saga):  # the result by which the system finds its record is gone
            return None
        if is_lost(saga) and await self.store.read(partial(_was_made_again, saga)):
            return None
        definition = self.catalog.definition(saga.root.command_type, saga.root.definition_version)
        for subject in audit_subjects(saga, [saga]):
            if self.silent.get(subject.row.target_system, 0) >= SILENT_MAX:
                continue
            look = await self.looker.look(
                saga, definition, subject.row.command_id, json.loads(saga.root.params)["plan"]
            )
            if look is None:
                continue
            if isinstance(look.sighting, CannotTell) and look.sighting.hopeless:
                self._record_unchecked(saga, subject, look.sighting.code, look.sighting.message)
                continue
            await self._record_lookup(look)
            if self.records_losses:
                await record_presence(self.store, self.looker.clock, saga, look)
            if discrepancy := find_discrepancy(subject, look.sighting):
                return EffectDiscrepancy(saga=saga, look=look, oddity=discrepancy)
        return None

    async def _is_being_undone(self, saga: SagaState) -> bool:
        """Whether an undo has removed the command's effects, or may be removing them."""
        undos = await self.store.read(partial(undos_of, root=saga.root))
        return any(
            each.state is State.SUCCESS or (each.phase is Phase.POST_PIVOT and not each.is_terminal) for each in undos
        )

    async def _is_explained_by_later_command(self, saga: SagaState, oddity: Discrepancy) -> bool:
        """Whether a later command on the same target explains the drift."""
        if oddity.kind is not ReviewKind.DRIFT or saga.root.external_resource_id is None:
            return False
        return await self.store.read(partial(replaced_by, saga=saga, or_under_way=True)) is not None

    async def _report_missing_content(self, saga: SagaState, subject: AuditSubject) -> None:
        """Report an effect that should still stand but cannot be compared. Archived commands are expected to be so."""
        archive = await self.store.read(lambda conn: archives.archive_file_of(conn, saga.root.command_id))
        if archive is None and subject.expected is ExpectedEffect.STANDS:
            self._record_unchecked(
                saga, subject, ErrorCode.ARTIFACT_MISSING, "The approved content was erased, so it cannot be compared."
            )

    def _note_public_page(self, saga: SagaState, subject: AuditSubject, look: StepLookup) -> None:
        """Report a page that could not be verified, unless it was never reachable, as on a private site."""
        if subject.expected is not ExpectedEffect.STANDS or not isinstance(look.sighting, Present):
            return
        now, then = look.sighting.receipt.data, parse_receipt(subject.row.receipt or "").data
        if now.get("page") == "cached" or now.get("page") == "unreachable" != then.get("page"):
            self._record_unchecked(saga, subject, f"page_{now['page']}", str(now["page_detail"]))

    def _record_unchecked(self, saga: SagaState, subject: AuditSubject, code: str, detail: str) -> None:
        self._unchecked.append(
            AuditFinding(
                kind=FindingKind.UNREADABLE,
                code=code,
                command_id=saga.root.command_id,
                step=subject.row.command_type,
                about=describe_object(saga),
                facts={"detail": detail},
            )
        )

    async def _record_lookup(self, look: StepLookup) -> None:
        self.looks += 1
        if isinstance(look.sighting, CannotTell):
            self.silent[look.system] = self.silent.get(look.system, 0) + 1
            failed = look.system, look.sighting.code
            self.unread[failed] = self.unread.get(failed, 0) + 1
        else:
            self.silent.pop(look.system, None)
        await asyncio.sleep(self.wanted.pace_s)

    async def _sagas_of_same_object(self, saga: SagaState) -> tuple[SagaState, ...]:
        """Every saga of the same object, read once for each object."""
        tenant, workflow_id = saga.root.tenant, saga.root.workflow_id

        def read_journal(conn: Connection) -> tuple[SagaState, ...]:
            roots = registry.workflow_roots(conn, tenant, workflow_id)
            newest = sorted(roots, key=lambda root: root.created_at_ms, reverse=True)[:RELATED_MAX]
            return tuple(registry.load_saga(conn, root.command_id) for root in newest)

        if workflow_id not in self._related:
            self._related[workflow_id] = await self.store.read(read_journal)
        return self._related[workflow_id]

    def unchecked_findings(self) -> tuple[AuditFinding, ...]:
        """Return findings for the effects and systems that could not be checked."""
        return tuple(self._unchecked) + tuple(
            AuditFinding(kind=FindingKind.UNREADABLE, code=code, about=system, facts={"times": times})
            for (system, code), times in sorted(self.unread.items())
        )
