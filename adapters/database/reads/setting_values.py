"""Finds the columns of a result that hold the values of settings, and what tells which settings those are.

It follows names through aliases and subqueries without resolving them, which is enough for ordinary queries.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from sqlglot import exp

from adapters.database.privacy.secret_names import is_secret_key
from adapters.database.privacy.settings_tables import SettingsTable
from adapters.database.privacy.value_flow import KEY_WORD
from adapters.database.statement.json_paths import EXTRACTIONS
from adapters.database.statement.syntax import parse
from remit import ErrorCode, Rejected

_WITHOUT_TEXT: Final = (exp.Count, exp.Length, exp.Sum, exp.Avg, exp.Predicate, exp.Where, exp.Join, exp.Order)
_EXTRACTS: Final = re.compile(r"[-#]>|json|\[", re.I)


@dataclass
class SettingValues:
    """The positions of values and of their names in a result, and the names that the query asks for instead."""

    values: set[int]
    names: set[int]
    asked: list[str] = field(default_factory=list)


def setting_values(sql: str, kind: str, table: SettingsTable, columns: Sequence[str]) -> SettingValues:
    """Trace one table's values. Raises Rejected if the result has some, and nothing tells their names."""
    query = parse(sql, kind, [table.table, table.value])
    if isinstance(query, exp.Query):
        found = _traced(query, table, columns)
    else:  # any column may have a value
        found = SettingValues(set(), _named(columns, {table.name}))
        if table.value in sql.lower():
            found.values = set(range(len(columns))) - found.names
    if found.values and not (found.names or found.asked):
        raise Rejected(
            ErrorCode.LEFT_OUT,
            f"Some values in {table.table}.{table.value} may be secrets, which Remit recognizes by {table.name}. "
            f"Select {table.name} too, or choose the rows with {table.name} = '...' or IN (...).",
        )
    return found


def extracted_keys(sql: str, kind: str, columns: Sequence[str]) -> list[SettingValues]:
    """Find the columns that are taken from a document by a key that is named like a secret, as in `c ->> 'token'`."""
    if not (_EXTRACTS.search(sql) and any(map(is_secret_key, KEY_WORD.findall(sql)))):
        return []
    query = parse(sql, kind)
    if not isinstance(query, exp.Query):
        return []
    aliases: dict[str, list[str]] = {}
    for alias in reversed(list(query.find_all(exp.Alias))):  # inner queries first
        aliases.setdefault(alias.alias.lower(), []).extend(_secret_keys(alias, aliases))
    found = []
    for item, positions in _outputs(query, len(columns)):
        for position in positions:
            keys = aliases.get(columns[position].lower()) if item.is_star else _secret_keys(item, aliases)
            if keys:
                found.append(SettingValues({position}, set(), keys))
    return found


def _secret_keys(item: Any, aliases: dict[str, list[str]]) -> list[str]:
    keys: list[str] = []
    for node in item.walk(prune=_returns_no_text):
        if isinstance(node, exp.Column):
            keys += aliases.get(node.name.lower(), ())
        elif isinstance(node, EXTRACTIONS):
            steps = (part for path in (node.expression, *node.expressions) if path for part in path.walk())
            names = (step.name for step in steps if isinstance(step, exp.JSONPathKey | exp.Literal))
            keys += [word for name in names for word in KEY_WORD.findall(name) if is_secret_key(word)]
    return keys


def _traced(query: Any, table: SettingsTable, columns: Sequence[str]) -> SettingValues:
    aliases = {each.alias_or_name.lower() for each in query.find_all(exp.Table) if each.name.lower() == table.table}
    if not aliases:
        return SettingValues(set(), set())
    derived = {each.alias.lower() for each in query.find_all(exp.CTE)}
    stored = (each for each in query.find_all(exp.Table) if each.name.lower() not in derived)
    others = {each.alias_or_name.lower() for each in stored} - aliases - {""}
    values = {table.value, *aliases}  # a table's name stands for its whole row
    names = {table.name}

    def uses(item: Any) -> list[exp.Column]:
        nodes = item.walk(prune=_returns_no_text)
        return [node for node in nodes if _is_column(node, {*values, "*"}) and node.table.lower() not in others]

    def is_name(item: Any) -> bool:
        return _is_column(item.unalias(), names) and item.unalias().table.lower() not in others

    renamed = list(query.find_all(exp.Alias))
    known = 0
    while known < len(values) + len(names):
        known = len(values) + len(names)
        values |= {each.alias.lower() for each in renamed if uses(each)}
        names |= {each.alias.lower() for each in renamed if is_name(each)}
    found = SettingValues(set(), set())
    for item, positions in _outputs(query, len(columns)):
        if item.is_star and item.text("table").lower() not in others:
            found.values |= positions & _named(columns, values)
            found.names |= positions & _named(columns, names)
        elif uses(item):
            found.values |= positions
        elif is_name(item):
            found.names |= positions
    if not found.names:
        used = [use for select in query.find_all(exp.Select) for item in select.expressions for use in uses(item)]
        qualifiers = {use.table.lower() for use in used} & aliases or {""}
        asked = [list(_asked_names(query, names, qualifier)) for qualifier in qualifiers]
        found.asked = [name for each in asked for name in each] if all(asked) else []
    return found


def _outputs(query: Any, width: int) -> Iterator[tuple[Any, set[int]]]:
    """Yield the outermost selected items, each with the positions that it may have in the result."""
    query = query.unnest()
    if isinstance(query, exp.SetOperation):
        yield from _outputs(query.left, width)
        yield from _outputs(query.right, width)
        return
    items = query.expressions
    stars = [index for index, item in enumerate(items) if item.is_star] or [len(items)]
    extra = width - len(items)
    for index, item in enumerate(items):
        first = index + extra if index > stars[-1] else index
        last = index if index < stars[0] else index + extra
        yield item, set(range(first, last + 1))


def _asked_names(query: Any, names: set[str], qualifier: str) -> Iterator[str]:
    """Yield the constants that the query requires the name column to equal."""

    def constants(test: Any) -> list[str]:
        if isinstance(test, exp.Or):
            parts = [constants(each) for each in test.flatten()]
            return [name for each in parts for name in each] if all(parts) else []
        if not (isinstance(test, exp.EQ | exp.In) and _is_column(test.this, names)):
            return []
        if qualifier and test.this.table.lower() not in ("", qualifier):
            return []
        compared = [test.expression] if isinstance(test, exp.EQ) else test.expressions
        return [each.name for each in compared] if all(each.is_string for each in compared) else []

    for test in query.find_all(exp.EQ, exp.In, exp.Or):
        if not test.find_ancestor(exp.Or, exp.Not):
            yield from constants(test)


def _returns_no_text(node: object) -> bool:
    if isinstance(node, exp.Anonymous):
        return node.name.lower().endswith(("_length", "_size"))
    return isinstance(node, _WITHOUT_TEXT)


def _is_column(node: object, names: set[str]) -> bool:
    return isinstance(node, exp.Column) and node.name.lower() in names


def _named(columns: Sequence[str], names: set[str]) -> set[int]:
    return {index for index, column in enumerate(columns) if column.lower() in names}
