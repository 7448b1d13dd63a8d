"""What an auditor asks for: a period, a person and an object."""

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from execution.views.history.changed_objects import normalize
from server.exits import CommandFailed, ExitCode

_DAY: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_DURATION: Final = re.compile(r"([0-9]{1,6})([smhd])")
_UNITS_MS: Final = {"s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditQuery:
    """`until_ms` is not included. An empty `person` or `name` means all. `name` is normalized, as for a search."""

    since_ms: int
    until_ms: int
    person: str = ""
    name: str = ""

    @staticmethod
    def parse(now_ms: int, *, since: str, until: str, person: str, name: str) -> AuditQuery:
        """Read the texts that a person typed, each of which may be empty. Raises CommandFailed."""
        since_ms = _parse_moment(since, now_ms, is_end=False) if since else 0
        until_ms = min(_parse_moment(until, now_ms, is_end=True), now_ms + 1) if until else now_ms + 1
        if since_ms >= until_ms:
            raise _usage_error("The period is empty.", "Give a start that is in the past and before the end.")
        if name.strip() and not normalize(name):
            raise _usage_error("The name has only punctuation.", "Give a name such as `customer 41`.")
        person = person.strip().removeprefix(PERSON)
        return AuditQuery(since_ms=since_ms, until_ms=until_ms, person=person, name=normalize(name))

    def covers(self, at_ms: int) -> bool:
        """Whether the time is within the period."""
        return self.since_ms <= at_ms < self.until_ms

    def asks_about(self, *names: str) -> bool:
        """Whether one of these people or agents is wanted."""
        return not self.person or _bare(self.person) in map(_bare, names)

    def is_mentioned_in(self, text: str) -> bool:
        """Whether a request's text names the object's table, kind or file, whatever it says about the key."""
        first, *others = self.name.split()
        terms = {first, first.rpartition("/")[2]}
        terms |= {word.rpartition("/")[2] for word in others if "/" in word}
        if "/" not in first and re.search(r"\b(from|join|table|update|into)\b", text, re.IGNORECASE):
            terms.add(first.rpartition(".")[2])  # SQL can leave out the schema
        words = "|".join(re.escape(term) for term in terms if term)
        return re.search(rf"(?<!\w)({words})(e?s)?(?!\w)", normalize(text)) is not None


def parse_start_ms(text: str, now_ms: int) -> int:
    """Read the start of a period that ends now. Raises CommandFailed."""
    since_ms = _parse_moment(text, now_ms, is_end=False)
    if since_ms > now_ms:
        raise _usage_error("The period is empty.", "Give a start that is in the past.")
    return since_ms


def _bare(name: str) -> str:
    return name.removeprefix(PERSON).removeprefix("agent:").casefold()


def _parse_moment(text: str, now_ms: int, *, is_end: bool) -> int:
    """A day at the end is included. Days, and times without an offset, are in UTC like the export."""
    if duration := _DURATION.fullmatch(text):
        return max(now_ms - int(duration[1]) * _UNITS_MS[duration[2]], 0)
    try:
        if _DAY.fullmatch(text):
            moment = datetime.combine(date.fromisoformat(text) + timedelta(days=is_end), time.min)
        elif _DAY.match(text):
            moment = datetime.fromisoformat(text)
        else:
            raise ValueError(text)
        return max(int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp() * 1000), 0)
    except ValueError, OverflowError:
        fix = "Use a day such as 2030-01-31, a time such as 2030-01-31T18:00Z, or an age such as 30d."
        raise _usage_error(f'Invalid {"end" if is_end else "start"} of the period: "{text}".', fix) from None


def _usage_error(message: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)
