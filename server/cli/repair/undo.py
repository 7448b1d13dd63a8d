"""`remit undo`: proposes to reverse a finished command or plan, or an agent's work in a period."""

import asyncio
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from _remit.error_codes import ErrorCode
from _remit.files import read_text
from execution.core.calls.undo import ROW_CHARS_MAX, ROWS_MAX
from execution.core.command import Command, SagaState
from execution.core.plans.selection import Selection
from execution.core.principals import PERSON
from execution.core.states import Phase
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    advice_with_home,
    with_home,
    with_installation,
)
from server.cli.output import Output, text_line
from server.cli.zone_notes import note_utc
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import find_status, saga_of

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_IDLE_WAIT_S: Final = 8.0
_POLL_S: Final = 0.2


def register(app: typer.Typer) -> None:
    """Add this command."""
    app.command("undo")(undo)


def undo(
    command: Annotated[str | None, typer.Argument(help="ID or ID prefix of a finished command or plan.")] = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    agent: Annotated[str | None, typer.Option(metavar="NAME", help="Undo this agent's changes. Needs --since.")] = None,
    since: Annotated[
        str | None, typer.Option(callback=note_utc, help="The start: an age (12h), or a day or time in UTC.")
    ] = None,
    until: Annotated[
        str | None, typer.Option(callback=note_utc, help="The end of the period, if that is not now.")
    ] = None,
    system: Annotated[list[str] | None, typer.Option(metavar="NAME", help="Only on this system. Repeatable.")] = None,
    excluded: Annotated[
        list[str] | None, typer.Option("--except", metavar="COMMAND", help="Keep this command or plan. Repeatable.")
    ] = None,
    row: Annotated[
        list[str] | None,
        typer.Option(metavar="'TABLE KEY'", help="Undo only this row of a database change. Repeatable."),
    ] = None,
    rows_from: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Undo only the rows in this file, which has one on each line.")
    ] = None,
) -> None:
    """Reverse a finished command or plan, after approval.

    The undo is a new command. It fails with changed_since, and writes nothing, if a value that it compares has changed.
    It also runs if the agent is revoked. An article that is still waiting for its scheduled time is cancelled at once.

    With --agent, one approval undoes what that agent wrote in a period. Its page first lists what has to stay.
    """
    _require_one_subject(command, agent, has_selection=bool(since or until or system or excluded))
    rows = _named_rows(command, row or [], rows_from) if row or rows_from else []

    async def run_for_agent(at: Installation) -> int:
        from server.operations.repair.agent_work import parse_selection

        selection = await parse_selection(at, agent or "", since or "", until or "", system or (), excluded or ())
        return await _undo_work(at, selection, operator, Output(as_json))

    if command is None:
        raise typer.Exit(with_installation(home, run_for_agent))

    async def run_undo(at: Installation) -> None:
        from server.operations.repair.undo import commands_to_sign, start_undo

        original = await _find_saga(at, command)
        if original is not None and not rows and _is_scheduled_article(original.root):
            await _cancel_schedule(at, original.root.command_id, operator, Output(as_json))
            return
        commands = commands_to_sign(original) if original else []
        act = await acting_operator(at, operator, OperatorVerb.UNDO).signed(command, commands=commands)
        proposed = await start_undo(at, act, rows)
        own = proposed.command_id
        if rows:  # only a worker can tell whether the command has changed them
            await _wait_for_page(at, own)
        view = await find_status(at, own)
        if rows and view.done and not view.has_succeeded:
            reason = " ".join(each.whole_text for each in view.messages) or view.titled_message
            fix = f"See the command's rows with `remit status {proposed.undoes}`."
            raise CommandFailed(view.error_code or ErrorCode.NOT_UNDOABLE, f"Nothing was undone. {reason}", fix)
        if view.done:
            text = f"Already undone by {own}."
        else:
            opening = "Already proposed as" if proposed.deduplicated else "Proposed"
            advice = await _how_to_approve(at, own, act.by)
            title = view.short_title if '"' in view.short_title else f'"{view.short_title}"'
            text = with_home(f"{opening} {own}, {title}. {advice}", home)
        data = {"command_id": own, "undoes": proposed.undoes, "deduplicated": proposed.deduplicated}
        Output(as_json).show({**data, "not_undone": proposed.left}, *map(text_line, (*proposed.left, text)))

    with_installation(home, run_undo)


def _require_one_subject(command: str | None, agent: str | None, *, has_selection: bool) -> None:
    fix = "Run `remit undo COMMAND`, or `remit undo --agent NAME --since 12h`."
    if command is None and not agent:
        raise CommandFailed(ErrorCode.USAGE, "Name a command or an agent.", fix, ExitCode.USAGE)
    if command is not None and (agent or has_selection):
        message = "A command cannot be combined with --agent, --since, --until, --system or --except."
        raise CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)


