"""Replaces the tables of a read with subqueries in which the secrets are already masked.

Rows are named by their keys, so no secret becomes part of the query's text, which agents and logs can see.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from adapters.database.privacy.masks import MaskedQuery
from adapters.database.privacy.probes.coarse_masks import is_secret_setting, without_secret_parts
from adapters.database.privacy.probes.probe import Probe, SecretValue
from adapters.database.privacy.probes.refusals import refuse_probes
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.probes.uses import Depth
from adapters.database.settings import Settings, quoted
from adapters.database.statement.columns import Reference
from adapters.database.statement.text import Fragment, Token, tokenize
from remit import CREDENTIAL_MASK

_DESCENDANTS: Final = re.compile(r"\s*\*")
"""PostgreSQL accepts a star after a table's name."""


def with_shadows(settings: Settings, query: str, probes: Sequence[Probe]) -> MaskedQuery:
    """Return the query to run, and the columns in which it meets masks. Raises Rejected if one cannot be shadowed."""
    by_reference: defaultdict[Reference, list[Probe]] = defaultdict(list)
    for probe in probes:
        if not (probe.reference and probe.can_shadow) or probe.has_failed or probe.is_ambiguous or _escapes(probe):
            refuse_probes([probe])
        elif _meets_masks(probe) or _must_hide_rows(probe):
            by_reference[probe.reference].append(probe)
    if not by_reference:
        return MaskedQuery(query, [])
    sql = ProbeSql.of(settings.kind)()
    tokens = tokenize(query, settings.kind)
    edits = {edit for reference, own in by_reference.items() for edit in _edits(sql, tokens, reference, own)}
    for start, end, text in sorted(edits, reverse=True):
        query = f"{query[:start]}{text}{query[end:]}"
    labels = {probe.label for each in by_reference.values() for probe in each if _meets_masks(probe)}
    return MaskedQuery(query, sorted(labels))


def _edits(
    sql: ProbeSql, text: Fragment, reference: Reference, probes: Sequence[Probe]
) -> Iterator[tuple[int, int, str]]:
    """Yield the start and end of each part of the query that a shadow replaces, with its new text."""
    query = text.source
    node = reference.node
    start = node.parts[0].meta["start"]
    end = node.this.meta["end"] + 1
    alias = "" if node.alias else f" AS {query[node.this.meta['start'] : end]}"
    if descendants := _DESCENDANTS.match(query, end):
        end = descendants.end()
    items = ", ".join(_items(sql, reference, probes))
    shadow = f" (SELECT {items} FROM {query[start:end]}{sql.subquery_end(query)}){alias} "
    previous = next(token for token in reversed(text.tokens) if token.start < start)
    if (previous.kind, previous.text) == ("word", "table"):
        yield previous.start, end, f"SELECT * FROM{shadow}"
    else:
        yield start, end, shadow
    if node.args.get("indexed") is False:  # SQLite's NOT INDEXED cannot follow a subquery, and changes no result
        first, last = next(pair for pair in pairwise(text.tokens) if pair[0].start >= end and _is_not_indexed(*pair))
        yield first.start, last.end, ""
    for column in (*reference.columns, *reference.rows):
        if column.args.get("db"):  # a subquery has no schema
            yield column.parts[0].meta["start"], column.args["table"].meta["start"], ""


def _is_not_indexed(first: Token, second: Token) -> bool:
    return first.kind == second.kind == "word" and (first.text, second.text) == ("not", "indexed")


def _meets_masks(probe: Probe) -> bool:
    if any(probe.exposed_by(Depth.EQUATED)):
        return True
    uses = () if probe.is_complete else probe.uses_from(Depth.EQUATED)
    return any(use.names_secret or (probe.is_suspect and not use.is_ordinary_member) for use in uses)


def _must_hide_rows(probe: Probe) -> bool:
    """Whether a use may see rows that were not read: beyond the search, or outside its condition."""
    if not probe.is_complete and probe.is_holder and probe.uses_from(Depth.PROBED):
        return True
    early = [use for use in probe.uses if use.may_run_early and probe.condition]
    return any(probe.is_suspect or use.names_secret for use in early)


def _escapes(probe: Probe) -> bool:
    """Whether rows that were not read are likely to have secrets that the coarse masks miss."""
    is_missed = (_is_missed(value, probe) for value in probe.exposed_by(Depth.PROBED))
    return probe.is_unsearchable or (not probe.is_complete and any(is_missed))


def _is_missed(value: SecretValue, probe: Probe) -> bool:
    if value.setting and is_secret_setting(value.setting, value.text):
        return False
    coarse = without_secret_parts(value.text)
    masked = probe.table.masker(probe.column).value(coarse, [value.setting] if value.setting else ())
    remaining = replace(value, text=coarse, masked=masked)
    return coarse != masked and any(remaining.differs_at(use.path) for use in probe.uses_from(Depth.PROBED))


def _items(sql: ProbeSql, reference: Reference, probes: Sequence[Probe]) -> Iterator[str]:
    """List only the columns that the query uses, so that it is refused for the same ones as without a shadow."""
    table = probes[0].table
    settings = table.settings
    shadowed = {probe.column: probe for probe in probes}
    named = {node.name.lower() for node in reference.columns} | reference.joined_names
    has_all = bool(reference.rows) or "*" in named
    for column in table.columns:
        is_shown = not settings.hides(*table.name, column) or settings.masks(*table.name, column)
        if column in shadowed:
            yield f"{_masked_column(sql, shadowed[column])} AS {quoted(column)}"
        elif column.lower() in named or (has_all and is_shown):
            yield quoted(column)
    yield from (f"{name} AS {name}" for name in sorted(named & sql.system_columns - table.lower_names))


def _masked_column(sql: ProbeSql, probe: Probe) -> str:
    column = quoted(probe.column)
    type_name = probe.table.types[probe.column]
    cases = []
    masked = {sql.literal(value.identity): sql.constant(value.masked, type_name) for value in probe.secrets}
    if masked:
        values = " ".join(f"WHEN {identity} THEN {value}" for identity, value in masked.items())
        identity = probe.identity or "''"
        chosen = f"CASE {identity} {values} ELSE {column} END"  # MySQL converts the constants to the column's charset
        cases.append(f"WHEN {identity} IN ({', '.join(masked)}) THEN {chosen}")
    if not probe.is_complete:
        text = sql.text(column, type_name)
        if probe.name_column:
            cases.append(f"WHEN {_is_secret_setting(sql, probe)} THEN {sql.constant(CREDENTIAL_MASK, type_name)}")
        cases.append(f"WHEN {sql.has_secret_parts(text)} THEN {sql.coarsely_masked(column, type_name)}")
    value = f"CASE {' '.join(cases)} ELSE {column} END" if cases else column
    return sql.like_column(f"CASE WHEN {probe.condition} THEN {value} END" if probe.condition else value, type_name)


def _is_secret_setting(sql: ProbeSql, probe: Probe) -> str:
    """Return the coarse test of a setting's name and value."""
    types = probe.table.types
    name = sql.text(quoted(probe.name_column), types[probe.name_column])
    test = sql.is_secret_setting(name, sql.text(quoted(probe.column), types[probe.column]))
    readable = ", ".join(map(sql.literal, probe.table.settings.unmasked_names))
    return f"({test} AND {name} NOT IN ({readable}))" if readable else test
