"""Finds where a statement reads a value that is known only at the write, without naming a column that has one."""

from collections.abc import Iterator
from functools import cached_property
from typing import Final

from adapters.database.preview.screening import Screened
from adapters.database.preview.trigger_adjustments import settable_columns, updated_elsewhere
from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.text import Fragment

_BEFORE_RELATIONS: Final = ("from", "join", "using", "update", "into", "table")
_CLAUSES: Final = ("select", "where", "set", "group", "order", "having", "limit", "values", "window", "returning")
_SET_OPERATIONS: Final = frozenset({"union", "except", "intersect"})
_JOIN_WORDS: Final = ("on", "left", "right", "full", "inner", "cross", "natural", "straight_join")
_NOT_AN_ALIAS: Final = frozenset(
    {*_BEFORE_RELATIONS, *_CLAUSES, *_SET_OPERATIONS, *_JOIN_WORDS, "offset", "fetch", "default", "overriding"}
)
_ROW_FUNCTIONS: Final = ("to_json", "to_jsonb", "row_to_json", "hstore")
"""PostgreSQL also calls these as `alias.function`."""
_AGGREGATES: Final = frozenset({"count", "sum", "avg", "min", "max", "total", "group_concat", "bool_and", "bool_or"})


class IndirectReads:
    """A preview's query has NULL in the place of each unknown value, so whatever it computes from one is wrong."""

    def __init__(self, source: RowSource, screened: Screened, text: Fragment) -> None:
        self._overlay = source.overlay
        self._text = text
        self._is_active = source.overlay.follows_indirect_reads and not source.evaluates
        name = source.dialect.name
        self._columns = {name(each) for table in screened.mentioned.values() for each in table.columns}
        self._adjusted: set[str] = set()
        self._unknown: set[str] = set()
        tables = set()
        for table in set(screened.mentioned.values()):
            adjusted = set(_adjusted_columns(source, table))
            unknown = source.overlay.unknown_columns(table.root)
            self._adjusted |= set(map(name, adjusted - unknown - set(table.key)))
            self._unknown |= set(map(name, unknown - set(table.key)))
            if adjusted or unknown:
                tables.add(name(table.name))
        self._rows = _row_names(text, tables) if tables else set()
        # The query's own versions of these two rows have other columns than the real ones.
        statement = screened.statement
        if source.overlay.covers(screened.table) and (statement.action != "insert" or statement.conflict):
            self._rows.add(statement.alias or name(screened.table.name))
        if statement.conflict:
            self._rows.add("excluded")
        self._reads_unknown_rows = bool(tables)

    def in_value(self, part: Fragment) -> bool:
        """Whether an expression reads a whole row with such a value, or a column that a trigger has set."""
        return self._note(bool(part.names & self._adjusted) or self._reads_whole_row(part))

    def in_source(self, part: Fragment) -> bool:
        """Whether a WITH or FROM clause gives such a value another name."""
        if not (part and self._rows):
            return False
        renames = "select" in part.words or any(
            self._text.at(index + 1) == "(" for index in relation_positions(self._text) if self._is_in(part, index)
        )
        names = self._unknown | self._adjusted
        return self._note((renames and bool(part.names & names)) or self._reads_whole_row(part))

    def in_choice(self, value: Fragment, clauses: Fragment) -> bool:
        """Whether such a value decides which rows a query sums up or picks, although their number stays the same."""
        is_summed_up = any(name in _AGGREGATES or name.endswith("_agg") for name in value.calls)
        is_picked = not value.is_constant and bool(clauses.words & {"limit", "fetch"})
        is_decided = bool(clauses.names & (self._unknown | self._adjusted)) or self._reads_whole_row(clauses)
        return self._note((is_summed_up or is_picked) and is_decided)

    def _note(self, is_read: bool) -> bool:
        is_read &= self._is_active
        self._overlay.indirect_reads += is_read
        return is_read

    def _is_in(self, part: Fragment, index: int) -> bool:
        return bool(part) and part.tokens[0].start <= self._text.tokens[index].start <= part.tokens[-1].start

    def _reads_whole_row(self, part: Fragment) -> bool:
        if not (self._rows and part):
            return False
        if part.source != self._text.source:
            return any(True for _ in self._whole_rows(part))
        return any(self._is_in(part, index) for index in self._whole_row_positions)

    @cached_property
    def _whole_row_positions(self) -> list[int]:
        return list(self._whole_rows(self._text))

    def _whole_rows(self, text: Fragment) -> Iterator[int]:
        """Yield the positions at which all the columns of a row are used as one value, or by their order."""
        relations = {index: _alias(text, index) for index in relation_positions(text)}
        declared = {*relations, *relations.values(), *_query_names(text)}
        clauses = _clauses(text)
        if self._reads_unknown_rows and text.words & _SET_OPERATIONS:
            yield from _stars(text)
        for index, token in enumerate(text.tokens):
            if not (token.is_name and token.text in self._rows):
                continue
            if index in declared:
                is_read = text.at(index + 1) == "(" and clauses[index] != "into" and index not in relations
            elif text.at(index + 1) == ".":
                field = text.at(index + 2)
                is_list_item = clauses[index] == "select"
                is_read = (field == "*" and not is_list_item) or (
                    field in _ROW_FUNCTIONS and field not in self._columns
                )
            else:
                is_value = text.at(index - 1) not in (".", "as", "::") and text.at(index + 1) != "("
                is_read = is_value and token.text not in self._columns
            if is_read:
                yield index


