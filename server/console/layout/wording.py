"""Template filters that format states, review titles, times and untrusted text."""

import json
import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from types import MappingProxyType
from typing import Final

from markupsafe import Markup, escape

from _remit.error_codes import ErrorCode
from execution.core.command import Review
from execution.core.identity import ARTICLE
from execution.core.plans.groups import RESTORED
from execution.core.reviews.verdicts import only_page_differs
from execution.core.states import RejectionReason, ReviewKind
from execution.plans.preview import CHANGED
from execution.proposal import CommandView
from execution.store.access.authority import FROZEN_ALL, Restriction, RestrictionKind
from execution.text.invisible_chars import escape_invisible
from execution.text.phrases import step_label
from execution.text.timestamps import format_duration
from execution.views.ending import ending_of
from execution.views.plans.call_endings import CALL_WORDS
from execution.views.review_titles import REVIEW_TITLES
from server.operations.access.freezes import name_scope
from server.runtime.installation import Installation

_HIDDEN: Final = re.compile(r"&lt;U\+([0-9A-F]{4,6})&gt;")
_BOT: Final = re.compile(r"\bagent:(?P<owner>[^\s:]+?)\.bot\.(?P<name>[^\s,:]+)(?: \((?P=owner)\))?")
_MINUTE_S: Final = 60

STATES: Final[Mapping[str, tuple[str, str]]] = MappingProxyType(
    {
        "RECEIVED": ("received", "calm"),
        "VALIDATING": ("validating", "calm"),
        "AUTHORIZED": ("not started", "quiet"),
        "QUEUED": ("queued", "calm"),
        "DISPATCHING": ("starting", "calm"),
        "RUNNING": ("running", "calm"),
        "RETRY_PENDING": ("waiting to retry", "calm"),
        "SUCCESS": ("done", "good"),
        "TOOL_ERROR": ("tool returned an error", "bad"),
        "PARTLY_DONE": ("partly done", "ask"),
        "FAILED": ("failed", "bad"),
        "CONFLICT": ("conflict", "bad"),
        "OUTCOME_UNKNOWN": ("outcome unknown", "doubt"),
        "RECONCILING": ("checking outcome", "doubt"),
        "NEEDS_REVIEW": ("needs review", "ask"),
        "COMPENSATING": ("rolling back", "calm"),
        "COMPENSATED": ("rolled back", "quiet"),
        "HELD": ("paused", "ask"),
        "AWAITING_APPROVAL": ("awaiting approval", "ask"),
        "AWAITING_AUTHORIZATION": ("needs reauthorization", "ask"),
        "FINDING_OPEN": ("review open", "ask"),
        "LOCKED": ("waiting for another command", "quiet"),
        "AWAITING_TURN": ("waiting for an earlier call", "calm"),
        "SCHEDULED": ("scheduled", "calm"),
        "WAITING": ("waiting", "quiet"),
        "UNKNOWN": ("outcome unknown", "doubt"),
        "STANDING": ("done", "good"),
        "ROLLED_BACK": ("rolled back", "quiet"),
        "GONE": ("gone", "bad"),
        "NOT_RUN": ("not run", "quiet"),
        "SKIPPED": ("skipped", "quiet"),
        "CANCELLED": ("cancelled", "quiet"),
    }
)
"""The label and CSS class of each state."""


REJECTIONS: Final[Mapping[RejectionReason, str]] = MappingProxyType(
    {
        RejectionReason.OTHER: "Other",
        RejectionReason.FACTUAL_ERROR: "Factual error",
        RejectionReason.WRONG_TARGET: "Wrong site or target",
        RejectionReason.NOT_NOW: "Wrong time",
        RejectionReason.DUPLICATE: "Duplicate",
        RejectionReason.STYLE: "Style or tone",
        RejectionReason.POLICY: "Against policy",
        RejectionReason.CHANGES_REQUESTED: "Changes requested",
    }
)
"""Labels of the rejection codes. The first is the default."""


OUTDATED_CODES: Final = (ErrorCode.CURRENT_VALUE_CHANGED, ErrorCode.BASE_CHANGED, CHANGED)
"""Why an approved change is not made if someone has edited its object since the preview."""

KINDS: Final = REVIEW_TITLES
"""Review titles by kind."""
_TITLES_BY_CAUSE: Final = {
    ("LATE_FACT", "reported_gone"): "Reported missing after completion",
    ("LATE_FACT", "reported_there"): "Reported to exist unexpectedly",
    ("LATE_FACT", "quiescence_unknown"): "An earlier request may still complete",
    ("LATE_FACT", "approval_withdrawn"): "Approval withdrawn after the change started",
    ("STUCK", RESTORED): "Calls may have run after the backup",
    ("STUCK", "too_late"): "Scheduled time was missed",
    ("LATE_FACT", "schedule_approval_invalid"): "Scheduled article needs a new approval",
    ("LATE_FACT", "schedule_policy_changed"): "Scheduled article needs reauthorization",
    ("LATE_FACT", "schedule_target_changed"): "Scheduled article was changed in WordPress",
}


def state_badge(word: str) -> Markup:
    """Render a state badge."""
    return _badge(state_label(word), state_css_class(word))


def result_badge(view: CommandView) -> Markup:
    """Render a command's ending, or else its state."""
    ending = ending_of(view)
    return _badge(ending.badge, ending.tone) if ending.badge else state_badge(view.state)


