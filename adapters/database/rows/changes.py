"""Rows and their changes, and the overlay through which a preview sees the statements before it."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, cast

from adapters.database.rows.catalog import Table, Trigger
from adapters.database.tools import LISTED_ROWS_MAX, Action
from remit import ErrorCode

CHANGED_SINCE: Final = ErrorCode.CHANGED_SINCE
SCHEMA_CHANGED: Final = "schema_changed"
"""Stops an undo because a table has other columns or another key now, although nobody may have edited its rows."""

LISTED_CHARS_MAX: Final = 64 * 2**20


@dataclass(frozen=True, eq=False)
class Unknown:
    """A value that only the write will tell. It equals no other value.

    A preview's state covers `description`. `expression` replaces it on a page, if it has names that only Remit uses.
    `sql` is the expression that gives the value, if nothing else can.
    """

    description: str
    expression: str = field(default="", repr=False)
    sql: str = field(default="", repr=False)

    @property
    def shown(self) -> str:
        """What a page says about it."""
        return self.expression or self.description


class Masked(Unknown):
    """Stands for a value with a credential, in a row that an agent gets. Its description is shown instead."""


LEFT_OUT: Final = Unknown("left out")
"""Stands in a preview for the old value of a left-out column that a statement assigns."""
Value = str | Unknown | None
Row = Mapping[str, Value]
RowId = tuple[Hashable, ...]


@dataclass(slots=True)
class RowChange:
    """What one statement does to one row.

    Never change its values. It is not frozen only because that triples the time to make one, and a row needs many.

    Attributes:
        id: The row's key before the change. A row without one has a longer ID.
        written: The columns that an UPDATE assigns or an INSERT names.
        cause: The table whose foreign key causes the change. Empty for the statement's own rows.
        rowid: Where SQLite stored a deleted row, if no column says so. An undo puts the row there again.
        action: What happens to the row.
        row: The row as the change leaves it, or as it was if it is deleted.
        signature_hash: Where the function of that name keeps its result.
    """

    table: Table
    id: RowId
    before: Row | None
    after: Row | None
    written: tuple[str, ...] = ()
    cause: str = ""
    rowid: int | None = None
    action: Action = field(init=False, repr=False, compare=False)
    row: Row = field(init=False, repr=False, compare=False)
    signature_hash: bytes = field(default=b"", init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        self.row = self.after or self.before or {}
        if self.before is None:
            self.action = "insert"
        else:
            self.action = "delete" if self.after is None else "update"

    def alters(self, columns: Iterable[str]) -> bool:
        """Whether any of these columns gains, loses or changes its value."""
        if self.before is None or self.after is None:
            return True
        for name in columns:  # noqa: SIM110 (a generator takes three times as long, and this runs often for each row)
            if self.before[name] != self.after[name]:
                return True
        return False

    def with_rows(self, before: Row | None, after: Row | None, written: tuple[str, ...] | None = None) -> RowChange:
        """Return a copy with other values. It is much faster than `dataclasses.replace`."""
        return RowChange(self.table, self.id, before, after, self.written if written is None else written, self.cause)


def pick(row: Row, columns: Iterable[str]) -> tuple[Value, ...]:
    """Return some of a row's values."""
    if type(columns) is tuple:  # most keys and assignments are short, and a comprehension takes three times as long
        if len(columns) == 1:
            return (row[columns[0]],)
        if len(columns) == 2:
            return (row[columns[0]], row[columns[1]])
    return tuple([row[name] for name in columns])


def known(values: Iterable[object]) -> tuple[str, ...] | None:
    """Return the values, unless one is null or unknown and so matches no row."""
    given = tuple(values)
    for value in given:
        if not isinstance(value, str):
            return None
    return cast("tuple[str, ...]", given)


def by_table(changes: Iterable[RowChange]) -> dict[Table, list[RowChange]]:
    """Group changes, keeping their order."""
    groups = defaultdict(list)
    for change in changes:
        groups[change.table].append(change)
    return groups


def triggers_of(changes: Iterable[RowChange]) -> dict[Trigger, Table]:
    """Return the triggers and rules that these changes fire."""
    firing = (
        change
        for change in changes
        if change.table.triggers and not (change.cause and change.table.has_silent_cascades)
    )
    events = dict.fromkeys((change.table, change.action, change.written) for change in firing)
    return {trigger: table for table, action, written in events for trigger in table.fired_by(action, written)}


class Identifier:
    """Gives the rows of one query their IDs. Identical rows without a key are numbered."""

    def __init__(self, key: Sequence[str]) -> None:
        self._key = key
        self._seen: Counter[RowId] = Counter()

    def __call__(self, row: Row) -> RowId:
        key = pick(row, self._key)
        if key and None not in key:
            return key
        values = tuple(row.values())
        self._seen[values] += 1
        return (*values, self._seen[values])


