"""Look up the effects of finished sagas in the external systems, one object at a time and rate-limited."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from execution.audit.report import Finding, Kind, Wanted
from execution.catalog import Catalog
from execution.core.auditing import Expected, Oddity, Subject, asked_before, in_motion, odd, subjects
from execution.core.command import Saga, receipt_of
from execution.core.outcomes import CannotTell, Present
from execution.core.states import ReviewKind
from execution.engine.observer import Lookup, Observer
from execution.store import archives, registry
from execution.store._targets import replaced_by
from execution.store.connection import Connection
from execution.store.writer import Store

SILENT_MAX: Final = 3
"""After this many consecutive failed lookups, a system is skipped for the rest of the audit."""
RELATED_MAX: Final = 200
"""The maximum number of an object's sagas read to find its last writer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Odd:
    """A discrepancy in one row, with the lookup that found it."""

    saga: Saga
    look: Lookup
    oddity: Oddity

    def finding(self, *, known: bool, review_id: str | None) -> Finding:
        """Convert the discrepancy to a report finding."""
        root = self.saga.root
        return Finding(
            kind=Kind(self.oddity.kind.value),
            code=self.oddity.code,
            command_id=root.command_id,
            step=self.look.step,
            about=about(self.saga),
            asked_at_ms=self.look.asked_at_ms,
            facts=self.oddity.facts,
            known=known,
            review_id=review_id,
        )

    @property
    def known(self) -> bool:
        """Whether this exact discrepancy has or had a review."""
        return asked_before(self.saga, self.look.command_id, self.oddity)


def about(saga: Saga) -> str:
    """Describe a saga's object for display."""
    root = saga.root
    return f"{root.object_id} v{root.object_version} on {root.site}"


@dataclass(slots=True, kw_only=True)
class Effects:
    """One audit of external effects.

    `looks` and `in_motion` are counters. `silent` counts consecutive failed lookups per system, and `unread` all
    failed lookups by system and code.
    """

    store: Store
    catalog: Catalog
    looker: Observer
    wanted: Wanted
    looks: int = 0
    in_motion: int = 0
    silent: dict[str, int] = field(default_factory=dict)
    unread: dict[tuple[str, str], int] = field(default_factory=dict)
    _unchecked: list[Finding] = field(default_factory=list)
    _related: dict[str, tuple[Saga, ...]] = field(default_factory=dict)

    async def oddities(self, root_id: str) -> AsyncIterator[Odd]:
        """Yield the discrepancies in a saga's effects."""
        saga = await self.store.read(lambda conn: registry.load_saga(conn, root_id))
        named = saga.root.command_type, saga.root.definition_version
        related = await self._about_the_same(saga)
        if named not in self.catalog.known:
            return
        if in_motion(related):
            self.in_motion += 1
            return
        definition, plan = self.catalog.definition(*named), json.loads(saga.root.params)["plan"]
        for subject in subjects(saga, related):
            if self.silent.get(subject.row.target_system, 0) >= SILENT_MAX:
                continue
            look = await self.looker.look(saga, definition, subject.row.command_id, plan)
            if look is None:
                continue
            if isinstance(look.sighting, CannotTell) and look.sighting.code == "artifact_missing":
                await self._without_content(saga, subject)
                continue
            await self._looked(look)
            self._note_public_page(saga, subject, look)
            oddity = odd(subject, look.sighting)
            if oddity is not None and not await self._is_own_update(saga, oddity):
                yield Odd(saga=saga, look=look, oddity=oddity)

    async def _is_own_update(self, saga: Saga, oddity: Oddity) -> bool:
        """Whether a later command on the same target explains the drift."""
        if oddity.kind is not ReviewKind.DRIFT or saga.root.external_resource_id is None:
            return False
        return await self.store.read(partial(replaced_by, saga=saga, or_under_way=True)) is not None

    async def _without_content(self, saga: Saga, subject: Subject) -> None:
        """Report an effect that should still stand but cannot be compared. Archived commands are expected to be so."""
        archive = await self.store.read(lambda conn: archives.file_of(conn, saga.root.command_id))
        if archive is None and subject.expected is Expected.STANDS:
            self._note(saga, subject, "artifact_missing", "The approved content was erased, so it cannot be compared.")

    def _note_public_page(self, saga: Saga, subject: Subject, look: Lookup) -> None:
        """Report a page that could not be verified, unless it was never reachable, as on a private site."""
        if subject.expected is not Expected.STANDS or not isinstance(look.sighting, Present):
            return
        now, then = look.sighting.receipt.data, receipt_of(subject.row.receipt or "").data
        if now.get("page") == "cached" or now.get("page") == "unreachable" != then.get("page"):
            self._note(saga, subject, f"page_{now['page']}", str(now["page_detail"]))

    def _note(self, saga: Saga, subject: Subject, code: str, detail: str) -> None:
        self._unchecked.append(
            Finding(
                kind=Kind.UNREADABLE,
                code=code,
                command_id=saga.root.command_id,
                step=subject.row.command_type,
                about=about(saga),
                facts={"detail": detail},
            )
        )

    async def _looked(self, look: Lookup) -> None:
        self.looks += 1
        if isinstance(look.sighting, CannotTell):
            self.silent[look.system] = self.silent.get(look.system, 0) + 1
            failed = look.system, look.sighting.code
            self.unread[failed] = self.unread.get(failed, 0) + 1
        else:
            self.silent.pop(look.system, None)
        await asyncio.sleep(self.wanted.pace_s)

    async def _about_the_same(self, saga: Saga) -> tuple[Saga, ...]:
        """Every saga of the same object, read once for each object."""
        tenant, workflow_id = saga.root.tenant, saga.root.workflow_id

        def read(conn: Connection) -> tuple[Saga, ...]:
            roots = registry.workflow_roots(conn, tenant, workflow_id)
            newest = sorted(roots, key=lambda root: root.created_at_ms, reverse=True)[:RELATED_MAX]
            return tuple(registry.load_saga(conn, root.command_id) for root in newest)

        if workflow_id not in self._related:
            self._related[workflow_id] = await self.store.read(read)
        return self._related[workflow_id]

    def unreadable(self) -> tuple[Finding, ...]:
        """Return findings for the effects and systems that could not be checked."""
        return tuple(self._unchecked) + tuple(
            Finding(kind=Kind.UNREADABLE, code=code, about=system, facts={"times": times})
            for (system, code), times in sorted(self.unread.items())
        )
