"""Reads the masked values of a change for the approver.

They go into copies of the effects, which only the page uses. The errors and results for agents use the originals.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask, both, together_by_key
from adapters.database.connection.session import Session
from adapters.database.preview.prediction import Effect
from adapters.database.privacy.masks import KEY_ROW
from adapters.database.rows.catalog import Catalog, Table
from adapters.database.rows.changes import Overlay, Row, RowChange, by_table, known, pick
from adapters.database.rows.source import RowSource
from adapters.database.settings import literal

_Stored = dict[tuple[str, tuple[str, ...] | None], Row]


@dataclass(frozen=True)
class Unmasked:
    """The effects with their masked values, and a salted digest of those that the call overwrites or deletes."""

    effects: Sequence[Effect]
    digest: str = ""


async def unmask(database: Database, catalog: Catalog, effects: Sequence[Effect], earlier: Overlay) -> Unmasked:
    """Add the masked values to the rows that have a readable key.

    `earlier` has what a plan's earlier calls will do, and gains these effects.
    """
    changes = [each for effect in effects for each in effect.changes if each.before and _masked(each.table)]
    if not changes:
        return Unmasked(effects)
    stored, salt = await _stored_rows(database, catalog, changes)
    shown = []
    for effect in effects:
        shown.append(replace(effect, changes=[_with_values(change, stored, earlier) for change in effect.changes]))
        effect.add_to(earlier)
    lost = sorted(
        ascii((change.table.root, _key(change), name, change.before[name]))
        for effect in shown
        for change in effect.changes
        for name in _masked(change.table)
        if change.before and name in change.before and (change.after is None or name in change.written)
    )
    return Unmasked(shown, hashlib.sha256("".join([salt, *lost]).encode()).hexdigest())


async def page_salt(session: Session, changes: Sequence[RowChange]) -> str:
    """Return text that agents cannot guess, for the state of a page with masked values. Empty for other pages.

    Agents get the digest of what the approver signs. Without this, they could test guesses against it.
    """
    if not any(_masked(change.table) for change in changes):
        return ""
    query = f'SELECT summary FROM {session.settings.marker} WHERE "key" = {literal(KEY_ROW)}'  # noqa: S608 - both are quoted
    keys = await ask(session, query)
    return hashlib.sha256(f"page {keys.rows}".encode()).hexdigest()


def _masked(table: Table) -> list[str]:
    return [name for name, column in table.columns.items() if column.is_masked]


def _key(change: RowChange) -> tuple[str, ...] | None:
    return known(pick(change.before or {}, change.table.visible_key)) or None


async def _stored_rows(database: Database, catalog: Catalog, changes: Sequence[RowChange]) -> tuple[_Stored, str]:
    """Return the values and the salt."""
    stored: _Stored = {}
    async with database.reading_hidden() as session:
        source = RowSource(session, catalog, sees_hidden=True)
        reads = {
            table: source.matching(table, table.visible_key, filter(None, map(_key, group)))
            for table, group in by_table(changes).items()
        }
        found, salt = await both(session, together_by_key(session, reads), page_salt(session, changes))
    for table, matches in found.items():
        for match in matches:
            stored[table.root, match.values] = {name: match.row[name] for name in _masked(table) if name in match.row}
    return stored, salt


def _with_values(change: RowChange, stored: _Stored, overlay: Overlay) -> RowChange:
    table = change.table
    if change.before is None or not _masked(table):
        return change
    planned = overlay.rows[table.root].get(change.id, {})
    values = {**stored.get((table.root, _key(change)), {})}
    values |= {name: planned[name] for name in _masked(table) if name in planned}
    return replace(change, before={**change.before, **values}, after=change.after and {**values, **change.after})
