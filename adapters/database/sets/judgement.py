"""Compares saved rows with the database, and sets aside those that someone has changed since."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from adapters.database.connection.rounds import together
from adapters.database.rows.catalog import Table
from adapters.database.rows.timestamps import carries_meaning, holds_times, is_newer
from adapters.database.sets.columns import differing
from adapters.database.sets.keyless import missing_copies
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import SetStorage
from adapters.database.undo.reversal import require_values


@dataclass
class Judgement:
    """What an undo does with some families.

    Attributes:
        sets: The changes to reverse. In an update, `after` has the current values and `before` the ones to write.
        left: The rows that stay as they are, with the reason.
        kept_times: The family of each row in which a newer bookkeeping timestamp stays.
        edited: The columns, as `table.column`, for whose edits rows are left.
    """

    sets: list[RowSet] = field(default_factory=list)
    left: list[tuple[RowSet, str]] = field(default_factory=list)
    kept_times: list[int] = field(default_factory=list)
    edited: set[str] = field(default_factory=set)

    def leave_rows(self, rows: RowSet, positions: Collection[int], reason: str) -> None:
        """Record that these rows are not restored."""
        if positions:
            self.left.append((rows.at(sorted(positions)), reason))

    def left_from(self, lowest_family: int) -> list[tuple[RowSet, str]]:
        """Return the part of `left` that an undo has reached when it stops after this family."""
        parts = []
        for rows, reason in self.left:
            parts.append(
                (rows.at([row for row, family in enumerate(rows.families) if family >= lowest_family]), reason)
            )
        return parts

    def leave_families(self, families: set[int], reason: str) -> None:
        """Restore none of these families' rows."""
        if not families:
            return
        remaining = []
        for rows in self.sets:
            positions = rows.positions_in(families)
            self.leave_rows(rows, positions, reason)
            remaining.append(rows.without(positions))
        self.sets = [rows for rows in remaining if rows]
        self.kept_times = [family for family in self.kept_times if family not in families]


async def judge(storage: SetStorage, saved: Sequence[RowSet], bookkeeping: Collection[str]) -> Judgement:
    """Raises Rejected if the schema lets no deleted row return."""
    judgement = Judgement()

    async def judge_set(rows: RowSet) -> RowSet:
        if rows.action == "delete":
            return await _judge_deleted(storage, judgement, rows)
        if rows.action == "insert":
            return await _judge_inserted(storage, judgement, rows)
        return await _judge_updated(storage, judgement, rows, bookkeeping)

    judgement.sets = [rows for rows in await together(storage.session, map(judge_set, saved)) if rows]
    for rows, reason in list(judgement.left):
        if rows.action != "update":
            judgement.leave_families(set(rows.families), f"linked to a row that was {reason}")
    return judgement


def event_times(table: Table) -> list[str]:
    """Return the columns that a trigger stamps although they record an event, as `created_at` does."""
    stamped = (table.columns[name] for name in table.stamped(table.triggers))
    return [column.name for column in stamped if holds_times(column) and carries_meaning(column)]


async def _judge_deleted(storage: SetStorage, judgement: Judgement, rows: RowSet) -> RowSet:
    added = [column for name, column in rows.table.columns.items() if name not in rows.before]
    require_values(rows.table, await storage.source.defaults(added))
    taken = (await storage.find(rows.table, rows.keys)).positions
    judgement.leave_rows(rows, taken, "created again")
    return rows.without(taken)


async def _judge_inserted(storage: SetStorage, judgement: Judgement, rows: RowSet) -> RowSet:
    table = rows.table
    if not table.key:
        missing = await missing_copies(storage, rows)
        judgement.leave_rows(rows, missing, "edited or deleted")
        return rows.without(missing)
    current, missing = await storage.by_key(table, rows.keys, list(table.columns))
    stamped = table.stamped(table.triggers)
    compared = [
        each for name, each in table.columns.items() if not (each.is_generated or each.on_update or name in stamped)
    ]
    edits = {each.name: differing(current, rows.after, [each.name]) for each in compared if each.name in rows.after}
    defaults = await storage.source.defaults([each for each in compared if each.name not in rows.after])
    for name, default in defaults.items():
        edits[name] = [row for row, value in enumerate(current[name]) if value not in (None, default)]
    edited: set[int] = set()
    for name, positions in edits.items():
        if existing := set(positions).difference(missing):
            edited |= existing
            judgement.edited.add(f"{table.label}.{name}")
    judgement.leave_rows(rows, missing, "deleted")
    judgement.leave_rows(rows, edited, "edited")
    return replace(rows, after=current).without(edited.union(missing))


async def _judge_updated(
    storage: SetStorage, judgement: Judgement, rows: RowSet, bookkeeping: Collection[str]
) -> RowSet:
    """A value that is not to be restored keeps its current one, so that one statement can write all the rows."""
    table = rows.table
    rows = rows.at(differing(rows.before, rows.after, rows.written))
    names = list(dict.fromkeys([*rows.after, *event_times(table)]))
    current, missing = await storage.read_back(table, rows.keys, names, rows.after)
    wanted = {name: list(column) for name, column in {**current, **rows.before}.items()}
    edited = set()
    newer = set()
    gone = set(missing)
    for name, written in rows.after.items():
        for row in differing(current, rows.after, [name]):
            value = current[name][row]
            wanted[name][row] = value
            if name not in rows.written or rows.before[name][row] == written[row]:
                continue
            if name in bookkeeping and is_newer(storage.source.dialect, table.columns[name], written[row], value):
                newer.add(row)
            elif row not in gone:
                edited.add(row)
                judgement.edited.add(f"{table.label}.{name}")
    left = edited.union(missing)
    judgement.leave_rows(rows, missing, "deleted")
    judgement.leave_rows(rows, edited, "edited")
    judgement.kept_times += [rows.families[row] for row in newer - left]
    unchanged = newer.difference(differing(wanted, current, rows.written)) if newer else set()
    return replace(rows, before=wanted, after=current).without(left | unchanged)
