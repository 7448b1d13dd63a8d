"""Shows in `remit preview` what a call would change."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from rich.console import RenderableType

from execution.core.calls.changes import Change, ChangeAction, DecimalText
from server.cli.approvals.view import render_summary
from server.cli.output import text_line
from server.cli.quoting import quote_untrusted
from server.exits import CommandFailed
from server.gateway.preview import ToolPreview
from server.gateway.proposals.dry_runs import CheckedPreview
from server.operations.approvals import approvals
from server.operations.approvals.all_changes import fields_of
from server.operations.approvals.recheck import with_current_notes
from server.runtime.installation import Installation

_DIFF_LINES_MAX: Final = 32


def render_tool_preview(preview: ToolPreview) -> Iterator[RenderableType]:
    """Render the count, the summary and the first changes, or the refusal. The steps are only in the JSON."""
    yield text_line(preview.say_to_user, "bold")
    for note in preview.notes or ():
        yield text_line(f"Warning: {note}", "yellow")
    if preview.command_id:
        yield text_line(f"For its progress or result, run `remit status {preview.command_id}`.")
    if not isinstance(preview, CheckedPreview):
        return
    found = preview.untrusted
    if preview.refused_with:
        yield quote_untrusted(found["message"].splitlines(), {})
    elif "calls" in found:
        for call in found["calls"]:
            yield text_line(f"\nCall {call['call']}: {call['counts']}", "bold")
            yield from _render_findings(call)
    else:
        yield from _render_findings(found)


def _render_findings(found: Mapping[str, Any]) -> Iterator[RenderableType]:
    if sentences := [*found["warnings"], *found["summary"], *found["notes"]]:
        yield text_line("\nIn sum:", "bold")
        yield quote_untrusted([" ".join(each.split()) for each in sentences], {})
    if found["first_changes"]:
        yield text_line("\nFirst changes:", "bold")
        yield quote_untrusted([_change_line(each) for each in found["first_changes"]], {})


def _change_line(entry: Mapping[str, Any]) -> str:
    action = ChangeAction(entry["action"])
    change = Change(
        kind="", name=entry["name"], action=action, before=_side(entry, "before"), after=_side(entry, "after")
    )
    values = "; ".join(f"{name}: {' → '.join(filter(None, sides))}" for name, *sides in fields_of(change))
    return " ".join(f"{action} {change.name}: {entry.get('note', values)}".split())


def _side(entry: Mapping[str, Any], side: str) -> Any:
    values = entry.get(side)
    if not isinstance(values, dict):
        return values
    decimals = [name for name in entry.get("decimals", ()) if isinstance(values.get(name), str)]
    return values | {name: DecimalText(values[name]) for name in decimals}


async def render_waiting_changes(at: Installation, command_id: str) -> list[RenderableType]:
    """Render the first changes and the summary of a command's approval page. Empty unless it waits for approval."""
    try:
        shown = await approvals.load_pending_approval(at, command_id)
    except CommandFailed:
        return []
    if not isinstance(shown, approvals.CustomApprovalScreen):
        return []
    shown = await with_current_notes(at, shown)
    parts: list[RenderableType] = []
    if diff := shown.diff(whole=True):
        parts += [text_line("\nFirst changes:", "bold"), quote_untrusted(diff[:_DIFF_LINES_MAX])]
    return [*parts, *render_summary(shown), *(text_line(f"\n{note}", "yellow") for note in shown.notes)]
