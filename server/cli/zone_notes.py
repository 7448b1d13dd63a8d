"""Callbacks for options that take a day or a time. They say which zone applies to a value that names none.

The note goes to stderr, also with --json or --csv. An invalid value is left to the command, which refuses it.
"""

import re
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

import typer

from server.cli.output import Output

_DAY: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def note_utc(param: typer.CallbackParam, value: str | None) -> str | None:
    """For the start and the end of a period in the journal."""
    if value is not None and _without_zone(value):
        _note(param, value, "UTC")
    return value


def note_local_zone(param: typer.CallbackParam, value: str | None) -> str | None:
    """For the end of an access. The offset is the one at that end, which summer time can make differ from today's."""
    if value is None or (end := _without_zone(value)) is None:
        return value
    with suppress(ValueError, OverflowError, OSError):
        if _DAY.fullmatch(value):
            end += timedelta(days=1)
        local = end.astimezone()
        _note(param, value, f"this machine's time, {local:%Z} ({local:%z})")
    return value


def _without_zone(text: str) -> datetime | None:
    """Return the day or time, or None for an age, a time with an offset and anything invalid."""
    if not _DAY.match(text.strip()):
        return None
    try:
        moment = datetime.fromisoformat(text.strip())
    except ValueError:
        return None
    return None if moment.tzinfo else moment


def _note(param: typer.CallbackParam, value: str, zone: str) -> None:
    Output(as_json=False).note(f"{param.opts[0]} {value} is taken as {zone}.")
