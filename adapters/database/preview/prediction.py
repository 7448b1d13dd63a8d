"""Predicts what one statement will do: its rows with their cascades, or else their count."""

# ruff: noqa: S608 (names are quoted)

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import lru_cache
from typing import Final

from adapters.database.connection.rounds import together_by_key
from adapters.database.preview.broken_values import BrokenValues
from adapters.database.preview.derivation import Derivation, SearchDerivation, Underivable
from adapters.database.preview.explicit_ids import ExplicitIds
from adapters.database.preview.findings import Findings
from adapters.database.preview.inserts import derive
from adapters.database.preview.screening import Screened, writable_column
from adapters.database.preview.secret_conditions import without_secret_conditions
from adapters.database.preview.time_limit import report_row
from adapters.database.review.patterns import Patterns
from adapters.database.rows.cascades import Cascade, Link, follow, paths
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import Overlay, Row, RowChange, Unknown, by_table, pick, triggers_of
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.statement.conditions import condition_positions
from adapters.database.tools import Action
from remit import ErrorCode, Rejected, plural

SAMPLE_ROWS: Final = 10
COUNT_DIFFERS: Final = ErrorCode.ROW_COUNT_DIFFERS
_DIGEST_MODULUS: Final = 2**256


class Mode(StrEnum):
    """How much of a statement's effect is known."""

    LISTED = "listed"
    COUNTED = "counted"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class ExpectedRows:
    """How many rows a call says that a statement changes: exactly `count`, or up to that many if it is a ceiling."""

    count: int
    is_ceiling: bool = False


class CountDiffers(Rejected):
    """A statement changes another number of rows than its call says. `found` has those that were listed."""

    def __init__(self, message: str, found: Sequence[RowChange]) -> None:
        super().__init__(COUNT_DIFFERS, message)
        self.found = found


class SetDigest:
    """A digest of rows in any order."""

    def __init__(self) -> None:
        self.value = 0

    def add(self, row: object) -> None:
        """Add a row."""
        self.value = (self.value + int.from_bytes(hashlib.sha256(ascii(row).encode()).digest())) % _DIGEST_MODULUS


@dataclass
class Effect:
    """What one statement will do.

    Attributes:
        rows: The number of its own rows.
        changes: All its changes if they are listed, and a sample if they are counted.
        digest: Covers every row's old and new values.
        checked: If the rows are counted, the columns whose values `outcome` covers.
        outcome: If the rows are counted, the digest of what the statement must return.
        links: If the rows are not listed, the cascades that it can set off.
        counts: If the rows are counted, how many the cascades reach, by table and action.
        has_exact_counts: Whether `counts` covers every cascade.
        reason: Why the rows are unknown.
        patterns: If the rows are counted for a page, what they have in common.
        broken: If the rows are counted for a page, the values that it breaks in any of them.
        ids: If the rows are counted for a page, the IDs that it gives any of them.
        updated: The columns that ON CONFLICT DO UPDATE assigns.
        adjusted: The assigned columns in which, as the page says, a trigger may store another value.
        notes: Sentences for the approver.
        findings: Its risks.
    """

    screened: Screened
    written: tuple[str, ...]
    rows: int
    mode: Mode
    changes: list[RowChange] = field(default_factory=list)
    cascade: Cascade = field(default_factory=Cascade)
    digest: int = 0
    checked: tuple[str, ...] = ()
    outcome: int = 0
    links: list[Link] = field(default_factory=list)
    counts: dict[tuple[Table, Action], int] = field(default_factory=dict)
    has_exact_counts: bool = True
    reason: str = ""
    patterns: Patterns | None = None
    broken: BrokenValues | None = None
    ids: ExplicitIds | None = None
    updated: tuple[str, ...] = ()
    adjusted: set[str] = field(default_factory=set)
    notes: list[str] = field(default_factory=list)
    findings: Findings = field(default_factory=Findings)

    @property
    def table(self) -> Table:
        """The statement's own table."""
        return self.screened.table

    @property
    def action(self) -> Action:
        """The statement's kind."""
        return self.screened.statement.action

    @property
    def triggers(self) -> dict[Trigger, Table]:
        """The triggers and rules that it fires."""
        found = dict.fromkeys(self.table.fired_by(self.action, self.written), self.table)
        if self.updated:
            found |= dict.fromkeys(self.table.fired_by("update", self.updated), self.table)
        if self.table.has_silent_cascades:
            return found
        for link in (*self.links, *self.cascade.blind):
            found |= dict.fromkeys(link.child.fired_by(link.action, link.written), link.child)
        # A foreign key can update a row just before the same statement deletes it.
        repeated = by_table(self.changes) if self.cascade.repeats.total() else {}
        for table in (each for each in repeated if self.cascade.repeats[each.root]):
            cleared = [name for key in table.references if key.on_delete.startswith("set ") for name in key.cleared]
            found |= dict.fromkeys(table.fired_by("update", cleared) if cleared else (), table)
        return found | triggers_of(self.changes)

    @property
    def events(self) -> list[tuple[Table, Action]]:
        """The tables that it changes, directly or through foreign keys, each with what happens to its rows."""
        events = [(self.table, self.action), *((change.table, change.action) for change in self.changes)]
        events += [(link.child, link.action) for link in (*self.links, *self.cascade.blind)]
        return list(dict.fromkeys(events))

    def bound_values(self, change: RowChange, stored: Row) -> Row:
        """Return the assigned values that a stored row must have. A trigger may adjust a change, but not drop it."""
        adjusted = self.adjusted if change.table is self.table else set()
        before = change.before or {}
        return {
            name: change.row[name]
            for name in change.written
            if name not in adjusted or (name in before and stored[name] == before[name])
        }

    def add_to(self, overlay: Overlay) -> None:
        """Let later statements see it."""
        overlay.triggers |= self.triggers
        overlay.opaque |= {link.child.root for link in (*self.links, *self.cascade.blind)}
        if self.mode is Mode.LISTED:
            overlay.apply(self.changes)
        else:
            overlay.opaque.add(self.table.root)


