"""Predicts the text that `edit_file` of the reference filesystem server writes."""

from collections.abc import Iterable, Mapping
from typing import Final

_SPACES: Final = "\t\n\v\f\r \xa0\u1680\u2028\u2029\u202f\u205f\u3000\ufeff" + "".join(map(chr, range(0x2000, 0x200B)))
"""What JavaScript counts as whitespace, which differs from Python's set."""


def apply_file_edits(text: str, edits: Iterable[Mapping[str, str]]) -> str | None:
    """Return the text after the edits, with LF as its line ending, or None if one of them finds nothing to replace."""
    text = _with_lf(text)
    for edit in edits:
        old = _with_lf(edit["oldText"])
        new = _with_lf(edit["newText"])
        edited = text.replace(old, new, 1) if old in text else _replace_ignoring_indentation(text, old, new)
        if edited is None:
            return None
        text = edited
    return text


def _with_lf(text: str) -> str:
    return text.replace("\r\n", "\n")


def _replace_ignoring_indentation(text: str, old: str, new: str) -> str | None:
    lines = text.split("\n")
    old_lines = old.split("\n")
    stripped = _stripped(lines)
    offset = stripped.find(_stripped(old_lines))
    if offset < 0:
        return None
    start = stripped.count("\n", 0, offset)
    lines[start : start + len(old_lines)] = _reindented(new.split("\n"), old_lines, _indentation(lines[start]))
    return "\n".join(lines)


def _stripped(lines: list[str]) -> str:
    """Put a line break on both sides of every line, so that a search matches only whole lines."""
    return "".join(f"\n{line.strip(_SPACES)}" for line in lines) + "\n"


def _reindented(new_lines: list[str], old_lines: list[str], indentation: str) -> list[str]:
    """The first line gets the file's indentation. A later one gets it too if it and its old line are both indented."""
    result = [indentation + new_lines[0].lstrip(_SPACES)]
    for number, line in enumerate(new_lines[1:], start=1):
        old_width = len(_indentation(old_lines[number])) if number < len(old_lines) else 0
        new_width = len(_indentation(line))
        if old_width and new_width:
            result.append(indentation + " " * (new_width - old_width) + line.lstrip(_SPACES))
        else:
            result.append(line)
    return result


def _indentation(line: str) -> str:
    return line[: len(line) - len(line.lstrip(_SPACES))]
