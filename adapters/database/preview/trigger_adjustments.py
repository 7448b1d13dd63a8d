"""Reads a trigger's code for the ways in which it may alter or skip the row that fires it.

The result only decides what the page announces. The write rolls back after any difference that was not announced.
"""

from collections.abc import Iterator
from typing import Final

from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.routine_code import Reach, reachable, starts_statement, tokens_of
from adapters.database.statement.text import Fragment
from adapters.database.tools import Action

_WHOLE_ROW: Final = "*"


def settable_columns(dialect: Dialect, table: Table, trigger: Trigger, action: Action) -> set[str]:
    """Return the columns in which a trigger may store another value than the statement gives."""
    if trigger.assigns is not None:
        return {name for name in table.columns if trigger.may_set(name)}
    if trigger.code.startswith("tsvector_update_trigger"):  # its other arguments are columns that it only reads
        return {name for name, column in table.columns.items() if column.base == "tsvector" and trigger.mentions(name)}
    text = tokens_of(trigger.code, dialect.kind)
    if trigger.is_before_row and "begin" not in text.words:  # compiled triggers get their columns as arguments
        return {name for name in table.columns if trigger.mentions(name)}
    names: set[str] = set()
    for index, _ in reachable(text, action):
        if trigger.is_before_row:
            names.update(_assigned_fields(text, index))
        if text.at(index) == "update":
            names.update(_updated_columns(text[index + 1 :], dialect.name(table.name)))
    return {name for name in table.columns if dialect.name(name) in names or _WHOLE_ROW in names}


def updated_elsewhere(dialect: Dialect, table: Table, trigger: Trigger) -> set[str]:
    """Return the columns of this table that a trigger of another table assigns."""
    text = tokens_of(trigger.code, dialect.kind)
    updates = (text[index + 1 :] for index in range(len(text)) if text.at(index) == "update")
    names = {name for rest in updates for name in _updated_columns(rest, dialect.name(table.name))}
    return {name for name in table.columns if dialect.name(name) in names}


def assigned_values(dialect: Dialect, table: Table, trigger: Trigger, column: str) -> Iterator[Fragment]:
    """Yield the expressions that the UPDATEs of a trigger and its functions assign to a column of this table."""
    text = tokens_of(trigger.called_code or trigger.code, dialect.kind)
    if dialect.kind == "postgresql":  # the definition of a function has its body as a string
        bodies = (tokens_of(token.text, dialect.kind) for token in text.tokens if token.kind == "string")
        texts = [tokens_of(trigger.code, dialect.kind), *bodies]
    else:
        texts = [text]
    for code in texts:
        for index in (index for index in range(len(code)) if code.at(index) == "update"):
            for target, value in _assignments(code[index + 1 :], dialect.name(table.name)):
                if dialect.name(column) in target.names:
                    yield value


def certain_assignment(dialect: Dialect, trigger: Trigger, action: Action, column: str) -> Fragment | None:
    """Return the expression that a trigger always assigns to a column, if it assigns no other."""
    text = tokens_of(trigger.code, dialect.kind)
    places = [
        (index, reach)
        for index, reach in reachable(text, action)
        if not {column, _WHOLE_ROW}.isdisjoint(_assigned_fields(text, index))
    ]
    if trigger.is_conditional or len(places) != 1:
        return None
    index, reach = places[0]
    if reach is not Reach.ALWAYS or text.at(index) != "new" or text.at(index + 3) not in (":=", "="):
        return None
    value = text[index + 4 :]
    return value[: value.find(";")]


def _assigned_fields(text: Fragment, index: int) -> Iterator[str]:
    """Yield the fields of NEW that a PL/pgSQL statement at this position assigns."""
    word = text.at(index)
    if word == "new" and starts_statement(text, index):
        yield _field(text[index:])
    elif word == "into":
        targets = text[index + 1 + (text.at(index + 1) == "strict") :]
        yield from (_field(each) for each in targets[: targets.find("from", ";")].split() if each.at(0) == "new")
    elif word == "return" and text.at(index + 1) not in ("new", "old", "null", "coalesce", "case"):
        yield _WHOLE_ROW


def _field(target: Fragment) -> str:
    return target.tokens[2].text if target.at(1) == "." and len(target) > 2 else _WHOLE_ROW


def _updated_columns(rest: Fragment, table: str) -> Iterator[str]:
    """Yield the columns that an UPDATE of this table assigns. That is how a SQLite trigger adjusts a row."""
    for target, _ in _assignments(rest, table):
        yield from target.names


def _assignments(rest: Fragment, table: str) -> Iterator[tuple[Fragment, Fragment]]:
    """Yield the two sides of each assignment, given what follows the word UPDATE, if it updates this table."""
    statement = rest[: rest.find("where", ";")]
    start = statement.find("set")
    if table in statement[:start].names:
        for assignment in statement[start + 1 :].split():
            sign = assignment.find("=")
            yield assignment[:sign], assignment[sign + 1 :]


def skips_row(dialect: Dialect, trigger: Trigger, action: Action) -> Reach:
    """Return whether a trigger keeps the database from changing the row, without an error."""
    text = tokens_of(trigger.code, dialect.kind)
    unchanged = {"insert": "old", "update": "old", "delete": "new"}[action]
    found = [Reach.NEVER]
    for index, reach in reachable(text, action):
        words = (text.at(index), text.at(index + 1), text.at(index + 2))
        if trigger.is_before_row and words in (("return", "null", ";"), ("return", unchanged, ";")):
            found.append(min(reach, Reach.MAYBE) if trigger.is_conditional else reach)
        elif words == ("raise", "(", "ignore"):
            found.append(Reach.MAYBE)
    return max(found)
