"""Decides which of a write's rows one undo writes: those that it names or all, apart from those that are back."""

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from adapters.database.preview.prediction import counted
from adapters.database.rows import display
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource, StoredRows
from adapters.database.side_effects.model import TableEffect, encode
from adapters.database.undo.named_rows import find_named, with_related_rows
from adapters.database.undo.row_histories import History, Place, histories_of, is_as_left
from adapters.database.undo.saved_rows import Saved
from adapters.database.undo.undone_parts import remaining_effects, undone_by_number, without_rows

_STATE_PREFIX: Final = " rows "
_STATE: Final = re.compile(rf"{_STATE_PREFIX}[0-9a-f]{{64}}")


@dataclass(frozen=True)
class Extent:
    """The rows of one undo.

    Attributes:
        saved: The write's rows, without those that this undo does not write.
        stored: What the database has under their keys.
        is_whole: `saved` has all of the write's rows. The other attributes are then empty.
        covered: What counts as undone by this undo.
        reverted: Those of them that already have their earlier values.
        rest: What is left for later undos.
        waiting: See `NamedRows`.
        back_count: How many rows earlier parts have put back.
        side_effects: What triggers did in the write and in those parts, also to the rest.
    """

    saved: Saved
    stored: StoredRows
    is_whole: bool = True
    covered: Collection[History] = ()
    reverted: Sequence[History] = ()
    rest: Sequence[History] = ()
    waiting: Collection[History] = ()
    back_count: int = 0
    side_effects: Sequence[TableEffect] = field(default=(), repr=False)

    @property
    def state_suffix(self) -> str:
        """What a preview adds to its state."""
        if self.is_whole:
            return ""
        return _STATE_PREFIX + hashlib.sha256(ascii(self.saved.numbers).encode()).hexdigest()

    def is_covered_by(self, state: str) -> bool:
        """Whether the preview with this state has shown the same rows."""
        return "".join(_STATE.findall(state)) == self.state_suffix

    @property
    def rest_count(self) -> int:
        """How many rows are left for later undos."""
        return _count(self.rest)

    def changes_by_triggers(self, of_undo: Sequence[TableEffect]) -> list[RowChange]:
        """Return the updates by this undo's triggers, and the stamps that the write's triggers put on its rows."""
        changes = [change for effect in of_undo for change in effect.changes("update")]
        places = self.places
        for effect in self.side_effects:
            table = effect.table
            stamps = {*table.automatic_stamps, *table.stamped(table.triggers)}
            for change in effect.changes("update"):
                if (table.root, change.id) in places:
                    changes.append(replace(change, written=tuple(stamps.intersection(change.written))))
        return changes

    @property
    def places(self) -> set[Place]:
        """The keys of the covered rows."""
        return _places(self.covered)

    @property
    def notes(self) -> list[str]:
        """Sentences for the undo's page and its result. They have no values."""
        notes = []
        if self.back_count:
            notes.append(f"Earlier undos have put back {counted(self.back_count)} of the command.")
        if self.rest:
            notes.append(f"This undo leaves out {counted(self.rest_count)} of the command, which can be undone later.")
        if self.waiting:
            notes.append(
                f"That includes {counted(_count(self.waiting))} that referred to the restored rows, "
                "and also to others that are not back yet."
            )
        return notes

    @property
    def notice(self) -> str:
        """Sentences for the result."""
        reverted = f"{counted(_count(self.reverted))} already had the earlier values." if self.reverted else ""
        return " ".join([*self.notes, reverted]).strip()

    def warning(self, dialect: Dialect) -> str:
        """Name the rows that someone has put back. An edit may have arrived at the earlier value for its own reason."""
        if not self.reverted:
            return ""
        first_changes = (each.changes[0] for each in self.reverted)
        names = [display.row_name(dialect, each.table, each.before or each.row) for each in first_changes]
        return f"The undo skips what is already as it was before the command: {display.joined(names)}."

    def recorded(
        self, parts: Mapping[str, Any] | None, command_id: str, dialect: Dialect, of_undo: Sequence[TableEffect]
    ) -> dict[str, Any]:
        """Return the document of `parts_marker` with this part."""
        numbers = sorted(number for history in self.covered for number in history.numbers)
        document: dict[str, Any] = {"back": {**(parts or {}).get("back", {}), command_id: numbers}}
        if self.saved.side_effects is not None:
            remaining = remaining_effects(dialect, self.side_effects, of_undo)
            document["side_effects"] = encode(without_rows(remaining, self.places))
        return document


def _count(histories: Collection[History]) -> int:
    """Count the rows. Those that passed a key on to each other changed in one statement."""
    return sum(max(map(len, history.steps.values())) for history in histories)


def _places(histories: Collection[History]) -> set[Place]:
    return {place for history in histories for place in history.places}


async def find_extent(
    source: RowSource,
    saved: Saved,
    parts: Mapping[str, Any] | None = None,
    names: Sequence[str] = (),
    *,
    skips_reverted: bool = False,
) -> Extent:
    """`parts` is the document of `parts_marker`. Raises Rejected if the named rows cannot be undone by themselves."""
    with without_hidden_values({change.table for change in saved.left}, source.session.settings.kind):
        if parts or names:
            extent = await _extent_of_part(source, saved, parts, names)
        else:
            extent = Extent(saved, await source.current(saved.left))
    if not skips_reverted or is_as_left(extent.saved, extent.stored):
        return extent
    covered = histories_of(saved) if extent.is_whole else list(extent.covered)
    reverted = [each for each in covered if each.has_earlier_values(extent.stored, saved.bookkeeping)]
    if not reverted:
        return extent
    written = _narrowed(extent.saved, set(covered).difference(reverted))
    return replace(extent, saved=written, is_whole=False, covered=covered, reverted=reverted)


async def _extent_of_part(
    source: RowSource, saved: Saved, parts: Mapping[str, Any] | None, names: Sequence[str]
) -> Extent:
    histories = histories_of(saved)
    undone = undone_by_number(parts)
    standing = [each for each in histories if each.numbers[0] not in undone]
    chosen = set(standing)
    waiting: Collection[History] = ()
    if names:
        named = find_named(source.dialect, histories, names) & chosen
        related = await with_related_rows(source, named, standing)
        chosen = related.chosen
        waiting = related.waiting
    covered = [each for each in standing if each in chosen]
    rest = [each for each in standing if each not in chosen]
    stored = await source.current(left for each in covered for left in each.left)
    effects = saved.side_effects
    own_effects = effects and without_rows(effects, _places(rest))
    return Extent(
        _narrowed(replace(saved, side_effects=own_effects), covered),
        stored,
        is_whole=False,
        covered=covered,
        rest=rest,
        waiting=waiting,
        back_count=_count(histories) - _count(standing),
        side_effects=effects or (),
    )


def _narrowed(saved: Saved, histories: Collection[History]) -> Saved:
    """Keep only the changes of these histories."""
    numbers = {number for history in histories for number in history.numbers}
    places = _places(histories)
    left = [each for each in saved.left if (each.table.root, each.id) in places]
    return replace(saved.with_changes(lambda _, number: number in numbers), left=left)
