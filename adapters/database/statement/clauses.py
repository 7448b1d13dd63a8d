"""Divides an INSERT, UPDATE or DELETE into its clauses, and refuses every other statement."""

import re
from collections.abc import Mapping, Set
from dataclasses import dataclass, replace
from typing import Final

from adapters.database.statement.administration import ADMINISTRATION, about_administration
from adapters.database.statement.text import Fragment, tokenize_request
from adapters.database.tools import Action
from remit import ErrorCode, Rejected

ACTIONS: Final[tuple[Action, ...]] = ("insert", "update", "delete")
EMPTY: Final = Fragment("", ())
QUERY_WORDS: Final = ("select", "with", "values", "table", "(")
_AFTER_TABLE: Final = ("set", "where", "using", "default", "overriding", "indexed", "not", "order", "limit")
ADVICE: Final = {
    **dict.fromkeys(("select", "explain", "show"), "Use the query tool to read."),
    "merge": "Write it as INSERT, UPDATE and DELETE statements, or as INSERT ... ON CONFLICT.",
    "replace": "It deletes rows without showing them. Use INSERT ... ON CONFLICT DO UPDATE.",
    "truncate": "Use DELETE.",
    **dict.fromkeys(("begin", "start", "commit", "rollback", "end"), "The statements of a call are one transaction."),
    **ADMINISTRATION,
    **dict.fromkeys(
        ("call", "do"),
        "Remit cannot show beforehand which rows a routine changes. Propose its INSERT, UPDATE and DELETE statements.",
    ),
}
_ONLY_ROWS: Final = "Remit runs only INSERT, UPDATE and DELETE. If those cannot do it, give the SQL to a person."
_LOCK_STRENGTHS: Final = ("update", "no", "share", "key")


class WritingQuery(Rejected):
    """A statement has a WITH query that writes, which only a change in batches can run."""


class OnlyQuery(Rejected):
    """A SELECT was proposed as a write. `calls` has the names of the functions that it calls."""

    def __init__(self, message: str, calls: Set[str]) -> None:
        super().__init__(ErrorCode.UNSUPPORTED_STATEMENT, message)
        self.calls = calls


class Malformed(Rejected):
    """One statement whose clauses cannot be found. The database may have a better message."""

    def __init__(self, clause: str) -> None:
        super().__init__(
            ErrorCode.UNSUPPORTED_STATEMENT, f"Remit cannot preview this form of {clause}. Write it more simply."
        )


@dataclass(frozen=True)
class Assignment:
    """One column of a SET clause.

    Attributes:
        part: The whole target, if it is an element or field of the column.
        position: For `(a, b) = (SELECT ...)`, which of the query's columns this is, and how many it has.
    """

    column: str
    value: Fragment
    part: Fragment = EMPTY
    position: tuple[int, int] | None = None

    @property
    def sql(self) -> str:
        """The value as an expression."""
        if self.position is None:
            return str(self.value)
        index, width = self.position
        names = ", ".join(f"c{each}" for each in range(width))
        return f"(WITH remit_part({names}) AS {self.value} SELECT c{index} FROM remit_part)"  # noqa: S608 (the agent's SQL)


@dataclass(frozen=True)
class OnConflict:
    """An ON CONFLICT clause. It does nothing if it has no assignments."""

    target: Fragment = EMPTY
    assignments: tuple[Assignment, ...] = ()
    where: Fragment = EMPTY


