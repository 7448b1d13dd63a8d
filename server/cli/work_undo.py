"""Shows the undo of an agent's work in a terminal: what stays, the risks, the totals and the diffs."""

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final

from rich.console import RenderableType

from execution.store.commands.registry import load_saga
from execution.store.connection import Connection
from execution.text.plurals import list_first, plural
from execution.text.timestamps import format_timestamp
from execution.views.plans.work_undo import (
    BELONGS_TOGETHER,
    REASONS,
    STILL_DIFFERENT,
    WORTH_A_CHECK,
    Stage,
    StayingChange,
    WorkUndo,
    read_work_undo,
    rest_command,
)
from server.cli.options import advice_with_home
from server.cli.output import text_line
from server.cli.quoting import quote_untrusted

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_NAMED_MAX: Final = 3


async def find_work_undo(at: Installation, root_id: str) -> WorkUndo | None:
    """Whoever can open the home sees every command, as in `remit ls`."""

    def read_journal(conn: Connection) -> WorkUndo | None:
        return read_work_undo(conn, at.catalog, load_saga(conn, root_id), lambda root: True)

    work = await at.store.read(read_journal)
    if work is None:
        return None

    from server.operations.rules.undone_work import (
        with_active_rules,  # slow to import, and most commands are no such undo
    )

    return await with_active_rules(at, work)


def work_document(work: WorkUndo | None) -> dict[str, Any]:
    """Return the field that `--json` adds for such an undo."""
    if work is None:
        return {}
    rest = rest_command(work.rest) if work.rest else None
    risks = [{"text": each.text, "command_ids": each.command_ids, "details": each.details} for each in work.risks]
    return {"agent_undo": {**asdict(work), "risks": risks, "rest": rest}}


def render_request(work: WorkUndo) -> Iterator[RenderableType]:
    """Yield the body of the approval page."""
    yield from render_stays(work.stays)
    if work.stays:
        yield text_line(BELONGS_TOGETHER, "yellow")
    if work.risks:
        yield text_line("\nRisks:", "bold yellow")
        yield quote_untrusted(_risk_lines(work), {})
    yield from _render_totals(work, "What the undo does:")
    for each in work.diffs:
        yield text_line(f"\nOn {each.system}, undoing {', '.join(each.command_ids)}:", "bold")
        yield quote_untrusted([f" {each.name}", *each.diff.split("\n")])
    # A terminal shows the end of its output, so the counts are repeated next to the prompt.
    counts = f"To undo: {_changes(len(work.changes))}. Staying: {count_stays(work)}. Risks: {len(work.risks):,}."
    yield text_line(f"\n{counts}", "bold")
    yield text_line(work.outlook)
    yield from render_advice(work)


def count_stays(work: WorkUndo) -> str:
    """Count the changes that stay, including those that the page does not list."""
    count = len(work.stays) + work.hidden_count
    if work.rest is None:
        return f"{count:,}"
    older = "the older changes that did not fit"
    return f"{count:,}, and {older}" if count else older


def _risk_lines(work: WorkUndo) -> Iterator[str]:
    for risk in work.risks:
        yield f"{risk.text} ({list_first(risk.command_ids, _NAMED_MAX)})"
        yield from (f"  {line}" for line in risk.details)


def describe_period(work: WorkUndo) -> str:
    """Say which of the agent's changes were selected."""
    selection = work.selection
    systems = f", on {', '.join(selection.systems)}" if selection.systems else ""
    return f"{format_timestamp(selection.since_ms)} to {format_timestamp(selection.until_ms)}{systems}"


def render_result(work: WorkUndo | None) -> Iterator[RenderableType]:
    """Yield what an undo that has ended has put back, and what is left to do by hand."""
    if work is not None and work.stage in (Stage.DONE, Stage.STOPPED):
        yield from _render_totals(work, f"Put back {_changes(work.undone_count)}:")
        yield from render_stays(work.stays)
        if work.still_different:
            yield text_line(f"\n{STILL_DIFFERENT}:", "bold yellow")
            yield quote_untrusted(_difference_lines(work), {})
        if work.caveats:
            yield text_line(f"\n{WORTH_A_CHECK}:", "bold yellow")
            yield quote_untrusted(_caveat_lines(work), {})
        yield from render_advice(work)


def _difference_lines(work: WorkUndo) -> Iterator[str]:
    for difference in work.still_different:
        yield difference.text
        for each in difference.changes:
            values = (f"{value.name} was {value.earlier} and is {value.present}" for value in each.values)
            yield f"  {each.change.command_id} on {each.change.system}: {'; '.join(values) or each.change.title}"


def _caveat_lines(work: WorkUndo) -> Iterator[str]:
    for text, changes in work.caveats.items():
        yield f"{text} ({list_first([change.command_id for change in changes], _NAMED_MAX)})"
        for change in changes:
            yield from (f"  {line}" for line in change.requests.splitlines())


def render_stays(stays: Sequence[StayingChange]) -> Iterator[RenderableType]:
    """List what stays under its reasons."""
    if stays:
        yield text_line(f"\nWhat stays ({_changes(len(stays))}):", "bold yellow")
    for reason, group in groupby(stays, key=lambda stay: stay.reason):
        yield text_line(f"{REASONS[reason]}:", "bold")
        yield quote_untrusted((line for stay in group for line in _lines_of(stay)), {})


def _lines_of(stay: StayingChange) -> Iterator[str]:
    yield f"{stay.command_id} on {stay.system}: {stay.title}"
    if stay.blocked_by:
        yield f"  It stays because {stay.blocked_by} does."
    yield from (f"  {line}" for line in stay.detail.splitlines())
    for value in stay.values:
        if name := ", ".join(filter(None, (value.name, value.field))):
            yield f"  {name}"
        yield f"    earlier:     {value.earlier}"
        yield f"    the agent's: {value.written}"
        yield f"    now:         {value.present}"


def _render_totals(work: WorkUndo, heading: str) -> Iterator[RenderableType]:
    lines = []
    for total in work.totals:
        place = f"{total.system}, {total.part}" if total.part else total.system
        lines.append(f"{place}: {total.text}")
    if lines:
        yield text_line(f"\n{heading}", "bold")
        yield quote_untrusted(lines, {})


def render_advice(work: WorkUndo) -> Iterator[RenderableType]:
    """Yield what the person should do besides this undo."""
    agent = work.selection.agent
    sentences = []
    if work.hidden_count:
        sentences.append(f"The roles of the person who asked do not cover {_changes(work.hidden_count)} more.")
    if work.can_still_write:
        sentences.append(
            f"{agent} is not revoked, so it can still write. To stop it, run `remit revoke agent {agent}`."
        )
    if work.active_rules:
        sentences.append(f"Rules that approved these changes are still active: {', '.join(work.active_rules)}.")
    if work.rest is not None:
        opening = "For the rest" if work.stage is Stage.STOPPED else "Older changes did not fit. Once this has ended"
        if work.needs_choice:
            opening = "To see what triggers change, and choose once for all"
        sentences.append(f"{opening}, run `{rest_command(work.rest)}`.")
    yield from (text_line(advice_with_home(sentence), "yellow") for sentence in sentences)


def _changes(count: int) -> str:
    return f"{count:,} {plural('change', count)}"
