"""Records `remit demo database` as an animated SVG for the README. It has no script, so GitHub plays it.

The text and colours are the demo's own. Lines appear at reading speed, not at the speed of the run.
"""

import contextlib
import sys
import tempfile
from html import escape
from itertools import accumulate
from pathlib import Path

from rich.console import Console
from rich.text import Text

from tests.repo.tree import ROOT
from tests.system.e2e.terminal import Terminal

COMMAND = "remit demo database"
COLUMNS, ROWS = 108, 18
CHARACTER_PX, LINE_PX, MARGIN_PX = 8, 19, 16
LINE_S, CHARACTER_S, LAST_SCREEN_S = 0.25, 0.015, 6
COLOURS = {1: "#ff7b72", 2: "#7ee787", 6: "#79c0ff"}
"""By ANSI number: red, green and cyan."""
SVG = """\
<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">
<title>{title}</title>
<style>
text {{ font: 13px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre }}
.bold {{ font-weight: bold }}
#screen {{ animation: scroll {seconds:.1f}s step-end infinite }}
#cover {{ animation: reveal {seconds:.1f}s step-end infinite; transform: translateY({height}px) }}
@keyframes scroll {{ {scroll} }}
@keyframes reveal {{ {reveal} }}
@media (prefers-reduced-motion) {{ #screen, #cover {{ animation: none }} }}
</style>
<rect width="100%" height="100%" rx="8" fill="#161b22"/>
<svg x="{margin}" y="{margin}" width="{inner_width}" height="{inner_height}">
<g id="screen" fill="#e6edf3" xml:space="preserve">
{lines}
</g>
<rect id="cover" width="100%" height="100%" fill="#161b22"/>
</svg>
</svg>
"""


def record():
    """Run the demo on a terminal and return its output. Fails unless the demo passes."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        terminal = Terminal(Path(folder), cleanup)
        terminal.variables["TERM"] = "xterm"
        return f"$ {COMMAND}\n{terminal.run(COMMAND)}"


def screen_lines(output):
    """Yield the text and style of each line, with long ones wrapped. The demo gives a whole line one style."""
    console = Console()
    for line in map(Text.from_ansi, output.splitlines()):
        style = line.get_style_at_offset(console, 0)
        first, *rest = line.wrap(console, COLUMNS)
        yield first.plain.rstrip(), style
        yield from ((f"   {part.plain.rstrip()}", style) for part in rest)


def text_element(row, text, style):
    colour = f' fill="{COLOURS[style.color.number]}"' if style.color else ""
    bold = ' class="bold"' if style.bold else ""
    return f'<text y="{(row + 1) * LINE_PX - 5}"{colour}{bold}>{escape(text, quote=False)}</text>'


def animation(output):
    lines = list(screen_lines(output))
    *starts, end = accumulate((LINE_S + CHARACTER_S * len(text) for text, _ in lines), initial=0)
    seconds = end + LAST_SCREEN_S

    def keyframes(offset_rows):
        """`offset_rows` gives an element's position from the number of lines printed so far."""
        return " ".join(
            f"{start / seconds:.1%} {{ transform: translateY({offset_rows(count) * LINE_PX}px) }}"
            for count, start in enumerate(starts, 1)
        )

    return SVG.format(
        title=COMMAND,
        inner_width=COLUMNS * CHARACTER_PX,
        inner_height=ROWS * LINE_PX,
        width=COLUMNS * CHARACTER_PX + 2 * MARGIN_PX,
        height=ROWS * LINE_PX + 2 * MARGIN_PX,
        margin=MARGIN_PX,
        seconds=seconds,
        scroll=keyframes(lambda count: min(0, ROWS - count)),
        reveal=keyframes(lambda count: min(ROWS, count)),
        lines="\n".join(text_element(row, text, style) for row, (text, style) in enumerate(lines) if text),
    )


if __name__ == "__main__":
    file = Path(sys.argv[1]) if sys.argv[1:] else ROOT / "docs/images/demo-database.svg"
    file.write_text(animation(record()), encoding="utf-8")