@dataclass(frozen=True)
class Statement:
    """One write.

    Attributes:
        text: The whole statement, without RETURNING and semicolons.
        ctes: Its WITH clause.
        joined: The tables after UPDATE's FROM or DELETE's USING.
        columns: The columns that an INSERT names. None if it has no list.
        source: An INSERT's VALUES or query. Empty for DEFAULT VALUES.
        tables: The whole list of tables, in a grammar that has the changed one among them.
        target: The changed table in that list, with its alias.
        order: The expressions of ORDER BY.
    """

    text: Fragment
    action: Action
    ctes: Fragment
    schema: str
    table: str
    alias: str = ""
    is_only: bool = False
    assignments: tuple[Assignment, ...] = ()
    joined: Fragment = EMPTY
    where: Fragment = EMPTY
    columns: tuple[str, ...] | None = None
    source: Fragment = EMPTY
    conflict: OnConflict | None = None
    tables: Fragment = EMPTY
    target: Fragment = EMPTY
    order: Fragment = EMPTY
    limit: int | None = None

    @property
    def sql(self) -> str:
        """The text that is run, with the agent's leading comments."""
        return self.text.source[: self.text.tokens[-1].end]

    def value_rows(self) -> list[list[Fragment]] | None:
        """Return the expressions of an INSERT's plain VALUES list, or None if it has a query."""
        if not self.source:
            return [[]]
        rows = [row.inside() for row in self.source[1:].split()]
        if self.source.at(0) != "values" or any(row is None for row in rows):
            return None
        return [row.split() for row in rows if row is not None]


def find_write(text: Fragment, advice: Mapping[str, str] = ADVICE) -> tuple[Fragment, Action, int]:
    """Return a write without its semicolons, its verb, and the verb's position. Raises Rejected for anything else."""
    while text.at(len(text) - 1) == ";":
        text = text[:-1]
    if text.at(0) not in advice:  # the body of a routine or a trigger has semicolons too
        _require_one_statement(text)
    start = text.find(*ACTIONS, "merge", "replace", "select") if text.at(0) == "with" else 0
    verb = text.at(start)
    if verb in ACTIONS and text.at(start + 1) == "or" and text.at(start + 2) == "replace":
        verb = "replace"
    if verb not in ACTIONS:
        instead = about_administration(text) or advice.get(verb, _ONLY_ROWS)
        message = f"{verb.upper()[:40] or 'This statement'} is refused. {instead}"
        if verb == "select":
            raise OnlyQuery(message, text.calls)
        raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, message)
    return text, verb, start


def parse(sql: str, kind: str) -> Statement:
    """Raises Rejected unless the text is one INSERT, UPDATE or DELETE in the grammar with FROM and ON CONFLICT."""
    text, verb, start = find_write(tokenize_request(sql, kind))
    text = text[: text.find("returning")]
    rest = text[start + 1 :]
    ignores_conflicts = rest.at(0) == "or" and rest.at(1) == "ignore"
    statement, rest = _parse_target(
        Statement(text, verb, text[:start], "", ""), rest[2:] if rest.at(0) == "or" else rest
    )
    if verb != "insert":
        return _parse_search(statement, rest)
    return _parse_insert(replace(statement, conflict=OnConflict() if ignores_conflicts else None), rest)


def _require_one_statement(text: Fragment) -> None:
    if not text:
        raise Rejected(ErrorCode.INVALID_SQL, "The statement is empty.")
    # The two databases and the tokenizer disagree on whether a carriage return ends a comment.
    if re.search(r"--[^\n]*\r(?!\n|$)", text.source):
        raise Rejected(ErrorCode.INVALID_SQL, "A comment contains a carriage return. End its line with a line feed.")
    for index in range(len(text)):
        if text.at(index) == ";":
            raise Rejected("several_statements", "Give each statement its own entry in `statements`, with its `rows`.")
        is_cte = text.at(index) == "(" and text.at(index - 1) in ("as", "materialized")
        if is_cte and text.at(index + 1) in (*ACTIONS, "merge"):
            advice = "Make it a statement of its own. A later statement can find its rows with a subquery."
            raise WritingQuery(ErrorCode.UNSUPPORTED_STATEMENT, f"A WITH query that writes is refused. {advice}")
        if text.at(index) == "for" and text.at(index + 1) in _LOCK_STRENGTHS:
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT,
                "Drop the locking clause, such as FOR UPDATE SKIP LOCKED. A preview cannot lock rows, "
                "and Remit itself locks the approved rows when it writes them.",
            )


