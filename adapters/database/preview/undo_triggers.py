"""Finds the triggers that an undo can fire, at any depth, and whether a rollback takes back all that they do."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.preview.prediction import Effect
from adapters.database.preview.reversibility import REVERSE, suspected_deletions
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import Name, Table, Trigger
from adapters.database.rows.changes import RowChange, by_table
from adapters.database.rows.source import RowSource
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.text import fold
from adapters.database.tools import Action
from remit import ErrorCode, Rejected

Event = tuple[Table, Action, tuple[str, ...]]
"""A table, what happens to its rows, and the columns that an update assigns."""
_NAME: Final = r"""(?:"[^"]+"|`[^`]+`|\[[^\]]+\]|\w++)"""
_TARGET: Final = rf"\s+(?:only\s+)?(?:({_NAME})\s*\.\s*)?({_NAME})"
_WRITES: Final[dict[str, tuple[Action, ...]]] = {
    rf"\binsert\s+(?:or\s+\w+\s+|ignore\s+)?into{_TARGET}": ("insert",),
    rf"\binsert\s+(?:ignore\s+)?into{_TARGET}(?=[^;]*\b(?:do|key)\s+update\b)": ("update",),
    rf"(?<!\bdo )(?<!\bfor )(?<!\bkey )\bupdate(?:\s+or\s+\w+|\s+ignore)?{_TARGET}(?=[^;]*?\bset\b)(?<!\bset)": (
        "update",
    ),
    rf"\b(?:delete(?:\s+\w+)?\s+from|truncate(?:\s+table)?){_TARGET}": ("delete",),
    rf"\b(?:merge|replace)\s+into{_TARGET}": tuple(ACTIONS),
}
_COMMENT: Final = re.compile(r"('[^']*')|--[^\n]*|/\*.*?\*/", re.S)
_LEAVES_TRANSACTION: Final = re.compile(
    r"\b(?:dblink\w*|http(?:_\w+)?|aws_\w+\.\w+|lambda_a?sync|pg_background_\w+|pg_file_\w+|pg_logical_emit_message"
    r"|lo_export|setval|sys_(?:exec|eval))\"?\s*\(|\blanguage\s+pl(?!pgsql)\w+|\bcopy\b[^;]*\bto\s|\binto\s+\w+file\s+'",
    re.I,
)
_BUILDS_SQL: Final = re.compile(r"\bexecute\b", re.I)
_PLAIN_COMPILED_TRIGGER: Final = re.compile(r"tsvector_update_trigger|suppress_redundant_updates|\S+ := now\(\)")


@dataclass
class UndoTriggers:
    """The triggers and rules that an undo can fire.

    Attributes:
        triggers: Each with its table.
        hazard: Why the undo must not be run on trial, as a clause. Empty if a rollback leaves no trace of it.
    """

    triggers: dict[Trigger, Table] = field(default_factory=dict)
    hazard: str = ""


async def predicted_undo_triggers(source: RowSource, effects: Sequence[Effect]) -> UndoTriggers:
    """Return what a trial of these statements' undo can fire. There is none unless they fire triggers themselves."""
    own = [trigger for effect in effects for trigger in effect.triggers]
    events = [(each.table, REVERSE[each.action], each.written) for effect in effects for each in effect.changes]
    return await _Search(source, own).run(events) if own else UndoTriggers()


def untestable(effect: Effect, undo: UndoTriggers) -> dict[Table, str]:
    """Return the obstacle for a statement whose triggers seem to delete rows, if its undo cannot be run on trial."""
    is_deleting = effect.action == "delete" and any(trigger.deletes_from for trigger in effect.triggers)
    if not (undo.hazard and (is_deleting or suspected_deletions(effect))):
        return {}
    reason = f"Triggers may delete rows, and Remit cannot test whether an undo brings them back, because {undo.hazard}."
    return dict.fromkeys(by_table(effect.changes), reason)


async def undo_triggers(source: RowSource, changes: Iterable[RowChange]) -> UndoTriggers:
    """Return what an undo with these changes, which include their cascades, can fire."""
    return await triggers_of_events(source, events_of(changes))


async def triggers_of_events(source: RowSource, events: Iterable[Event]) -> UndoTriggers:
    """Like `undo_triggers`, without the rows."""
    return await _Search(source, ()).run(events)


def events_of(changes: Iterable[RowChange]) -> list[Event]:
    """Return each kind of change once."""
    return list(dict.fromkeys((each.table, each.action, each.written) for each in changes))


