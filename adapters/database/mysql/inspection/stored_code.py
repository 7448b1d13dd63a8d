"""Reads the code of triggers, routines and views for the objects that it uses.

MySQL's catalog drops the escapes in a trigger's strings, so the code cannot be split into tokens. Names in strings and
comments therefore count too. Code that a trigger runs cannot build SQL as text, so no name is hidden that way.
"""

import re
from typing import Final

from adapters.database.rows.catalog import Name, Table
from adapters.database.tools import Action

_NAME: Final = r"""(?:`[^`]+`|"[^"]+"|[\w$]++)"""
_QUALIFIED: Final = rf"(?:({_NAME})\s*\.\s*)?({_NAME})"
_SPACE: Final = r"(?>\s|/\*.*?\*/|(?:--|\#)[^\n]*\n)*+"
_MODIFIERS: Final = rf"(?>(?:low_priority|high_priority|delayed|quick|ignore|into|from)\b{_SPACE})*+"
_FLAGS: Final = re.I | re.S
_INSERT: Final = re.compile(rf"\b(?:insert|replace)\b(?={_SPACE}{_MODIFIERS}{_QUALIFIED})", _FLAGS)
_SEARCH: Final = re.compile(
    rf"(?<!key )\b(?:update\b(?={_SPACE}([^;]*?)\bset\b)|delete\b(?={_SPACE}(.*?)(?:\bwhere\b|;|$)))", _FLAGS
)
_TABLE: Final = re.compile(
    rf"(?:^|,|\b(?:from|using|(?:straight_)?join)\b){_SPACE}{_MODIFIERS}[(\s]*{_QUALIFIED}", _FLAGS
)
_CALL: Final = re.compile(rf"\bcall\b{_SPACE}{_QUALIFIED}(?={_SPACE}(?:[(;]|$))", _FLAGS)
_FUNCTION: Final = re.compile(rf"(?<![\w$])(?={_QUALIFIED}\s*\()")
_ASSIGNED: Final = re.compile(rf"(?:\bset\b|,){_SPACE}[`\"]?new[`\"]?\s*\.\s*({_NAME})\s*:?=", _FLAGS)
_FIELD: Final = re.compile(rf"\bnew[`\"]?\s*\.\s*({_NAME})", _FLAGS)
_SET_COLUMN: Final = re.compile(rf"(?:\b(?:set|update)\b|,){_SPACE}(?:{_NAME}\s*\.\s*)*({_NAME}){_SPACE}:?=", _FLAGS)
_REPLACE: Final = re.compile(rf"\breplace\b(?={_SPACE}{_MODIFIERS}{_QUALIFIED})", _FLAGS)
_VERBS: Final[dict[Action, re.Pattern[str]]] = {
    "insert": re.compile(r"\b(insert|replace)\b(?!\s*[('])", re.I),
    "update": re.compile(r"\b(update\b(?!')|replace\b(?!\s*[(']))", re.I),
    "delete": re.compile(r"\b(delete|replace)\b(?!\s*[('])", re.I),
}


def assigned_columns(code: str) -> frozenset[str]:
    """Return the names that may be columns which the code assigns in any table, in lower case."""
    return frozenset(name.strip('`"').lower() for name in _SET_COLUMN.findall(code))


def assigned_fields(code: str) -> frozenset[str]:
    """Return the fields of NEW that a trigger can set, in lower case. A procedure can set its arguments."""
    names = _ASSIGNED.findall(code)
    for call in _CALL.finditer(code):
        names += _FIELD.findall(code[call.end() :].partition(";")[0])
    return frozenset(name.strip('`"').lower() for name in names)


def written_tables(code: str, schema: str) -> set[Name]:
    """Return the names that may be tables which the code changes. All the tables of a join count."""
    found = _names(_INSERT, code, schema)
    for updated, deleted in _SEARCH.findall(code):
        found |= listed_tables(updated or deleted, schema)
    return found


def write_actions(code: str, table: Table) -> list[Action]:
    """Return the verbs of the statements that write a table, or all of the code's if a string hides their end."""

    def writes(text: str) -> bool:
        return any(name.lower() == table.name.lower() for _, name in written_tables(text, table.schema))

    if not writes(code):
        return []
    statements = ";".join(filter(writes, code.split(";"))) or code
    return [action for action, verb in _VERBS.items() if verb.search(statements)]


def replaces_rows_of(code: str, table: Table) -> bool:
    """Whether the code has a REPLACE for this table."""
    return any(name.lower() == table.name.lower() for _, name in _names(_REPLACE, code, table.schema))


def listed_tables(code: str, schema: str) -> set[Name]:
    """Return the names that may be tables in a query or in a list of tables."""
    return _names(_TABLE, code, schema)


def called_procedures(code: str, schema: str) -> set[Name]:
    """Return the names after CALL."""
    return _names(_CALL, code, schema)


def called_functions(code: str, schema: str) -> set[Name]:
    """Return the names before a parenthesis."""
    return _names(_FUNCTION, code, schema)


def _names(pattern: re.Pattern[str], code: str, schema: str) -> set[Name]:
    found = {(qualifier.strip('`"') or schema, name.strip('`"')) for qualifier, name in pattern.findall(code)}
    return {name for name in found if name[0].lower() not in ("new", "old")}
