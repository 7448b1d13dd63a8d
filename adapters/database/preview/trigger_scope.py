"""Tells the triggers that only set columns of their own row from the others, and finds the tables that those write."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.preview.overwritten_columns import overwritten_columns
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.preview.undo_triggers import leaves_transaction
from adapters.database.rows.cascades import BLOCKING, Link
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.code_writes import CodeWrite, UnknownWrites
from adapters.database.tools import Action
from remit import ChangeList, ErrorCode, Rejected

_TRIGGERS_NAMED_MAX: Final = 2
_NOTIFIES: Final = re.compile(r"\b(?:pg_)?notify\b", re.I)


@dataclass
class TriggerScope:
    """What the triggers of a call can change.

    Attributes:
        own_row: The triggers that change nothing but the row that fires them, with the columns that they may set.
        others: The remaining triggers and rules.
        tables: The labels of the tables that those can write, through further triggers and cascades too.
        updated: The labels of those that their code updates.
        altered: The labels of those in which they can update or delete rows, and a phrase for each unknown trigger.
            Approval rules sign these texts.
        replaced: The labels of those in which they can replace rows.
        unknown: Sentences on the triggers that may write yet other tables.
        fired: All the triggers and rules that can run, at any depth.
    """

    own_row: dict[tuple[Trigger, Table], list[str]] = field(default_factory=dict)
    others: dict[Trigger, Table] = field(default_factory=dict)
    tables: set[str] = field(default_factory=set)
    updated: set[str] = field(default_factory=set)
    altered: set[str] = field(default_factory=set)
    replaced: set[str] = field(default_factory=set)
    unknown: set[str] = field(default_factory=set)
    fired: set[tuple[Trigger, Table]] = field(default_factory=set)

    def applied_to(self, listed: ChangeList, unrestored: str = "") -> ChangeList:
        """Add what the triggers do to a list whose `is_complete` covers only the statements and their cascades."""
        is_bounded = listed.is_complete and bool(self.own_row or self.others) and not self.unknown
        own_notes = self._own_row_notes()
        notes = [*listed.notes, self._reach_note, self._replaced_note]
        remark = " ".join([*own_notes, unrestored]).strip()
        return replace(
            listed,
            is_complete=listed.is_complete and not self.others,
            notes=tuple(dict.fromkeys(filter(None, notes))),
            summary=(*listed.summary, remark) if remark else listed.summary,
            unlisted=" ".join(filter(None, [self._others_note, self._reach_note, unrestored])),
            reach=tuple(sorted(self.tables)) if is_bounded else None,
            altered=tuple(sorted(self.altered)),
        )

    def unrestored_note(self, dialect: Dialect, events: Iterable[tuple[Table, Action]]) -> str:
        """Name the columns that keep a trigger's value when these changes are undone."""
        fired = [*self.own_row, *self.others.items()]
        names: set[str] = set()
        for table, action in set(events):
            columns: Iterable[str] = ()
            if action == "update":
                own = [each for each, owner in fired if owner.root == table.root and action in each.actions]
                settable = {name for each in own for name in settable_columns(dialect, table, each, action)}
                columns = settable.intersection(table.stamped(own))
            elif action == "delete":
                columns = [name for name, each in overwritten_columns(dialect, table).items() if each.is_certain]
            names.update(f"{table.label}.{name}" for name in columns)
        return f"An undo does not restore {joined(sorted(names))}, which a trigger sets." if names else ""

    def _own_row_notes(self) -> list[str]:
        columns = sorted({f"{table.label}.{name}" for (_, table), names in self.own_row.items() for name in names})
        checks = sorted({trigger.name for (trigger, _), names in self.own_row.items() if not names})
        notes = [f"Triggers can set {joined(columns)} in the same rows."] if columns else []
        if checks:
            notes.append(f"These triggers also run, and write nothing: {joined(checks)}.")
        return notes

    @property
    def _others_note(self) -> str:
        names = [f"{each.kind} {each.name} on {table.label}" for each, table in self.others.items()]
        return f"It also runs {joined(names, _TRIGGERS_NAMED_MAX)}." if names else ""

    @property
    def _reach_note(self) -> str:
        if self.unknown:
            return min(self.unknown)
        return f"Triggers can write to {joined(sorted(self.tables))}." if self.tables else ""

    @property
    def _replaced_note(self) -> str:
        if not self.replaced:
            return ""
        return f"Triggers can replace rows of {joined(sorted(self.replaced))}, and Remit does not restore the old rows."


