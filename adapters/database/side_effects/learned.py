"""Remembers the calls whose triggers did something that an undo could not reverse, so that the next page says so."""

import hashlib
import json
from dataclasses import replace
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.markers import Marker
from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import Effect, SetDigest
from adapters.database.rows.changes import by_table

_PREFIX: Final = "learned:"


def _key(found: Forecast) -> str:
    """Calls share a key if they fire the same triggers with the same assignments, for the same rows."""
    statements = {
        (
            effect.table.root,
            effect.action,
            _rows(effect),
            *(f"{each.column}={each.value}" for each in statement.assignments),
        )
        for effect in found.effects
        for statement in [effect.screened.statement]
    }
    triggers = {(table.root, each.name, each.code, each.called_code) for each, table in found.triggers.items()}
    return key_of((sorted(statements), sorted(triggers)))


def key_of(subject: object) -> str:
    """Return the key of the marker table's row that holds what was learned about a call or an undo."""
    return _PREFIX + hashlib.sha256(ascii(subject).encode()).hexdigest()[:32]


def _rows(effect: Effect) -> int:
    """Return a digest of a statement's own rows. A new row is identified by its known values."""
    digest = SetDigest()
    for change in (each for each in effect.changes if not each.cause):
        values = change.id if change.before else change.row.values()
        digest.add(tuple(value for value in values if isinstance(value, str)))
    return digest.value


async def remember(database: Database, found: Forecast, finding: str) -> None:
    """Store a finding such as `triggers deleted 3 rows from tag`, in a transaction of its own."""
    async with database.writing() as session:
        await Marker(session, "").store(_key(found), payload=json.dumps(finding).encode())
        await session.commit()


async def with_findings(session: Session, found: Forecast) -> Forecast:
    """Return the forecast as one that cannot be undone, if the same change was rolled back in the last 31 days."""
    stored = await Marker(session, _key(found)).payload() if found.triggers else None
    if stored is None:
        return found
    reason = f"When Remit tried this change, {json.loads(stored)}."
    obstacles = [
        dict.fromkeys([effect.table, *by_table(effect.changes)], reason) | known
        for effect, known in zip(found.effects, found.obstacles, strict=True)
    ]
    return replace(found, obstacles=obstacles)
