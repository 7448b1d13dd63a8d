"""Puts each file into the WITH clause of the statements that name its table, before anything else looks at them.

Previews, masks and the checks of secrets then treat the rows like other literals. Nothing stores or shows that text.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.file_tables import FileTable
from adapters.database.files.lines import option, too_large, unreadable
from adapters.database.files.literals import FileLiterals
from adapters.database.files.table import CELLS_MAX, FileRows, plain_name, read_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.source import open_catalog
from adapters.database.statement.text import Fragment, tokenize_request
from adapters.database.tools import SqlStatement, SqlWrite
from remit import Call, GivenFile, Rejected, plural

VALUES_CHARS_MAX: Final = 4_000_000
_USES_MAX: Final = 2
"""How many statements of one call can use a file that is at the limit."""


class JoinedStatement(SqlStatement):
    """A statement with the rows of its files. `own_sql` is the agent's text."""

    own_sql: str


@dataclass(frozen=True)
class JoinedFile:
    """A file that has been read."""

    options: FileTable
    table: FileRows
    values: str

    def note(self, file: GivenFile) -> str:
        """Tells the approver where the table comes from, and how it was read."""
        count = len(self.table.rows)
        sheet = f", sheet {self.table.sheet}" if self.table.sheet else ""
        columns = ", ".join(f"{name} as {column_type}" for name, column_type in self.table.types.items())
        chosen = self.options.model_dump(exclude={"name", "ref", "columns", "sheet"}, exclude_defaults=True)
        options = f" Options: {', '.join(map(option, chosen, chosen.values()))}." if chosen else ""
        return (
            f"The table {self.options.name} is the file {file.name}{sheet}, from {file.given_by}. "
            f"It has {count:,} {plural('row', count)}, with {columns}.{options}"
        )


async def joined_statements(call: Call[Any, Database]) -> tuple[Sequence[SqlStatement], list[str]]:
    """Return a write's statements with their files, and a note on each file. Raises Rejected or Unavailable."""
    args: SqlWrite = call.args
    if not args.files:
        return args.statements, []
    assert call.files is not None
    given = {each.ref: each for each in reversed(await call.files.list())}
    normalized = FileLiterals.of(call.client.settings.kind).normalized
    texts, files = await with_files(
        call.client, call.files.read, args.files, [normalized(each.sql) for each in args.statements]
    )
    statements = [
        JoinedStatement.model_construct(**{**dict(each), "sql": sql, "own_sql": each.sql})
        for each, sql in zip(args.statements, texts, strict=True)
    ]
    return statements, [each.note(given[each.options.ref]) for each in files]


async def with_files(
    database: Database, load: Callable[[str], Awaitable[bytes]], tables: Sequence[FileTable], statements: Sequence[str]
) -> tuple[list[str], list[JoinedFile]]:
    """Return normalized statements with the files that each names, and those files. Raises Rejected or Unavailable."""
    dialect = Dialect.of(database.settings.kind)()
    literals = await _checked_literals(database, tables)
    texts = [tokenize_request(sql, dialect.kind) for sql in statements]
    files = []
    cells = 0
    chars = 0
    for options in tables:
        uses = sum(options.name in text.names for text in texts)
        with _naming(options):
            if not uses:
                raise unreadable("No statement uses that name as a table.")
            content = await load(options.ref)
            table = await asyncio.to_thread(read_table, content, options)
            values = await asyncio.to_thread(literals.values, table)
            cells += uses * len(table.rows) * len(table.types)
            chars += uses * len(values)
            if cells > _USES_MAX * CELLS_MAX or chars > VALUES_CHARS_MAX:
                limit = f"{_USES_MAX * CELLS_MAX:,} cells and {VALUES_CHARS_MAX:,} characters"
                advice = "Name fewer columns, or use it in fewer statements."
                raise too_large(f"The files of one call may add {limit} to its statements. {advice}")
        files.append(JoinedFile(options, table, values))
    return [_with_tables(text, dialect, files) for text in texts], files


@contextmanager
def _naming(options: FileTable) -> Iterator[None]:
    try:
        yield
    except Rejected as error:
        raise Rejected(error.code, f"File {options.name}: {error.message}") from None


async def _checked_literals(database: Database, tables: Sequence[FileTable]) -> FileLiterals:
    """A file that hid a table would change what a statement means to its approver, or to a rule that pins its text."""
    names = [each.name for each in tables]
    catalog = await open_catalog(database)
    async with database.reading() as session:
        taken = await catalog.resolve(session, {("", name) for name in names})
        for name in names:
            if ("", name) in taken or names.count(name) > 1:
                raise unreadable(f"A table or another file is called {name}. Give the file another `name`.")
        return FileLiterals.of(database.settings.kind)(session)


def _with_tables(text: Fragment, dialect: Dialect, files: Sequence[JoinedFile]) -> str:
    queries = []
    for each in files:
        if each.options.name in text.names:
            columns = ", ".join(dialect.quoted(_column_name(name, text, dialect)) for name in each.table.types)
            queries.append(f"{dialect.quoted(each.options.name)}({columns}) AS ({each.values})")
    if not queries:
        return text.source
    # MySQL's INSERT has its WITH clause just before the query.
    position = text.find("with", "select") if (dialect.kind, text.at(0)) == ("mysql", "insert") else 0
    if text.at(position) != "with":
        return f"WITH {', '.join(queries)}\n{text.source}"
    end = text.tokens[position + (text.at(position + 1) == "recursive")].end
    return f"{text.source[:end]} {', '.join(queries)},\n{text.source[end:]}"


def _column_name(heading: str, text: Fragment, dialect: Dialect) -> str:
    """A statement can call the column `Unit Price` by that name in quotes, or `unit_price`."""
    plain = plain_name(heading)
    return heading if dialect.name(heading) in text.names and plain not in text.names else plain
