"""Shows text in a terminal that Remit did not write."""

from collections.abc import Iterable, Mapping
from typing import Final

from rich.table import Table
from rich.text import Text

from execution.text.invisible_chars import escape_invisible

DIFF_STYLES: Final = {"+": "green", "-": "red", "@": "dim"}


def quote_untrusted(lines: Iterable[str], styles: Mapping[str, str] = DIFF_STYLES) -> Table:
    """Indent untrusted text behind a bar, so that even wrapped lines cannot imitate Remit's output.

    A line break inside one of the lines is spelled out.
    """
    drawn = Table(box=None, pad_edge=False, show_header=False, padding=(0, 1, 0, 0))
    drawn.add_column()
    drawn.add_column(overflow="fold")
    for text in lines:
        drawn.add_row("  |", Text(escape_invisible(text), style=styles.get(text[:1], "")))
    return drawn