class _Search:
    """`attaching` are the write's own triggers. The undo's deletions cascade into the rows that they insert."""

    def __init__(self, source: RowSource, attaching: Collection[Trigger]) -> None:
        self._source = source
        self._attaching = attaching
        self._found = UndoTriggers()
        self._seen: set[tuple[Event, bool]] = set()
        self._refilled: set[Table] = set()

    async def run(self, events: Iterable[Event]) -> UndoTriggers:
        own = list(dict.fromkeys(events))
        self._refilled = {table for table, action, _ in own if action == "insert"}
        # The order of the visits decides what the page says, so the tables that they need are loaded beforehand.
        fired = {trigger: table for table, action, written in own for trigger in table.fired_by(action, written)}
        targets = {(name, table.schema) for each, table in fired.items() for name, _ in self._writes(_code(each))}
        await together(self._source.session, [self._table(*target) for target in sorted(targets)])
        for table, action, written in own:
            await self._visit((table, action, written), is_nested=False)
            if needs_update(table, action):
                await self._visit((table, "update", tuple(table.columns)), is_nested=False)
        return self._found

    async def _visit(self, event: Event, *, is_nested: bool) -> None:
        if (event, is_nested) in self._seen:
            return
        self._seen.add((event, is_nested))
        table, action, written = event
        for trigger in table.fired_by(action, written):
            if trigger not in self._found.triggers:
                self._found.triggers[trigger] = table
                await self._follow(trigger, table)
        if action == "delete" and not table.has_silent_cascades:
            await self._cascade(table, is_nested=is_nested)
        if is_nested and action == "insert" and table in self._refilled:  # the undo deletes such duplicates
            await self._visit((table, "delete", ()), is_nested=False)

    async def _cascade(self, table: Table, *, is_nested: bool) -> None:
        for key in table.referenced_by:
            is_reached = is_nested or any(each.inserts_into(key.child[1]) for each in self._attaching)
            if is_reached and key.on_delete not in BLOCKING:
                action: Action = "delete" if key.on_delete == "cascade" else "update"
                await self._visit((await self._source.table(key.child), action, key.cleared), is_nested=is_nested)

    async def _follow(self, trigger: Trigger, table: Table) -> None:
        subject = f"the {trigger.kind} {trigger.name} on {table.label}"
        code = _code(trigger)
        if leaves_transaction(trigger) or _has_other_language(trigger):
            self._note(f"{subject} may act outside the transaction")
        elif _BUILDS_SQL.search(code):
            self._note(f"{subject} runs SQL that it builds as text")
        for name, action in self._writes(code):
            target = await self._table(name, table.schema)
            if target is None or target.kind in ("view", "foreign table"):
                self._note(f"{subject} writes to {name[1]}, which Remit cannot follow")
            else:
                await self._visit((target, action, tuple(target.columns)), is_nested=True)

    def _note(self, hazard: str) -> None:
        self._found.hazard = self._found.hazard or hazard

    def _writes(self, code: str) -> Iterator[tuple[Name, Action]]:
        for pattern, actions in _WRITES.items():
            for schema, name in dict.fromkeys(re.findall(pattern, code, re.I)):
                yield from (((self._spelled(schema), self._spelled(name)), action) for action in actions)

    def _spelled(self, name: str) -> str:
        return self._source.dialect.name(name[1:-1]) if name.startswith(('"', "`", "[")) else fold(name)

    async def _table(self, name: Name, own_schema: str) -> Table | None:
        """A function can have its own search path, so a name is also looked for beside the trigger's table."""
        spellings = [name, (name[0] or self._source.dialect.name(own_schema), name[1])]
        try:
            found = await self._source.catalog.resolve(self._source.session, spellings)
            exact = next((found[each] for each in spellings if each in found), None)
            return await self._source.table(exact) if exact else None
        except Rejected as error:
            if error.code == ErrorCode.TIMEOUT:
                raise
            return None


def _code(trigger: Trigger) -> str:
    return _COMMENT.sub(lambda match: match[1] or " ", f"{trigger.code};{trigger.called_code}")


def leaves_transaction(trigger: Trigger) -> bool:
    """Whether its code calls something that a rollback does not take back."""
    return _LEAVES_TRANSACTION.search(_code(trigger)) is not None


def needs_update(table: Table, action: Action) -> bool:
    """An undo corrects what a trigger alters in a restored row, and may detach a row from itself to delete it."""
    if action == "insert":
        return any(trigger.is_before_row for trigger in table.fired_by("insert"))
    return action == "delete" and table.has_silent_cascades and any(key.parent == key.child for key in table.references)


def _has_other_language(trigger: Trigger) -> bool:
    """Whether a PostgreSQL trigger's function is neither PL/pgSQL nor known to change only its row."""
    is_readable = re.search(r"\bbegin\b", trigger.code, re.I) or _PLAIN_COMPILED_TRIGGER.match(trigger.code)
    return bool(trigger.function) and not is_readable
