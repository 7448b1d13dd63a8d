"""Reads the output of SHOW GRANTS, which unlike `information_schema` includes a login's active roles."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

_NAME: Final = r"""(?:`(?>[^`]|``)*+`|"(?>[^"]|"")*+"|[\w$*]++)"""
_LIST: Final = rf"\((?>{_NAME}|[, ])*+\)"
_LINE: Final = re.compile(rf"(GRANT|REVOKE) ((?:[A-Z0-9_, ]|{_LIST})+?) ON ({_NAME})\.({_NAME}) (?:TO|FROM) ")
_PRIVILEGE: Final = re.compile(rf"([A-Z][A-Z0-9_ ]*)({_LIST})?")
_WILDCARDS: Final = {"%": ".*", "_": "."}
_ALL: Final = "all privileges"


class Grant(NamedTuple):
    """One privilege. An empty `schema`, `table` or `columns` stands for all of them.

    Attributes:
        is_revoked: It is an exception to a privilege on the whole server.
    """

    privilege: str
    schema: str
    table: str
    columns: frozenset[str] = frozenset()
    is_grantable: bool = False
    is_revoked: bool = False

    def covers(self, database: str) -> bool:
        """Return whether it is for the whole database. Such a grant's name can have the wildcards of LIKE."""
        return not self.table and _matches(self.schema or "%", database)


def parsed_grants(lines: Iterable[str]) -> Iterator[Grant]:
    """Yield the privileges on the server, on databases and on tables."""
    for line in filter(None, map(_LINE.match, lines)):
        verb, privileges, *place = line.groups()
        schema, table = ("" if name == "*" else _unquoted(name) for name in place)
        is_grantable = " WITH GRANT OPTION" in line.string[line.end() :]
        for privilege, listed in _PRIVILEGE.findall(privileges):
            columns = frozenset(map(_unquoted, re.findall(_NAME, listed)))
            yield Grant(privilege.strip(), schema, table, columns, is_grantable, is_revoked=verb == "REVOKE")


class Privileges:
    """What one login may do. Privileges are named in lower case."""

    def __init__(self, lines: Iterable[str]) -> None:
        self._global: set[str] = set()
        self._by_pattern: defaultdict[str, set[str]] = defaultdict(set)
        self._revoked: defaultdict[str, set[str]] = defaultdict(set)
        self._by_place: defaultdict[tuple[str, ...], set[str]] = defaultdict(set)
        for grant in parsed_grants(lines):
            for scope in self._scopes(grant):
                scope.add(grant.privilege.lower())

    def _scopes(self, grant: Grant) -> list[set[str]]:
        place = (grant.schema, grant.table)
        if grant.is_revoked:
            return [self._revoked[grant.schema]]
        if not grant.schema:
            return [self._global]
        if not grant.table:
            return [self._by_pattern[grant.schema]]
        if grant.columns:
            return [self._by_place[*place, name.lower()] for name in grant.columns]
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
