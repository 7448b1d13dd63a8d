"""Find objects that carry a Remit marker but belong to no command, left by a lost journal or another installation.

A marker is a hash of the installation and the business key and cannot be reversed, so the markers of all known steps
are computed and compared with what each system lists.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields
from typing import Any, Final

from execution.admin.orphans import SystemListing
from execution.audit.findings import ReviewOpener
from execution.audit.report import AuditFinding, FindingKind
from execution.catalog import Catalog
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import CannotTell
from execution.core.reviews.orphan import CODE, Orphan, OrphanCloseReason, orphan_facts
from execution.ports import Clock, Listing, ListsMarkedObjects, Ports
from execution.store.approvals import orphans
from execution.store.commands import registry
from execution.store.commands.registry import MarkerInputs
from execution.store.writer import Store

LISTED_MAX: Final = 2_000
KEYS_BATCH: Final = 5_000


@dataclass(frozen=True, slots=True, kw_only=True)
class OrphanSearch:
    """One orphan search across the adapters that support listing. `files` opens reviews."""

    store: Store
    catalog: Catalog
    ports: Ports
    clock: Clock
    installation: str
    tenant: str
    files: ReviewOpener | None

    async def findings(self) -> tuple[AuditFinding, ...]:
        """Return the orphans found and the systems that could not be read."""
        at_ms = self.clock.now_ms()
        asked = [(name, await adapter.marked(LISTED_MAX)) for name, adapter in _listable_adapters(self.ports)]
        read = [(name, listed) for name, listed in asked if isinstance(listed, Listing)]
        unread = [(name, listed) for name, listed in asked if isinstance(listed, CannotTell)]
        ours = (
            await _own_markers(self.store, self.catalog, self.installation)
            if any(listed.marked for _, listed in read)
            else frozenset()
        )
        found = [AuditFinding(kind=FindingKind.UNREADABLE, code=listed.code, about=name) for name, listed in unread]
        for name, listed in read:
            found += await self._findings_for_orphans(self._listing_of_unclaimed_objects(name, at_ms, listed, ours))
        return tuple(found)

    def _listing_of_unclaimed_objects(
        self, system: str, at_ms: int, listed: Listing, ours: frozenset[str]
    ) -> SystemListing:
        nobodys = [one for one in listed.marked if one.marker not in ours]
        return SystemListing(
            tenant=self.tenant,
            system=system,
            at_ms=at_ms,
            orphans={
                one.resource_id: orphan_facts(system, one.resource_id, marker=one.marker, state=one.state)
                for one in nobodys
            },
            claimed=frozenset(one.resource_id for one in listed.marked if one.marker in ours),
            whole=listed.whole,
        )

    async def _findings_for_orphans(self, seen: SystemListing) -> list[AuditFinding]:
        before = await self._reviews_by_object(seen)
        if self.files is not None:
            await self.files.ask_about_orphans(seen)
        asked = await self._reviews_by_object(seen)
        return [
            AuditFinding(
                kind=FindingKind.ORPHAN,
                code=CODE,
                about=f"{seen.system} {resource_id}",
                asked_at_ms=seen.at_ms,
                facts=json.loads(facts),
                known=resource_id in before,
                review_id=asked.get(resource_id),
            )
            for resource_id, facts in seen.orphans.items()
        ]

    async def _reviews_by_object(self, seen: SystemListing) -> dict[str, str]:
        """Map each object id to the review of its current state."""
        standing = await self.store.read(lambda conn: orphans.reviews_for_system(conn, seen.tenant, seen.system))
        return {orphan.resource_id: orphan.review.review_id for orphan in standing if seen.matches_review(orphan)}


async def describe_current_state(ports: Ports, orphan: Orphan) -> str:
    """Return the object's external state, or say that it is gone or why it could not be read."""
    adapter = dict(_listable_adapters(ports)).get(orphan.system)
    if adapter is None:
        return "not_configured"
    listed = await adapter.marked(LISTED_MAX)
    if isinstance(listed, CannotTell):
        return listed.code
    found = (one.state for one in listed.marked if one.resource_id == orphan.resource_id)
    return next(found, OrphanCloseReason.GONE.value if listed.whole else "not_listed")


def _listable_adapters(ports: Ports) -> Iterator[tuple[str, ListsMarkedObjects]]:
    for field in fields(ports):
        value: Any = getattr(ports, field.name)
        adapters = value.items() if isinstance(value, Mapping) else [("", value)]
        yield from (
            (f"{field.name} {key}".strip(), one) for key, one in adapters if isinstance(one, ListsMarkedObjects)
        )


async def _own_markers(store: Store, catalog: Catalog, installation: str) -> frozenset[str]:
    """Return the markers of all our steps, in any state."""
    named = {
        step.name: (step.action.system, step.action.operation)
        for name, version in catalog.known_definitions
        for step in catalog.definition(name, version).steps
    }
    found: set[str] = set()
    after = ""
    while True:
        start = after
        batch = await store.read(
            lambda conn, start=start: registry.marker_inputs(conn, tuple(named), start, KEYS_BATCH)  # type: ignore[misc]  # a default argument binds the loop's value
        )
        found |= {marker(installation, _business_key(row, *named[row.command_type])) for row in batch}
        if len(batch) < KEYS_BATCH:
            return frozenset(found)
        after = batch[-1].command_id


def _business_key(row: MarkerInputs, system: str, operation: str) -> BusinessKey:
    return BusinessKey(
        tenant=row.tenant,
        system=system,
        operation=operation,
        site=row.site,
        object_id=row.object_id,
        version=row.object_version,
        generation=row.generation,
    )