async def trigger_scope(source: RowSource, triggers: Mapping[Trigger, Table], changed: Iterable[Table]) -> TriggerScope:
    """Follow the triggers that a call fires on the `changed` tables."""
    # Tables that share a function can have equal triggers, and the mapping then names only one of those tables.
    tables = dict.fromkeys([*triggers.values(), *changed])
    searches = [_Search(source, each, table) for each in triggers for table in tables if each in table.triggers]
    await together(source.session, [search.run() for search in searches])
    scope = TriggerScope()
    for search in searches:
        if search.tables or search.unknown or search.notifies:
            scope.others[search.trigger] = search.table
        else:
            scope.own_row[search.trigger, search.table] = sorted(search.own_columns)
        scope.tables |= search.tables
        scope.updated |= search.updated
        scope.altered |= search.altered
        scope.replaced |= search.replaced
        scope.unknown |= search.unknown
        scope.fired |= search.followed
    return scope


class _Search:
    """Follows one trigger through the triggers and cascades that its writes set off."""

    def __init__(self, source: RowSource, trigger: Trigger, table: Table) -> None:
        self.trigger = trigger
        self.table = table
        self.own_columns: set[str] = set()
        self.tables: set[str] = set()
        self.updated: set[str] = set()
        self.altered: set[str] = set()
        self.replaced: set[str] = set()
        self.unknown: set[str] = set()
        self.notifies = False
        self._source = source
        self.followed: set[tuple[Trigger, Table]] = set()
        self._cascaded: set[tuple[Table, Action, frozenset[str]]] = set()

    async def run(self) -> None:
        await self._follow(self.trigger, self.table)

    async def _follow(self, trigger: Trigger, table: Table) -> None:
        if (trigger, table) in self.followed:
            return
        self.followed.add((trigger, table))
        name = f"{trigger.kind} {trigger.name} on {table.label}"
        try:
            await self._read(trigger, table)
        except UnknownWrites as reason:
            self._add_unknown(name, str(reason))
        except Rejected as error:
            if error.code == ErrorCode.TIMEOUT:
                raise
            self._add_unknown(name, "uses a table that Remit cannot inspect")

    def _add_unknown(self, name: str, reason: str) -> None:
        self.unknown.add(f"The {name} {reason}.")
        self.altered.add(f"any table (through the {name})")

    async def _read(self, trigger: Trigger, table: Table) -> None:
        if leaves_transaction(trigger):
            raise UnknownWrites("may act outside the transaction")
        self.notifies |= _NOTIFIES.search(trigger.called_code) is not None
        for write in await self._source.catalog.written_by(self._source.session, table, trigger):
            await self._write(write, trigger, table)
        for action in ACTIONS:
            if trigger.is_before_row and action != "delete" and action in trigger.actions:
                columns = settable_columns(self._source.dialect, table, trigger, action)
                self.own_columns |= columns
                await self._cascade(table, action, columns)

    async def _write(self, write: CodeWrite, trigger: Trigger, table: Table) -> None:
        target = await self._source.table(write.table)
        if target.kind not in ("table", "virtual table") or target.is_inherited:
            raise UnknownWrites(f"writes to {target.label}, which Remit cannot follow")
        columns = [name for name in target.columns if name.lower() in write.columns]
        if "rowid" in write.columns:
            columns += target.key
        if target.root == table.root and "delete" not in trigger.actions and _is_for_own_row(write, table):
            self.own_columns.update(columns)
        else:
            self.tables.add(target.label)
            if "update" in write.actions:
                self.updated.add(target.label)
            if set(write.actions) != {"insert"}:
                self.altered.add(target.label)
        if write.replaces or (target.replaces_rows and set(write.actions) != {"delete"}):
            self.replaced.add(target.label)
            self.altered.add(target.label)
        for action in ACTIONS if target.replaces_rows else write.actions:
            await self._fire(target, action, columns)
            await self._cascade(target, action, columns)

    async def _fire(self, table: Table, action: Action, columns: Collection[str]) -> None:
        for trigger in table.fired_by(action, columns):
            await self._follow(trigger, table)

    async def _cascade(self, table: Table, action: Action, columns: Collection[str]) -> None:
        event = (table, action, frozenset(columns))
        if action == "insert" or event in self._cascaded:
            return
        self._cascaded.add(event)
        is_deletion = action == "delete"
        for key in table.referenced_by:
            rule = key.on_delete if is_deletion else key.on_update
            is_reached = is_deletion or not set(columns).isdisjoint(key.parent_columns)
            if is_reached and rule not in BLOCKING:
                link = Link(key, table, await self._source.table(key.child), is_deletion)
                self.tables.add(link.child.label)
                self.altered.add(link.child.label)
                if not link.child.has_silent_cascades:
                    await self._fire(link.child, link.action, link.written)
                await self._cascade(link.child, link.action, link.written)


def _is_for_own_row(write: CodeWrite, table: Table) -> bool:
    if table.replaces_rows:
        return False
    if "rowid" in write.matched and "rowid" not in map(str.lower, table.columns):
        return True
    keys = filter(None, [table.key, *table.uniques.values()])
    return any(write.matched.issuperset(map(str.lower, key)) for key in keys)