class Budget:
    """Bounds the rows that one call holds in memory."""

    def __init__(self, rows: int = LISTED_ROWS_MAX, chars: int = LISTED_CHARS_MAX) -> None:
        self.rows = rows
        self.chars = chars

    def take(self, *rows: Row | None) -> bool:
        """Count one row, given its versions, and return whether it fits."""
        self.rows -= 1
        largest = 0
        for row in rows:
            if not row:
                continue
            chars = 0
            for value in row.values():
                if isinstance(value, str):
                    chars += len(value)
            if chars > largest:
                largest = chars
        self.chars -= largest
        return self.rows >= 0 and self.chars >= 0


@dataclass
class Overlay:
    """What earlier statements will have done, by the tables' `root`.

    Attributes:
        removed: The stored rows that are deleted or replaced.
        rows: The rows that are new or changed.
        opaque: Tables with changes that a query cannot be given, because their rows have no key or are not known.
        triggers: The triggers that will have fired, with their tables.
        follows_indirect_reads: If false, a value is unknown only where a statement names its column. Approvals of
            releases up to 0.5.0 cover such a prediction.
        indirect_reads: How often that has made a difference.
    """

    removed: defaultdict[str, set[RowId]] = field(default_factory=lambda: defaultdict(set))
    rows: defaultdict[str, dict[RowId, Row]] = field(default_factory=lambda: defaultdict(dict))
    opaque: set[str] = field(default_factory=set)
    triggers: dict[Trigger, Table] = field(default_factory=dict)
    follows_indirect_reads: bool = True
    indirect_reads: int = 0

    def copy(self) -> Overlay:
        """Return one that a preview can extend, and drop if it fails."""
        removed = defaultdict(set, {root: set(ids) for root, ids in self.removed.items()})
        rows = defaultdict(dict, {root: dict(rows) for root, rows in self.rows.items()})
        return Overlay(removed, rows, set(self.opaque), dict(self.triggers), self.follows_indirect_reads)

    def covers(self, table: Table) -> bool:
        """Whether it has changes to this table."""
        return bool(self.removed.get(table.root) or self.rows.get(table.root))

    @property
    def is_empty(self) -> bool:
        """Whether nothing came before."""
        return not (self.opaque or self.triggers or any(self.removed.values()) or any(self.rows.values()))

    @property
    def is_exact(self) -> bool:
        """Whether everything that came before is known."""
        return not (self.opaque or self.triggers or any(self.unknown_columns(root) for root in self.rows))

    def unknown_columns(self, root: str) -> set[str]:
        """Return the columns of a table in which some row has an unknown value."""
        rows = self.rows.get(root, {}).values()
        return {name for row in rows for name, value in row.items() if isinstance(value, Unknown)}

    def is_disturbed(self, table: Table) -> bool:
        """Whether the table may have changes that are not in the overlay."""
        return table.root in self.opaque or any(
            trigger.may_write(table.name) and not (own.root == table.root and trigger.stamps)
            for trigger, own in self.triggers.items()
        )

    def apply(self, changes: Sequence[RowChange], *, sees_hidden: bool = False) -> None:
        """Add the changes of one statement."""
        self.triggers |= triggers_of(changes)
        for table, group in by_table(changes).items():
            key = table.key if sees_hidden else table.visible_key
            rows = self.rows[table.root]
            for change in group:
                if change.before is not None and rows.pop(change.id, None) is None:
                    self.removed[table.root].add(change.id)
                    if len(change.id) != len(key):
                        self.opaque.add(table.root)
            stale = {
                (action, written): _maintained(table, action, written)
                for action, written in {(change.action, change.written) for change in group}
            }
            for change in group:
                if change.after is not None:
                    maintained = stale[change.action, change.written]
                    row = {**change.after, **maintained} if maintained else change.after
                    new_id = pick(row, key)
                    is_duplicate = new_id in rows and not self.is_disturbed(table)  # both stay, to be refused
                    rows[new_id if new_id and None not in new_id and not is_duplicate else (object(),)] = row


def _maintained(table: Table, action: Action, written: Sequence[str]) -> dict[str, Unknown]:
    """Return the columns that the database sets by itself in an update."""
    if action != "update":
        return {}
    stamped = table.stamped(table.fired_by(action, written))
    found = {name: Unknown(f"set by trigger {trigger.name}") for name, trigger in stamped.items()}
    found |= {name: Unknown("generated") for name, column in table.columns.items() if column.is_generated}
    for name, column in table.columns.items():
        if column.on_update and name not in written:
            found[name] = Unknown(column.on_update)
    return {name: value for name, value in found.items() if name in table.visible and name not in table.key}
