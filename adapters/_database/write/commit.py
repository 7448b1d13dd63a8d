"""Runs the agent's statements as the writer, and refuses every outcome other than the forecast."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from adapters._database.connection.session import Session
from adapters._database.preview.derivation import Underivable
from adapters._database.preview.forecast import Forecast, numbered
from adapters._database.preview.inserts import derive
from adapters._database.preview.prediction import (
    COUNT_DIFFERS,
    Effect,
    Mode,
    SetDigest,
    compared_columns,
    count_rows,
    counted,
    list_rows,
)
from adapters._database.rows.catalog import Table, Trigger
from adapters._database.rows.changes import (
    LISTED_CHARS_MAX,
    Budget,
    Row,
    RowChange,
    RowId,
    Unknown,
    by_table,
    known,
    pick,
)
from adapters._database.rows.display import row_name
from adapters._database.rows.hidden_errors import without_hidden_values
from adapters._database.rows.source import RowSource, TooManyRows
from adapters._database.settings import quoted
from adapters._database.side_effects.counters import RowCounter
from remit import Rejected

CHANGED: Final = "current_value_changed"
_ABSENT: Final = Unknown("absent")
_NOT_APPROVED: Final = "The rows are no longer the approved ones. Nothing was written."


def writer_source(session: Session, found: Forecast) -> RowSource:
    """Return the writer's view. Its rows include the left-out columns, so it may hold more text than the preview."""
    return RowSource(session, found.catalog, sees_hidden=True, locks=True, budget=Budget(chars=2 * LISTED_CHARS_MAX))


async def run(source: RowSource, found: Forecast) -> list[list[RowChange]]:
    """Run the statements without committing, and return the changes of each that is listed. Raises Rejected."""
    counter = await RowCounter.start(source)
    await _require_old_values(source, found.effects)
    tables = [table for effect in found.effects for table in effect.screened.mentioned.values()]
    tables += [*found.triggers.values(), *(table for effect in found.effects for table in by_table(effect.changes))]
    steps = []
    for index, effect in enumerate(found.effects):
        with numbered(index, len(found.effects)), without_hidden_values(tables), _as_changed():
            if effect.mode is Mode.LISTED:
                steps.append(await _run_listed(source, effect))
            else:
                await (_run_counted if effect.mode is Mode.COUNTED else _run_unknown)(source, effect)
                steps.append([])
    if not source.dialect.is_sqlite:
        with without_hidden_values(tables):
            await source.session.run("SET CONSTRAINTS ALL IMMEDIATE")
    await _require_no_other_changes(counter, found)
    return steps


@contextmanager
def _as_changed() -> Iterator[None]:
    try:
        yield
    except Underivable:
        raise Rejected(CHANGED, _NOT_APPROVED) from None
    except TooManyRows:
        raise Rejected(
            CHANGED, "The rows are too many or too large to keep for the undo. Nothing was written."
        ) from None
    except Rejected as error:
        if error.code not in (COUNT_DIFFERS, "ambiguous_update"):
            raise
        raise Rejected(CHANGED, f"{_NOT_APPROVED} {error.message}") from None


async def _require_old_values(source: RowSource, effects: Sequence[Effect]) -> None:
    """Lock the approved rows and compare them. It comes first, because triggers may change rows of later statements."""
    approved: defaultdict[Table, dict[RowId, Row]] = defaultdict(dict)
    compared: defaultdict[tuple[str, RowId], set[str]] = defaultdict(set)
    created: set[tuple[str, RowId]] = set()
    first: dict[tuple[str, RowId], Row] = {}
    for effect in (each for each in effects if each.mode is Mode.LISTED):
        keyed = [change for change in effect.changes if change.table.visible_key]
        for change in keyed:
            place = (change.table.root, change.id)
            if change.before and place not in created and known(pick(change.before, change.table.visible_key)):
                approved[change.table][change.id] = first.setdefault(place, change.before)
                compared[place].update(compared_columns(change))
        for change in keyed:
            if change.after and change.alters(change.table.visible_key):
                created.add((change.table.root, pick(change.after, change.table.visible_key)))
    for table, rows in approved.items():
        current = defaultdict(list)
        searched = [values for row in rows.values() if (values := known(pick(row, table.visible_key)))]
        for match in await replace(source, sees_hidden=False).matching(table, table.visible_key, searched):
            current[match.id].append(match.row)  # inheriting tables can repeat a key
        for row_id, row in rows.items():
            columns = compared[table.root, row_id]
            if not any(pick(each, columns) == pick(row, columns) for each in current[row_id]):
                name = row_name(source.dialect, table, row)
                raise Rejected(CHANGED, f"{name} was changed after the approval. Nothing was written.")


