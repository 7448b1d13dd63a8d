"""Finds the privileges that PostgreSQL's writer lacks for a change, and for the code that the change runs."""

import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.routine_code import Reference, references, tokens_of
from adapters.database.statement.text import Fragment
from adapters.database.tools import Action

_VISITS_MAX: Final = 200
_SEARCH_PATH: Final = "SELECT current_setting('search_path')"
_FUNCTION: Final = """
SELECT prosecdef OR lanname NOT IN ('sql', 'plpgsql'), prosrc = '',
  CASE prosrc WHEN '' THEN pg_get_functiondef(p.oid) ELSE prosrc END,
  (SELECT substr(setting, 13) FROM unnest(proconfig) setting WHERE setting LIKE 'search\\_path=%')
FROM pg_proc p JOIN pg_language l ON l.oid = prolang WHERE p.oid = $1::oid
"""
_HAS_SETTING: Final = """
SELECT current_setting($1::text, true) IS NOT NULL OR EXISTS (
  SELECT FROM pg_db_role_setting JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) setting
  WHERE rolname = $2::name AND lower(split_part(setting, '=', 1)) = lower($1::text))
"""
_OBJECTS: Final = """
SELECT json_build_object(
  'position', place - 1, 'schema', nspname, 'oid', found.oid::bigint, 'grant', found.needed, 'is_table', found.is_table,
  'is_granted', found.is_granted, 'has_usage', has_schema_privilege($2::name, n.oid, 'usage'))
FROM json_array_elements($1::json) WITH ORDINALITY AS given(reference, place),
LATERAL (SELECT reference ->> 0, (reference ->> 2)::name) AS wanted(use, name),
LATERAL (
  SELECT p.oid, pronamespace, false, has_function_privilege($2::name, p.oid, 'execute'),
    format('EXECUTE ON ROUTINE %s.%I(%s)', pronamespace::regnamespace, proname, oidvectortypes(proargtypes))
  FROM pg_proc p WHERE use = 'call' AND proname = name
  UNION ALL
  SELECT t.oid, typnamespace, false, true, '' FROM pg_type t WHERE use = 'type' AND typname = name
  UNION ALL
  SELECT c.oid, relnamespace, relkind IN ('r', 'p'),
    CASE WHEN relkind = 'S' THEN use <> 'sequence' OR has_sequence_privilege($2::name, c.oid, 'usage, update')
         WHEN use = 'sequence' THEN true
         WHEN use = 'delete' THEN has_table_privilege($2::name, c.oid, use)
         ELSE has_any_column_privilege($2::name, c.oid, use) END,
    format('%s %s.%I', CASE use WHEN 'sequence' THEN 'USAGE ON SEQUENCE' ELSE upper(use) || ' ON' END,
           relnamespace::regnamespace, relname)
  FROM pg_class c
  WHERE use NOT IN ('call', 'type', 'setting') AND relname = name AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
) AS found(oid, namespace, is_table, is_granted, needed)
JOIN pg_namespace n ON n.oid = found.namespace ORDER BY place, nspname, found.oid
"""


@dataclass(frozen=True)
class Gap:
    """Something that the writer lacks.

    Attributes:
        needed_by: What needs it, such as `the trigger clean on post`.
        is_certain: The change cannot succeed without it. Otherwise it is needed on some paths through the code.
    """

    lack: str
    remedy: str
    needed_by: str
    is_certain: bool

    def __str__(self) -> str:
        verb = "needs" if self.is_certain else "may need"
        return f"Remit's writer lacks {self.lack}, which {self.needed_by} {verb}. {self.remedy}"


@dataclass(frozen=True)
class _Context:
    """How a piece of code is run.

    Attributes:
        action: The value of TG_OP.
        is_stored: Its names were resolved when it was created, so it needs no USAGE on their schemas.
    """

    needed_by: str
    search_path: tuple[str, ...]
    is_certain: bool = True
    action: str = ""
    is_stored: bool = False

    def only_if(self, is_certain: bool) -> _Context:
        """Return the context of code that is certain to run only under a further condition."""
        return replace(self, is_certain=self.is_certain and is_certain)


