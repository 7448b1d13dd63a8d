"""How words, times and texts of others are shown to people."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping
from datetime import UTC, datetime
from types import MappingProxyType
from typing import Final

from markupsafe import Markup, escape

from execution.core.states import Because
from execution.text.invisible_chars import visible

_HIDDEN: Final = re.compile(r"&lt;U\+([0-9A-F]{4,6})&gt;")
_STEP: Final = re.compile(r"\b[A-Z]+(?:_[A-Z]+)+\b")
_TIME: Final = re.compile(r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:Z|[+-]\d\d:\d\d\[[^\]]+\])")
_MINUTE_S: Final = 60
_UNITS: Final = ((86_400, "day"), (3_600, "hour"), (_MINUTE_S, "minute"))

STATES: Final[Mapping[str, tuple[str, str]]] = MappingProxyType(
    {
        "RECEIVED": ("received", "calm"),
        "VALIDATING": ("being checked", "calm"),
        "AUTHORIZED": ("to come", "quiet"),
        "QUEUED": ("in line", "calm"),
        "DISPATCHING": ("about to start", "calm"),
        "RUNNING": ("under way", "calm"),
        "RETRY_PENDING": ("will be tried again", "calm"),
        "SUCCESS": ("done", "good"),
        "FAILED": ("failed", "bad"),
        "CONFLICT": ("conflict", "bad"),
        "OUTCOME_UNKNOWN": ("outcome unknown", "doubt"),
        "RECONCILING": ("being found out", "doubt"),
        "NEEDS_REVIEW": ("needs an answer", "ask"),
        "COMPENSATING": ("being undone", "calm"),
        "COMPENSATED": ("undone", "quiet"),
        "HELD": ("held", "ask"),
        "AWAITING_APPROVAL": ("waits for approval", "ask"),
        "AWAITING_AUTHORIZATION": ("waits for authority", "ask"),
        "FINDING_OPEN": ("a finding is open", "ask"),
        "LOCKED": ("waits for another change", "quiet"),
        "SCHEDULED": ("scheduled", "calm"),
        "NOT_RUN": ("not run", "quiet"),
        "CANCELLED": ("cancelled", "quiet"),
    }
)
"""Each state in words, and its tone: good, calm, quiet, ask (somebody is asked), doubt, bad."""


REJECTIONS: Final[Mapping[Because, str]] = MappingProxyType(
    {
        Because.OTHER: "something else",
        Because.FACTUAL_ERROR: "a fact is wrong",
        Because.WRONG_TARGET: "it is meant for another place",
        Because.NOT_NOW: "not now",
        Because.DUPLICATE: "it is a duplicate",
        Because.STYLE: "its style",
        Because.POLICY: "a rule forbids it",
    }
)
"""Why an approver says no; the first stands there until another is chosen."""


KINDS: Final[Mapping[str, str]] = MappingProxyType(
    {
        "VALIDATION_FINDINGS": "Something is not as it must be",
        "CONFLICT": "Somebody else changed it",
        "DRIFT": "Reality differs from the journal",
        "DUPLICATE": "It is there more than once",
        "OUTCOME_UNKNOWN": "Did it happen?",
        "PERMANENT_FAILURE": "It failed for good",
        "DEAD_LETTER": "It was tried as often as it may be",
        "COMPENSATION_FAILED": "It could not be undone",
        "POISON": "It stops whoever works on it",
        "STUCK": "It does not get on",
        "GHOST_RUNNING": "It says that it runs, and nobody works on it",
        "LATE_FACT": "Something came late, or still may",
        "REVOKED_AFTER_PIVOT": "Its authority was withdrawn after publication",
        "ORPHAN": "It belongs to no command",
    }
)
"""What a person is asked about."""
_NAMES: Final[Mapping[str, str]] = MappingProxyType({"wordpress": "WordPress", "cloudflare": "Cloudflare"})


def state(word: str) -> Markup:
    """A state as it stands on a page."""
    return Markup('<span class="state {}">{}</span>').format(tone(word), said(word))


def link(address: str | None) -> Markup:
    """An address that a system gave us, to be followed if it is one of the web."""
    if address is None or not address.startswith(("https://", "http://")):
        return shown(address or "")
    return Markup('<a href="{}" rel="noreferrer">{}</a>').format(address, shown(address))


def kind(name: str) -> str:
    """A kind of question in words."""
    return KINDS.get(name, step(name))


def step(name: str) -> str:
    """A step's name as people say it: `PUBLISH_WORDPRESS_POST` is Publish WordPress post."""
    words = name.lower().split("_")
    return " ".join([_NAMES.get(words[0], words[0].capitalize()), *(_NAMES.get(word, word) for word in words[1:])])


def said(word: str) -> str:
    """A state in words; what this release does not know as it is."""
    return STATES.get(word, (word.replace("_", " ").lower(), "quiet"))[0]


def tone(word: str) -> str:
    """How a state looks."""
    return STATES.get(word, ("", "quiet"))[1]


def shown(text: object) -> Markup:
    """A text of somebody else, with what hides in it set apart and named."""
    return Markup(_HIDDEN.sub(_marked, str(escape(visible(str(text), keep="\n\t")))))  # noqa: S704 (escaped before)


def _marked(found: re.Match[str]) -> str:
    char = chr(min(int(found[1], 16), 0x10FFFF))
    name = unicodedata.name(char, "no name")
    return f'<mark class="hidden" title="{escape(name)}">U+{found[1]}</mark>'


def told(text: str) -> Markup:
    """A sentence of Remit's own, with its steps and times as people say them."""
    named = _STEP.sub(lambda found: step(found[0]), text)
    return shown(_TIME.sub(lambda found: clock(found[0]), named))


def moment(at_ms: int | None) -> str:
    """A time as people read it, in UTC."""
    return "" if at_ms is None else _read(datetime.fromtimestamp(at_ms // 1000, UTC), "UTC")


def clock(text: str | None) -> str:
    """The same for a time that is spelt: `2027-03-28T09:00:00+02:00[Europe/Berlin]`."""
    spelt, _, zone = (text or "").partition("[")
    return _read(datetime.fromisoformat(spelt), zone.rstrip("]") or "UTC") if spelt else ""


def _read(at: datetime, zone: str) -> str:
    return f"{at:%-d %b %Y, %H:%M} {zone}"


def ago(seconds: float) -> str:
    """When that was."""
    return "just now" if seconds < _MINUTE_S else f"{lasting(seconds)} ago"


def lasting(seconds: float) -> str:
    """How long, in its two largest units: 2 days 3 hours."""
    left, parts = int(max(0.0, seconds)), []
    for size, unit in _UNITS:
        count, left = divmod(left, size)
        if count:
            parts.append(f"{count} {unit}{'s' * (count != 1)}")
    return " ".join(parts[:2]) or "less than a minute"
