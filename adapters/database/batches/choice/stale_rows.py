"""Gives the rows of a change in batches to the check of an agent's reads, and leaves out those that it objects to.

A change that is too large to list gives only the rows that the agent's queries or their results name.
"""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import hashlib
import re
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.storage import Portion, keys_of
from adapters.database.batches.target import Target
from adapters.database.connection.client import Database
from adapters.database.preview.announcements import announce
from adapters.database.preview.derivation import Underivable
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.time_limit import query_timeout_s
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.review.labels import label_columns
from adapters.database.rows.cascades import follow
from adapters.database.rows.changes import RowChange, known, pick
from adapters.database.rows.hidden_errors import without_secret_values
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.own_changes import record_of_unlisted
from adapters.database.stale_reads.replacements import object_of, replacements_of_effects
from adapters.database.stale_reads.written import Words, words_of
from adapters.database.tools import LISTED_ROWS_MAX, SQL_READ
from remit import AgentRead, Rejected, Replacements

_MEMO_ENTRY: Final = "stale rows"
_MEMO_EARLIER: Final = "earlier stale rows"
_DIGEST_BYTES: Final = 8
_NAMES_MAX: Final = 1_000_000
_NAME_CHARS_MAX: Final = 200
_LITERAL: Final = re.compile(r"'([^']*)'|(\b\d+\b)")
_NOT_LISTED: Final = (
    "Remit could not compare these rows with the agent's reads, so a value may have changed since the agent read it."
)


def replacements_in_batches(database: Database, target: Target, rows: int, ignored: Collection[str]) -> Replacements:
    """Return what the statement replaces. `rows` is their number, and `ignored` has columns as `table.column`."""
    return Replacements(reads=(SQL_READ.name,), listed=partial(_list_or_doubt, database, target, rows, ignored))


def without_stale_rows(target: Target, rows: Portion, memo: Mapping[str, str] | None) -> Portion:
    """Return those of the chosen rows that the preview has not left out."""
    stale = _stale_digests(memo or {})
    if not stale:
        return rows
    return rows.where([_digest(key) not in stale for key in keys_of(target, rows)])


def earlier_stale_rows(memo: Mapping[str, str] | None) -> dict[str, str]:
    """Return the entry by which a repeated preview leaves out the same rows. The reads may have expired by then."""
    stale = _stale_digests(memo or {})
    return {_MEMO_EARLIER: " ".join(sorted(stale))} if stale else {}


def _stale_digests(memo: Mapping[str, str]) -> set[str]:
    return {digest for name in (_MEMO_ENTRY, _MEMO_EARLIER) for digest in memo.get(name, "").split()}


async def _list_or_doubt(
    database: Database, target: Target, rows: int, ignored: Collection[str], reads: AsyncIterator[AgentRead]
) -> Replacements:
    """A query that the database refuses or cannot finish would fail in a retry too."""
    try:
        return await _list(database, target, rows, ignored, reads)
    except Rejected:
        return Replacements(is_complete=False, doubt=_NOT_LISTED)


async def _list(
    database: Database, target: Target, rows: int, ignored: Collection[str], reads: AsyncIterator[AgentRead]
) -> Replacements:
    catalog = target.source.catalog
    doubt = ""
    async with database.reading(query_timeout_s(database.settings, rows, is_aggregated=True)) as session:
        with without_secret_values(finder_of(database).masker(catalog.secrets)):
            target = await target.in_transaction(RowSource(session, catalog), target.screened)
            effect = await _listed_effect(target) if rows <= LISTED_ROWS_MAX else None
            is_partial = effect is None
            if is_partial and (keys := await _named_keys(target, reads)):
                effect = await _effect_on(target, keys)
                doubt = _NOT_LISTED if effect is None else ""
    dialect = target.source.dialect
    if effect is None:
        unlisted = replacements_of_effects(database, catalog, dialect, [], is_partial=True)
        return replace(unlisted, doubt=doubt, record=record_of_unlisted(target.table))
    skip = partial(_skip, effect, is_partial=is_partial)
    return replacements_of_effects(
        database, catalog, dialect, [effect], ignored=ignored, is_partial=is_partial, skip=skip
    )


