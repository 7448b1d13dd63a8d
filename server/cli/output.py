"""Prints command results as tables or JSON, and errors as one line.

Untrusted text is printed with hidden characters made visible and is never interpreted as markup or terminal control.
Results go to stdout and errors to stderr. With `--json`, errors also go to stdout, so programs read one stream.
"""

import json
import os
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderableType, RenderResult
from rich.table import Table
from rich.text import Text

from execution.text.invisible_chars import escape_invisible
from execution.text.plurals import plural
from execution.text.timestamps import format_timestamp
from server.exits import CommandFailed, ExitCode

_GAP: Final = 2
_WORD_MAX: Final = 30
"""Longest word that is never wrapped: the length of an ID, which users copy into the next command."""
_UNFOLDED: Final = 10_000
"""Width when not on a terminal, so that each row is one line for `grep`."""
_UNIT: Final = re.compile(r"_m?s$")


@dataclass(frozen=True, slots=True)
class Output:
    """Prints results. With `as_json`, stdout gets exactly one JSON document."""

    as_json: bool

    def show(self, data: Any, *shown: RenderableType) -> None:
        """Print `data` as JSON, or `shown` as text."""
        if self.as_json:
            print(json.dumps(data, indent=2, ensure_ascii=True, default=str))
            return
        if sys.stdout.isatty():
            _print_parts(Console(highlight=False), shown)
            return
        console = Console(highlight=False, width=_UNFOLDED, no_color=True)
        with console.capture() as printed:
            _print_parts(console, shown)
        for row in printed.get().splitlines():
            print(row.rstrip())

    def note(self, line: str) -> None:
        """Print a hint to stderr, except with `--json`."""
        if not self.as_json:
            Console(stderr=True, highlight=False, soft_wrap=True).print(Text(_with_quoted_lines(line), style="dim"))

    def fail(self, error: CommandFailed) -> int:
        """Print the error; returns the exit code."""
        if self.as_json:
            print(json.dumps({"error": {"code": error.code, "message": error.message, "fix": error.fix}}))
        first, *quoted = (escape_invisible(each) for each in error.message.split("\n"))
        message = "\n  | ".join([first, *quoted]) if quoted else _end_sentence(first)  # marked as another's output
        line = Text("error: ", style="bold red").append(message, style="default")
        if error.fix:
            line.append(("\n" if quoted else " ") + _with_quoted_lines(error.fix), style="default")
        Console(stderr=True, highlight=False, soft_wrap=True).print(line)
        return int(error.exit_code)

    def exit_on_closed_pipe(self) -> int:
        """Exit quietly when the reader closes the pipe, as in `remit watch … | head`."""
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return ExitCode.OK


def _print_parts(console: Console, shown: Iterable[RenderableType]) -> None:
    for part in shown:
        # A newline inside a suggested command would break it when pasted, so the terminal wraps those lines.
        console.print(part, soft_wrap=isinstance(part, Text) and "`remit " in part.plain)


def _end_sentence(text: str) -> str:
    return text if text.endswith((".", "!", "?")) else f"{text}."


def render_table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> RenderableType:
    """A plain table; every cell is shown as text."""
    cells = tuple(tuple("-" if cell is None else escape_invisible(str(cell)) for cell in row) for row in rows)
    return _WrappingTable(columns=tuple(columns), rows=cells)


@dataclass(frozen=True, slots=True, kw_only=True)
class _WrappingTable:
    """A table that wraps between words, and prints each row as a list if the terminal is too narrow."""

    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        widths = self._fit_column_widths(options.max_width)
        if widths is None:
            for row in self.rows:
                yield render_fields(
                    (name, cell) for name, cell in zip(self.columns, row, strict=True) if cell not in ("", "-")
                )
                yield Text()
            return
        drawn = Table(box=None, pad_edge=False, header_style="bold")
        for column, width in zip(self.columns, widths, strict=True):
            drawn.add_column(column, overflow="fold", width=width)
        for row in self.rows:
            drawn.add_row(*map(Text, row))
        yield drawn

    def _fit_column_widths(self, width: int) -> list[int] | None:
        """Return column widths, or None if words would break. Columns that need little extra space get it first."""
        columns = list(zip(self.columns, *self.rows, strict=True))
        widths = [max(_word_width(cell) for cell in cells) for cells in columns]
        wanted = [max(map(cell_len, cells)) - least for cells, least in zip(columns, widths, strict=True)]
        room = width - _GAP * (len(columns) - 1) - sum(widths)
        if room < 0:
            return None
        for shared, at in enumerate(sorted(range(len(columns)), key=wanted.__getitem__)):
            more = min(wanted[at], room // (len(columns) - shared))
            widths[at] += more
            room -= more
        return widths


def _word_width(cell: str) -> int:
    """Return the width of the longest word, capped so that URLs and hashes may wrap."""
    return max((min(cell_len(word), _WORD_MAX) for word in cell.split()), default=0)


def render_fields(pairs: Iterable[tuple[str, object]]) -> Table:
    """Format names and values in two columns, omitting None values."""
    drawn = Table(box=None, pad_edge=False, show_header=False)
    drawn.add_column(style="bold", overflow="fold")
    drawn.add_column(overflow="fold")
    for name, value in pairs:
        if value is not None:
            drawn.add_row(Text(escape_invisible(name)), Text(escape_invisible(str(value))))
    return drawn


def render_document(data: Mapping[str, Any]) -> Table:
    """Format JSON data as fields, with readable names, times and lists."""
    return render_fields(_readable_fields(data))


def format_inline(data: Mapping[str, Any]) -> str:
    """Format JSON data on one line, omitting empty values."""
    return ", ".join(
        f"{name}: {value}" for name, value in _readable_fields(data) if value not in (None, "", "no", "{}")
    )


def _readable_fields(data: Mapping[str, Any]) -> Iterable[tuple[str, object]]:
    return ((_UNIT.sub("", name).replace("_", " "), _readable_value(name, value)) for name, value in data.items())


def _readable_value(name: str, value: Any) -> object:
    if isinstance(value, list):
        return " ".join(map(str, value)) or None
    if isinstance(value, bool):
        return "yes" if value else "no"
    if name.endswith("_ms") and isinstance(value, int):
        return format_timestamp(value)
    return f"{value} s" if name.endswith("_s") else value


def _with_quoted_lines(text: str) -> str:
    """Mark the lines after the first, which may be another program's output."""
    return "\n  | ".join(escape_invisible(line) for line in text.split("\n"))


def text_line(text: str, style: str = "") -> Text:
    """One line, with any blank lines around it. A line break inside is spelled out, so a name cannot add a line."""
    line = text.strip("\n")
    before, _, after = text.partition(line) if line else (text, "", "")
    return Text(before + escape_invisible(line) + after, style=style)


def text_block(text: str, style: str = "") -> Text:
    """Several lines that Remit wrote, such as a command to copy. Others' text must go through `text_line`."""
    return Text(escape_invisible(text, keep="\n"), style=style)


def pluralize(count: int, noun: str) -> str:
    """Format a count with its noun: `1 command`, `2 commands`."""
    return f"{count} {plural(noun, count)}"


def on_terminal() -> bool:
    """Whether stdin and stdout are both terminals."""
    return sys.stdin.isatty() and sys.stdout.isatty()