async def _run_unknown(source: RowSource, effect: Effect) -> None:
    counter = await RowCounter.start(source)
    # SQLite's driver gives no count for a statement that starts with WITH.
    count = (await source.session.run(effect.screened.statement.sql)).count
    if source.dialect.is_sqlite:
        count = (await source.session.run("SELECT changes()")).rows[0][0]
    elif effect.action == "insert" and count < effect.rows and (effect.table.is_inherited or _has_rule(effect)):
        count = sum(inserted for inserted, _, _ in (await counter.changed()).values())
    _require_count(effect, count)


async def _run_counted(source: RowSource, effect: Effect) -> None:
    source = replace(source, sees_hidden=False)
    actual = await count_rows(await derive(source, effect.screened), effect.rows)
    if (actual.digest, actual.counts) != (effect.digest, effect.counts):
        raise Rejected(CHANGED, _NOT_APPROVED)
    if _has_rule(effect) or not effect.checked:
        await _run_unknown(source, effect)
        return
    outcome = SetDigest()
    count = 0
    async with source.session.stream(_returning(source, effect, effect.checked)) as results:
        async for result in results:
            outcome.add(tuple(map(source.dialect.decode, result)))
            count += 1
    _require_count(effect, count)
    if outcome.value != effect.outcome:
        raise _other_outcome(effect.triggers, "stored other values than the approved ones")


async def _run_listed(source: RowSource, effect: Effect) -> list[RowChange]:
    table = effect.table
    locked = await _lock(source, effect)
    own = [change for change in locked if not change.cause]
    key = source.key(table)
    is_keyed = bool(key) and not any(None in map(change.row.get, key) for change in own)
    if _has_rule(effect):  # PostgreSQL has no RETURNING then, but every row has a key and is read again below
        _require_count(effect, (await source.session.run(effect.screened.statement.sql)).count)
        returned = [change.row for change in own]
    else:
        names = key if is_keyed else source.columns(table)
        result = await source.session.run(_returning(source, effect, names))
        returned = [source.decode(names, row) for row in result.rows]
        if source.dialect.is_sqlite and is_keyed and effect.action == "delete":
            # SQLite does not return a row that a cascade has deleted first. The rows are read again below.
            keys = {pick(row, key) for row in returned}
            returned += [change.row for change in own if change.id not in keys]
        _require_count(effect, len(returned))
    if is_keyed or (key and effect.action == "insert"):
        keyed = [row for row in returned if known(pick(row, key))]
        stored = await source.by_key(table, keyed) if effect.action != "delete" else {}
        returned = [stored.get(pick(row, key), row) for row in returned]
    inserted = [change for change in effect.changes if change.before is None]
    inserted_rows = _require_returned(source, effect, [*own, *inserted], returned, key if is_keyed else ())
    done = await _read_back(source, effect, locked)
    order = {pick(row, key): index for index, row in enumerate(returned)}
    done.sort(key=lambda change: order.get(pick(change.row, key), 0) if change.table is table else 0)
    return done + [RowChange(table, pick(row, key), None, row, effect.written) for row in inserted_rows]


async def _lock(source: RowSource, effect: Effect) -> list[RowChange]:
    """Lock the rows that the statement will change or delete now, and require them to be the approved ones."""
    if effect.action == "insert" and not effect.updated:
        return []
    actual = await list_rows(await derive(source, effect.screened), effect.rows)
    locked = [change for change in actual.changes if change.before is not None]
    approved = [change for change in effect.changes if change.before is not None]
    if len(locked) != len(approved) or _unmatched(list(map(_identity, approved)), list(map(_identity, locked))):
        hint = " If a trigger of an earlier statement changes them, propose the statements separately."
        raise Rejected(CHANGED, _NOT_APPROVED + (hint if effect.triggers else ""))
    return locked


