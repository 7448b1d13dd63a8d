"""Reads a text that describes an object for people: a heading with its ID, labelled lines, and then its content."""

import re
from dataclasses import dataclass
from typing import Any, Final

from server.intents.declared.fields.references import plain_name
from server.intents.pairs.call import PairedCall

CONTENT_NAMES: Final = ("value", "content", "contents", "text", "body", "data")
_LABELS_MIN: Final = 2
_HEADER_LINES_MAX: Final = 60
_LABELLED_LINE: Final = re.compile(r"[-* ]{0,4}(\w[\w ]{0,30})\*{0,2}:\*{0,2} (.*)")
_SECTION: Final = re.compile(r"(?m)^(\w[\w ]{0,30}):\n[-=]{10,}\n")


@dataclass(frozen=True, slots=True)
class Report:
    """`values` is keyed by plain names. They are formatted for display, so they must never be written back."""

    title: str
    values: dict[str, str]


def read_report(call: PairedCall, text: Any) -> Report | None:
    """Return None unless the text starts with a header about the call's own object."""
    if not isinstance(text, str) or call.pair.item or not call.identity:
        return None
    addresses = "|".join(re.escape(str(each)) for each in call.identity.values())
    heading = re.compile(rf"(?i)(?:#+ )?{re.escape(call.pair.noun)} #?(?:{addresses})(?::| -) (.+)")
    title = ""
    labelled: dict[str, str] = {}
    lines = [*text.split("\n"), ""]
    for index, line in enumerate(lines[:_HEADER_LINES_MAX]):
        if not title and (found := heading.fullmatch(line)):
            title = found[1]
        elif found := _LABELLED_LINE.fullmatch(line):
            labelled.setdefault(plain_name(found[1]), found[2])
        elif line.strip("=- "):
            return None
        elif not line and title and len(labelled) >= _LABELS_MIN:
            return Report(title, _with_content(labelled, "\n".join(lines[index:]).strip("\n")))
    return None


def _with_content(labelled: dict[str, str], content: str) -> dict[str, str]:
    if not content:
        return labelled
    values = dict(labelled)
    opening, *sections = _SECTION.split(content)
    if opening:
        last, _ = values.popitem()  # the content may be the rest of this value
        return values if last in CONTENT_NAMES else dict.fromkeys(CONTENT_NAMES, content) | values
    for label, section in zip(sections[::2], sections[1::2], strict=True):
        values.setdefault(plain_name(label), section.strip("\n"))
    return values
