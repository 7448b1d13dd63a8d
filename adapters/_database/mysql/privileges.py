"""Reads the output of SHOW GRANTS, which unlike `information_schema` includes a login's active roles."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

_NAME: Final = r"""(?:`(?:[^`]|``)*+`|"(?:[^"]|"")*+"|[\w$*]++)"""
_LIST: Final = rf"\((?:{_NAME}|[, ])*+\)"
_LINE: Final = re.compile(rf"(GRANT|REVOKE) ((?:[A-Z_, ]|{_LIST})+?) ON ({_NAME})\.({_NAME}) (?:TO|FROM) ")
_PRIVILEGE: Final = re.compile(rf"([A-Z][A-Z_ ]*)({_LIST})?")
_WILDCARDS: Final = {"%": ".*", "_": "."}
_ALL: Final = "all privileges"


class Privileges:
    """What one login may do. Privileges are named in lower case."""

    def __init__(self, lines: Iterable[str]) -> None:
        self._global: set[str] = set()
        self._by_pattern: defaultdict[str, set[str]] = defaultdict(set)
        self._revoked: defaultdict[str, set[str]] = defaultdict(set)
        self._by_place: defaultdict[tuple[str, ...], set[str]] = defaultdict(set)
        for line in filter(None, map(_LINE.match, lines)):
            verb, privileges, schema, table = line.groups()
            for privilege, columns in _PRIVILEGE.findall(privileges):
                for scope in self._scopes(verb, schema, table, columns):
                    scope.add(privilege.strip().lower())

    def _scopes(self, verb: str, schema: str, table: str, columns: str) -> list[set[str]]:
        place = (_unquoted(schema), _unquoted(table))
        if verb == "REVOKE":
            return [self._revoked[place[0]]]
        if schema == "*":
            return [self._global]
        if table == "*":
            return [self._by_pattern[place[0]]]
        if columns:
            return [self._by_place[*place, _unquoted(name).lower()] for name in re.findall(_NAME, columns)]
        return [self._by_place[place]]

    def allows_everywhere(self, privilege: str) -> bool:
        """Whether it has a privilege on the whole server."""
        return not self._global.isdisjoint({privilege, _ALL})

    def allows(self, privilege: str, schema: str, table: str = "", column: str = "") -> bool:
        """Whether it has a privilege on a whole database, a whole table or a column."""
        wanted = {privilege, _ALL}
        if self.allows_everywhere(privilege) and wanted.isdisjoint(self._revoked.get(schema, ())):
            return True
        scopes = [granted for pattern, granted in self._by_pattern.items() if _matches(pattern, schema)]
        scopes += [self._by_place.get(place, set()) for place in ((schema, table), (schema, table, column.lower()))]
        return any(wanted & scope for scope in scopes)


def _unquoted(name: str) -> str:
    quote = name[0]
    return name[1:-1].replace(quote * 2, quote) if quote in '`"' else name


def _matches(pattern: str, schema: str) -> bool:
    parts = (_WILDCARDS.get(part) or re.escape(part[-1]) for part in re.findall(r"\\?.", pattern))
    return re.fullmatch("".join(parts), schema) is not None
