"""`remit history`: finds who changed a row, a file or another object."""

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, text_line
from server.cli.zone_notes import note_utc
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.operations.history.audit.query import AuditQuery
    from server.operations.history.change_search import FoundChange
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("history")(search_history)


def search_history(
    name: Annotated[
        list[str] | None,
        typer.Argument(help="A table and key, a table, a kind and name, a file's path or a request ID."),
    ] = None,
    limit: Annotated[int, typer.Option("--limit", min=1, max=1_000, help="Maximum number of changes to list.")] = 20,
    home: HomeOption = None,
    as_json: JsonOption = False,
    csv: Annotated[bool, typer.Option("--csv", help="Print every read, proposal, approval and change as CSV.")] = False,
    since: Annotated[
        str | None, typer.Option(callback=note_utc, help="The first day (2030-01-01), or an age (30d).")
    ] = None,
    until: Annotated[
        str | None,
        typer.Option(callback=note_utc, help="The last day (2030-01-31), a time, or an age (7d)."),
    ] = None,
    person: Annotated[str | None, typer.Option(help="Only this person or agent.")] = None,
) -> None:
    """Find who changed a row or a file, or sum up a period.

    With a name: its changes, newest first, with the agent, the person behind it, the approver and the undo.
    With --since instead: what each agent changed, what failed or was undone, and what still waits.
    With --csv, reads, proposals, approvals and changes of rights are included. Days are in UTC.
    """
    from server.operations.history.change_search import INCOMPLETE, SCOPE, search_changes

    text = " ".join(name or ()).strip()
    filters = {"since": since, "until": until, "person": person}
    if csv:
        if as_json:
            raise CommandFailed(ErrorCode.USAGE, "--csv and --json cannot be combined.", "Remove one.", ExitCode.USAGE)
        _print_csv(home, text, filters)
        return
    if given := [option for option, value in filters.items() if value is not None]:
        if text:
            fix = "Add --csv, or leave out the name to sum up the period."
            raise CommandFailed(ErrorCode.USAGE, f"With a name, --{given[0]} needs --csv.", fix, ExitCode.USAGE)
        _print_period(home, filters, Output(as_json), limit)
        return
    if not text:
        raise CommandFailed(ErrorCode.USAGE, "The name is empty.", "Give a name such as `customer 41`.", ExitCode.USAGE)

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


def _print_csv(home: Path | None, name: str, filters: Mapping[str, str | None]) -> None:
    from server.operations.history.audit.export import audit_csv

    async def run_export(at: Installation) -> None:
        sys.stdout.buffer.write(await audit_csv(at, await _parse_query(at, name, filters)))

    with_installation(home, run_export)


def _print_period(home: Path | None, filters: Mapping[str, str | None], output: Output, limit: int) -> None:
    from server.cli.history.period import show_period

    async def run_summary(at: Installation) -> None:
        await show_period(at, await _parse_query(at, "", filters), output, limit)

    with_installation(home, run_summary)


async def _parse_query(at: Installation, name: str, filters: Mapping[str, str | None]) -> AuditQuery:
    from server.operations.access.agent_names import resolve_person_or_agent
    from server.operations.history.audit.query import AuditQuery

    for option, value in filters.items():
        if value is not None and not value.strip():
            raise CommandFailed(
                ErrorCode.USAGE, f"--{option} is empty.", "Give it a value, or leave it out.", ExitCode.USAGE
            )
    texts = {option: (value or "").strip() for option, value in filters.items()}
    texts["person"] = await resolve_person_or_agent(at, texts["person"])
    return AuditQuery.parse(at.clock.now_ms(), name=name, **texts)


def _change_json(found: FoundChange) -> dict[str, Any]:
    from execution.text.timestamps import format_timestamp
    from execution.views.ending import ending_of

    return {
        "command_id": found.view.command_id,
        "title": found.view.short_title,
        "state": found.view.own_state or found.view.state,
        "ending": ending_of(found.view).predicate,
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
        "request_id": (found.plan or found.view).request_id,
        "reason": (found.plan or found.view).reason,
        "undoes": found.undoes,
        "undone_by": found.view.undone_by,
        "partly_undone_by": found.view.listed_parts or None,
    }


def _change_lines(change: dict[str, Any]) -> list[str]:
    facts = {
        "agent": change["agent"].removeprefix("agent:"),
        change["person_role"]: (change["person"] or "").removeprefix(PERSON),
        "approved by": ", ".join(each.removeprefix(PERSON) for each in change["approved_by"]),
        "command": f"{change['command_id']} ({change['state']})",
        "request ID": change["request_id"] and " ".join(change["request_id"].split()),
        "agent's reason": change["reason"],
        "part of plan": change["plan_id"],
        "undoes": change["undoes"],
        "undone by": change["undone_by"],
        "partly undone by": change["partly_undone_by"],
    }
    where = change["system"] if change["place"] == "default" else f"{change['system']}/{change['place']}"
    lines = [f'{change["written_at"]}  {where}  "{change["title"]}"']
    if change["state"] != "SUCCESS":
        lines.append(f"  This command {change['ending']}. The values below are those that were approved.")
    for each in change["objects"]:
        lines += [f"  {each['action']} {each['name']}", *(f"    {line}" for line in each["lines"])]
    if change["note"]:
        lines.append(f"  {change['note']}")
    return [*lines, *(f"  {label}: {value}" for label, value in facts.items() if value), ""]
