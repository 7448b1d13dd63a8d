"""Finds the names in a function's source. PostgreSQL records no dependencies for those."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

_IDENTIFIER: Final = r'"(?:[^"\n]|""){1,63}"|[^\W\d]\w*'
_REFERENCE: Final = re.compile(
    r"(?:\b(insert|merge|update|delete|from|join)\s+(?:(?:into|from|only)\s+)*)?"
    rf"(?:({_IDENTIFIER})\s*\.\s*)?({_IDENTIFIER})(\s*\()?",
    re.IGNORECASE,
)
_STRING_OR_COMMENT: Final = re.compile(r"('[^']*')|--[^\n]*|/\*.*?\*/", re.DOTALL)
_PRIVILEGES: Final = {"insert": "INSERT", "update": "UPDATE", "delete": "DELETE"}


@dataclass(frozen=True)
class Reference:
    """A name in code.

    Attributes:
        schema: Empty if the name is not qualified.
        table_privilege: What the statement needs, if the name stands where a table's name does.
    """

    schema: str
    name: str
    table_privilege: str
    is_call: bool


def references(code: str) -> Iterator[Reference]:
    """Yield every name outside comments. Strings count, because they can be dynamic SQL."""
    for verb, schema, name, bracket in _REFERENCE.findall(_STRING_OR_COMMENT.sub(r"\1 ", code)):
        privilege = _PRIVILEGES.get(verb.lower(), "SELECT") if verb else ""
        yield Reference(_unquoted(schema), _unquoted(name), privilege, bool(bracket))


def identifiers(text: str) -> list[str]:
    """Return the names in a list, such as a search path."""
    return [_unquoted(each) for each in re.findall(_IDENTIFIER, text)]


def derived_table_names(code: str, table: str) -> list[str]:
    """Return the names that a trigger function may build from its table's name, as in `TG_TABLE_NAME || '_log'`."""
    if not re.search("tg_table_name|tg_relname", code, re.IGNORECASE):
        return []
    suffixes = re.findall(r"(?:'|%[Is])(_\w+)", code)
    prefixes = re.findall(r"\b(\w+_)(?:'|%[Is])", code)
    return [table, *(table + suffix for suffix in suffixes), *(prefix + table for prefix in prefixes)]


def _unquoted(identifier: str) -> str:
    if identifier.startswith('"'):
        return identifier[1:-1].replace('""', '"')
    return identifier.lower()
