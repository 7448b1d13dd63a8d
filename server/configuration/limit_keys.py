"""The keys that limit what a person's or a group's agents may change, and that end the access."""

from collections.abc import Mapping
from datetime import datetime
from typing import Annotated, Any, Final

from pydantic import AfterValidator

from capabilities.access_limits import AccessLimits
from capabilities.details import is_table_name
from capabilities.identifiers import is_segment
from execution.text.timestamps import format_timestamp

LIMIT_KEYS: Final = ("read_only", "tables", "until")


def _check_table(entry: str) -> str:
    system, _, table = entry.partition(":")
    if not (is_segment(system) and is_table_name(table)):
        raise ValueError("write each table as SYSTEM:TABLE")
    return entry


def _check_end(text: str) -> str:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        moment = None
    if moment is None or moment.tzinfo is None or not 1970 < moment.year < 9999:
        raise ValueError("write a time with its offset, such as 2030-01-31T18:00:00Z")
    return format_timestamp(int(moment.timestamp()) * 1000)


SystemTable = Annotated[str, AfterValidator(_check_table)]
EndTime = Annotated[str, AfterValidator(_check_end)]


def limits_from(read_only: bool, tables: tuple[str, ...] | None, until: str | None) -> AccessLimits:
    """Return the limits that the three keys state."""
    until_s = None if until is None else int(datetime.fromisoformat(until).timestamp())
    return AccessLimits(writes=() if read_only else tables, until_s=until_s)


def limits_in(keys: Mapping[str, Any]) -> AccessLimits:
    """Like `limits_from`, for a section as a dictionary."""
    tables = keys.get("tables")
    return limits_from(bool(keys.get("read_only")), None if tables is None else tuple(tables), keys.get("until"))


def keys_of(limits: AccessLimits) -> dict[str, Any]:
    """Return the values of the three keys for these limits."""
    until = None if limits.until_s is None else format_timestamp(limits.until_s * 1000)
    return {"read_only": limits.writes == (), "tables": limits.writes or None, "until": until}
