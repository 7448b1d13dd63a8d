"""Notes on Markdown that is valid, but probably does not say what its author meant.

Only the author knows, so the result stays as CommonMark defines it. A note quotes the place and says how to write it.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import chain
from typing import Final

from markdown_it.rules_core import StateCore

from execution.articles.text.as_written.block_doubts import block_doubts
from execution.articles.text.as_written.inline_doubts import inline_doubts
from execution.articles.text.as_written.numbering import keep_numbers
from execution.articles.text.notices import ContentNotice, notice_listing

_MESSAGES: Final = {
    "doubtful_emphasis": (
        "Readers get italic or bold text instead of the asterisks or underscores in {}. "
        "To show them, put a backslash before each, or format the text as code."
    ),
    "doubtful_strikethrough": (
        "Readers get struck-out text instead of the tildes in {}. To show them, put a backslash before each."
    ),
    "lost_backslash": "Readers do not get every backslash of {}. Double each one, or format the text as code.",
    "doubtful_quote": "Readers get a quotation without the > in {}. To show the sign, put a backslash before it.",
    "doubtful_heading": (
        "The line of dashes or equals signs below {} makes it a heading. To draw a rule, leave a blank line above it."
    ),
    "renumbered_list": (
        "Readers get consecutive numbers instead of {}. "
        "Correct the numbers, or put a backslash before the period of each to keep it."
    ),
    "leftover_markup": (
        "Readers see the markup in {}. For bold or italic text use a pair of ** or * with no space inside, "
        "and put a space after the # of a heading."
    ),
    "indented_as_code": (
        "Readers see {} as code, because it is indented. Remove the indentation, or put code between lines of ```."
    ),
    "joined_line": "The line {} becomes part of the list item or table above it. To end that, leave a blank line.",
    "fence_text": "Readers do not get the text after the code fence in {}. Put it on a line of its own.",
    "url_with_text": (
        "The link {} may include words that follow its address. "
        "Put a space after the address, or write the link as [text](address)."
    ),
}


def find_doubts(state: StateCore) -> None:
    """Collect the places. This runs while escaped characters still have tokens of their own."""
    places = state.env["doubts"] = defaultdict(list)
    places["renumbered_list"] = keep_numbers(state.tokens)
    inline = (inline_doubts(token.children or []) for token in state.tokens if token.type == "inline")
    for code, place in chain(block_doubts(state.tokens, state.src.split("\n")), *inline):
        places[code].append(place)


def notes_on(places: Mapping[str, list[str]]) -> Iterator[ContentNotice]:
    """Yield one note for each kind of place that `find_doubts` has collected."""
    for code, message in _MESSAGES.items():
        yield from (replace(each, is_note=True) for each in notice_listing(places.get(code, ()), code, message))