class WriterRights:
    """Judges by the privileges that the writer has now. It reads only the catalog, and does one search at a time."""

    def __init__(self, source: RowSource) -> None:
        self._source = source
        self._writer = source.catalog.writer
        self._search_path: tuple[str, ...] | None = None
        self._gaps: list[Gap] = []
        self._visited: set[object] = set()

    async def for_change(self, table: Table, action: Action, columns: Collection[str]) -> list[Gap]:
        """Return what is missing for a change that assigns these columns. Certain gaps come first."""
        context = await self._start(f"the {action.upper()} on {table.label}")
        await self._use({Reference(action, table.schema, table.name): True}, context, follows_writes=False)
        self._check_columns(table, action, columns, context)
        await self._change(table, action, columns, context)
        return self._found()

    async def for_cascade(self, table: Table, action: Action, columns: Collection[str]) -> list[Gap]:
        """Return what is missing for a change that a foreign key makes.

        It runs as the table's owner, but the writer reads its rows. Before PostgreSQL 18, the writer also runs its
        AFTER triggers.
        """
        context = await self._start(f"the cascade to {table.label}")
        await self._use({Reference("select", table.schema, table.name): True}, context)
        after = [trigger for trigger in table.fired_by(action, columns) if not trigger.is_before_row]
        await self._triggers(table, after, action, context.only_if(is_certain=False))
        return self._found()

    async def for_text(self, text: Fragment, tables: Collection[Table]) -> list[Gap]:
        """Return what is missing for a statement's own functions, and to read these tables."""
        used = {each: True for each in references(text) if each.use == "call"}
        used |= {Reference("select", table.schema, table.name): True for table in tables}
        await self._use(used, await self._start("the statement"))
        return self._found()

    async def _start(self, needed_by: str) -> _Context:
        self._gaps = []
        self._visited = set()
        if self._search_path is None:
            self._search_path = self._schemas((await self._rows(_SEARCH_PATH))[0][0])
        return _Context(needed_by, self._search_path)

    def _found(self) -> list[Gap]:
        return sorted(dict.fromkeys(self._gaps), key=lambda gap: not gap.is_certain)

    async def _rows(self, query: str, *parameters: str | int) -> list[Any]:
        return await self._source.catalog.queries.rows(self._source.session, query, *parameters)

    def _schemas(self, search_path: str) -> tuple[str, ...]:
        names = (token.text for token in tokens_of(search_path, "postgresql").tokens if token.kind != "symbol")
        return ("pg_catalog", *(self._writer if name == "$user" else name for name in names))

    def _lacks(self, privilege: str, context: _Context) -> None:
        remedy = f"The operator can run: GRANT {privilege} TO {quoted(self._writer)};"
        self._gaps.append(Gap(f"the privilege {privilege}", remedy, context.needed_by, context.is_certain))

    def _is_new(self, *visit: object) -> bool:
        if visit in self._visited or len(self._visited) >= _VISITS_MAX:
            return False
        self._visited.add(visit)
        return True

    def _check_columns(self, table: Table, action: Action, columns: Collection[str], context: _Context) -> None:
        """Remit names the types of the key and of the assigned columns in its own statements."""
        for name in columns:
            if action in table.columns[name].denied:
                self._lacks(f"{action.upper()} ({quoted(name)}) ON {table.sql}", context)
        for name in (*table.key, *columns):
            for schema in table.columns[name].closed_schemas:
                needed_by = f"the type of {table.label}.{name}"
                self._lacks(f"USAGE ON SCHEMA {quoted(schema)}", replace(context, needed_by=needed_by))

    async def _change(self, table: Table, action: Action, columns: Collection[str], context: _Context) -> None:
        """Follow the code that the database runs for a change."""
        assert self._search_path is not None
        for needed_by, sql in _expressions(table, action, columns):
            stored = _Context(needed_by, self._search_path, context.is_certain, is_stored=True)
            await self._use(references(tokens_of(sql, "postgresql")), stored)
        await self._triggers(table, table.fired_by(action, columns), action, context)

    async def _triggers(self, table: Table, triggers: Collection[Trigger], action: Action, context: _Context) -> None:
        for trigger in triggers:
            fired = replace(context, needed_by=f"the trigger {trigger.name} on {table.label}", action=action)
            if trigger.function:
                await self._function(trigger.function, fired.only_if(not trigger.is_conditional))

    async def _function(self, oid: int, context: _Context) -> None:
        if not self._is_new(oid, context.action, context.is_certain):
            return
        for is_opaque, is_stored, code, search_path in await self._rows(_FUNCTION, oid):
            if search_path is not None:
                context = replace(context, search_path=self._schemas(search_path))
            if is_opaque == "f":
                used = references(tokens_of(code, "postgresql"), context.action)
                await self._use(used, replace(context, is_stored=is_stored == "t"))

    async def _use(self, used: dict[Reference, bool], context: _Context, *, follows_writes: bool = True) -> None:
        if not used:
            return
        objects = [json.loads(row[0]) for row in await self._rows(_OBJECTS, json.dumps(list(used)), self._writer)]
        for position, (reference, is_certain) in enumerate(used.items()):
            if reference.use == "setting":
                await self._check_setting(reference.name, context.only_if(is_certain))
            named = [each for each in objects if each["position"] == position]
            candidates = _resolved(reference, named, context)
            if not candidates or candidates[0]["schema"] == "pg_catalog":
                continue
            inner = context.only_if(is_certain)
            first = candidates[0]
            if not first["has_usage"] and not context.is_stored:
                self._lacks(f"USAGE ON SCHEMA {quoted(first['schema'])}", inner)
            if not any(each["is_granted"] for each in candidates):
                self._lacks(first["grant"], inner)
            if reference.use == "call":
                for each in candidates:
                    await self._function(each["oid"], inner.only_if(len(candidates) == 1))
            elif first["is_table"] and follows_writes:
                await self._nested_write(reference._replace(schema=first["schema"]), inner)

    async def _check_setting(self, name: str, context: _Context) -> None:
        """Reading a setting that the application makes in its own sessions is an error in any other.

        Code often reads one only to fill in a missing value, so a conditional read does not count.
        """
        if context.is_certain and await self._rows(_HAS_SETTING, name, self._writer) == [("f",)]:
            remedy = f"The operator can run `remit wrap` again with `--setting {name}=VALUE`."
            self._gaps.append(Gap(f"the setting {name}", remedy, context.needed_by, context.is_certain))

    async def _nested_write(self, reference: Reference, context: _Context) -> None:
        """Follow a write that a trigger or a function makes. Its rows and columns are not known."""
        action = reference.use
        if action not in ("insert", "update", "delete") or not self._is_new(reference, context.is_certain):
            return
        table = await self._source.table((reference.schema, reference.name))
        if action == "insert" and table.policies.get(action) == "false":
            remedy = "The operator can add such a policy, or make the function SECURITY DEFINER."
            lack = f"a row security policy for INSERT on {table.label}"
            self._gaps.append(Gap(lack, remedy, context.needed_by, context.is_certain))
        columns = tuple(table.columns) if action == "update" else ()
        await self._change(table, action, columns, context.only_if(is_certain=False))


def _resolved(reference: Reference, named: Sequence[dict[str, Any]], context: _Context) -> list[dict[str, Any]]:
    """Return the objects that a name can mean. PostgreSQL skips the schemas on the path that the writer cannot use."""
    path = [reference.schema] if reference.schema else context.search_path
    on_path = [each for schema in path for each in named if each["schema"] == schema]
    usable = [each for each in on_path if each["has_usage"] or context.is_stored] or on_path
    return usable if reference.use == "call" else usable[:1]


def _expressions(table: Table, action: Action, columns: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the stored expressions that the database evaluates for a change, each after its description."""
    for condition in table.conditions(action):
        yield f"a row security policy of {table.label}", condition
    if action == "delete":
        return
    for name, column in table.columns.items():
        if action == "insert" and column.default and (column.is_generated or name not in columns):
            yield f"the default of {table.label}.{name}", column.default
    for check in table.checks:
        yield f"the constraint {check.name} on {table.label}", check.condition
