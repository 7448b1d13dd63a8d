"""Divides MySQL's INSERT, UPDATE and DELETE into their clauses, and refuses what cannot be previewed."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from adapters.database.mysql.text import normalized
from adapters.database.statement.clauses import (
    ADVICE,
    QUERY_WORDS,
    Assignment,
    Malformed,
    OnConflict,
    Statement,
    find_write,
    first_name,
)
from adapters.database.statement.text import Fragment, tokenize, tokenize_request
from remit import ErrorCode, Rejected

_UPSERT: Final = "INSERT ... ON DUPLICATE KEY UPDATE"
_NO_VARIABLES: Final = "Use a subquery or LAST_INSERT_ID() instead of a variable."
_ONE_TABLE: Final = "A statement can change only one table. Write one for each table, in the same call."
_ADVICE: Final = ADVICE | {
    "merge": f"Write it as INSERT, UPDATE and DELETE statements, or as {_UPSERT}.",
    "replace": f"It deletes rows without showing them. Use {_UPSERT}.",
    "set": _NO_VARIABLES,
}
_MODIFIERS: Final = ("low_priority", "high_priority", "delayed", "quick")
_JOINS: Final = (",", "join", "straight_join")
_NOT_ALIASES: Final = (*_JOINS, "inner", "cross", "left", "right", "natural", "on", "using", "use", "force", "ignore")
_NO_LIMIT: Final = 2**63 - 1


class Reference(NamedTuple):
    """A table in a statement. `text` ends with its alias, or else with its name."""

    schema: str
    table: str
    alias: str
    text: Fragment


class UnqualifiedColumn(Rejected):
    """An UPDATE with a join, of which only the catalog can tell the changed table."""

    def __init__(self, text: Fragment, column: Fragment, tables: Sequence[Reference]) -> None:
        super().__init__(ErrorCode.INVALID_SQL, f"Put the name or alias of its table before {column} in SET.")
        self.text = text
        self.column = column
        self.tables = tables


def parse(sql: str) -> Statement:
    """Raises Rejected unless the text is one INSERT, UPDATE or DELETE that changes one table."""
    text, verb, start = find_write(tokenize_request(normalized(sql), "mysql"), _ADVICE)
    text = text[: text.find("returning")]
    _require_no_session_state(text)
    rest = text[start + 1 :]
    while rest.at(0) in _MODIFIERS:
        rest = rest[1:]
    if rest.at(0) == "ignore":
        raise _unsupported(
            "IGNORE is refused, because it cuts values and skips rows without an error. "
            f"Use WHERE NOT EXISTS, or {_UPSERT}."
        )
    statement = Statement(text, verb, text[:start], "", "")
    if verb == "insert":
        return _parse_insert(statement, rest[rest.at(0) == "into" :])
    statement, rest = _parse_selection(statement, rest)
    if verb == "update":
        return _parse_update(statement, rest)
    return _parse_delete(statement, rest)


def _tokens(sql: str) -> Fragment:
    return tokenize(sql, "mysql")


def _unsupported(message: str) -> Rejected:
    return Rejected(ErrorCode.UNSUPPORTED_STATEMENT, message)


def _require_no_session_state(text: Fragment) -> None:
    for index in range(len(text)):
        words = (text.at(index), text.at(index + 1), text.at(index + 2))
        if words[0].startswith("@"):
            raise _unsupported(f"Variables are refused. {_NO_VARIABLES}")
        if words[:2] == ("last_insert_id", "(") and words[2] != ")":
            raise _unsupported("LAST_INSERT_ID with an argument is refused. Find the row with a subquery.")
        if words == ("lock", "in", "share"):
            raise _unsupported("Drop LOCK IN SHARE MODE. Remit itself locks the approved rows when it writes them.")
        if words[1:] == ("value", "for"):
            raise _unsupported("A preview cannot use a sequence. Leave the column to its default.")


def _parse_selection(statement: Statement, rest: Fragment) -> tuple[Statement, Fragment]:
    """Take WHERE, ORDER BY and LIMIT from the end."""
    clauses = {}
    for word in ("limit", "order", "where"):
        position = rest.find(word)
        if position == len(rest) - 1:
            raise Malformed(word.upper())
        clauses[word] = rest[position + 1 :]
        rest = rest[:position]
    if limit := str(clauses["limit"]):
        if not limit.isdecimal() or len(limit) > len(str(2**64)):
            raise Malformed("LIMIT")
        statement = replace(statement, limit=int(limit))
    return replace(statement, where=clauses["where"], order=clauses["order"]), rest


def _table_name(text: Fragment) -> Reference:
    if text.at(1) == ".":
        return Reference(first_name(text), first_name(text[2:]), "", text[:3])
    return Reference("", first_name(text), "", text[:1])


def _references(tables: Fragment) -> list[Reference]:
    """Return the named tables of a join, without those in parentheses."""
    found = []
    while tables:
        end = tables.find(*_JOINS)
        if tables.tokens[0].is_name:
            found.append(_reference(tables[:end]))
        tables = tables[end + 1 :]
    return found


def _reference(text: Fragment) -> Reference:
    named = _table_name(text)
    end = len(named.text)
    if text.at(end) in ("partition", "for"):
        raise _unsupported(f"Select the rows with WHERE instead of {text.at(end).upper()}.")
    end += text.at(end) == "as"
    if end < len(text) and text.tokens[end].is_name and text.at(end) not in _NOT_ALIASES:
        return named._replace(alias=text.tokens[end].text, text=text[: end + 1])
    return named


def _is_join(tables: Fragment) -> bool:
    return tables.find(*_JOINS) < len(tables)


def _with_target(statement: Statement, tables: Fragment, names: set[str]) -> Statement:
    """Find the changed table, which has one of these names or is the only one."""
    if len(names) > 1:
        raise _unsupported(_ONE_TABLE)
    found = [each for each in _references(tables) if not names or (each.alias or each.table) in names]
    if len(found) != 1:
        raise Malformed(statement.action.upper())
    if _is_join(tables):
        if statement.order or statement.limit is not None:
            raise _unsupported("With a join, put ORDER BY and LIMIT in a subquery.")
        statement = replace(statement, joined=tables)
    schema, table, alias, target = found[0]
    return replace(statement, schema=schema, table=table, alias=alias, tables=tables, target=target)


def _pairs(text: Fragment) -> list[tuple[Fragment, Fragment]]:
    """Return each column of a SET clause, with its qualifiers, and its value."""
    pairs = []
    for item in text.split() or [text]:
        equals = item.find("=", ":=")
        is_column = equals % 2 == 1 and all(item.at(index) == "." for index in range(1, equals, 2))
        if not is_column or not item[equals + 1 :]:
            raise Malformed("SET")
        pairs.append((item[:equals], item[equals + 1 :]))
    return pairs


def _assignments(text: Fragment) -> tuple[Assignment, ...]:
    return tuple(Assignment(first_name(column[-1:]), value) for column, value in _pairs(text))


def _parse_update(statement: Statement, rest: Fragment) -> Statement:
    position = rest.find("set")
    tables, clause = rest[:position], rest[position + 1 :]
    columns = [column for column, _ in _pairs(clause)]
    names = {first_name(column[-3:]) for column in columns if len(column) > 1}
    if not names and _is_join(tables):
        raise UnqualifiedColumn(statement.text, columns[0], _references(tables))
    return _with_target(replace(statement, assignments=_assignments(clause)), tables, names)


def _parse_delete(statement: Statement, rest: Fragment) -> Statement:
    if rest.at(0) == "from":
        rest = rest[1:]
        position = rest.find("using")
        if position == len(rest):
            return _with_target(statement, rest, set())
    else:
        position = rest.find("from")
    names = set()
    for item in rest[:position].split():
        name = item[:-2] if item.at(len(item) - 1) == "*" else item
        names.add(_table_name(name).table)
    return _with_target(statement, rest[position + 1 :], names)


def _parse_insert(statement: Statement, rest: Fragment) -> Statement:
    target = _table_name(rest)
    statement = replace(statement, schema=target.schema, table=target.table)
    rest = rest[len(target.text) :]
    if rest.at(0) == "(" and rest.at(1) not in QUERY_WORDS:
        end = rest.find(")")
        statement = replace(statement, columns=tuple(first_name(name[-1:]) for name in rest[1:end].split()) or None)
        rest = rest[end + 1 :]
    end = rest.find("on")
    while end < len(rest) and (rest.at(end + 1), rest.at(end + 2)) != ("duplicate", "key"):
        end = rest.find("on", start=end + 1)
    source = rest[:end]
    alias = ""
    if source.at(0) in ("values", "value", "set") and (position := source.find("as")) < len(source):
        if position != len(source) - 2:
            raise _unsupported("Give the new row an alias without a column list, or use VALUES(column).")
        alias = first_name(source[-1:])
        source = source[:position]
    if end < len(rest):
        assignments = (replace(each, value=_with_excluded(each.value, alias)) for each in _assignments(rest[end + 4 :]))
        statement = replace(statement, conflict=OnConflict(assignments=tuple(assignments)))
    return _with_source(statement, source)


def _with_source(statement: Statement, source: Fragment) -> Statement:
    """Give an INSERT a plain VALUES list, or a query that keeps its order as a subquery."""
    if source.at(0) == "with" and (start := source.find("select")) < len(source):
        statement = replace(statement, ctes=source[:start])
        source = source[start:]
    if source.at(0) == "set":
        assignments = _assignments(source[1:])
        statement = replace(statement, columns=tuple(each.column for each in assignments))
        source = _tokens(f"VALUES ({', '.join(each.sql for each in assignments)})")
    elif source.at(0) == "value" or (source.at(0), source.at(1)) == ("values", "row"):
        source = _tokens("VALUES " + ", ".join(str(row[row.at(0) == "row" :]) for row in source[1:].split()))
    elif source.at(0) not in QUERY_WORDS:
        raise Malformed("INSERT")
    elif source.find("order") < source.find("limit", "fetch") == len(source):
        source = _tokens(f"{source} LIMIT {_NO_LIMIT}")
    return replace(statement, source=source)


def _with_excluded(value: Fragment, alias: str) -> Fragment:
    """Write the proposed row's `VALUES(x)` and `alias.x` as `excluded.x`."""
    parts = []
    for index, token in enumerate(value.tokens):
        if value.at(index) in ("values", "value") and (value.at(index + 1), value.at(index + 3)) == ("(", ")"):
            parts.append((value[index : index + 4], f"excluded.{value[index + 2 : index + 3]} "))
        elif token.is_name and token.text == alias and value.at(index + 1) == ".":
            parts.append((value[index : index + 1], "excluded"))
    return _tokens(value.substituting(parts))
