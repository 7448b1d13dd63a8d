"""Find TeX in Markdown. It is kept as written, so that a plugin can typeset it."""

import re
from typing import Final

from execution.articles.text.as_written.scripts import CJK_LETTERS

ENVIRONMENT_START: Final = re.compile(r"\\begin\{([a-zA-Z]++\*?)\}")
_DELIMITED: Final = re.compile(
    r"\$\$[^$`]++\$\$"
    r"|(?<![0-9A-Za-z$])\$(?![\s),])(?:(?!\*\*|\]\([h/#]|</|://)[^$`])+(?<![\s\\])\$(?![0-9A-Za-z_{(])"
    r"|\\\((?:(?!\\[()])[^`])+\\\)|\\\[(?:(?!\\[\[\]])[^`])+\\\]"
)
_TEX: Final = re.compile(r"^\$|^\\.\s|\\[a-zA-Z]{2}|\w[\^_][\w{]| [=+<>] |^\\\([a-z]\\\)$")
"""Tells a formula from brackets that were merely escaped."""
_PROGRAM: Final = re.compile(
    rf"""\$[a-zA-Z_]{{3,}}+(?:["']?\s*+:|\s*+=?\s*+["/]|\s*+[{CJK_LETTERS}]| [a-z]{{2,}}+ )|[^"/]*+["/]\^"""
)
"""An operator or a variable such as `$regex`, or a regular expression, whose own `$` would end the formula."""


def formula_at(text: str, start: int, end: int) -> str:
    """Return the formula that starts at this position of a paragraph, or an empty string."""
    if environment := ENVIRONMENT_START.match(text, start, end):
        closing = environment_end(environment)
        at = text.find(closing, start, end)
        return text[start : at + len(closing)] if at >= 0 and text.find("`", start, at) < 0 else ""
    found = _DELIMITED.match(text, start, end)
    return found[0] if found and _TEX.search(found[0]) and not _PROGRAM.match(found[0]) else ""


def environment_end(start: re.Match[str]) -> str:
    """Return the command that ends the environment which `ENVIRONMENT_START` found."""
    return f"\\end{{{start[1]}}}"
