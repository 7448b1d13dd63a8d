"""The privileges that the logins need beyond the tables themselves: for types, defaults, policies and triggers."""

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final, Literal

from adapters.database.postgresql.setup.code import Reference, derived_table_names, identifiers, references
from adapters.database.postgresql.setup.dependencies import Dependencies, Item, Link
from adapters.database.settings import Settings, quoted
from adapters.database.setup.notes import name_list

_WRITES: Final = ("INSERT", "UPDATE", "DELETE")
_PRIVILEGE_TO_USE: Final = {"TABLE": "SELECT", "SEQUENCE": "USAGE", "ROUTINE": "EXECUTE"}
_FIRES: Final = "fires"
"""A table is changed without a check of privileges, as by a cascade, and its triggers run."""


@dataclass(frozen=True)
class _Use:
    """A login's use of an object.

    Attributes:
        is_certain: A statement names it. Other uses are guesses, which are granted if possible and never reported.
        is_by_name: PostgreSQL looks up the name when it runs, which needs USAGE on the schema.
    """

    item: Item
    login: Literal["reader", "writer"]
    privilege: str
    is_certain: bool
    is_by_name: bool


class Needs:
    """What reading and changing some tables requires.

    Args:
        tables: The schema and name of each table that agents can use.
        is_granting: Setup is about to grant both logins their rights on those tables.
        is_administrator: Someone who can grant everything will run the SQL.
    """

    def __init__(
        self,
        found: Dependencies,
        settings: Settings,
        tables: Collection[tuple[str, str]],
        *,
        is_granting: bool,
        is_administrator: bool = False,
    ) -> None:
        self._found = found
        self._settings = settings
        self._is_granting = is_granting
        self._is_administrator = is_administrator
        self._tables = [item for item in found.items if item.kind == "TABLE" and (item.schema, item.name) in tables]
        self._schemas_with_definers = {
            item.schema for item in found.items if item.is_definer and item.privileges["public"] and not item.is_trigger
        }
        self._causes = self._all_uses()
        granted = self._granted_with_tables()
        self._uses = [
            use
            for use in self._causes
            if use.privilege not in ("", _FIRES, *use.item.privileges["public"]) and use.item not in granted
        ]

    def grant_statements(self) -> list[str]:
        """Return the grants that setup can make."""
        return self._statements(use for use in self._uses if self._is_granted(use))

    def missing_grants(self) -> list[tuple[Item, str, str]]:
        """Return each object, login and privilege that setup would grant beyond the tables, and that is not held."""
        tables = set(self._tables)
        missing = (
            (use.item, getattr(self._settings, use.login), use.privilege)
            for use in self._uses
            if use.item not in tables and use.privilege not in use.item.privileges[use.login] and self._is_allowed(use)
        )
        return list(dict.fromkeys(missing))

    def reader_schemas(self) -> set[str]:
        """Return the schemas that the reader is about to get."""
        opened = (use.item for use in self._uses if use.login == "reader" and self._is_granted(use))
        return {item.schema for item in (*self._tables, *opened)}

    def trigger_tables(self) -> set[tuple[str, str]]:
        """Return the other tables that the writer may need."""
        items = (use.item for use in self._uses if use.login == "writer")
        return {(item.schema, item.name) for item in items if item.kind == "TABLE"}

    def problems(self) -> list[str]:
        """Name the privileges that are certainly needed, and that a login neither has nor is about to get."""
        missing = [
            use
            for use in self._uses
            if use.is_certain and use.privilege not in use.item.privileges[use.login] and not self._is_granted(use)
        ]
        problems = []
        if grantable := [use for use in missing if self._is_allowed(use)]:
            users = self._users_of(grantable)
            triggers = _labels(item for item in users if item.is_trigger)
            advice = f"Make {triggers} SECURITY DEFINER, or have" if triggers else "Have"
            problems.append(
                f"Reading or changing {_labels(item for item in users if item.kind == 'TABLE')} can fail, because "
                f"Remit's logins lack privileges that triggers, defaults, policies or column types need. {advice} the "
                f"objects' owner run: {' '.join(f'{each};' for each in self._statements(grantable))}"
            )
        if withheld := [use for use in missing if not self._is_allowed(use)]:
            tables = _labels(item for item in self._users_of(withheld) if item.kind == "TABLE")
            needed = _labels(use.item for use in withheld)
            problems.append(
                f"Reading {tables} fails, because its policies read {needed}, which agents cannot read. "
                "Add --all-rows, or --include that table."
            )
        return problems

    def _is_granted(self, use: _Use) -> bool:
        is_grantable = self._is_administrator or use.privilege in use.item.grantable
        return self._is_granting and is_grantable and self._is_allowed(use)

    def _is_allowed(self, use: _Use) -> bool:
        """The reader runs without approval, so it gets no further tables, and nothing powerful for a guess."""
        item = use.item
        if item.schema == self._settings.marker_schema:
            return False
        if use.login == "writer":
            return True
        if item.kind in ("TABLE", "SEQUENCE"):
            return False
        if item.kind == "SCHEMA":
            return use.is_certain or not (item.name in self._schemas_with_definers or self._settings.hides(item.name))
        return use.is_certain or not (item.is_definer or item.is_volatile)

    def _statements(self, uses: Iterable[_Use]) -> list[str]:
        privileges: defaultdict[tuple[str, str, str], set[str]] = defaultdict(set)
        for use in uses:
            privileges[use.item.kind, use.item.sql, getattr(self._settings, use.login)].add(use.privilege)
        return [
            f"GRANT {', '.join(sorted(granted))} ON {kind} {name} TO {quoted(login)}"
            for (kind, name, login), granted in sorted(privileges.items())
        ]

    def _granted_with_tables(self) -> set[Item]:
        """Return the tables, their schemas and the sequences there, if setup grants those anyway."""
        if not self._is_granting:
            return set()
        schemas = {table.schema for table in self._tables}
        sequences = (
            item
            for item in self._found.items
            if item.kind == "SEQUENCE" and item.schema in schemas and not item.is_of_extension
            if item.grantable or self._is_administrator
        )
        return {*self._tables, *sequences, *(self._found.schemas[name] for name in schemas)}

    def _all_uses(self) -> dict[_Use, list[_Use]]:
        """Return every use that the tables lead to, with the uses that directly cause it."""
        causes: dict[_Use, list[_Use]] = {}
        for table in self._tables:
            causes[_Use(table, "reader", "SELECT", is_certain=True, is_by_name=True)] = []
            for privilege in ("SELECT", *_WRITES) if self._is_granting else table.privileges["writer"]:
                causes[_Use(table, "writer", privilege, is_certain=True, is_by_name=True)] = []
        waiting = deque(causes)
        while waiting:
            cause = waiting.popleft()
            for use in self._next_uses(cause):
                if use not in causes:
                    waiting.append(use)
                causes.setdefault(use, []).append(cause)
        return causes

    def _users_of(self, uses: Collection[_Use]) -> set[Item]:
        """Return the nearest tables that lead to these uses, and the functions on the way."""
        tables = set(self._tables)
        seen = set(uses)
        waiting = deque(uses)
        while waiting:
            for cause in self._causes[waiting.popleft()]:
                if cause not in seen:
                    seen.add(cause)
                    if cause.item not in tables:
                        waiting.append(cause)
        return {use.item for use in seen if use.item in tables or use.item.kind == "ROUTINE"}

    def _next_uses(self, use: _Use) -> Iterator[_Use]:
        item = use.item
        if item.kind == "SCHEMA":
            if item.name in self._settings.search_path:  # a name must mean the same in the preview and in the write
                yield replace(use, login="reader", is_certain=False)
            return
        if use.privilege != _FIRES and not item.is_trigger:
            is_certain = use.is_certain and use.is_by_name
            yield replace(use, item=self._found.schemas[item.schema], privilege="USAGE", is_certain=is_certain)
        if use.privilege in _WRITES:
            yield replace(use, privilege=_FIRES)
            return
        if not item.is_definer:
            yield from self._uses_in_code(use, item.code)
        if use.privilege == _FIRES:
            for script in self._found.scripts[item]:
                yield from self._uses_in_code(use, script)
        for link in self._found.links[item]:
            yield from self._uses_by_link(use, link)

    def _uses_by_link(self, use: _Use, link: Link) -> Iterator[_Use]:
        target = link.target
        privilege = "" if target.is_trigger else _PRIVILEGE_TO_USE.get(target.kind, "")
        linked = replace(use, item=target, privilege=privilege, is_by_name=link.purpose == "type")
        if link.is_permissive_policy and self._settings.all_rows:  # PostgreSQL drops `true OR policy` when it plans
            linked = replace(linked, is_certain=False)
        if use.item.kind != "TABLE" or link.purpose in ("type", "read_policy"):
            yield linked
        elif use.login == "reader" and link.purpose in ("expression", "write_policy"):  # the preview evaluates these
            if target.kind not in ("TABLE", "SEQUENCE") and not (target.is_definer or target.is_volatile):
                yield replace(linked, is_certain=False)
        elif use.privilege == _FIRES and link.purpose == "child":
            yield replace(linked, privilege=_FIRES)
        elif use.privilege == _FIRES:
            yield linked
            if target.is_trigger and not target.is_definer:
                schemas = {use.item.schema, *identifiers(target.code)}
                for name in derived_table_names(target.code, use.item.name):
                    for item in self._found.named[name]:
                        if item.kind == "TABLE" and item.schema in schemas and item is not use.item:
                            yield from _guessed_writes(use, item)

    def _uses_in_code(self, use: _Use, code: str) -> Iterator[_Use]:
        if not code:
            return
        path = set(identifiers(use.item.search_path) or self._settings.search_path or ["public"])
        nearby = {use.item.schema, *path, *identifiers(code)}  # dynamic SQL can join a name with any of these
        for reference in dict.fromkeys(references(code)):
            for item in self._found.named[reference.name]:
                if item.schema == reference.schema or (not reference.schema and item.schema in nearby):
                    is_resolved = bool(reference.schema) or item.schema in path
                    named = replace(use, item=item, is_certain=use.is_certain and is_resolved, is_by_name=True)
                    yield from _uses_of_name(named, reference)


def _uses_of_name(use: _Use, reference: Reference) -> Iterator[_Use]:
    kind = use.item.kind
    if kind == "TABLE":
        if reference.table_privilege:
            yield replace(use, privilege=reference.table_privilege)
        if use.login == "writer":
            yield from _guessed_writes(use, use.item)
    elif kind == "TYPE":  # an unqualified word can be a variable
        yield replace(use, privilege="", is_certain=use.is_certain and bool(reference.schema))
    elif kind == "SEQUENCE" or (kind == "ROUTINE" and reference.is_call and not use.item.is_trigger):
        yield replace(use, privilege=_PRIVILEGE_TO_USE[kind])


def _guessed_writes(use: _Use, table: Item) -> Iterator[_Use]:
    """Dynamic SQL, ON CONFLICT and FOR UPDATE need more than the word before a table's name shows."""
    for privilege in ("SELECT", *_WRITES):
        yield replace(use, item=table, privilege=privilege, is_certain=False, is_by_name=True)


def _labels(items: Iterable[Item]) -> str:
    return name_list(sorted({f"{item.schema}.{item.name}" for item in items}))
