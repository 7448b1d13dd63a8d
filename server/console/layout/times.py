"""Template filters that mark UTC times, which `times.js` then shows in the reader's time zone."""

import re
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from typing import Final

from markupsafe import Markup, escape

from execution.text.phrases import (
    AddedStepName,
    ForAdministrator,
    Link,
    OffPage,
    Quotation,
    StepName,
    Timestamp,
    added_step_label,
    for_people,
    join_phrases,
    marking_terminal_steps,
    parts_of,
    step_label,
)
from execution.text.timestamps import replace_utc_times
from server.console.layout import wording
from server.console.layout.terminal_steps import mark_terminal_step
from server.operations.approvals.stored_wording import reworded_for_people

_TIMESTAMP: Final = re.compile(r"\b(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:Z|[+-]\d\d:\d\d\[[^\]]+\]))")
_UTC_TIME: Final = re.compile(r"\b\d{1,2} [A-Z][a-z]{2} \d{4}, \d\d:\d\d UTC\b")


def render_moment(at_ms: int | None) -> Markup:
    """Render epoch milliseconds."""
    return _mark_up_times(wording.format_moment(at_ms))


def render_timestamp(text: str | None) -> Markup:
    """Render a timestamp. One that names a zone, such as a site's, stays in that zone."""
    return (
        escape(wording.format_zoned_time(text))
        if "[" in (text or "")
        else _mark_up_times(wording.format_zoned_time(text))
    )


def render_message(text: str, *, links: bool = True) -> Markup:
    """Render one of Remit's messages by its parts. What is not marked may be a user's text, and stays as it is.

    A message that stands inside a link cannot have `links` of its own.
    """
    parts = parts_of(for_people(text))
    if not links:
        parts = tuple(str(part) if isinstance(part, Link) else part for part in parts)
    return Markup().join(map(_render_part, parts))


def render_warning(text: str) -> Markup:
    """Like `render_message`, and show what the warning puts in backticks as code."""
    return Markup().join(map(_render_part_with_code, parts_of(for_people(text))))


def _render_part_with_code(part: str) -> Markup:
    if isinstance(part, (AddedStepName, ForAdministrator, Link, OffPage, StepName, Timestamp)):
        return _render_part(part)
    return wording.render_with_code(reworded_for_people(part))


def _render_part(part: str) -> Markup:
    match part:
        case OffPage():
            return Markup()
        case ForAdministrator():
            return mark_terminal_step(_render_commands(part))
        case Link():
            return wording.render_link(part)
        case AddedStepName():
            return wording.render_untrusted(added_step_label(part))
        case StepName():
            return wording.render_untrusted(f"“{step_label(part)}”")
        case Timestamp():
            return render_timestamp(part)
        case _:
            return wording.render_untrusted(part)


def render_notice(text: str) -> Markup:
    """Render a notice of wider access, which the journal stores as plain text. It must not quote a proposal."""
    return render_message(_with_marked_times(text))


def render_advice(text: str) -> Markup:
    """Render a cause or a fix that Remit wrote itself, with its times and its steps in the terminal."""
    parts = parts_of(_with_marked_times(marking_terminal_steps(for_people(text))))
    return Markup().join(_render_commands(part) if type(part) is str else _render_part(part) for part in parts)


def in_zone(text: str, zone: tzinfo) -> str:
    """Word the times of a message that the browser shows as plain text, such as a form's refusal."""

    def reword(at_ms: int) -> str:
        return wording.format_moment(at_ms, zone)

    return "".join(part if isinstance(part, Quotation) else replace_utc_times(part, reword) for part in parts_of(text))


def _render_commands(text: str) -> Markup:
    pieces = map(wording.render_untrusted, text.split("`"))
    return Markup().join(Markup("<code>{}</code>").format(each) if n % 2 else each for n, each in enumerate(pieces))


def _with_marked_times(text: str) -> str:
    texts: list[str] = []
    for part in parts_of(text):
        if type(part) is str:
            texts += [Timestamp(piece) if _is_timestamp(piece) else piece for piece in _TIMESTAMP.split(part)]
        else:
            texts.append(part)
    return join_phrases(texts, "")


def _is_timestamp(text: str) -> bool:
    with suppress(ValueError):  # a name can look like a timestamp
        return bool(_TIMESTAMP.fullmatch(text) and wording.format_zoned_time(text))
    return False


def _mark_up_times(text: str) -> Markup:
    return Markup(_UTC_TIME.sub(_time_element, str(escape(text))))  # noqa: S704 (escaped before)


def _time_element(found: re.Match[str]) -> str:
    try:
        at = datetime.strptime(found[0], "%d %b %Y, %H:%M UTC").replace(tzinfo=UTC)
    except ValueError:  # quoted text can look like a time
        return found[0]
    return f'<time datetime="{at.isoformat()}" data-full>{found[0]}</time>'
