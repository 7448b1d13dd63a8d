"""Refuses the changes that MySQL would not allow or could not roll back, and notes what it does by itself.

Only the write finds a duplicate in a functional index, a failed CHECK with text outside ASCII, or an update that
cascades too deeply. From MySQL 9.6 and MariaDB 12, the order of cascades is unknown.
"""

from collections.abc import Collection, Iterable, Iterator
from functools import partial
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.mysql.inspection.cascades import first_failure
from adapters.database.mysql.names import quoted
from adapters.database.mysql.values.json_values import warn_of_typed_values
from adapters.database.mysql.values.long_values import unrestorable
from adapters.database.mysql.writing.row_order import require_valid_order
from adapters.database.preview.conflict_keys import adjusted_columns, computed_defaults, conflict_doubt
from adapters.database.preview.deletion_order import check_deletion_order
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.undo_triggers import needs_update
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.rows.catalog import Name, Table, Trigger
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource
from adapters.database.tools import Action
from remit import ErrorCode, Rejected, RiskKind

_OTHER_DATABASES: Final = "If other databases on this server have foreign keys to these rows, Remit may not see them."


class MysqlWriteChecks(WriteChecks):
    """Triggers run with their definer's rights and cascades need none, so only the writer's own rows need grants."""

    def __init__(self, database: Database, source: RowSource) -> None:
        super().__init__(database, source)
        assert isinstance(source.catalog, MysqlCatalog)
        self._catalog = source.catalog
        self._has_generated_key = False

    async def require_allowed(self, effect: Effect) -> None:
        table = effect.table
        inventory = await self._catalog.inventory(self._source.session)
        if engine := inventory.other_engines.get(table.name):
            raise Rejected("unsupported_table", f"This changes {_without_rollback((table.schema, table.name), engine)}")
        for trigger, own in effect.triggers.items():
            if problem := await self._lasting_write(own, trigger):
                raise Rejected("unsupported_table", problem)
            if unseen := self._unseen(own, trigger):
                effect.findings.add(
                    RiskKind.UNLISTED_CHANGES, f"{unseen} What that writes outside InnoDB would stay after a rollback."
                )
        if lack := _lack(table, effect.action, effect.written) or _lack(table, "update", effect.updated):
            raise Rejected(ErrorCode.PERMISSION_DENIED, lack)
        self._require_generated_key(effect)
        self._note_generated_key(effect)
        await warn_of_typed_values(self._database, self._source, effect)
        if effect.mode is Mode.LISTED:
            await require_valid_order(self._source, table, [each for each in effect.changes if not each.cause])
        await check_deletion_order(self._source, effect, partial(first_failure, rules=self._catalog.cascades))
        effect.notes += [
            *_timestamp_notes(effect),
            *_cascade_notes(effect),
            *_conflict_notes(self._source.dialect, effect),
        ]
        if _can_cascade(effect) and not inventory.owner.allows_everywhere("trigger"):
            effect.notes.append(_OTHER_DATABASES)

    async def undo_obstacles(self, effect: Effect) -> dict[Table, str]:
        found = await unrestorable(self._source.session, effect.changes)
        for table, action, written in dict.fromkeys((each.table, each.action, each.written) for each in effect.changes):
            reverse = REVERSE[action]
            if lack := _lack(table, reverse, written or table.columns):
                found[table] = f"An undo would fail. {lack}"
            corrections = table.fired_by("update") if needs_update(table, reverse) else []
            for trigger in (*table.fired_by(reverse), *corrections):
                if problem := await self._lasting_write(table, trigger):
                    found[table] = f"An undo would not be safe. {problem}"
            if action == "insert" and (child := await self._unreadable_child(table)):
                found[table] = (
                    f"Remit cannot read {child.label}, whose rows an undo could change through a foreign key."
                )
        return found

    async def _unreadable_child(self, table: Table) -> Table | None:
        for key in table.referenced_by:
            if key.on_delete != "restrict" and "select" not in (child := await self._source.table(key.child)).rights:
                return child
        return None

    def _unseen(self, table: Table, trigger: Trigger) -> str:
        if names := self._catalog.reach[table.schema, trigger.name].unseen:
            return f"The trigger {trigger.name} uses {'.'.join(min(names))}, whose definition Remit cannot see."
        return ""

    async def _lasting_write(self, table: Table, trigger: Trigger) -> str:
        """Return why a rollback might keep what a trigger writes, or an empty string."""
        if engines := self._catalog.reach[table.schema, trigger.name].other_engines:
            return f"The trigger {trigger.name} on {table.label} may change {_without_rollback(*min(engines.items()))}"
        inventory = await self._catalog.inventory(self._source.session)
        if inventory.other_engines and (unseen := self._unseen(table, trigger)):
            name, engine = min(inventory.other_engines.items())
            return f"{unseen} It may change {_without_rollback((table.schema, name), engine)}"
        return ""

    def _require_generated_key(self, effect: Effect) -> None:
        """Each call has its own connection, on which LAST_INSERT_ID() starts as 0."""
        if "last_insert_id" in effect.screened.statement.text.calls and not self._has_generated_key:
            problem = "LAST_INSERT_ID() would be 0, because no earlier statement of this call generates a key."
            raise Rejected(ErrorCode.INVALID_VALUE, f"{problem} Find the row with a subquery.")

    def _note_generated_key(self, effect: Effect) -> None:
        """Record which row LAST_INSERT_ID() names afterwards: the first for which an INSERT generates a key."""
        serial = next((name for name, column in effect.table.columns.items() if column.is_serial), None)
        if serial is None or effect.action != "insert":
            return
        keys = (change.row.get(serial) for change in effect.changes if change.before is None)
        unknown = [key for key in keys if not isinstance(key, str)]
        if effect.mode is Mode.LISTED and not unknown:
            return
        self._has_generated_key = True
        is_certain = effect.mode is Mode.LISTED and not any(each.may_set(serial) for each in effect.triggers)
        first = unknown[0] if is_certain else None
        self._source.newest_key = first if first and first.description == "generated" else None