def compared_columns(change: RowChange) -> tuple[str, ...]:
    """Return the columns whose old values an approval covers."""
    key = change.table.visible_key
    if change.before is None:
        return ()
    if change.after is None or not key:
        return change.table.visible
    if not change.table.hidden:
        return key + change.written
    return (*key, *(name for name in change.written if name in change.table.visible))


def signature(change: RowChange) -> tuple[object, ...]:
    """Return everything about a change that an approval covers."""
    assigned = change.written if change.before is not None else change.table.visible
    before = pick(change.before or {}, compared_columns(change))
    after = change.after and [(name, change.after[name]) for name in assigned]
    return (change.table.root, before, after and tuple(after))


def signature_hash(change: RowChange) -> bytes:
    """Return the hash of a change's signature. It is computed once."""
    if not change.signature_hash:
        change.signature_hash = hashlib.sha256(_signature_text(change).encode()).digest()
    return change.signature_hash


def _signature_text(change: RowChange) -> str:
    """Return `ascii(signature(change))`. For an update, filling in a template takes half the time."""
    if not (change.before and change.after):
        return ascii(signature(change))
    compared, template = _update_template(change.table, change.written)
    return template % (pick(change.before, compared) + pick(change.after, change.written))


class _Placeholder(str):
    def __repr__(self) -> str:
        return "\0"  # `ascii` escapes this character in any other text


@lru_cache(maxsize=64)
def _update_template(table: Table, written: tuple[str, ...]) -> tuple[tuple[str, ...], str]:
    row = dict.fromkeys(table.columns, _Placeholder())
    example = RowChange(table, (), row, row, written)
    return compared_columns(example), ascii(signature(example)).replace("%", "%%").replace("\0", "%a")


def digest_of(changes: Iterable[RowChange]) -> int:
    """Return the value of a `SetDigest` of these changes' signatures."""
    return sum(map(int.from_bytes, map(signature_hash, changes))) % _DIGEST_MODULUS


async def check_expressions(source: RowSource, screened: Screened) -> None:
    """Raises Rejected unless the reader may evaluate all of a statement's expressions on the stored tables."""
    readable, _ = without_secret_conditions(source, screened)
    derivation = await derive(replace(source, overlay=Overlay()), readable)
    await derivation.check()


