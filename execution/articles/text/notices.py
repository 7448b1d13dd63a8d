"""Warnings and errors about content, worded for the agent that proposed it."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from execution.text.invisible_chars import escape_invisible
from execution.text.plurals import and_more

VALUES_MAX: Final = 10
QUOTED_CHARS_MAX: Final = 100
_REFUSALS: Final = {
    "not_utf8": "The content is not valid UTF-8. Save it as UTF-8 and propose it again.",
    "too_complex": "The content has too much markup or nesting to render. Simplify it or split the article.",
    "unclosed_html": (
        "The content has an unclosed HTML comment, tag or quote that would hide the rest of the article. "
        "Close it, or put it in backticks to show it as code."
    ),
}


class ContentRefused(ValueError):
    """The content cannot be rendered. `code` is not_utf8, too_complex or unclosed_html."""

    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code
        self.message = _REFUSALS.get(code, code)


@dataclass(frozen=True, slots=True, kw_only=True)
class ContentNotice:
    """Something that will not work as its author probably expects. A `blocking` notice also opens a review.

    A note (`is_note`) is about a place that may well be meant as it is, so it never keeps an article from a selection.
    """

    code: str
    message: str
    blocking: bool = False
    is_note: bool = False


def quote_excerpt(value: str) -> str:
    """Quote part of an article for a message: on one line, shortened, with invisible characters spelled out."""
    line = " ".join(value.split())
    if len(line) > QUOTED_CHARS_MAX:
        line = f"{line[: QUOTED_CHARS_MAX - 41]}…{line[-40:]}"
    return f'"{escape_invisible(line)}"'


def notice_listing(
    values: Iterable[str], code: str, message: str, *, blocking: bool = False, is_note: bool = False
) -> Iterator[ContentNotice]:
    """Yield one notice that lists the distinct values in place of `{}`, or nothing if there are no values."""
    if distinct := list(dict.fromkeys(values)):
        listed = ", ".join(map(quote_excerpt, distinct[:VALUES_MAX])) + and_more(len(distinct) - VALUES_MAX)
        yield ContentNotice(code=code, message=message.format(listed), blocking=blocking, is_note=is_note)
