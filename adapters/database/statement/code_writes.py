"""Lists the writes in the code of a PostgreSQL or SQLite trigger. Limits on tables rely on it, so it never guesses."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment
from adapters.database.tools import Action

_BEFORE_OTHER_UPDATE: Final = ("for", "key", "do")
"""These words make UPDATE a row lock, or a part of an INSERT."""


class UnknownWrites(Exception):
    """A trigger's code does not show what it writes. The message is a predicate, such as `runs EXECUTE`."""


@dataclass(frozen=True)
class CodeWrite:
    """A statement in a trigger's code.

    Attributes:
        table: The schema, which is empty if the code names none, and the name.
        columns: The columns that it may assign, in lower case.
        matched: The columns that its condition requires to equal those of the row that fired the trigger.
        replaces: It has REPLACE, which deletes the rows that conflict with the one it writes.
    """

    table: tuple[str, str]
    actions: Collection[Action]
    columns: frozenset[str]
    matched: frozenset[str] = frozenset()
    replaces: bool = False


def code_writes(code: Fragment) -> Iterator[CodeWrite]:
    """Yield every statement that changes rows, whether or not its branch runs. Raises UnknownWrites."""
    for index in range(len(code)):
        if _starts_write(code, index):
            yield _write(_statement(code[index:]))


def _starts_write(code: Fragment, index: int) -> bool:
    verb = code.at(index)
    previous = code.at(index - 1)
    following = code.at(index + 1)
    if previous in (".", "or"):
        return False
    if verb == "update":
        return previous not in _BEFORE_OTHER_UPDATE and following != "set"
    if verb == "delete":
        return following == "from"
    return verb in ("insert", "replace", "merge") and following in ("into", "or")


def _statement(rest: Fragment) -> Fragment:
    """A statement in a WITH clause ends at its closing parenthesis."""
    for index, token in enumerate(rest.tokens):
        if token.depth < rest.tokens[0].depth or rest.at(index) == ";":
            return rest[:index]
    return rest


def _write(statement: Fragment) -> CodeWrite:
    position = 3 if statement.at(1) == "or" else 1
    verbs = statement[:position].words
    while statement.at(position) in ("into", "from", "only"):
        position += 1
    columns = frozenset(_assigned_columns(statement))
    actions = {action for action in ACTIONS if action in verbs}
    if verbs & {"replace", "merge"}:
        actions = set(ACTIONS)
    elif columns:
        actions.add("update")
    matched = _matched_columns(statement) if actions == {"update"} else ()
    table = _table_name(statement[position:])
    return CodeWrite(table, sorted(actions), columns, frozenset(matched), replaces="replace" in verbs)


def _table_name(text: Fragment) -> tuple[str, str]:
    if not text or text.tokens[0].kind == "symbol" or text.at(1) == text.at(3) == ".":
        raise UnknownWrites("has a statement that Remit cannot read")
    if text.at(1) == "." and len(text) > 2:
        return text.tokens[0].text, text.tokens[2].text
    return "", text.tokens[0].text


def _assigned_columns(statement: Fragment) -> Iterator[str]:
    for index in range(len(statement)):
        if statement.at(index) == "set":
            rest = statement[index + 1 :]
            for assignment in rest[: rest.find("from", "where", "returning")].split():
                yield from (token.text.lower() for token in assignment[: assignment.find("=")].tokens)


def _matched_columns(statement: Fragment) -> Iterator[str]:
    if statement.find("from") < len(statement):  # a join
        return
    for test in conjuncts(statement[statement.find("where") + 1 :]):
        match [token.text for token in test.tokens if token.kind != "string"]:
            case [column, "=" | "==", "new" | "old", ".", field] if column == field:
                yield column.lower()
            case ["new" | "old", ".", field, "=" | "==", column] if column == field:
                yield column.lower()
            case [table, ".", column, "=", "new" | "old", ".", field] if column == field:
                if table not in ("new", "old"):
                    yield column.lower()
