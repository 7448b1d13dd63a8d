"""Makes approved changes on MySQL and MariaDB.

Without RETURNING, nothing tells which rows the agent's text would hit, so that text is never run. The writer derives
the rows again, evaluates what the page could not know, writes the values by key and reads them back.
"""

import json
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from adapters.database.mysql.writing.change_writer import ChangeWriter
from adapters.database.preview.derivation import Derivation
from adapters.database.preview.inserts import derive
from adapters.database.preview.prediction import Effect, Mode, SetDigest, list_rows
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, Unknown, pick
from adapters.database.rows.references import References
from adapters.database.write.runner import StatementRunner
from adapters.database.write.verification import (
    CHANGED,
    NOT_APPROVED,
    read_back,
    require_approved,
    require_count,
    require_returned,
    unmatched,
)
from remit import Rejected

_MEMORY_BYTES_MAX: Final = 16 * 2**20
_PORTION_CHARS: Final = 2**20


class MysqlRunner(StatementRunner):
    """Writes values instead of running statements."""

    async def _run_listed(self, effect: Effect) -> list[RowChange]:
        # The approved rows are already locked by key. A locking scan would also wait for unrelated rows.
        is_locked = effect.action != "insert" and all(change.table.visible_key for change in effect.changes)
        actual = await list_rows(await self._derive(effect, locks=not is_locked), effect.rows)
        require_approved(effect, actual)
        if unmatched(_inserted_values(effect), _inserted_values(actual)):
            raise Rejected(CHANGED, NOT_APPROVED)
        own = [change for change in actual.changes if not change.cause]
        # The preview has checked the keys for this order of the rows, which one statement would not keep.
        is_ordered = effect.action == "delete" and any((await References.among(self.source, actual.changes)).blocking())
        written = await ChangeWriter(self.source, effect.table).write(own, one_by_one=is_ordered)
        return await self._read_back(effect, [*written, *(change for change in actual.changes if change.cause)])

    async def _run_counted(self, effect: Effect) -> None:
        await self._run_unlisted(effect)

    async def _run_unknown(self, effect: Effect) -> None:
        await self._run_unlisted(effect)

    async def _run_unlisted(self, effect: Effect) -> None:
        """Read all rows before writing any, since a connection does one thing at a time. Many wait in a file."""
        derivation = await self._derive(effect, locks=True)
        outcome = SetDigest()
        count = 0
        with tempfile.SpooledTemporaryFile(_MEMORY_BYTES_MAX, "w+") as file:

            def collect(change: RowChange) -> None:
                nonlocal count
                count += 1
                outcome.add(pick(change.row, effect.checked))
                file.write(_encode(change))

            await derivation.scan(collect, effect.rows + 1, is_slim=effect.mode is Mode.COUNTED)
            require_count(effect, count)
            if effect.mode is Mode.COUNTED and outcome.value != effect.outcome:
                raise Rejected(CHANGED, NOT_APPROVED)
            file.seek(0)
            writer = ChangeWriter(self.source, effect.table)
            while lines := file.readlines(_PORTION_CHARS):
                await self._read_back(effect, await writer.write([_decode(effect.table, line) for line in lines]))

    async def _derive(self, effect: Effect, *, locks: bool) -> Derivation:
        return await derive(replace(self.source, evaluates=True, locks=locks), effect.screened)

    async def _read_back(self, effect: Effect, changes: Sequence[RowChange]) -> list[RowChange]:
        """Return the changes with their stored values. Raises Rejected if those are not the written ones."""
        table = effect.table
        key = self.source.key(table)
        expected = list(_without_stamps(table, changes))
        done = await read_back(self.source, effect, [each for each in expected if each.before is not None])
        inserted = [each for each in expected if each.before is None]
        rows = [change.row for change in inserted]
        if key:
            stored = await self.source.by_key(table, rows)
            rows = [stored[each] for row in rows if (each := pick(row, key)) in stored]
            require_returned(self.source, effect, inserted, rows, key)
        return done + [RowChange(table, pick(row, key), None, row, effect.written) for row in rows]


def _inserted_values(effect: Effect) -> list[Row]:
    return [{name: each.row[name] for name in each.written} for each in effect.changes if each.before is None]


def _without_stamps(table: Table, changes: Iterable[RowChange]) -> Iterator[RowChange]:
    """Expect no value in a column that, as the page says, a trigger sets to the time or a version number."""
    stamped = {action: table.stamped(table.fired_by(action)) for action in ("insert", "update")}
    for change in changes:
        if change.after is None or change.cause or not stamped[change.action]:
            yield change
        else:
            unknown = dict.fromkeys(stamped[change.action], Unknown("set by a trigger"))
            yield replace(change, after={**change.after, **unknown})


def _encode(change: RowChange) -> str:
    """Return a line of JSON, in which an unknown value is `false`."""
    return json.dumps([change.before, change.after, change.written], default=lambda _: False) + "\n"


def _decode(table: Table, line: str) -> RowChange:
    before, after, written = json.loads(line)
    for row in filter(None, (before, after)):
        row.update({name: Unknown("default") for name, value in row.items() if value is False})
    return RowChange(table, (), before, after, tuple(written))
