"""Lists the values that are nested under a secret's name in YAML. The text is scanned, as it can be a part."""

import re
from collections.abc import Iterator
from typing import Final

from execution.secrets.key_files import Span
from execution.secrets.nesting import OUTSIDE, Nesting

_KEY: Final = r"""["']?(?P<key>[\w.@/-]{1,200}+)["']?:"""
_OPENING_LINE: Final = re.compile(rf"^(?P<indent> *+(?:- ++)?){_KEY} *+\r?\n", re.MULTILINE)
_LINE: Final = re.compile(rf"(?P<indent> *+)(?P<dash>- ++)?(?:{_KEY}(?: ++|(?=\r?\n|\Z)))?(?P<rest>[^\r\n]*+)\r?\n?")
_SCALAR: Final = re.compile(r"""(?:"([^"]++)"|'([^']++)'|([^\s"'#&*!|>\[{]\S*+(?: ++[^\s#]\S*+)*)) *+(?:#.*)?""")


def nested_yaml_values(text: str) -> Iterator[tuple[Span, Nesting]]:
    """Yield where each such value is, and its position. Only values on one line count."""
    position = 0
    while opening := _OPENING_LINE.search(text, position):
        position = opening.end()
        nesting = OUTSIDE.member(opening["key"])
        enclosing = [(len(opening["indent"]), nesting)] if nesting.container else []
        while enclosing and position < len(text) and (line := _LINE.match(text, position)):
            value = _place_of_value(line, enclosing)
            if not enclosing:  # this line may open the next block
                break
            if value is not None and (scalar := _SCALAR.fullmatch(text, *line.span("rest"))):
                yield scalar.span(scalar.lastindex or 0), value
            position = line.end()


def _place_of_value(line: re.Match[str], enclosing: list[tuple[int, Nesting]]) -> Nesting | None:
    """Update the enclosing keys and items, each with its column. Return None for a line that is neither."""
    if not (line["dash"] or line["key"]) and line["rest"][:1] in ("", "#"):
        return None
    # The items of a list may have the same indentation as its key, so a dash counts as one column further.
    column = len(line["indent"]) + bool(line["dash"])
    while enclosing and enclosing[-1][0] >= column:
        enclosing.pop()
    if not enclosing or not (line["dash"] or line["key"]):
        return None
    if line["dash"]:
        enclosing.append((column, enclosing[-1][1].item()))
    if line["key"]:
        column = len(line["indent"]) + len(line["dash"] or "")
        enclosing.append((column, enclosing[-1][1].member(line["key"])))
    return enclosing[-1][1]
