"""Finds the systems that commands are waiting for."""

from dataclasses import dataclass
from typing import Final

from execution.catalog import Catalog
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.fleet import outages
from execution.views.outages import POST_WAITS, outage_cause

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


def current_outages(catalog: Catalog, now_ms: int, conn: Connection) -> list[SystemOutage]:
    """Return one outage per system, oldest first."""
    found: dict[str, SystemOutage] = {}
    for group in sorted(outages.waiting_step_groups(conn, now_ms + DUE_WITHIN_MS), key=lambda group: group.since_ms):
        row = registry.find(conn, group.example)
        if row is None or row.error_code in POST_WAITS:
            continue
        saga = registry.load_saga(conn, row.root_id)
        system, code = outage_cause(saga, catalog.find(saga.root.command_type, saga.root.definition_version), row)
        outage = found.setdefault(system, SystemOutage(system=system, since_ms=group.since_ms, example=row.root_id))
        outage.code = outage.code or code
        outage.steps += group.steps
    return list(found.values())
