"""The part of `remit status` that shows what the read of a pair saw change."""

from collections.abc import Iterator, Sequence
from typing import Final

from rich.console import RenderableType

from server.cli.options import advice_with_home
from server.cli.output import text_line
from server.cli.quoting import quote_untrusted
from server.operations.history.observations import CAVEAT, Observation, advice_of

_LINES_MAX: Final = 60


def render_observations(found: Sequence[Observation]) -> Iterator[RenderableType]:
    for each in found:
        yield text_line(f"\n{each.heading}{':' if each.diff else '.'}", "bold")
        if each.diff:
            yield quote_untrusted(each.diff[:_LINES_MAX])
        if len(each.diff) > _LINES_MAX:
            yield text_line(f"--json and the console show all {len(each.diff):,} lines.", "dim")
    if found:
        yield text_line(CAVEAT, "dim")
    for advice in advice_of(found):
        yield text_line(advice_with_home(advice), "yellow")