def _identity(change: RowChange) -> Row:
    table = change.table
    before = change.before or {}
    old = {f"old {name}": before[name] for name in table.visible_key or table.visible}
    new = {f"new {name}": change.row[name] for name in change.written}
    return {"table": table.root, "action": change.action, **old, **new}


def _require_returned(
    source: RowSource, effect: Effect, expected: Sequence[RowChange], returned: Sequence[Row], key: Sequence[str]
) -> list[Row]:
    """Require the statement's own rows to be the expected ones, and return those that it inserted."""
    patterns = []
    for change in expected:
        names = (*key, *change.written) if key or change.after else change.table.visible
        patterns.append(
            {name: change.row[name] for name in names if name in change.row and name not in effect.adjusted}
        )
    if missing := _unmatched(patterns, returned):
        differing = [name for name in missing[0] if _unmatched([{name: missing[0][name]}], returned)]
        shown = [name for name in differing if name in effect.table.visible]
        what = f"stored another value in {effect.table.label}.{shown[0]}" if shown else "changed other rows"
        raise _other_outcome(effect.triggers, what)
    existing = {pick(change.row, key) for change in expected if change.before is not None}
    return [row for row in returned if effect.action == "insert" and not (key and pick(row, key) in existing)]


async def _read_back(source: RowSource, effect: Effect, locked: Sequence[RowChange]) -> list[RowChange]:
    """Return the changes with the values that are now stored. A trigger can skip or alter a cascade too."""
    done = []
    for table, changes in by_table(locked).items():
        key = source.key(table)
        keyed = [change for change in changes if key and known(pick(change.row, key))]
        stored = (
            {}
            if table.is_inherited and effect.action == "delete"
            else await source.by_key(table, (each.row for each in keyed))
        )
        for change in keyed:
            row = stored.get(pick(change.row, key))
            assigned = effect.bound_values(change, row) if row else {}
            is_expected = row is None if change.after is None else row is not None and not _unmatched([assigned], [row])
            if not is_expected and not table.is_inherited:
                name = row_name(source.dialect, table, change.row)
                raise _other_outcome(effect.triggers, f"did not {change.action} {name} as approved")
            done.append(replace(change, after=row))
    return done


def _unmatched(patterns: Sequence[Row], rows: Sequence[Row]) -> list[Row]:
    """Pair each pattern with a row that has its known values, and return the patterns that are left."""
    groups: defaultdict[tuple[str, ...], list[Row]] = defaultdict(list)
    for pattern in patterns:
        values = {name: value for name, value in pattern.items() if not isinstance(value, Unknown)}
        groups[tuple(sorted(values))].append(values)
    left: list[Row] = []
    for names in sorted(groups, key=len, reverse=True):
        wanted = Counter(pick(pattern, names) for pattern in groups[names])
        unpaired = []
        for row in rows:
            found = tuple(row.get(name, _ABSENT) for name in names)
            if wanted[found] > 0:
                wanted[found] -= 1
            else:
                unpaired.append(row)
        rows = unpaired
        left += [dict(zip(names, each, strict=True)) for each in wanted.elements()]
    return left


def _has_rule(effect: Effect) -> bool:
    return any(trigger.is_instead for trigger in effect.table.fired_by(effect.action, effect.written))


def _returning(source: RowSource, effect: Effect, columns: Sequence[str]) -> str:
    statement = effect.screened.statement
    items = source.select_list(effect.table, columns, quoted(statement.alias or effect.table.name))
    if source.dialect.is_sqlite:  # its RETURNING takes no alias, and some releases do not apply the affinity
        items = [source.dialect.assigned(quoted(name), effect.table.columns[name]) for name in columns]
    return f"{statement.sql}\nRETURNING {', '.join(items)}"


def _require_count(effect: Effect, count: int) -> None:
    if count != effect.rows:
        raise _other_outcome(
            effect.triggers, f"changed {counted(count)} of {effect.table.label} instead of {effect.rows}"
        )


def _other_outcome(triggers: Mapping[Trigger, Table], what: str) -> Rejected:
    names = ", ".join(sorted({f"{trigger.kind} {trigger.name}" for trigger in triggers}))
    cause = f" The cause may be one of these: {names}." if names else ""
    return Rejected("outcome_differs", f"The database {what}, so the transaction was rolled back.{cause}")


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
        raise _other_outcome({}, f"changed rows in {', '.join(tables)} that the approval did not show")
