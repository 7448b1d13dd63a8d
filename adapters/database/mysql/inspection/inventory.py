"""Calls the catalog procedure, and holds what it says about one database."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from adapters.database.connection.rounds import results_of
from adapters.database.connection.session import Request, Row, Rows, Session
from adapters.database.mysql.inspection.catalog_procedure import direct_queries, procedure_name
from adapters.database.mysql.inspection.privileges import Privileges
from adapters.database.mysql.inspection.stored_code import assigned_fields
from adapters.database.mysql.session import MysqlSession
from adapters.database.rows.catalog import Trigger
from remit import ErrorCode, Rejected

_NAME_CHARS_MAX: Final = 64
_KINDS: Final = {"VIEW": "view", "SEQUENCE": "sequence", "SYSTEM VERSIONED": "system-versioned table"}


def unreadable(problem: str) -> Rejected:
    """Return the refusal for a catalog that may hide something."""
    return Rejected(
        "catalog_unreadable",
        f"Remit cannot see the triggers and foreign keys, so it cannot tell what a write would do. {problem} "
        "An operator must run `remit wrap` again, with a login that has SELECT and TRIGGER on the whole database.",
    )


async def describe(session: Session, schema: str, table: str = "") -> list[list[Row]]:
    """Return the procedure's results, with every value as text. Raises Rejected if it cannot be called."""
    return await _described(session, _request(session, schema, table), table)


def _request(session: Session, schema: str, table: str) -> Request:
    assert isinstance(session, MysqlSession)
    if session.settings.read_only:  # setup has created no procedure
        return Request(direct_queries(schema[:_NAME_CHARS_MAX], table, is_mariadb=session.is_mariadb))
    return Request([(f"CALL {procedure_name(session.settings)}(?1, ?2)", [schema[:_NAME_CHARS_MAX], table])])


async def _described(session: Session, request: Request, table: str) -> list[list[Row]]:
    if session.settings.read_only:
        found = _texts(await results_of(session, request))
        return found if table else [[], *found]
    try:
        return _texts(await results_of(session, request))
    except Rejected as error:
        if error.code in (ErrorCode.TIMEOUT, ErrorCode.LOGIN_REPLACED):
            raise
        raise unreadable(f"Its catalog procedure failed: {error.message}") from None


def _texts(results: Sequence[Rows]) -> list[list[Row]]:
    return [[tuple(map(_text, row)) for row in result.rows] for result in results]


def _text(value: str | bytes | None) -> str | None:
    return value.decode(errors="replace") if isinstance(value, bytes) else value


class Inventory:
    """The objects of one database, as far as the procedure's owner sees them.

    Attributes:
        is_complete: The owner sees all of its tables, triggers and foreign keys.
        kinds: `table`, or a noun such as `view`, for each relation.
        other_engines: The engine of each table that is not in InnoDB.
        routines: The code of each function and procedure, by its type and its name in lower case. Empty if hidden.
        views: The query of each view. Empty if hidden.
        links: The pairs of columns of each foreign key from or to it, by child, constraint and parent.
        rules: ON DELETE and ON UPDATE of its own foreign keys, by table and constraint.
    """

    def __init__(self, schema: str, results: Sequence[Sequence[Row]]) -> None:
        grants, tables, triggers, routines, views, links, rules = results
        self.owner = Privileges(line for (line,) in grants)
        has_rights = self.owner.allows("select", schema) and self.owner.allows("trigger", schema)
        self.is_complete = has_rights and all(code for *_, code in triggers)
        self.kinds: dict[str, str] = {name: _KINDS.get(kind, "table") for name, kind, _ in tables}
        self.other_engines: dict[str, str] = {
            name: engine or "an unknown engine"
            for name, kind, engine in tables
            if kind != "VIEW" and engine != "InnoDB"
        }
        self.triggers: defaultdict[str, list[Trigger]] = defaultdict(list)
        for table, name, event, timing, code in triggers:
            self.triggers[table].append(_trigger(name, event, timing, code or ""))
        self.routines: dict[tuple[str, str], str] = {
            (kind.lower(), name.lower()): code or "" for name, kind, code in routines
        }
        self.views: dict[str, str] = {name: query or "" for name, query in views}
        self.links: defaultdict[Row, list[Row]] = defaultdict(list)
        for link in links:
            self.links[link[:5]].append(link[5:])
        self.rules: dict[Row, Row] = {rule[1:3]: rule[3:] for rule in rules}
        self._spellings: defaultdict[str, list[str]] = defaultdict(list)
        for name in self.kinds:
            self._spellings[name.lower()].append(name)

    def named(self, name: str) -> list[str]:
        """Return the relations that have this name in any case."""
        return self._spellings.get(name.lower(), [])


def _trigger(name: str, event: str, timing: str, code: str) -> Trigger:
    is_before = timing == "BEFORE"
    return Trigger(
        name=name,
        kind="trigger",
        actions=frozenset(event.lower().split(",")),
        columns=frozenset(),
        code=code,
        is_before_row=is_before,
        assigns=assigned_fields(code) if is_before else frozenset(),
    )


class Inventories:
    """Loads the inventory of each database on first use."""

    def __init__(self) -> None:
        self._loaded: dict[str, Inventory] = {}
        self._requests: dict[tuple[str, str], Request] = {}

    async def of(self, session: Session, schema: str) -> Inventory:
        """Return a database's inventory. It is empty if the owner sees no such database."""
        if schema not in self._loaded:
            request = _request(session, schema, "")
            await session.exchange([request])  # at once, since all other work on the catalog waits for it
            self._loaded[schema] = Inventory(schema, await _described(session, request, ""))
        return self._loaded[schema]

    async def describe(self, session: Session, schema: str, table: str) -> list[list[Row]]:
        """Describe a table once, however many coroutines need it."""
        request = self._requests.get((schema, table))
        if request is None or request.error:
            request = _request(session, schema, table)
            self._requests[schema, table] = request
        return await _described(session, request, table)
