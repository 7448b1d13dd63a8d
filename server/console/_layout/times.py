"""Template filters that mark UTC times, which `times.js` then shows in the reader's time zone."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from markupsafe import Markup, escape

from execution.proposal import CommandView
from server.console._layout import wording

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


def render_message(text: str, view: CommandView | None = None) -> Markup:
    """Render one of Remit's messages."""
    return _mark_up_times(wording.format_message(text, view))


def render_notice(text: str) -> Markup:
    """Render the result of an action. It may quote a title, so only its times are reformatted."""
    with suppress(ValueError):  # quoted text can look like a timestamp
        text = wording._TIME.sub(lambda found: wording.format_zoned_time(found[0]), text)
    return _mark_up_times(wording.render_untrusted(text))


def _mark_up_times(text: str) -> Markup:
    return Markup(_UTC_TIME.sub(_time_element, str(escape(text))))  # noqa: S704 (escaped before)


def _time_element(found: re.Match[str]) -> str:
    try:
        at = datetime.strptime(found[0], "%d %b %Y, %H:%M UTC").replace(tzinfo=UTC)
    except ValueError:  # quoted text can look like a time
        return found[0]
    return f'<time datetime="{at.isoformat()}" data-full>{found[0]}</time>'
