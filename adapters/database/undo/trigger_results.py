"""Carries out the approver's choice for what an undo's triggers do besides reversing the write.

Remit cannot tell from a trigger's code whether its result is right: stock must not be taken twice, but a total must
follow its rows. So no such value is kept or put back unless the approver has seen it.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from adapters.database.rows.changes import RowChange, by_table, pick
from adapters.database.rows.display import joined
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.side_effects.model import Counts, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison
from adapters.database.undo.restoring import restore
from adapters.database.undo.trigger_choices import ChoiceNeeded, SignedChoice, column_of, columns_of
from remit import ErrorCode, Rejected

_PASSES_MAX: Final = 3
"""Putting a value back fires triggers too, whose results may have to be put back in turn."""


@dataclass(frozen=True)
class Settled:
    """The side effects that remain, and the columns in which the triggers' results were kept or put back."""

    effects: list[TableEffect]
    kept: Sequence[str] = ()
    put_back: Sequence[str] = ()

    @property
    def notice(self) -> str:
        """Sentences for the result. They have no values."""
        outcomes = (("kept", self.kept), ("put back", self.put_back))
        return " ".join(
            f"As the approver chose, what triggers changed in {joined(names)} was {outcome}."
            for outcome, names in outcomes
            if names
        )


async def settle(observer: Observer, comparison: TriggerComparison, choice: SignedChoice) -> Settled:
    """Call it after the undo's last statement. Raises ChoiceNeeded if the choice lacks a cell, or Rejected."""
    effects = await observer.side_effects(comparison.own_changes, Counts())
    comparison.require_readable(effects)
    first = {effect.table.root: effect for effect in effects}
    restored: list[RowChange] = []
    for _ in range(_PASSES_MAX):
        cells = comparison.unreversed(effects)
        if not all(choice.covers(comparison.dialect, cell) for cell in cells):
            raise ChoiceNeeded([*restored, *cells])
        unwanted = [cell for cell in cells if column_of(cell) in choice.put_back]
        if not unwanted:
            return Settled(effects, columns_of(cells), columns_of(restored))
        await _put_back(observer, unwanted)
        restored += unwanted
        later = await observer.side_effects(comparison.own_changes, Counts())
        effects = [_without_restored(first.get(each.table.root), each) for each in later]
        effects = [each for each in effects if each.counts or each.is_truncated or each.may_have_more]
        comparison.require_readable([each for each in effects if each.table.root not in first])
    raise _cannot_put_back(unwanted, "triggers change it again")


async def _put_back(observer: Observer, cells: Sequence[RowChange]) -> None:
    """A row's cells go back in one update, because a constraint may tie them together.

    Each table is a step of its own, because its triggers may change the tables before it again.
    """
    current = await observer.writer.current(cells)  # a cell has one column, and `restore` needs whole rows
    updates: dict[object, RowChange] = {}
    for cell in cells:
        table = cell.table
        (name,) = cell.written
        if "update" not in table.rights or "update" in table.columns[name].denied:
            raise _cannot_put_back([cell], "its login may not update it")
        if (stored := current[table].get(pick(cell.row, table.key))) is None:
            raise _cannot_put_back([cell], "its login cannot read the row")
        row = updates.get((table.root, cell.id), RowChange(table, cell.id, stored, stored))
        before = {**(row.before or {}), **cell.row}
        after = {**(row.after or {}), **(cell.before or {})}
        updates[table.root, cell.id] = RowChange(table, cell.id, before, after, (*row.written, name))
    with without_hidden_values(by_table(cells), observer.writer.dialect.kind):
        await restore(observer.writer, list(by_table(updates.values()).values()))


def _without_restored(first: TableEffect | None, later: TableEffect) -> TableEffect:
    """The database's counters keep both a trigger's update and its reversal, although the row is as it was."""
    if first is None or later.is_complete:
        return later
    unread = max(first.counts["update"] - len(first.changes("update")), 0)
    counts = Counter(later.counts)
    counts["update"] = unread + len(later.changes("update"))
    return replace(later, counts=+counts, may_have_more=first.may_have_more)


def _cannot_put_back(cells: Sequence[RowChange], reason: str) -> Rejected:
    return Rejected(
        ErrorCode.OUTCOME_DIFFERS,
        f"Remit cannot put back {joined(columns_of(cells))}, because {reason}. The undo was rolled back.",
    )