def _adjusted_columns(source: RowSource, table: Table) -> Iterator[str]:
    """Yield the columns in which the triggers of earlier statements may have stored other values."""
    for trigger, own in source.overlay.triggers.items():
        if own.root != table.root:
            yield from updated_elsewhere(source.dialect, table, trigger)
        elif source.overlay.covers(table):
            for action in (each for each in ACTIONS if each in trigger.actions):
                yield from settable_columns(source.dialect, table, trigger, action)


def _row_names(text: Fragment, tables: set[str]) -> set[str]:
    """Return the names of these tables' rows: their own, their aliases, and those of queries that select `*`."""
    names = set(tables)
    passes_rows_on = any(True for _ in _stars(text)) or "table" in text.words
    if passes_rows_on:
        names |= {text.tokens[index].text for index in _query_names(text)}
    for index in relation_positions(text):
        is_named = text.tokens[index].text in names if text.tokens[index].is_name else passes_rows_on
        if is_named and (alias := _alias(text, index)) is not None:
            names.add(text.tokens[alias].text)
    return names


def _clauses(text: Fragment) -> list[str]:
    """Return, for each token, the keyword that starts its clause. It is empty inside an expression's brackets."""
    current: dict[int, str] = {}
    clauses = []
    for index, token in enumerate(text.tokens):
        word = text.at(index)
        is_keyword = text.at(index - 1) != "." and (text.at(index - 1), word) != ("distinct", "from")
        if is_keyword and word in (*_BEFORE_RELATIONS, *_CLAUSES):
            current[token.depth] = word
        clauses.append(current.get(token.depth, ""))
        if word in ("(", "["):
            is_join = clauses[-1] in ("from", "join") and text.at(index - 1) in ("from", "join", ",", "(")
            current[token.depth + 1] = "from" if is_join else ""
    return clauses


def relation_positions(text: Fragment) -> Iterator[int]:
    """Yield the position of each table's or function's name in a FROM list, or of a subquery's opening bracket."""
    for index, clause in enumerate(_clauses(text)):
        before = index - 1 - (text.at(index - 1) in ("only", "lateral"))
        starts_item = text.at(before) in (clause, ",", "(") and text.at(index) not in ("only", "lateral", clause)
        if clause in _BEFORE_RELATIONS and starts_item:
            yield index + 2 if text.at(index + 1) == "." and index + 2 < len(text) else index


def _alias(text: Fragment, relation: int) -> int | None:
    """Return the position of a relation's alias."""
    index = relation + 1
    if text.at(relation) == "(":
        index += text[relation:].find(")")
    index += text.at(index) == "as"
    is_alias = index < len(text) and text.tokens[index].is_name and text.at(index) not in _NOT_AN_ALIAS
    return index if is_alias else None


def _query_names(text: Fragment) -> Iterator[int]:
    """Yield the positions at which WITH clauses define names."""
    if "with" not in text.words:
        return
    for index, token in enumerate(text.tokens):
        if token.is_name and text.at(index - 1) in ("with", "recursive", ","):
            after = index + 1
            if text.at(after) == "(":
                after += text[after:].find(")") + 1
            if text.at(after) == "as" and text.at(after + 1) in ("(", "materialized", "not"):
                yield index


def _stars(text: Fragment) -> Iterator[int]:
    """Yield the positions of each `*` that selects all columns, except in EXISTS."""
    for index in range(len(text)):
        is_star = text.at(index) == "*" and text.at(index - 1) in ("select", "distinct", "all", ",", ".")
        if is_star and text.at(index - 3) != "exists":
            yield index
