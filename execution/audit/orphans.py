"""Find objects that carry a Remit marker but belong to no command, left by a lost journal or another installation.

A marker is a hash of the installation and the business key and cannot be reversed, so the markers of all known steps
are computed and compared with what each system lists.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields
from typing import Any, Final

from execution.admin.orphans import Seen
from execution.audit.findings import Files
from execution.audit.report import Finding, Kind
from execution.catalog import Catalog
from execution.core.identity import BusinessKey, marker
from execution.core.orphan import CODE, Ended, Orphan, facts_of
from execution.core.outcomes import CannotTell
from execution.ports import Clock, Listing, Lists, Ports
from execution.store import orphans, registry
from execution.store.registry import Named
from execution.store.writer import Store

LISTED_MAX: Final = 2_000
KEYS_BATCH: Final = 5_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Orphans:
    """One orphan search across the adapters that support listing. `files` opens reviews."""

    store: Store
    catalog: Catalog
    ports: Ports
    clock: Clock
    installation: str
    tenant: str
    files: Files | None

    async def findings(self) -> tuple[Finding, ...]:
        """Return the orphans found and the systems that could not be read."""
        at_ms = self.clock.now_ms()
        asked = [(name, await adapter.marked(LISTED_MAX)) for name, adapter in _listing(self.ports)]
        read = [(name, listed) for name, listed in asked if isinstance(listed, Listing)]
        unread = [(name, listed) for name, listed in asked if isinstance(listed, CannotTell)]
        ours = (
            await _markers(self.store, self.catalog, self.installation)
            if any(listed.marked for _, listed in read)
            else frozenset()
        )
        found = [Finding(kind=Kind.UNREADABLE, code=listed.code, about=name) for name, listed in unread]
        for name, listed in read:
            found += await self._in(self._seen(name, at_ms, listed, ours))
        return tuple(found)

    def _seen(self, system: str, at_ms: int, listed: Listing, ours: frozenset[str]) -> Seen:
        nobodys = [one for one in listed.marked if one.marker not in ours]
        return Seen(
            tenant=self.tenant,
            system=system,
            at_ms=at_ms,
            orphans={
                one.resource_id: facts_of(system, one.resource_id, marker=one.marker, state=one.state)
                for one in nobodys
            },
            claimed=frozenset(one.resource_id for one in listed.marked if one.marker in ours),
            whole=listed.whole,
        )

    async def _in(self, seen: Seen) -> list[Finding]:
        before = await self._questions(seen)
        if self.files is not None:
            await self.files.ask_about_orphans(seen)
        asked = await self._questions(seen)
        return [
            Finding(
                kind=Kind.ORPHAN,
                code=CODE,
                about=f"{seen.system} {resource_id}",
                asked_at_ms=seen.at_ms,
                facts=json.loads(facts),
                known=resource_id in before,
                review_id=asked.get(resource_id),
            )
            for resource_id, facts in seen.orphans.items()
        ]

    async def _questions(self, seen: Seen) -> dict[str, str]:
        """Map each object id to the review of its current state."""
        standing = await self.store.read(lambda conn: orphans.standing(conn, seen.tenant, seen.system))
        return {orphan.resource_id: orphan.review.review_id for orphan in standing if seen.shows(orphan)}


async def state_now(ports: Ports, orphan: Orphan) -> str:
    """Return the object's external state, or say that it is gone or why it could not be read."""
    adapter = dict(_listing(ports)).get(orphan.system)
    if adapter is None:
        return "not_configured"
    listed = await adapter.marked(LISTED_MAX)
    if isinstance(listed, CannotTell):
        return listed.code
    found = (one.state for one in listed.marked if one.resource_id == orphan.resource_id)
    return next(found, Ended.GONE.value if listed.whole else "not_listed")


def _listing(ports: Ports) -> Iterator[tuple[str, Lists]]:
    for field in fields(ports):
        value: Any = getattr(ports, field.name)
        adapters = value.items() if isinstance(value, Mapping) else [("", value)]
        yield from ((f"{field.name} {key}".strip(), one) for key, one in adapters if isinstance(one, Lists))


async def _markers(store: Store, catalog: Catalog, installation: str) -> frozenset[str]:
    """Return the markers of all our steps, in any state."""
    named = {
        step.name: (step.action.system, step.action.operation)
        for name, version in catalog.known
        for step in catalog.definition(name, version).steps
    }
    found: set[str] = set()
    after = ""
    while True:
        start = after
        batch = await store.read(lambda conn, start=start: registry.named(conn, tuple(named), start, KEYS_BATCH))  # type: ignore[misc]  # a default argument binds the loop's value
        found |= {marker(installation, _key(row, *named[row.command_type])) for row in batch}
        if len(batch) < KEYS_BATCH:
            return frozenset(found)
        after = batch[-1].command_id


def _key(row: Named, system: str, operation: str) -> BusinessKey:
    return BusinessKey(
        tenant=row.tenant,
        system=system,
        operation=operation,
        site=row.site,
        object_id=row.object_id,
        version=row.object_version,
        generation=row.generation,
    )