def _named_rows(command: str | None, given: list[str], path: Path | None) -> list[str]:
    fix = "Run `remit undo COMMAND --row 'orders 17'`."
    if command is None:
        raise CommandFailed(ErrorCode.USAGE, "--row and --rows-from need a command.", fix, ExitCode.USAGE)
    lines = read_text(path, bytes_max=ROWS_MAX * ROW_CHARS_MAX).split("\n") if path else []
    rows = [*given, *filter(str.strip, lines)]
    if not 0 < len(rows) <= ROWS_MAX or not all(0 < len(name) <= ROW_CHARS_MAX for name in rows):
        message = f"Name 1 to {ROWS_MAX:,} rows, each in 1 to {ROW_CHARS_MAX:,} characters."
        raise CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)
    return rows


async def _undo_work(at: Installation, selection: Selection, operator: OperatorOption, output: Output) -> int:
    from execution.views.plans.work_undo import Stage
    from server.cli.work_undo import (
        count_stays,
        find_work_undo,
        render_advice,
        render_result,
        render_stays,
        work_document,
    )
    from server.operations.repair.agent_work import NothingToUndo, fields_to_sign, find_work, start_work_undo

    person = acting_operator(at, operator, OperatorVerb.UNDO)
    try:
        selected = await find_work(at, selection, operator=PERSON + person.key.name)
    except NothingToUndo as error:
        error.fix = advice_with_home(error.fix)
        refusal = {"code": error.code, "message": error.message, "fix": error.fix}
        output.show({"error": refusal, "stays": list(map(asdict, error.stays))}, *render_stays(error.stays))
        return Output(as_json=False).fail(error)
    act = await person.signed(selection.agent, **fields_to_sign(selected))
    proposed = await start_work_undo(at, act, selected)
    own = proposed.command_id
    if not output.as_json:
        output.note(f"Checking the changes of {own} for later edits.")
        await _wait_for_page(at, own)
    work = await find_work_undo(at, own)
    if work is not None and work.stage is Stage.STOPPED and not output.as_json:
        output.show({}, text_line((await find_status(at, own)).titled_message), *render_result(work))
        return ExitCode.FAILED
    opening = "Already proposed as" if proposed.deduplicated else "Proposed"
    summary = "A worker must first check what has to stay."
    if work is not None and work.changes:
        summary = f"Changes to undo: {len(work.changes):,}. Staying: {count_stays(work)}."
    text = f"{opening} {own}. {summary} {await _how_to_approve(at, own, act.by)}"
    data = {"command_id": own, "deduplicated": proposed.deduplicated, **work_document(work)}
    output.show(data, text_line(advice_with_home(text)), *(render_advice(work) if work else ()))
    return ExitCode.OK


async def _wait_for_page(at: Installation, undo_id: str) -> None:
    """Wait while a worker reads the objects, so that the approval can be the person's next command."""
    deadline_s = at.clock.awake_s() + _IDLE_WAIT_S
    while at.clock.awake_s() < deadline_s:
        saga = await saga_of(at, undo_id)
        if (
            saga.approvals
            or saga.root.is_terminal
            or any(row.error_code for row in saga.members if not row.is_terminal)
        ):
            return
        if (saga.root.lease_until_ms or 0) > at.clock.now_ms():
            deadline_s = at.clock.awake_s() + _IDLE_WAIT_S
        await asyncio.sleep(_POLL_S)


async def _how_to_approve(at: Installation, undo_id: str, operator: str) -> str:
    from server.permissions.approving import is_barred_as_owner, whom_to_ask

    saga = await saga_of(at, undo_id)
    if is_barred_as_owner(at.config.settings, saga.root, operator.removeprefix(PERSON)):
        return f"Someone else must approve it. {whom_to_ask(at.config.settings, saga)}"
    return f"To approve it, run `remit approve {undo_id}`."


async def _find_saga(at: Installation, command: str) -> SagaState | None:
    """The undo itself reports an unknown command, after the operator's role has been checked."""
    try:
        return await saga_of(at, command)
    except CommandFailed:
        return None


def _is_scheduled_article(root: Command) -> bool:
    is_waiting = root.phase is Phase.PRE_PIVOT and root.ending is None and not root.is_terminal
    return root.saga_kind.writes_article and root.not_before_ms is not None and is_waiting


async def _cancel_schedule(at: Installation, command_id: str, operator: OperatorOption, output: Output) -> None:
    from server.cli.options import sign_and_apply

    await sign_and_apply(
        acting_operator(at, operator, OperatorVerb.CANCEL), command_id, reason="undone before its time"
    )
    text = f"Cancelled {command_id}, which was scheduled and had not been published."
    output.show({"command_id": command_id, "cancelled": True}, text_line(text))
