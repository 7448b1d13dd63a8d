"""Tells a second `remit up` which of its options the running one lacks. They take effect only at a start."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from server.exits import CommandFailed

OPTIONS_NAME: Final = "up.options"


def token_options(*, allow_rules: bool, no_rules: bool, no_reads: bool, ttl_s: int | None) -> list[str]:
    """Return the given options that shape the tokens, in a form that can be compared."""
    given = {"--allow-rules": allow_rules, "--no-rules": no_rules, "--no-reads": no_reads, f"--ttl {ttl_s}s": ttl_s}
    return [option for option, value in given.items() if value]


def record_options(home: Path, options: Sequence[str]) -> None:
    """Record the options of the `remit up` that is starting."""
    (home / OPTIONS_NAME).write_text("\n".join(options), "ascii")


def require_options(home: Path, options: Sequence[str], *, opens_decision: bool) -> None:
    """Raise CommandFailed unless the running `remit up` was started with these options."""
    file = home / OPTIONS_NAME
    running = file.read_text("ascii", "replace").splitlines() if file.exists() else []
    if opens_decision:
        running.append("--no-reads")  # the new decision itself leaves the reads out
    if missing := " ".join(option for option in options if option not in running):
        message = f"`remit up` is already running without {missing}. Nothing was changed."
        fix = "New options need a restart: stop it with Ctrl-C in its terminal, then run this command again."
        raise CommandFailed("already_running", message, fix)
