"""Reads a trigger's function and those that it calls, and refuses code whose writes cannot be listed."""

import re
from collections.abc import Collection
from itertools import pairwise
from typing import Final

from adapters.database.rows.catalog import Trigger
from adapters.database.statement.code_writes import UnknownWrites
from adapters.database.statement.routine_code import starts_statement, tokens_of
from adapters.database.statement.text import Fragment

_HEADER: Final = re.compile(
    r"CREATE OR REPLACE (?:FUNCTION|PROCEDURE) [^(\n]*\.(?P<name>[^(\n]+)\(.*\n(?: RETURNS .*\n)?"
    r" LANGUAGE (?P<language>\S+)\n(?P<options>(?: .*\n)*)"
)
"""The start of a result of `pg_get_functiondef`."""
_BODY_QUOTE: Final = re.compile(r"\$(?:function|procedure)x*\$")
_SEARCH_PATH: Final = re.compile(r"search_path(?:=| TO )(.*)")
_COMPILED: Final = ("c", "internal")
_READABLE: Final = ("plpgsql", "sql")
_SETS_OWN_ROW: Final = re.compile(
    r"tsvector_update_trigger|suppress_redundant_updates|insert_username |autoinc |\S+ := now\(\)"
)
_OTHER_STATEMENTS: Final = frozenset(
    {"alter", "copy", "create", "do", "drop", "grant", "import", "reassign", "refresh", "revoke", "set", "truncate"}
)
_KEYWORDS: Final = frozenset({"values", "as", "and", "or", "in", "if", "then", "else", "select", "where"})
_OPAQUE_BUILT_INS: Final = re.compile(r"lo_\w+|lowrite|\w+_to_xml\w*|ts_stat|ts_rewrite|set_config")


def readable_code(trigger: Trigger, harmless: Collection[str]) -> Fragment:
    """Return all the SQL that a trigger runs. Raises UnknownWrites.

    `harmless` names the compiled functions that are volatile but change no table.
    """
    if trigger.language in _COMPILED and _SETS_OWN_ROW.match(trigger.code):
        return Fragment("", ())
    if trigger.kind == "rule":
        raise UnknownWrites("rewrites the statement")
    if trigger.language not in _READABLE:
        raise UnknownWrites(f"is written in the language {trigger.language}")
    for header in _HEADER.finditer(trigger.called_code):
        is_pure = header["name"] in harmless or header["options"].startswith((" IMMUTABLE", " STABLE"))
        if header["language"] not in _READABLE and not (header["language"] in _COMPILED and is_pure):
            raise UnknownWrites(f"calls {header['name']}, whose code Remit cannot read")
    bodies = _BODY_QUOTE.sub("\n;", _HEADER.sub("\n;", trigger.called_code))
    code = tokens_of(bodies, "postgresql")
    if not code:
        raise UnknownWrites("has code that Remit cannot read")
    _require_plain_statements(code)
    return code


def _require_plain_statements(code: Fragment) -> None:
    if "execute" in code.words:
        raise UnknownWrites("runs SQL that it builds as text")
    for index in range(len(code)):
        if code.at(index) in _OTHER_STATEMENTS and starts_statement(code, index):
            raise UnknownWrites(f"runs {code.at(index).upper()}")
    for token, following in pairwise(code.tokens):
        if not token.is_name or following.text != "(" or token.text in _KEYWORDS:
            continue
        # The catalog finds a called function only by a plain name, with no comment before its parenthesis.
        is_followed = re.fullmatch(r'[\w\s]+|"\w+"\s*', code.source[token.start : following.start])
        if _OPAQUE_BUILT_INS.fullmatch(token.text) or not is_followed:
            raise UnknownWrites(f"calls {token.text}, which Remit cannot follow")


def searched_schemas(trigger: Trigger) -> list[str]:
    """Return the schemas in which its functions look for a table. An empty name stands for the session's path."""
    paths = _SEARCH_PATH.findall(f"{trigger.function_settings}\n{trigger.called_code}")
    return sorted({"", *(schema.strip(" \"'") for path in paths for schema in path.split(","))})
