"""Adds the marker table to a SQLite file."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import os
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from adapters.database.marker_loss import recreation_statement
from adapters.database.privacy.masks import KEY_ROW
from adapters.database.settings import MARKER_TABLE, Settings, literal
from adapters.database.setup.decisions import decide_privacy
from adapters.database.setup.leave_out import refuse_journal, without_missing_names
from adapters.database.setup.migration_tools import migration_tool_notes
from adapters.database.setup.notes import describe_tables, privacy_notes
from adapters.database.setup.plan import LOCK_TIMEOUT_S, Plan, Request, Setup, SetupError, other_database
from adapters.database.setup.url import EXAMPLE, SCHEME
from adapters.database.sqlite.setup.sampling import sample_sqlite
from adapters.database.sqlite.setup.survey import sqlite_data_flow, sqlite_relations
from remit import ErrorCode

MARKER_STATEMENTS: Final = (
    f'CREATE TABLE IF NOT EXISTS "{MARKER_TABLE}" (key text PRIMARY KEY, '
    "written_at text NOT NULL DEFAULT CURRENT_TIMESTAMP, summary text NOT NULL DEFAULT '', payload blob)",
    f'CREATE INDEX IF NOT EXISTS {MARKER_TABLE}_expiry ON "{MARKER_TABLE}" (written_at) WHERE payload IS NOT NULL',
)


class SqliteSetup(Setup):
    """Setup without logins."""

    @contextmanager
    def planned(self, target: str, request: Request) -> Iterator[Plan]:
        """Open the file and yield the plan. Raises SetupError."""
        path = database_path(target)
        mode, verb = ("ro", "read") if request.is_read_only else ("rw", "write")
        try:
            with closing(sqlite3.connect(f"{path.as_uri()}?mode={mode}", uri=True, timeout=LOCK_TIMEOUT_S)) as file:
                yield _plan(file, path, request)
        except sqlite3.Error as error:
            fix = f"It must be a SQLite database that this user can {verb}. Nothing was changed."
            raise SetupError("setup_failed", f"Cannot use {path}: {error}.", fix) from None

    def removal_statements(self, settings: Settings) -> list[str]:
        """Drop the marker table."""
        return [] if settings.read_only else [f"DROP TABLE IF EXISTS {settings.marker}"]


def database_path(text: str) -> Path:
    """Return the absolute path of the file that a path or URL names. Raises SetupError if it is missing."""
    match = SCHEME.match(text)
    if match and not os.path.isfile(os.path.expanduser(text)):
        text = unquote(match["rest"].partition("?")[0]).removeprefix("//")
        # SQLAlchemy reads sqlite:///data/shop.db as relative, and most other programs as absolute.
        if match["rest"].startswith("///") and match["name"].lower() != "file" and os.path.isfile(text[1:]):
            text = text[1:]
    path = Path(os.path.abspath(os.path.expanduser(text)))
    if not os.path.isfile(path):
        raise SetupError(ErrorCode.DATABASE_MISSING, f"There is no SQLite file at {path}.", EXAMPLE)
    return path


def _plan(file: sqlite3.Connection, path: Path, request: Request) -> Plan:
    if request.logins:
        raise SetupError(ErrorCode.USAGE, "SQLite has no logins.", "Remove --reader and --writer.")
    if request.all_rows or request.policy_settings or request.are_subscribers_ready:
        fix = "Remove --all-rows, --setting and --subscribers-have."
        raise SetupError(ErrorCode.USAGE, "SQLite has neither row security nor replication.", fix)
    relations = sqlite_relations(file)
    has_marker = any(each.name == MARKER_TABLE for each in relations)
    if request.saved and request.saved.path != str(path) and not has_marker:
        raise other_database(request.saved)
    values: dict[str, Any] = request.earlier_settings | {"path": str(path)}
    settings = Settings(**values)
    flow = sqlite_data_flow(file)
    settings, decisions = decide_privacy(settings, relations, flow, request, partial(sample_sqlite, file))
    refuse_journal(settings, relations)
    notes = describe_tables(settings, relations) + decisions
    notes += privacy_notes(settings, flow.types)
    settings = without_missing_names(settings, relations)
    if not (settings.read_only or (os.access(path, os.W_OK) and os.access(path.parent, os.W_OK))):
        raise sqlite3.OperationalError("the file or its folder is read-only")
    notes.append(
        "SQLite has no logins. The agent's shell can open the file itself, without Remit, unless that shell is "
        "confined and the file is outside any Git work tree."
    )
    creates_marker = not (has_marker or settings.read_only)
    statements = list(MARKER_STATEMENTS) if creates_marker else []
    if creates_marker:
        notes += migration_tool_notes(settings, relations)
        if request.saved:
            statements.append(recreation_statement(settings, request.now_ms))
    if settings.mask:
        key = f"{literal(KEY_ROW)}, hex(randomblob(32))"
        statements.append(f"INSERT INTO {settings.marker} (key, summary) VALUES ({key}) ON CONFLICT DO NOTHING")

    def run_all(script: Sequence[str]) -> None:
        if statements:
            file.executescript(";".join(["BEGIN IMMEDIATE", *script, "COMMIT"]))

    removal = SqliteSetup().removal_statements(settings)
    revised = partial(_plan, file, path)
    run = partial(run_all, statements)
    return Plan(settings, statements, notes, run, partial(run_all, removal), revised, creates_marker=creates_marker)
