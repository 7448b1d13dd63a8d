"""Lays out a proposal's arguments for the approver. Every value appears, and none is cut.

Short values are shown as JSON, so that their types and empty strings are visible.
"""

import base64
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.core.calls.check_fields import LOCATION_CHECK
from execution.text.diffs.line_diff import collapse_whitespace, mark_tabs_and_crlf
from execution.text.diffs.matcher import FastMatcher

CHECK_HEADING: Final = "Read by the check"
VALUE_CHARS_MAX: Final = 200
COLUMNS_MAX: Final = 6
BASE64_CHARS_MIN: Final = 12
"""Shorter words are too often valid base64 by chance."""
_LINE_PAIRS_MAX: Final = 40_000
"""Longer texts are shown as removed and added in full, because comparing them takes too long."""
_SQL_LINE_CHARS_MAX: Final = 40
_QUOTED: Final = r"""'[^']*'|"[^"]*"|`[\w -]*`"""
_QUOTED_OR_CLAUSE: Final = re.compile(
    rf"{_QUOTED}|(?<!delete)(?<!distinct) (?=(?:set|from|where|values|using|on conflict|on duplicate|order by|limit) )",
    re.I,
)
_STATEMENT_MEMBER: Final = re.compile(r"statements\[(\d+)\]\.(sql|rows)")
_NEW_TEXT: Final = re.compile(r"(?i).* → (new[_-]?(text|str|string|content)|replace)|.*\]\.old → new")
_FIRST: Final = re.compile(r"(path|file|filepath|filename|url|source|src|from|old|before)(?![a-z])")
_LAST: Final = re.compile(r"(destination|dest|dst|to|new|after)(?![a-z])")


@dataclass(frozen=True, slots=True)
class ArgumentBlock:
    """Either lines of text or rows. Rows without `columns` are pairs of a name and a value.

    With `is_diff`, each line starts with a sign, as in a unified diff. `path` names the argument of a text.
    """

    heading: str
    rows: Sequence[Sequence[str]] = ()
    columns: Sequence[str] = ()
    lines: Sequence[str] = ()
    is_diff: bool = False
    path: str = ""


@dataclass(frozen=True, slots=True)
class _Replacement:
    """Two members such as `oldText` and `newText`."""

    old: str
    new: str


def argument_blocks(arguments: Mapping[str, Any]) -> list[ArgumentBlock]:
    """Return the short values by their paths, then a block for each long text and each list of records."""
    rows, blocks = [], []
    for path, value in _member_values("", arguments):
        if isinstance(value, _Replacement):
            blocks.append(ArgumentBlock(f"Arguments {path}", lines=_full_diff(value), is_diff=True, path=path))
        elif _is_sql(path.rpartition(".")[2], value):
            label = _statement_label(path)
            lines = _display_lines(_with_clause_breaks(value))
            blocks.append(ArgumentBlock(label or f"Argument {path}", lines=lines, path=label or path))
        elif _is_long_or_multiline_text(value):
            blocks.append(ArgumentBlock(f"Argument {path}", lines=_display_lines(value), path=path))
        elif columns := _table_columns(value):
            cells = [[_display_json(record[name]) if name in record else "" for name in columns] for record in value]
            blocks.append(
                ArgumentBlock(f"Argument {path}", rows=cells, columns=list(map(_quote_name, columns)), path=path)
            )
        else:
            rows.append((_statement_label(path) or path, _display_json(value)))
        if text := _decode_base64_text(value):
            decoded = f"{path}, decoded from base64"
            blocks.append(ArgumentBlock(f"Argument {decoded}", lines=_display_lines(text), path=decoded))
    return [ArgumentBlock("Arguments", rows=rows), *blocks] if rows else blocks


def shows_replaced_text(arguments: Mapping[str, Any]) -> bool:
    """Whether the arguments quote what they replace. Other old and new values may be addresses, as in a move."""
    replacements = {path: value for path, value in _member_values("", arguments) if isinstance(value, _Replacement)}
    are_texts = (_NEW_TEXT.fullmatch(path) or "\n" in each.old + each.new for path, each in replacements.items())
    return bool(replacements) and all(are_texts)


