"""Parse and format the times and durations that people write. The only I/O is loading time zone rules.

A time needs a UTC offset, a zone or both, as in RFC 9557: `2027-03-28T09:00:00+02:00` or
`2027-03-28T09:00:00[Europe/Berlin]`. Without one it would mean a different instant on every site. Nothing is guessed: a
time skipped by a clock change, a repeated time without an offset, and an offset that contradicts the zone are errors.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from execution.text.plurals import plural

TEXT_CHARS_MAX: Final = 80
_FORM: Final = re.compile(r"(?P<moment>[^\[\]]+)(?:\[(?P<zone>[^\[\]]+)\])?")
_ZONE: Final = re.compile(r"UTC|[A-Za-z_]+(?:/[A-Za-z0-9_+-]+){1,2}")
_SECOND: Final = timedelta(seconds=1)


class _Unit(NamedTuple):
    seconds: int
    name: str
    symbol: str


_UNITS: Final = (_Unit(86_400, "day", "d"), _Unit(3_600, "hour", "h"), _Unit(60, "minute", "min"))


class InvalidTimestamp(ValueError):
    """The text does not identify exactly one instant. `code` is stable; the message says how to correct it.

    Codes: not_a_time, unknown_zone, time_does_not_exist, time_is_ambiguous, offset_differs.
    """

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


def format_timestamp(at_ms: int) -> str:
    """Unix milliseconds as RFC 3339 in UTC, whole seconds."""
    return datetime.fromtimestamp(at_ms // 1000, UTC).isoformat().replace("+00:00", "Z")


def replace_utc_times(text: str, reword: Callable[[int], str]) -> str:
    """Replace each time that `format_timestamp` wrote into the text. `reword` gets its Unix milliseconds."""

    def replacement(found: re.Match[str]) -> str:
        try:
            return reword(int(datetime.fromisoformat(found[0]).timestamp()) * 1000)
        except ValueError, OverflowError:  # a name can look like a time
            return found[0]

    return re.sub(r"(?<![\w/=-])\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ(?![\w/-])", replacement, text)


def zone_named(name: str) -> ZoneInfo:
    """The time zone with that name of the IANA database (Europe/Berlin, UTC). Raises InvalidTimestamp."""
    try:
        if not _ZONE.fullmatch(name):
            raise ValueError(name)
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        raise InvalidTimestamp("unknown_zone", "unknown time zone; use an IANA name such as Europe/Berlin") from None


def parse_instant(text: str) -> datetime:
    """The instant in UTC. Raises InvalidTimestamp."""
    form = _FORM.fullmatch(text)
    try:
        moment = datetime.fromisoformat(form["moment"]) if form and len(text) <= TEXT_CHARS_MAX else None
    except ValueError:
        moment = None
    if form is None or moment is None:
        raise InvalidTimestamp("not_a_time", "not an ISO 8601 time such as 2026-12-01T09:00:00Z")
    try:
        if form["zone"]:
            return _unique_instant(moment, zone_named(form["zone"]), is_utc=form["moment"].endswith(("Z", "z")))
        if moment.tzinfo is not None:
            return moment.astimezone(UTC)
    except OverflowError:
        raise InvalidTimestamp("not_a_time", "the date is out of range") from None
    example = "2026-12-01T09:00:00Z or 2026-12-01T09:00:00[Europe/Berlin]"
    raise InvalidTimestamp("not_a_time", f"a time needs its offset from UTC or its zone, for example {example}")


def instants_at_local_time(clock: datetime, zone: ZoneInfo) -> tuple[datetime, datetime]:
    """Return the first and last instant with this local time, or the clock change if the time is skipped."""
    real = _matching_instants(clock, zone) or {_end_of_clock_gap(clock, zone)}
    return min(real), max(real)


def format_in_zone(moment: datetime, zone: ZoneInfo) -> str:
    """The instant as that zone's clock shows it, with offset and zone."""
    return f"{moment.astimezone(zone).isoformat()}[{zone.key}]"


def format_age(seconds: float) -> str:
    """Format a duration in the largest unit that fits."""
    for unit in _UNITS:
        if seconds >= unit.seconds:
            return f"{seconds / unit.seconds:.1f} {unit.symbol}"
    return f"{max(0.0, seconds):.0f} s"


def format_duration(seconds: float) -> str:
    """Format a duration in its two largest units, such as "2 days 3 hours"."""
    left_s = int(max(0.0, seconds))
    parts = []
    for unit in _UNITS:
        count, left_s = divmod(left_s, unit.seconds)
        if count:
            parts.append(f"{count} {plural(unit.name, count)}")
    return " ".join(parts[:2]) or "less than a minute"


def format_exact_duration(seconds: float, *, compact: bool = False) -> str:
    """Format a duration in the largest unit that divides it evenly: "90 minutes", or "90m" as flags take it."""
    for unit in _UNITS:
        if seconds >= unit.seconds and seconds % unit.seconds == 0:
            count = int(seconds // unit.seconds)
            return f"{count}{unit.symbol[0]}" if compact else f"{count} {plural(unit.name, count)}"
    return f"{seconds}s" if compact else f"{seconds:g} s"


def _unique_instant(moment: datetime, zone: ZoneInfo, *, is_utc: bool) -> datetime:
    if is_utc:
        return moment.astimezone(UTC)
    clock = moment.replace(tzinfo=None)
    real = _matching_instants(clock, zone)
    if not real:
        jump = _end_of_clock_gap(clock, zone)
        last, first = format_in_zone(jump - _SECOND, zone), format_in_zone(jump, zone)
        message = f"a clock change in {zone.key} skips that time; the nearest times are {last} and {first}"
        raise InvalidTimestamp("time_does_not_exist", message)
    if moment.tzinfo is not None:
        meant = moment.astimezone(UTC)
        if meant not in real:
            raise InvalidTimestamp(
                "offset_differs", f"{zone.key} has a different UTC offset at that time; omit the offset"
            )
        return meant
    if len(real) > 1:
        first, second = (format_in_zone(one, zone) for one in sorted(real))
        message = f"that time occurs twice in {zone.key}; write {first} or {second}"
        raise InvalidTimestamp("time_is_ambiguous", message)
    return real.pop()


def _matching_instants(clock: datetime, zone: ZoneInfo) -> set[datetime]:
    """Return the zero, one or two instants that correspond to this local time."""
    readings = [clock.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1)]
    return {reading for reading in readings if _has_local_time(zone, reading, clock)}


def _has_local_time(zone: ZoneInfo, moment: datetime, clock: datetime) -> bool:
    return moment.astimezone(zone).replace(tzinfo=None, fold=0) == clock.replace(fold=0)


def _end_of_clock_gap(clock: datetime, zone: ZoneInfo) -> datetime:
    """The first second after the clocks have jumped over that time."""
    early = clock.replace(tzinfo=zone, fold=1).astimezone(UTC)
    late = clock.replace(tzinfo=zone, fold=0).astimezone(UTC)
    before = early.astimezone(zone).utcoffset()
    while late - early > _SECOND:
        middle = early + (late - early) // _SECOND // 2 * _SECOND
        if middle.astimezone(zone).utcoffset() == before:
            early = middle
        else:
            late = middle
    return late.replace(microsecond=0)
