"""Warns before a migration if workers of the earlier release are still running."""

import asyncio
import sys
from functools import partial

from execution.store.maintenance.old_workers import workers_on_older_schema
from execution.store.opening import read_without_migrating
from execution.text.invisible_chars import escape_invisible
from server.cli import output
from server.cli.questions import confirm
from server.configuration.loader import Config
from server.exits import CommandFailed
from server.machine import SystemClock


def confirm_if_workers_run(config: Config) -> None:
    """Name the workers, and ask in a terminal. Raises CommandFailed if the operator declines.

    A script goes on, because a deployment may migrate just before it replaces the workers, or after it killed them.
    """
    now_ms = SystemClock().now_ms()
    running = asyncio.run(read_without_migrating(config.journal, partial(workers_on_older_schema, now_ms=now_ms)))
    if not running:
        return
    lines = ["warning: Workers of an earlier release are still using this journal:"]
    for worker in running:
        silent_s = max(0, now_ms - worker.seen_at_ms) // 1000
        lines.append(f"  Remit {worker.version} on {worker.host}, process {worker.pid}, last seen {silent_s} s ago")
    lines.append("Stop them and that release's other processes. Two releases cannot share a journal.")
    lines.append("Processes before 0.10.0 do not notice a migration, and would go on writing without the newer checks.")
    print("\n".join(map(escape_invisible, lines)), file=sys.stderr)
    if output.on_terminal() and not confirm("Migrate while they are running?", default=False):
        fix = "Stop the earlier release, then run `remit migrate` again."
        raise CommandFailed("not_confirmed", "Nothing was migrated.", fix)
