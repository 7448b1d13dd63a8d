"""Replaces the tables of a read with subqueries in which the secrets are already masked.

Rows are named by their keys, so no secret becomes part of the query's text, which agents and logs can see.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence

from adapters.database.privacy.masks import MaskedQuery
from adapters.database.privacy.probes.references import Reference
from adapters.database.privacy.probes.refusals import refuse_probes
from adapters.database.privacy.probes.search import Probe, is_secret_setting
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.probes.uses import Depth
from adapters.database.privacy.secret_names import is_secret_key
from adapters.database.settings import Settings, quoted
from remit import CREDENTIAL_MASK


def with_shadows(settings: Settings, query: str, probes: Sequence[Probe]) -> MaskedQuery:
    """Return the query to run, and the columns in which it meets masks. Raises Rejected if one cannot be shadowed."""
    by_reference: defaultdict[Reference, list[Probe]] = defaultdict(list)
    for probe in probes:
        if not (probe.reference and probe.can_shadow) or probe.is_ambiguous:
            refuse_probes([probe])
        elif _meets_masks(probe) or (probe.is_holder and any(_is_blind_probe(probe))):
            by_reference[probe.reference].append(probe)
    sql = ProbeSql.of(settings.kind)()
    for reference in sorted(by_reference, key=lambda each: -each.node.this.meta["start"]):
        node = reference.node
        start = node.parts[0].meta["start"]
        end = node.this.meta["end"] + 1
        alias = "" if node.alias else f" AS {query[node.this.meta['start'] : end]}"
        items = ", ".join(_items(sql, reference, by_reference[reference]))
        query = f"{query[:start]} (SELECT {items} FROM {query[start:end]}){alias} {query[end:]}"
    labels = {probe.label for each in by_reference.values() for probe in each if _meets_masks(probe)}
    return MaskedQuery(query, sorted(labels))


def _meets_masks(probe: Probe) -> bool:
    if probe.is_exposed_by(Depth.WHOLE):
        return True
    paths = (use.path for use in probe.uses if use.depth >= Depth.WHOLE)
    may_be_secret = any(not path or any(is_secret_key(str(step)) for step in path) for path in paths)
    return may_be_secret and not probe.is_complete and (probe.is_holder or bool(probe.name_column))


def _is_blind_probe(probe: Probe) -> Iterator[bool]:
    """A database may test other rows than the reachable ones first, and an error would then tell about them."""
    return (use.depth is Depth.PROBED and not use.path and bool(probe.condition) for use in probe.uses)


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

    def constant(text: str) -> str:
        return sql.typed(sql.literal(_as_document(text) if type_name.lower().startswith("json") else text), type_name)

    cases = []
    masked = {sql.literal(value.identity): constant(value.masked) for value in probe.secrets}
    if masked:
        values = " ".join(f"WHEN {identity} THEN {value}" for identity, value in masked.items())
        identity = probe.identity or "''"
        cases.append(f"WHEN {identity} IN ({', '.join(masked)}) THEN CASE {identity} {values} END")
    if not probe.is_complete:
        text = sql.text(column, type_name)
        if is_secret := is_secret_setting(sql, probe):
            cases.append(f"WHEN {is_secret} THEN {constant(CREDENTIAL_MASK)}")
        cases.append(f"WHEN {sql.has_secret_parts(text)} THEN {sql.typed(sql.without_secret_parts(text), type_name)}")
    value = f"CASE {' '.join(cases)} ELSE {column} END" if cases else column
    return sql.like_column(f"CASE WHEN {probe.condition} THEN {value} END" if probe.condition else value, type_name)


def _as_document(text: str) -> str:
    """A mask for a whole value or a bare number is not JSON."""
    try:
        json.loads(text)
    except ValueError, RecursionError:
        return json.dumps(CREDENTIAL_MASK)
    return text
