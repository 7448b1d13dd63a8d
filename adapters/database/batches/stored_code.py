"""Reads the code of views, functions and triggers for the names that it uses. A name in a string counts too."""

import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.text import fold
from adapters.database.tools import Action

_FLAGS: Final = re.I | re.S
_QUOTES: Final = "\"`[]'"
_NAME: Final = r"""(?:"[^"]+"|`[^`]+`|\[[^\]]+\]|'\w+'|[\w$]++)"""
_QUALIFIED: Final = rf"(?:{_NAME}\s*\.\s*)?{_NAME}"
_STRING_OR_COMMENT: Final = re.compile(r"""('[^']*'|"[^"]*")|--[^\n]*|/\*.*?\*/""", _FLAGS)
_WRITE: Final = re.compile(
    r"\b(?P<verb>(?:insert|replace|merge)\s+into|insert\s+or\s+\w+\s+into|update(?:\s+or\s+\w+)?|delete\s+from"
    r"|truncate(?:\s+table)?|refresh\s+materialized\s+view(?:\s+concurrently)?)\b"
    rf"(?=\s*(?:only\s+)?(?P<tables>{_QUALIFIED}(?:\s*,\s*{_QUALIFIED})*)(?P<rest>(?:'[^']*'|[^;])*))",
    _FLAGS,
)
_ASSIGNED: Final = re.compile(rf"(?:\bset\b|,)\s*({_QUALIFIED}|\([^()]*\))\s*[=\[]", _FLAGS)
_BUILDS_SQL: Final = re.compile(r"\b(?:execute|spi_exec\w*|dblink\w*|query_to_xml\w*)\b", _FLAGS)


class StoredWrite(NamedTuple):
    """A statement in stored code. `tables` is the text that names what it changes, and `rest` follows that."""

    actions: Collection[Action]
    tables: str
    rest: str


def names_in(code: str) -> set[str]:
    """Return every word and quoted name in lower case, and also with only its ASCII letters lowered."""
    found = [*re.findall(_NAME, code), *re.findall(r"\w+", code)]
    return {lower(name.strip(_QUOTES)) for name in found for lower in (str.lower, fold)}


def may_name(code: str, schema: str, table: str) -> bool:
    """Whether the code has a table's name by itself, or after this schema."""
    pattern = rf'(?:({_NAME})\s*\.\s*)?"?(?<!\w){re.escape(table)}(?!\w)'
    return any(each.strip(_QUOTES).lower() in ("", schema.lower()) for each in re.findall(pattern, code, _FLAGS))


def calls_in(code: str) -> set[str]:
    """Return the operators, and the names that can be calls. PostgreSQL reads `row.name` as `name(row)`."""
    code = without_comments(code)
    names = [*re.findall(rf"({_NAME})\s*\(", code), *re.findall(rf"\.\s*({_NAME})", code)]
    return names_in(" ".join(names)) | set(re.findall(r"[-+*/<>=~!@#%^&|?]+", code))


def assigned_in(code: str) -> set[str]:
    """Return the names that SET clauses assign, in lower case."""
    return names_in(" ".join(_ASSIGNED.findall(without_comments(code))))


def without_comments(code: str) -> str:
    """Replace each comment with a space."""
    return _STRING_OR_COMMENT.sub(lambda found: found[1] or " ", code)


def builds_sql(code: str) -> bool:
    """Whether the code runs SQL that it builds as text, and so can use any table."""
    return _BUILDS_SQL.search(without_comments(code)) is not None


def writes_in(code: str) -> Iterator[StoredWrite]:
    """Yield the statements that may change rows."""
    for found in _WRITE.finditer(without_comments(code)):
        verb = found["verb"].lower().split()
        actions = [each for each in ACTIONS if each in verb]
        if not actions or "replace" in verb:
            actions = list(ACTIONS)
        elif "insert" in verb and "conflict" in names_in(found["rest"]):
            actions.append("update")
        yield StoredWrite(actions, found["tables"], found["rest"])


def is_for_own_row(write: StoredWrite, key: Collection[str]) -> bool:
    """Whether a trigger's statement on its own table ends with a condition that finds only the row that fired it."""
    text = re.sub(r'["`\[\]]', "", write.rest)
    for columns in (key, ["rowid"]):
        tests = r"\s+and\s+".join(rf"{name}\s*=\s*(?:new|old)\.{name}" for name in map(re.escape, columns))
        if re.search(rf"\bwhere\s+{tests}\s*$", text, _FLAGS):
            return True
    return False
