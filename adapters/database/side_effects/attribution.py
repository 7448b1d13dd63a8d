"""Tells the values that triggers set in Remit's own undone work from someone's edit.

After a write and its undo, a timestamp or a version number has moved on although nobody has edited the row. Each undo
records such steps, so that the undo of an earlier command can follow them back to the value that it left.
"""

import hashlib
import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from adapters.database.markers import Marker
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, Value
from adapters.database.side_effects.model import TableEffect

Step = tuple[str, str]
"""The digests of a column's value after and before a trigger changed it."""
_SUFFIX: Final = ":triggers"
_UNDOS_MAX: Final = 1_000


def _digest(change: RowChange, name: str, value: Value) -> str:
    return hashlib.sha256(ascii((change.table.root, change.id, name, value)).encode()).hexdigest()[:24]


def steps_of(changes: Iterable[RowChange]) -> list[Step]:
    """Return the steps of these updates."""
    return [
        (_digest(change, name, change.after[name]), _digest(change, name, change.before[name]))
        for change in changes
        if change.before and change.after
        for name in change.written
        if name in change.before
    ]


async def record(marker: Marker, steps: list[Step]) -> None:
    """Store an undo's steps beside its marker. They expire like the rows of a marker."""
    if steps:
        await marker.store(marker.key + _SUFFIX, payload=json.dumps(steps).encode())


class Attribution:
    """The steps of the undos since a write, which are read on first use.

    `planned` has the side effects of each write whose undo comes first. None stands for one that did not measure them.
    """

    def __init__(self, original: Marker, planned: Sequence[Sequence[TableEffect] | None] = ()) -> None:
        self._original = original
        self._planned = [effect for effects in planned for effect in effects or ()]
        self._is_measured = None not in planned
        self._earlier: defaultdict[str, set[str]] | None = None

    def may_put_back(self, table: Table, name: str) -> bool:
        """Whether the triggers of the planned writes may have changed this column, so that their undos may too."""
        for effect in (each for each in self._planned if each.table.root == table.root):
            if effect.may_have_more or not effect.is_complete:
                return True
            if any(change.action != "update" or name in change.written for change in effect.rows):
                return True
        return not self._is_measured

    async def _explains(self, left: RowChange, name: str, value: Value) -> bool:
        """Whether only triggers of undone work have changed a column from the value in `left` to this one."""
        earlier = await self._load()
        seen: set[str] = set()
        pending = {_digest(left, name, value)}
        while pending:
            seen |= pending
            pending = {each for digest in pending for each in earlier.get(digest, ())} - seen
        return _digest(left, name, left.row[name]) in seen

    async def edited(self, left: RowChange, row: Row, names: Iterable[str]) -> list[str]:
        """Return the columns among `names` in which someone has changed `row` since the write left it as in `left`."""
        differing = [name for name in names if row[name] != left.row[name]]
        return [name for name in differing if not await self._explains(left, name, row[name])]

    async def _load(self) -> defaultdict[str, set[str]]:
        if self._earlier is None:
            payloads = await self._original.payloads_since(_SUFFIX, _UNDOS_MAX)
            self._earlier = defaultdict(set)
            planned = steps_of(row for effect in self._planned for row in effect.rows)
            for after, before in [*planned, *(step for each in payloads for step in json.loads(each))]:
                self._earlier[after].add(before)
        return self._earlier
