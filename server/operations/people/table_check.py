"""Checks the tables of a limit against the databases, before the limit is saved."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import ANY_TABLE
from execution.core.calls.tools import TABLE_LOOKUP
from execution.core.outcomes import Unprepared
from execution.intents.model import Unavailable
from execution.intents.user_code import UserCodeError
from server.exits import CommandFailed, ExitCode
from server.gateway.proposals.dry_runs import DryRun, NotRead
from server.jobs.trigger_tables import find_directly
from server.operations.previews.dry_runs import read_for_operator
from server.runtime.installation import Installation

_LOOKUP_TIMEOUT_S: Final = 20.0


async def check_tables(at: Installation, entries: Collection[str], *, through_worker_for: str = "") -> list[str]:
    """Return what the administrator should know about these `SYSTEM:TABLE` entries.

    Raises CommandFailed if a table does not exist. An unreachable database only adds a note, so that access can be
    narrowed during an outage. The console holds no credentials, so it names its person in `through_worker_for`.
    """
    notes: list[str] = []
    for system in sorted({entry.partition(":")[0] for entry in entries}):
        names = [entry.partition(":")[2] for entry in entries if entry.startswith(f"{system}:")]
        if ANY_TABLE in names or (system, TABLE_LOOKUP) not in at.catalog.reads:
            continue
        places = at.catalog.servers[system].targets
        try:
            async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
                results = [await _look_up(at, system, place, names, through_worker_for) for place in places]
        except NotRead, Unprepared, UserCodeError, TimeoutError:
            notes.append(f"Remit could not read {system}, so the names of its tables were not checked.")
            continue
        for name in names:
            tables = [result.get(name, {}) for result in results]
            _require_table(system, name, tables)
            notes += [note for table in tables for note in _trigger_notes(name, table, names)]
    return list(dict.fromkeys(notes))


async def find_tables(at: Installation, person: str, system: str, place: str, names: list[str]) -> dict[str, Any]:
    """Look tables up directly, or through a worker if this process lacks the credentials. Raises Unprepared."""
    with suppress(Unprepared, UserCodeError):
        return await _look_up(at, system, place, names, "")
    try:
        return await _look_up(at, system, place, names, person)
    except NotRead:
        raise Unavailable from None


async def _look_up(at: Installation, system: str, place: str, names: list[str], person: str) -> dict[str, Any]:
    if not person:
        return dict(await find_directly(at.catalog, system, place, names))
    request = DryRun(grant=system, place=place, name=TABLE_LOOKUP, arguments={"names": names})
    result = await read_for_operator(at, person, request)
    if "tables" not in result:
        raise NotRead(f"{system} refused the lookup.")
    return dict(result["tables"])


def _require_table(system: str, name: str, tables: Collection[Mapping[str, Any]]) -> None:
    """Limits are compared with the labels in previews, so another spelling of a real table would never match."""
    labels = [table["label"] for table in tables if "label" in table]
    if name in labels:
        return
    similar = labels or [each for table in tables for each in table.get("similar", ())]
    fix = f"Did you mean {' or '.join(dict.fromkeys(similar))}?" if similar else "Check its spelling and schema."
    raise CommandFailed(ErrorCode.USAGE, f'{system} has no table spelled "{name}".', fix, ExitCode.USAGE)


def _trigger_notes(name: str, table: Mapping[str, Any], allowed: Collection[str]) -> Iterator[str]:
    if outside := ", ".join(each for each in table.get("reach", ()) if each not in allowed):
        yield (
            f"Triggers on {name} write to {outside}. A change that fires them is refused, "
            f"unless you add {outside} to the tables. That also allows proposals that change {outside} directly."
        )
    for reason in table.get("unknown", ()):
        yield f"{reason} Under a limit on tables, a change that fires it is always refused."