async def predict(source: RowSource, screened: Screened, rows: ExpectedRows) -> Effect:
    """Return a statement's effect as the reader can tell it. Raises Rejected, also for an unexpected count.

    The effect has the actual count even under a ceiling, so the approval and the write cover only those rows.
    """
    if not screened.is_checked:
        await check_expressions(source, screened)
    readable, secret_condition = without_secret_conditions(source, screened)
    derivation = await derive(source, readable)
    try:
        if secret_condition:
            raise Underivable(secret_condition)
        _require_own_rows(screened)
        derivation.require_derivable()
        if rows.is_ceiling:
            _require_known_conditions(derivation)
        try:
            effect = await list_rows(derivation, rows.count, is_ceiling=rows.is_ceiling)
        except TooManyRows:
            effect = await count_rows(derivation, await _exact_count(derivation, rows))
    except Underivable as error:
        if rows.is_ceiling:  # the count would be the only check of such a statement
            message = f"Its rows are unknown, because {error}. So it needs the exact `rows` instead of `rows_max`."
            raise Rejected("exact_count_needed", message) from None
        effect = Effect(screened, derivation.written, rows.count, Mode.UNKNOWN, reason=str(error))
        found, _ = await paths(source, screened.table, effect.action, effect.written)
        effect.links = list(dict.fromkeys(path[-1] for path in found))
    if conflict := screened.statement.conflict:
        names = (writable_column(source, screened.table, each.column).name for each in conflict.assignments)
        effect.updated = tuple(dict.fromkeys(names))
    return effect


def _require_known_conditions(derivation: Derivation) -> None:
    """Unknown values match no condition, and without an exact count nothing would show that rows are missing."""
    statement = derivation.statement
    tested = {derivation.dialect.name(statement.text.tokens[index].text) for index in condition_positions(statement)}
    if tested & derivation.unknown_names:
        raise Underivable("it tests a value that an earlier statement sets, and that is known only at the write")


async def _exact_count(derivation: Derivation, rows: ExpectedRows) -> int:
    if not rows.is_ceiling:
        return rows.count
    found = await derivation.count()
    await _require_ceiling(derivation, found, rows.count)
    return found


def _require_own_rows(screened: Screened) -> None:
    """RETURNING shows nothing of the rows that a rule or trigger sends to another table."""
    table = screened.table
    action = screened.statement.action
    for trigger in table.fired_by(action, table.columns):
        is_routed = action == "insert" and (trigger.is_instead or (table.is_inherited and trigger.mentions("insert")))
        if is_routed or (trigger.is_instead and not table.visible_key):
            raise Underivable(f"the {trigger.kind} {trigger.name} may send them to another table")


async def list_rows(derivation: Derivation, rows: int, *, is_ceiling: bool = False) -> Effect:
    """Read a statement's rows and follow their cascades. Raises TooManyRows, Underivable or Rejected."""
    source = derivation.source
    budget = source.budget
    if rows > budget.rows and not is_ceiling:
        raise TooManyRows
    remaining = (budget.rows, budget.chars)
    direct: list[RowChange] = []
    try:
        await derivation.scan(
            lambda each: direct.append(each) if budget.take(each.before, each.after) else None, rows + 1
        )
        if budget.rows < 0 or budget.chars < 0:
            raise TooManyRows
        if len({change.id for change in direct}) < len(direct):
            message = f"The join matches a row of {derivation.table.label} twice, with different new values."
            raise Rejected(ErrorCode.AMBIGUOUS_UPDATE, message)
        if is_ceiling:
            await _require_ceiling(derivation, len(direct), rows, direct)
        else:
            await _require_count(derivation, len(direct), rows, direct)
        cascade = await follow(source, direct)
    except TooManyRows, Underivable:
        budget.rows, budget.chars = remaining
        raise
    changes = list(cascade.changes.values())
    digest = 0 if source.sees_hidden else digest_of(changes)  # the writer compares the rows themselves
    notes = list(derivation.notes)
    return Effect(
        derivation.screened, derivation.written, len(direct), Mode.LISTED, changes, cascade, digest, notes=notes
    )