def call_badge(state: str) -> Markup:
    """Render the state of a plan's call."""
    return _badge(CALL_WORDS[state].badge, CALL_WORDS[state].tone)


def _badge(label: str, tone: str) -> Markup:
    return Markup('<span class="state {}">{}</span>').format(tone, label)


def render_with_code(text: str) -> Markup:
    """Like `render_untrusted`, and show what a message puts in backticks as code."""
    return Markup(re.sub(r"`([\w.\-]+)`", r"<code>\1</code>", str(render_untrusted(text))))  # noqa: S704 (escaped before)


def quoted_title(view: CommandView) -> str:
    """Name a command in a notice. An article's short title already has quotation marks."""
    if view.object_kind != ARTICLE or not view.title:
        return f"“{view.short_title}”"
    if view.undoes:
        return f"“{view.title}” (undo)"
    return f"“{view.title}” (withdrawal)" if view.takes_down else f"“{view.title}”"


def display_name(principal: str) -> str:
    """Name an agent or operator without the journal's prefix. The agent `ann.bot.nightly` is "nightly (ann's bot)"."""
    return re.sub(r"\b(agent|operator):", "", _BOT.sub(r"\g<name> (\g<owner>'s bot)", principal))


def restriction_headline(restriction: Restriction, at: Installation) -> str:
    """Say what is stopped, such as "Everything is frozen"."""
    if restriction.scope == FROZEN_ALL:
        return "Everything is frozen"
    if restriction.scope.startswith("freeze:command:"):
        return "Paused"
    agent = restriction.scope.removeprefix("revoked:agent:")
    subject = name_scope(at, restriction.scope) if agent == restriction.scope else f"agent {display_name(agent)}"
    return f"{subject} is {'frozen' if restriction.kind is RestrictionKind.FREEZE else 'revoked'}"


def render_link(address: str | None) -> Markup:
    """Render an HTTP or HTTPS URL as a link, and anything else as text."""
    if address is None or not address.startswith(("https://", "http://")):
        return render_untrusted(address or "")
    return Markup('<a href="{}" rel="noreferrer">{}</a>').format(address, render_untrusted(address))


def review_kind_title(name: str, cause: str = "") -> str:
    """Return a review's title."""
    return _TITLES_BY_CAUSE.get((name, cause)) or KINDS.get(name, step_label(name))


def review_title(review: Review) -> str:
    """Return the title that fits the review's facts."""
    if review.kind is ReviewKind.DRIFT and only_page_differs(json.loads(review.facts)):
        return "Public page does not show the article correctly"
    return review_kind_title(review.kind, review.cause)


def state_label(word: str) -> str:
    """Return a state's label, or the name itself for an unknown state."""
    return STATES.get(word, (word.replace("_", " ").lower(), "quiet"))[0]


def state_css_class(word: str) -> str:
    """Return a state's CSS class."""
    return STATES.get(word, ("", "quiet"))[1]


def render_untrusted(text: object) -> Markup:
    """Escape untrusted text and highlight its hidden characters."""
    return Markup(_HIDDEN.sub(_mark_hidden_char, str(escape(escape_invisible(str(text), keep="\n\t")))))  # noqa: S704 (escaped before)


def format_json(value: object) -> str:
    """Return a text as it is, and any other value as indented JSON."""
    return value if isinstance(value, str) else json.dumps(value, indent=2, ensure_ascii=False)


def with_line_breaks(literal: str) -> str:
    """Return the text of a JSON string that has several lines. Any other literal keeps its quotes and escapes."""
    with suppress(ValueError):  # it may have been cut
        text = json.loads(literal) if literal.startswith('"') else ""
        if "\n" in text.strip():
            return str(text)
    return literal


def _mark_hidden_char(found: re.Match[str]) -> str:
    char = chr(min(int(found[1], 16), 0x10FFFF))
    name = unicodedata.name(char, "no name")
    return f'<mark class="hidden" title="{escape(name)}">U+{found[1]}</mark>'


def format_moment(at_ms: int | None, zone: tzinfo = UTC) -> str:
    """Format epoch milliseconds."""
    return "" if at_ms is None else _format_datetime(datetime.fromtimestamp(at_ms // 1000, zone), str(zone))


def render_time(at_ms: int) -> Markup:
    """Render a time in UTC, to the second."""
    at = datetime.fromtimestamp(at_ms // 1000, UTC)
    return Markup('<time datetime="{}">{}</time>').format(at.isoformat(), f"{at:%-d %b %H:%M:%S}")


def format_short_duration(duration_ms: int) -> str:
    """Format a duration that may be shorter than a minute."""
    if duration_ms < 1000:
        return f"{max(duration_ms, 0)} ms"
    return f"{duration_ms / 1000:.1f} s" if duration_ms < _MINUTE_S * 1000 else format_duration(duration_ms / 1000)


def format_zoned_time(text: str | None) -> str:
    """Format a timestamp such as `2027-03-28T09:00:00+02:00[Europe/Berlin]`."""
    spelt, _, zone = (text or "").partition("[")
    return _format_datetime(datetime.fromisoformat(spelt), zone.rstrip("]") or "UTC") if spelt else ""


def _format_datetime(at: datetime, zone: str) -> str:
    return f"{at:%-d %b %Y, %H:%M} {zone}"


def format_time_ago(seconds: float) -> str:
    """Format an age, such as "5 minutes ago"."""
    return "just now" if seconds < _MINUTE_S else f"{format_duration(seconds)} ago"