async def _effect_on(target: Target, keys: Sequence[Sequence[str]]) -> Effect | None:
    if len(keys) > LISTED_ROWS_MAX:
        return None
    condition = Batcher.of(target.source.dialect.kind)(target).among(keys)
    source = RowSource(target.source.session, target.source.catalog)
    return await _listed_effect(await target.in_transaction(source, target.narrowed(condition)))


async def _listed_effect(target: Target) -> Effect | None:
    """Return None if the rows and their cascades are too many to list."""
    budget = target.source.budget
    own: list[RowChange] = []

    def collect(change: RowChange) -> None:
        if budget.take(change.before, change.after):
            own.append(change)

    try:
        await target.derived.scan(collect, budget.rows + 1)
        if budget.rows < 0 or budget.chars < 0:
            return None
        cascade = await follow(target.source, own)
    except TooManyRows, Underivable:
        return None
    effect = Effect(target.screened, target.written, len(own), Mode.LISTED, list(cascade.changes.values()), cascade)
    announce(target.source.dialect, effect)
    return effect


async def _named_keys(target: Target, reads: AsyncIterator[AgentRead]) -> list[Sequence[str]]:
    """Return the keys of the matching rows whose key, unique value or label the reads have, in ascending order."""
    if not target.has_readable_key:
        return []
    names = await _names_in(reads)
    if not names:
        return []
    table = target.table
    source = target.source
    readable = {name for name in table.visible if not table.columns[name].is_unreviewed}
    candidates = (table.key, *table.uniques.values(), *([name] for name in label_columns(table)))
    naming = [columns for columns in candidates if readable.issuperset(columns)]
    selected = list(dict.fromkeys(name for columns in naming for name in columns))
    keys: dict[tuple[str, ...], None] = {}

    def collect(result: Sequence[Any]) -> None:
        row = source.decode(selected, result)
        forms = {name: spelling.of_stored(source.dialect, table.columns[name], row[name]) for name in selected}
        named = {name for name, form in forms.items() if isinstance(form, str) and words_of(form) in names}
        if len(keys) <= LISTED_ROWS_MAX and any(map(named.issuperset, naming)):
            keys[known(pick(row, table.key)) or ()] = None

    items = source.select_list(table, selected, target.derivation.alias)
    query = target.derived.select_items([*items, *map(target.column, table.key)])
    order = ", ".join(f"remit_{len(items) + index}" for index in range(len(table.key)))
    results = ", ".join(f"remit_{index}" for index in range(len(items)))
    await target.derived.read(f"SELECT {results} FROM ({query}) AS remit_rows ORDER BY {order}", collect)
    return list(keys)


async def _names_in(reads: AsyncIterator[AgentRead]) -> set[Words]:
    """Return the literals of the queries and the short cells of their results."""
    names: set[Words] = set()
    async for read in reads:
        literals = ("".join(groups) for groups in _LITERAL.findall(str(read.arguments.get("sql", ""))))
        cells = (cell for cells in read.result.get("rows", ()) for cell in cells if isinstance(cell, str))
        names.update(words_of(text) for text in (*literals, *cells) if len(text) <= _NAME_CHARS_MAX)
        if len(names) > _NAMES_MAX:
            break
    return names


def _skip(effect: Effect, objects: Collection[str], *, is_partial: bool) -> dict[str, str] | None:
    """Return the memo that leaves out the statement's rows behind these objects, or None if no row would remain."""
    changes = effect.cascade.changes
    stale = [place for place, change in changes.items() if object_of(change.table, _key_of(change)) in objects]
    own = [changes[place] for place in effect.cascade.with_causes(stale) if not changes[place].cause]
    leaves_none = len(own) == effect.rows and not is_partial
    if leaves_none or len(stale) < len(objects) or not effect.table.visible_key:
        return None
    return {_MEMO_ENTRY: " ".join(sorted(_digest(_key_of(change)) for change in own))}


def _key_of(change: RowChange) -> tuple[str, ...]:
    return known(pick(change.before or change.row, change.table.visible_key)) or ()


def _digest(key: Iterable[str]) -> str:
    """A key may look like a secret, which must not reach the journal."""
    return hashlib.blake2b(ascii(tuple(key)).encode(), digest_size=_DIGEST_BYTES).hexdigest()
