"""Recognizes a test for absent rows, and puts long lists of values into a statement."""

import hashlib
from dataclasses import replace
from typing import Any, Final

from adapters.database.statement.clauses import Assignment, Statement
from adapters.database.statement.text import Fragment, Token

_NOT_A_PLAIN_SEARCH: Final = frozenset(
    {"group", "having", "limit", "offset", "fetch", "left", "right", "full", "except", "table", "with"}
)


def tests_absence(condition: Fragment) -> bool:
    """Whether it is a NOT EXISTS or NOT IN of a plain search, which no deletion can make false."""
    opening = condition.find("(")
    query = condition[opening:].inside()
    if not query or query.at(0) != "select" or "select" in query[1:].words or query.words & _NOT_A_PLAIN_SEARCH:
        return False
    if query[: query.find("from")].calls:  # it may be an aggregate
        return False
    operator = (condition.at(opening - 2), condition.at(opening - 1))
    subject = condition[: opening - 2]
    is_column = len(subject) == 1 or (len(subject) == 3 and subject.at(1) == ".")
    return (operator == ("not", "exists") and not subject) or (operator == ("not", "in") and is_column)


def placeholder(statement: Statement, purpose: str) -> str:
    """Return a name that the statement cannot contain. An agent must not decide where stored values go."""
    return f"remit_{purpose}_{hashlib.sha256(ascii(statement.text.source).encode()).hexdigest()[:32]}"


def spliced(statement: Statement, name: str, sql: str) -> Statement:
    """Replace a placeholder with SQL that counts as one token. Tokenizing 50,000 keys would outlast their batch."""
    marked = next(token for token in statement.text.tokens if token.text == name)
    source = statement.text.source[: marked.start] + sql + statement.text.source[marked.end :]
    shift = len(sql) - len(name)

    def moved(token: Token) -> Token:
        if token == marked:
            return token._replace(end=token.end + shift)
        if token.start > marked.start:
            return token._replace(start=token.start + shift, end=token.end + shift)
        return token

    def with_moved_tokens[Parsed: (Statement, Assignment)](parsed: Parsed) -> Parsed:
        fragments: dict[str, Any] = {
            field: Fragment(source, tuple(map(moved, value.tokens)), value.kind)
            for field, value in vars(parsed).items()
            if isinstance(value, Fragment)
        }
        return replace(parsed, **fragments)

    assignments = tuple(with_moved_tokens(each) for each in statement.assignments)
    return replace(with_moved_tokens(statement), assignments=assignments)