async def count_rows(derivation: Derivation, rows: int) -> Effect:
    """Read a statement's rows in bounded memory, keeping their digests and a sample."""
    effect = Effect(derivation.screened, derivation.written, rows, Mode.COUNTED)
    digest = SetDigest()
    outcome = SetDigest()
    sampled = {index * (rows - 1) // (SAMPLE_ROWS - 1) for index in range(SAMPLE_ROWS)}
    if derivation.source.finds_patterns:
        effect.patterns = Patterns(derivation.source.dialect)
        effect.broken = BrokenValues(derivation.source.dialect)
        effect.ids = ExplicitIds(derivation.source.dialect)
    tallies = [each for each in (effect.patterns, effect.broken, effect.ids) if each is not None]
    found = 0

    def collect(change: RowChange) -> None:
        nonlocal found
        found += 1
        report_row(found, rows)
        if found == 1:
            names = dict.fromkeys((*change.table.visible_key, *change.written) or change.table.visible)
            effect.checked = tuple(name for name in names if not isinstance(change.row[name], Unknown))
        if found - 1 in sampled:
            effect.changes.append(change)
        for tally in tallies:
            tally.add(change)
        digest.add(signature(change))
        outcome.add(pick(change.row, effect.checked))

    await derivation.scan(collect, rows + 1, is_slim=True)
    await _require_count(derivation, found, rows)
    effect.digest = digest.value
    effect.outcome = outcome.value
    if isinstance(derivation, SearchDerivation):
        await count_cascades(derivation, effect)
    return effect


async def _require_ceiling(derivation: Derivation, found: int, ceiling: int, listed: Sequence[RowChange] = ()) -> None:
    if found <= ceiling:
        return
    found = max(found, await derivation.count())
    raise CountDiffers(
        f"It would {derivation.statement.action} {counted(found)} of {derivation.table.label}, "
        f"but `rows_max` is {ceiling}.",
        listed,
    )


async def _require_count(derivation: Derivation, found: int, rows: int, listed: Sequence[RowChange] = ()) -> None:
    if found == rows:
        return
    if found > rows:
        found = max(found, await derivation.count())
    overlay = derivation.source.overlay
    tables = derivation.screened.mentioned.values()
    is_unsure = any(overlay.is_disturbed(each) or (each.kind != "table" and not overlay.is_empty) for each in tables)
    if is_unsure or (found < rows and derivation.unknown_names & derivation.statement.text.names):
        raise Underivable(
            "it depends on an earlier statement whose result is known only at the write "
            f"(it matches {counted(found)} now, and could be shown if proposed after that one has run)"
        )
    hint = " Row security may hide rows." if derivation.table.has_row_security and found < rows else ""
    raise CountDiffers(
        f"It would {derivation.statement.action} {counted(found)} of {derivation.table.label}, but `rows` is {rows}. "
        f"Check its conditions with the query tool.{hint}",
        listed,
    )


def counted(rows: int) -> str:
    """Return `1 row` or `2 rows`."""
    return f"{rows} {plural('row', rows)}"


async def count_cascades(derivation: SearchDerivation, effect: Effect) -> None:
    """Have the database count the rows that foreign keys change, and add them to the effect."""
    source = derivation.source
    found, effect.has_exact_counts = await paths(source, effect.table, effect.action, effect.written)
    effect.links = list(dict.fromkeys(path[-1] for path in found))
    conditions = defaultdict(list)
    for path in found:
        if all(link.is_visible and not link.child.has_row_security for link in path):
            conditions[path[-1].child, path[-1].action].append(reached_condition(derivation, path))
        else:
            effect.has_exact_counts = False
    counts = {
        (table, action): derivation.count_of(
            f"SELECT 1 AS one FROM {_relation(source, table)} WHERE {' OR '.join(each)}"
        )
        for (table, action), each in conditions.items()
    }
    effect.counts |= {event: count for event, count in (await together_by_key(source.session, counts)).items() if count}


def _relation(source: RowSource, table: Table) -> str:
    return f"({source.overlaid(table)}) AS t" if source.overlay.covers(table) else table.sql


def reached_condition(derivation: SearchDerivation, path: Sequence[Link]) -> str:
    """Return the condition for the rows at the end of a chain of cascades."""
    key = path[-1].key
    if len(path) == 1:
        parents = derivation.select(key.parent_columns)
    else:
        relation = _relation(derivation.source, path[-1].parent)
        parents = (
            f"SELECT {column_list(key.parent_columns)} FROM {relation} WHERE {reached_condition(derivation, path[:-1])}"
        )
    comparison = path[-1].parent.referred_as(key)
    columns = (comparison.collated(column_list([name]), index) for index, name in enumerate(key.columns))
    return f"({', '.join(columns)}) IN ({parents})"
