"""Says after a migration which command prints its notes, because the journal no longer shows the earlier release."""

import os
import shlex
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from execution.store.opening import HEAD, REVISIONS
from execution.text.invisible_chars import escape_invisible
from execution.text.timestamps import format_timestamp
from server.machine import SystemClock
from server.setup.installing.upgrade_notes.notes import load_notes

LOG_NAME: Final = "migrations.log"


def describe_migration(schema: str | None, *, program: str = "remit", home: Path | None = None) -> str:
    """Return the sentences for a journal that had that schema, or nothing if it was new or up to date."""
    if schema is None or schema not in REVISIONS[:-1]:
        return ""
    command = f"{program} upgrade --check --from {load_notes().releases_with(schema)[0]}"
    if home is not None:
        command += f" --home {shlex.quote(str(home))}"
    return f"The journal had schema {schema} and now has {HEAD}. Read the upgrade notes with `{command}`."


def announce_migration(home: Path, schema: str | None) -> None:
    """Print and log the command, unless the journal was new or up to date. Whatever migrates a journal calls this.

    It goes to stderr even with `--json`, because that is the log of a service or a container.
    """
    line = escape_invisible(describe_migration(schema, home=home))
    if not line:
        return
    sys.stderr.write(f"{line}\n")
    with suppress(OSError):  # the home of a PostgreSQL journal can be read-only
        descriptor = os.open(home / LOG_NAME, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        with open(descriptor, "a", encoding="utf-8", errors="backslashreplace") as log:
            log.write(f"{format_timestamp(SystemClock().now_ms())} {line}\n")