def _without_rollback(table: Name, engine: str) -> str:
    return (
        f"{table[1]}, which uses {engine}. Remit can roll back only InnoDB tables. "
        f"The operator can run: ALTER TABLE {quoted(*table)} ENGINE = InnoDB;"
    )


def _lack(table: Table, action: Action, columns: Collection[str]) -> str:
    """Return which privilege the writer lacks to change these columns and read them back, or an empty string."""
    if "select" not in table.rights:
        return f"Remit's writer has no SELECT privilege on all of {table.label}."
    for name in columns:
        if action in table.columns[name].denied:
            return f"Remit's writer has no {action.upper()} privilege on {table.label}.{name}."
    return ""


def _can_cascade(effect: Effect) -> bool:
    changes_key = effect.action == "update" and not set(effect.written).isdisjoint(effect.table.key)
    return effect.action == "delete" or changes_key


def _timestamp_notes(effect: Effect) -> Iterator[str]:
    assigned = effect.written if effect.action == "update" else effect.updated
    for name, column in effect.table.columns.items():
        if assigned and column.on_update and name not in assigned:
            yield f"The database also sets {effect.table.label}.{name} to the current time in each row that changes."


def _conflict_notes(dialect: Dialect, effect: Effect) -> Iterator[str]:
    """The writer looks for conflicts itself, so it cannot find those in values that the server sets in the INSERT."""
    if effect.mode is not Mode.UNKNOWN or not effect.updated:
        return
    table = effect.table
    keys = list(table.unique_keys.values())
    if names := [*adjusted_columns(dialect, table, keys), *computed_defaults(dialect, table, keys, effect.written)]:
        yield conflict_doubt(table, joined(list(dict.fromkeys(names))))


def _cascade_notes(effect: Effect) -> Iterator[str]:
    events = dict.fromkeys((each.table, each.action) for each in effect.changes if each.cause)
    if skipped := _trigger_names(event for event in events if event[0].has_silent_cascades):
        yield f"Rows that a foreign key changes do not fire their triggers: {skipped}."
    fired_by_undo = _trigger_names((table, REVERSE[action]) for table, action in events)
    if effect.action == "delete" and fired_by_undo:
        yield f"If you undo this, restoring the rows will fire these triggers: {fired_by_undo}."


def _trigger_names(events: Iterable[tuple[Table, Action]]) -> str:
    names = [f"{trigger.name} on {table.label}" for table, action in events for trigger in table.fired_by(action)]
    return joined(names) if names else ""
