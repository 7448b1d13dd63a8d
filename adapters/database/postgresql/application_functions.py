"""Decides whether a statement may call a function that the application has not declared IMMUTABLE.

The preview runs it as the reader, and the write runs it as the writer. So it must change nothing, and must give both
the same result. A function whose code does not show that is refused.
"""

import json
from collections.abc import Collection
from typing import Final

from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource
from adapters.database.statement.routine_code import starts_statement, tokens_of
from adapters.database.statement.text import Fragment

_FUNCTIONS_MAX: Final = 50
_WRITES: Final = frozenset({"insert", "update", "delete", "merge", "truncate"})
_COMMANDS: Final = frozenset(
    {"alter", "analyze", "call", "cluster", "comment", "commit", "copy", "create", "discard", "do", "drop", "explain"}
    | {"grant", "import", "listen", "load", "lock", "notify", "prepare", "reassign", "refresh", "reindex", "reset"}
    | {"revoke", "rollback", "security", "set", "unlisten"}
)
_FUNCTIONS: Final = """
SELECT nspname, proname, lanname IN ('sql', 'plpgsql') AND nspname <> 'pg_catalog', prosrc = '',
  CASE prosrc WHEN '' THEN pg_get_functiondef(p.oid) ELSE prosrc END
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
WHERE proname IN (SELECT json_array_elements_text($1::json)::name) AND prorettype <> 'trigger'::regtype ORDER BY 1, 2
"""
_RELATIONS: Final = """
SELECT DISTINCT nspname, relname FROM json_array_elements($1::json) given
JOIN pg_class ON relname = (given ->> 1)::name JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f')
  AND CASE given ->> 0 WHEN '' THEN nspname <> 'information_schema' ELSE nspname = (given ->> 0)::name END ORDER BY 1, 2
"""


async def objection(source: RowSource, name: str, *, only_selects_rows: bool) -> str:
    """Return why a write cannot call a function, as the end of a sentence about it. Empty if it can.

    All functions of that name count, with everything that they call. One that only selects rows may use the time.
    """
    seen = {name}
    pending = [name]
    while pending:
        called = pending.pop()
        subject = "" if called == name else f"calls {called}, which "
        for _, _, is_readable, has_header, code in await _functions(source, [called]):
            text = _body(code, has_header=has_header == "t")
            if is_readable == "f" or not text or len(seen) > _FUNCTIONS_MAX:
                return f"{subject}may write, or read more than a preview can"
            tables = await _tables(source, text)
            if reason := _code_objection(source, text, only_selects_rows) or _table_objection(source, tables):
                return subject + reason
            unsafe = set(await _unsafe_calls(source, text, tables)) - seen
            seen |= unsafe
            pending += sorted(unsafe)
    return ""


async def _functions(source: RowSource, names: Collection[str]) -> list[tuple[str, ...]]:
    return await source.catalog.queries.rows(source.session, _FUNCTIONS, json.dumps(sorted(names)))


def _body(code: str, *, has_header: bool) -> Fragment:
    text = tokens_of(code, "postgresql")
    return text[text.find("begin", "return") :] if has_header else text


async def _tables(source: RowSource, text: Fragment) -> list[Table]:
    """Return every relation that a name in the code could mean, under any search path."""
    found = await source.catalog.queries.rows(source.session, _RELATIONS, json.dumps(sorted(text.qualified_names())))
    return list((await source.tables(found)).values())


async def _unsafe_calls(source: RowSource, text: Fragment, tables: Collection[Table]) -> list[str]:
    qualified = {(schema, name) for schema, name, *_ in await _functions(source, text.calls)}
    views = [table for table in tables if table.kind == "view"]
    return await source.catalog.unsafe_functions(source.session, text.calls, qualified, views)


def _code_objection(source: RowSource, text: Fragment, only_selects_rows: bool) -> str:
    if "execute" in text.words:
        return "runs SQL that it builds as text"
    commands = {text.at(index) for index in range(len(text)) if starts_statement(text, index)} & _COMMANDS
    if found := commands | (text.words & _WRITES):
        return f"has {min(found).upper()} in its code"
    if source.dialect.varies(text) and not only_selects_rows:
        return "depends on the time, a random value or the session"
    return ""


def _table_objection(source: RowSource, tables: Collection[Table]) -> str:
    overlay = source.overlay
    for table in tables:
        if table.schema in source.dialect.system_schemas:
            return f"reads the system table {table.label}"
        if table.hidden:
            return f"may read what is left out of {table.label}"
        if overlay.covers(table) or overlay.is_disturbed(table) or (table.kind == "view" and not overlay.is_empty):
            return f"reads {table.label}, which an earlier statement may change"
    return ""