def _member_values(prefix: str, members: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Members appear as they are sent. Only top-level names in alphabetical order put a source first instead."""
    names = list(members)
    if not prefix and names == sorted(names):
        names.sort(key=_reading_order)
    pairs = _replacement_names(members)
    for name in names:
        if name in pairs:
            path = f"{prefix}{_quote_name(name)} → {_quote_name(pairs[name])}"
            yield path, _Replacement(members[name], members[pairs[name]])
        elif name not in pairs.values():
            yield from _leaf_values(prefix + _quote_name(name), members[name])


def _reading_order(name: str) -> int:
    return -1 if _FIRST.match(name) else 1 if _LAST.match(name) else 0


def _replacement_names(members: Mapping[str, Any]) -> dict[str, str]:
    """Map the name of each old text to the name of the new text that replaces it."""
    names = {name: f"new{name[3:]}" for name in members if name.startswith("old")} | {"search": "replace"}
    return {old: new for old, new in names.items() if all(isinstance(members.get(each), str) for each in (old, new))}


def _full_diff(replacement: _Replacement) -> list[str]:
    """Compare two texts without leaving out any line."""
    old, new = (_display_lines(text) if text else [] for text in (replacement.old, replacement.new))
    changes: Sequence[tuple[str, int, int, int, int]] = [("replace", 0, len(old), 0, len(new))]
    if len(old) * len(new) <= _LINE_PAIRS_MAX:
        changes = FastMatcher(None, old, new).get_opcodes()
    lines = []
    for kind, old_start, old_end, new_start, new_end in changes:
        lines += [(" " if kind == "equal" else "-") + line for line in old[old_start:old_end]]
        lines += [f"+{line}" for line in new[new_start:new_end] if kind != "equal"]
    return lines or [" "]


def _leaf_values(path: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict) and value:
        yield from _member_values(f"{path}.", value)
    elif isinstance(value, list) and not _table_columns(value) and not _fits_in_cell(value):
        for index, member in enumerate(value):
            yield from _leaf_values(f"{path}[{index}]", member)
    else:
        yield path, value


def _table_columns(value: Any) -> list[str]:
    """Return the columns if the value is a list of flat records that fits in a table."""
    if not isinstance(value, list) or not all(isinstance(each, dict) and each for each in value):
        return []
    if any(map(_replacement_names, value)) or any(_is_sql(*member) for each in value for member in each.items()):
        return []
    longest_first = sorted(value, key=len, reverse=True)
    columns = list(dict.fromkeys(name for record in longest_first for name in record))
    if len(columns) > COLUMNS_MAX:
        return []
    if any(list(record) != sorted(record, key=columns.index) for record in value):
        return []  # a table would hide that the records order their members differently
    fits = all(_fits_in_cell(cell) for record in value for cell in record.values())
    return columns if fits else []


def _decode_base64_text(value: Any) -> str:
    """Return the text that a base64 value holds, if any. Many APIs take file contents that way."""
    if not isinstance(value, str) or len(value) < BASE64_CHARS_MIN:
        return ""
    try:
        text = base64.b64decode(value.replace("\n", ""), validate=True).decode()
    except ValueError:
        return ""
    return "" if re.search(r"[\x00-\x08]", text) else text


def _fits_in_cell(value: Any) -> bool:
    members = value if isinstance(value, list) else [value]
    flat = not any(
        isinstance(each, dict | list) or _is_long_or_multiline_text(each) or _decode_base64_text(each)
        for each in members
    )
    return flat and len(_display_json(value)) <= VALUE_CHARS_MAX


def _is_long_or_multiline_text(value: Any) -> bool:
    return isinstance(value, str) and ("\n" in value or len(value) > VALUE_CHARS_MAX)


def _is_sql(name: str, value: Any) -> bool:
    return name == "sql" and isinstance(value, str) and bool(value.strip())


def _statement_label(path: str) -> str:
    """Name a statement's member by the number that messages use, which starts at 1. Empty for other paths."""
    found = _STATEMENT_MEMBER.fullmatch(path)
    if found is None:
        return ""
    member = "SQL" if found[2] == "sql" else "expected rows"
    return f"Statement {int(found[1]) + 1}: {member}"


def has_certain_quoting(sql: str) -> bool:
    """Whether every dialect reads the same parts of a statement as quoted, and none as a comment."""
    return "\\" not in sql and not re.search(r"[$`\[#]|--|/\*", re.sub(_QUOTED, " ", sql))


def _with_clause_breaks(sql: str) -> str:
    """Start each clause of a long line on a new one. Text whose quoting is not certain stays as it is."""
    if len(sql) <= _SQL_LINE_CHARS_MAX or "\n" in sql or not has_certain_quoting(sql):
        return sql
    return _QUOTED_OR_CLAUSE.sub(lambda found: found[0] if found[0].strip() else "\n", sql)


def _quote_name(name: str) -> str:
    """Quote an unusual name, so that it cannot be mistaken for a path."""
    return name if re.fullmatch(r"[\w-]+", name) else _display_json(name)


def _display_lines(text: str) -> list[str]:
    return mark_tabs_and_crlf(collapse_whitespace(text)).split("\n")


def _display_json(value: Any) -> str:
    return collapse_whitespace(json.dumps(value, ensure_ascii=False))


def check_heading(check: str) -> str:
    """Return the heading of the values that a check has read."""
    return "Runs only at" if check == LOCATION_CHECK else f"{CHECK_HEADING} {check}"
