"""`remit history`: finds who changed a row, a file or another object."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from execution.core._principals import PERSON
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server._history.change_search import FoundChange
    from server.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("history")(search_history)


def search_history(
    name: Annotated[list[str], typer.Argument(help="A table and key, a table, a kind and name, or a file's path.")],
    limit: Annotated[int, typer.Option("--limit", min=1, max=1_000, help="Maximum number of changes to list.")] = 20,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Find who changed a row, a file or another object.

    Newest first, with the agent, the person behind it, the approver and the undo.
    """
    from server._history.change_search import INCOMPLETE, SCOPE, search_changes

    text = " ".join(name).strip()
    if not text:
        raise CommandFailed("usage", "The name is empty.", "Give a name such as `customer 41`.", ExitCode.USAGE)

    async def run_search(at: Installation) -> None:
        found = await search_changes(at, text, limit=limit)
        changes = [_change_json(each) for each in found.changes]
        lines = [line for each in changes for line in _change_lines(each)]
        if not changes:
            lines = [f'No change to "{text}" was found.', SCOPE]
        if found.older:
            lines.append("There are older changes. Raise --limit to see them.")
        if not found.is_complete:
            lines.append(INCOMPLETE)
        document = {"changes": changes, "has_more": bool(found.older), "is_complete": found.is_complete}
        Output(as_json).show(document, *map(text_line, lines))

    with_installation(home, run_search)


def _change_json(found: FoundChange) -> dict[str, Any]:
    from execution.text.timestamps import format_timestamp

    return {
        "command_id": found.view.command_id,
        "title": found.view.short_title,
        "state": found.view.state,
        "written_at": format_timestamp(found.written_at_ms),
        "system": found.root.object_kind,
        "place": found.root.site,
        "objects": [{"action": each.action, "name": each.name, "lines": list(each.lines)} for each in found.objects],
        "note": found.note,
        "agent": found.root.principal,
        "person": found.person or None,
        "person_role": found.person_role or None,
        "approved_by": list(found.approvers),
        "plan_id": found.plan.command_id if found.plan else None,
        "undoes": found.undoes,
        "undone_by": found.view.undone_by,
    }


def _change_lines(change: dict[str, Any]) -> list[str]:
    facts = {
        "agent": change["agent"].removeprefix("agent:"),
        change["person_role"]: (change["person"] or "").removeprefix(PERSON),
        "approved by": ", ".join(each.removeprefix(PERSON) for each in change["approved_by"]),
        "command": f"{change['command_id']} ({change['state']})",
        "part of plan": change["plan_id"],
        "undoes": change["undoes"],
        "undone by": change["undone_by"],
    }
    where = change["system"] if change["place"] == "default" else f"{change['system']}/{change['place']}"
    lines = [f'{change["written_at"]}  {where}  "{change["title"]}"']
    if change["state"] != "SUCCESS":
        lines.append("  This command has not succeeded, so the change below may not have been made.")
    for each in change["objects"]:
        lines += [f"  {each['action']} {each['name']}", *(f"    {line}" for line in each["lines"])]
    if change["note"]:
        lines.append(f"  {change['note']}")
    return [*lines, *(f"  {label}: {value}" for label, value in facts.items() if value), ""]
