"""Shows text in a terminal that Remit did not write."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from rich.table import Table

from server.cli.output import text_line

DIFF_STYLES: Final = {"+": "green", "-": "red", "@": "dim"}


def quote_untrusted(lines: Iterable[str], styles: Mapping[str, str] = DIFF_STYLES) -> Table:
    """Indent untrusted text behind a bar, so that even wrapped lines cannot imitate Remit's output."""
    drawn = Table(box=None, pad_edge=False, show_header=False, padding=(0, 1, 0, 0))
    drawn.add_column()
    drawn.add_column(overflow="fold")
    for text in lines:
        drawn.add_row("  |", text_line(text, styles.get(text[:1], "")))
    return drawn
