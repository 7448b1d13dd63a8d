"""Runs the agent's statements as the writer, and refuses every outcome other than the forecast."""

from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from adapters.database.connection.rounds import both, together
from adapters.database.connection.session import Session
from adapters.database.preview.baseline import Baseline
from adapters.database.preview.derivation import Underivable
from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import (
    COUNT_DIFFERS,
    Effect,
    Mode,
    compared_columns,
)
from adapters.database.preview.sequence import numbered
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import (
    LISTED_CHARS_MAX,
    Budget,
    Row,
    RowChange,
    RowId,
    by_table,
    known,
    pick,
)
from adapters.database.rows.display import row_name
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.rows.timestamps import is_newer
from adapters.database.side_effects.counters import RowCounter
from adapters.database.write.runner import StatementRunner
from adapters.database.write.verification import (
    CHANGED,
    NOT_APPROVED,
    other_outcome,
)
from remit import ErrorCode, Rejected

Steps = list[list[RowChange]]


def writer_source(session: Session, found: Forecast) -> RowSource:
    """Return the writer's view. Its rows include the left-out columns, so it may hold more text than the preview."""
    return RowSource(session, found.catalog, sees_hidden=True, locks=True, budget=Budget(chars=2 * LISTED_CHARS_MAX))


async def run[T](
    source: RowSource,
    found: Forecast,
    baseline: Baseline,
    read_outcome: Callable[[Steps], Coroutine[Any, Any, T]],
) -> tuple[Steps, T]:
    """Run the statements without committing, and return the changes of each that is listed. Raises Rejected.

    `read_outcome` shares the round trip of the last checks, and its result is returned too.
    """
    session = source.session
    statements = _Statements(source, found)
    locking = both(session, _require_old_values(source, found.effects, baseline), statements.prepare(0))
    counter, _ = await both(session, RowCounter.start(source), locking)
    steps = []
    for index, effect in enumerate(found.effects):
        if effect.mode is Mode.LISTED:
            changes, _ = await both(session, statements.run(index), statements.prepare(index + 1))
        else:
            changes = await statements.run(index)
            await statements.prepare(index + 1)
        steps.append(changes)
    # The deferred triggers run first, so the other queries see their changes.
    checks = both(session, statements.check_constraints(), _require_no_other_changes(counter, found))
    _, outcome = await both(session, checks, read_outcome(steps))
    return steps, outcome


class _Statements:
    """Calls the database's runner, and makes its errors fit for the agent."""

    def __init__(self, source: RowSource, found: Forecast) -> None:
        self._kind = source.session.settings.kind
        self._runner = StatementRunner.of(self._kind)(source)
        self._effects = found.effects
        self._tables = [table for effect in found.effects for table in effect.screened.mentioned.values()]
        self._tables += found.triggers.values()
        self._tables += [table for effect in found.effects for table in by_table(effect.changes)]

    async def prepare(self, index: int) -> None:
        if index < len(self._effects):
            with self._explaining(index):
                await self._runner.prepare(self._effects[index])

    async def run(self, index: int) -> list[RowChange]:
        with self._explaining(index):
            return await self._runner.run(self._effects[index])

    async def check_constraints(self) -> None:
        with without_hidden_values(self._tables, self._kind):
            await self._runner.check_constraints()

    @contextmanager
    def _explaining(self, index: int) -> Iterator[None]:
        with numbered(index, len(self._effects)), without_hidden_values(self._tables, self._kind), _as_changed():
            yield


@contextmanager
def _as_changed() -> Iterator[None]:
    try:
        yield
    except Underivable:
        raise Rejected(CHANGED, NOT_APPROVED) from None
    except TooManyRows:
        raise Rejected(
            CHANGED, "The rows are too many or too large to keep for the undo. Nothing was written."
        ) from None
    except Rejected as error:
        if error.code not in (COUNT_DIFFERS, ErrorCode.AMBIGUOUS_UPDATE):
            raise
        raise Rejected(CHANGED, f"{NOT_APPROVED} {error.message}") from None


async def _require_old_values(source: RowSource, effects: Sequence[Effect], baseline: Baseline) -> None:
    """Lock the approved rows and compare them. It comes first, because triggers may change rows of later statements."""
    approved: defaultdict[Table, dict[RowId, Row]] = defaultdict(dict)
    compared: defaultdict[tuple[str, RowId], list[tuple[RowChange, Sequence[str]]]] = defaultdict(list)
    created: set[tuple[str, RowId]] = set()
    first: dict[tuple[str, RowId], Row] = {}
    for index, effect in enumerate(effects):
        keyed = [change for change in effect.changes if effect.mode is Mode.LISTED and change.table.visible_key]
        movable = {table: baseline.columns(index, table) for table in by_table(keyed)}
        for change in keyed:
            place = (change.table.root, change.id)
            if change.before and place not in created and known(pick(change.before, change.table.visible_key)):
                approved[change.table][change.id] = first.setdefault(place, change.before)
                compared[place].append((change, movable[change.table] if change.action == "update" else ()))
        for change in keyed:
            if change.after and change.alters(change.table.visible_key):
                created.add((change.table.root, pick(change.after, change.table.visible_key)))

    async def compare(table: Table, rows: dict[RowId, Row]) -> None:
        current = defaultdict(list)
        searched = [values for row in rows.values() if (values := known(pick(row, table.visible_key)))]
        for match in await replace(source, sees_hidden=False).matching(table, table.visible_key, searched):
            current[match.id].append(match.row)  # inheriting tables can repeat a key
        for row_id, row in rows.items():
            if row in current[row_id]:
                continue
            columns, times = _exact_and_movable(compared[table.root, row_id])
            same = (each for each in current[row_id] if pick(each, columns) == pick(row, columns))
            if not any(_has_same_or_newer(source, table, times, row, each) for each in same):
                name = row_name(source.dialect, table, row)
                raise Rejected(CHANGED, f"{name} was changed after the approval. Nothing was written.")

    await together(source.session, [compare(table, rows) for table, rows in approved.items()])


def _exact_and_movable(changes: Sequence[tuple[RowChange, Sequence[str]]]) -> tuple[set[str], set[str]]:
    """Divide the compared columns of one row, given its changes and the times that may move in each."""
    exact = {name for change, movable in changes for name in compared_columns(change) if name not in movable}
    return exact, {name for change, _ in changes for name in compared_columns(change)} - exact


def _has_same_or_newer(source: RowSource, table: Table, times: set[str], old: Row, new: Row) -> bool:
    moved = (name for name in times if old[name] != new[name])
    return all(is_newer(source.dialect, table.columns[name], old[name], new[name]) for name in moved)


async def _require_no_other_changes(counter: RowCounter, found: Forecast) -> None:
    cascades = [effect.cascade for effect in found.effects]
    triggers = found.triggers
    only = None
    is_listed = all(effect.mode is Mode.LISTED for effect in found.effects)
    if triggers or not is_listed or any(cascade.blind for cascade in cascades):
        unlisted = {each.table.root for each in found.effects if each.mode is not Mode.LISTED}
        unlisted |= {link.child.root for effect in found.effects for link in effect.links}
        only = {
            table.root
            for cascade in cascades
            for table in cascade.guarded
            if table.root not in unlisted and not any(trigger.writes(table.name) for trigger in triggers)
        }
    if tables := await counter.unexplained(cascades, only=only):
        raise other_outcome({}, f"changed rows in {', '.join(tables)} that the approval did not show")