def _parse_target(statement: Statement, rest: Fragment) -> tuple[Statement, Fragment]:
    if statement.action != "update":
        if rest.at(0) != ("into" if statement.action == "insert" else "from"):
            raise Malformed(statement.action.upper())
        rest = rest[1:]
    is_only = rest.at(0) == "only"
    rest = rest[is_only:]
    names = ["", first_name(rest)]
    while rest.at(1) == ".":
        rest = rest[2:]
        names.append(first_name(rest))
    rest = rest[2:] if rest.at(1) == "*" else rest[1:]
    alias = ""
    if rest and rest.tokens[0].is_name and rest.at(0) not in (*_AFTER_TABLE, *QUERY_WORDS):
        rest = rest[rest.at(0) == "as" :]
        alias = first_name(rest)
        rest = rest[1:]
    return replace(statement, schema=names[-2], table=names[-1], alias=alias, is_only=is_only), rest


def first_name(text: Fragment) -> str:
    """Return the name with which the text starts. Raises Malformed."""
    if not text or not text.tokens[0].is_name:
        raise Malformed("table or column name")
    return text.tokens[0].text


def _parse_search(statement: Statement, rest: Fragment) -> Statement:
    if rest.find("order", "limit") < len(rest):
        raise Rejected(
            ErrorCode.UNSUPPORTED_STATEMENT, "Put ORDER BY and LIMIT in a subquery: WHERE id IN (SELECT ...)."
        )
    where = rest.find("where")
    joined = rest[:where].find("from" if statement.action == "update" else "using")
    is_complete = where != len(rest) - 1 and joined != where - 1
    if not is_complete or (rest.at(0) != "set" if statement.action == "update" else joined > 0):
        raise Malformed(statement.action.upper())
    assignments = _parse_assignments(rest[1:joined]) if statement.action == "update" else ()
    return replace(statement, assignments=assignments, joined=rest[joined + 1 : where], where=rest[where + 1 :])


def _parse_assignments(text: Fragment) -> tuple[Assignment, ...]:
    assignments = []
    for item in text.split() or [text]:
        equals = item.find("=")
        value = item[equals + 1 :]
        if not value:
            raise Malformed("SET")
        several = item[:equals].inside()
        targets = [item[:equals]] if several is None else several.split()
        row = None if several is None else value[value.at(0) == "row" :].inside()
        is_query = row is not None and row.at(0) in QUERY_WORDS[:-1]
        values = [value] * len(targets) if is_query else [value] if row is None else row.split()
        if len(values) != len(targets):
            raise Malformed("SET")
        for index, (target, each) in enumerate(zip(targets, values, strict=True)):
            part = target if len(target) > 1 else EMPTY
            assignments.append(Assignment(first_name(target), each, part, (index, len(targets)) if is_query else None))
    return tuple(assignments)


def _parse_insert(statement: Statement, rest: Fragment) -> Statement:
    if rest.at(0) == "(" and rest.at(1) not in QUERY_WORDS:
        end = rest.find(")")
        names = rest[1:end].split()
        if any(len(name) != 1 for name in names):
            raise Malformed("column list")
        statement = replace(statement, columns=tuple(map(first_name, names)))
        rest = rest[end + 1 :]
    if rest.at(0) == "overriding" and rest.at(1) == "system":
        rest = rest[3:]
    conflict = _find_on_conflict(rest)
    source = rest[:conflict]
    if source.at(0) == "default" and len(source) == 2:
        source = EMPTY
    elif source.at(0) not in QUERY_WORDS:
        raise Malformed("INSERT")
    if conflict == len(rest):
        return replace(statement, source=source)
    if statement.conflict is not None:
        raise Malformed("ON CONFLICT")
    return replace(statement, source=source, conflict=_parse_conflict(rest[conflict + 2 :]))


def _find_on_conflict(text: Fragment) -> int:
    index = text.find("on")
    while index < len(text) and not (text.at(index + 1) == "conflict" and text.at(index + 2) in ("(", "on", "do")):
        index = text.find("on", start=index + 1)
    return index


def _parse_conflict(text: Fragment) -> OnConflict:
    action = text.find("do")
    if text.at(action + 1) == "nothing" and action + 2 == len(text):
        return OnConflict(text[:action])
    if text.at(action + 1) != "update" or text.at(action + 2) != "set" or _find_on_conflict(text) < len(text):
        raise Malformed("ON CONFLICT")
    where = text.find("where", start=action)
    return OnConflict(text[:action], _parse_assignments(text[action + 3 : where]), text[where + 1 :])
