"""`remit watch`: follows the journal for one command or for all commands.

One command is shown as a live table on a terminal, and otherwise as a line for each change of its status. `--events`
and `--all` show the journal's events. With `--json`, every event is a JSON document.
"""

import asyncio
import json
import re
import sys
from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer
from rich.console import Console, Group
from rich.live import Live

from _remit.error_codes import ErrorCode
from execution.text.invisible_chars import escape_invisible
from execution.text.phrases import for_people
from server.cli.history.status import describe_wait, exit_code, render_steps
from server.cli.options import HomeOption, JsonOption, parse_duration_s, with_installation
from server.cli.output import Output, render_fields, render_table, text_line
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import find_status

if TYPE_CHECKING:
    from execution.proposal import CommandView
    from execution.store.commands.journal import JournalEntry
    from execution.views.event_tail import JournalFollower
    from server.runtime.installation import Installation

POLL_S: Final = 0.25
EVENTS_SHOWN: Final = 12
_PROGRESS_INTERVAL_S: Final = 10.0
_ENDED_WELL: Final = "SUCCESS"


def register(app: typer.Typer) -> None:
    app.command("watch")(watch)


def watch(
    command: Annotated[
        str | None, typer.Argument(help="Command ID, ID prefix, object name or idempotency key.")
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="Follow new events of all commands until Ctrl-C.")] = False,
    forever: Annotated[
        bool, typer.Option("--forever", help="Keep watching after the command ends or needs a person.")
    ] = False,
    timeout: Annotated[str | None, typer.Option("--timeout", help="Stop after this long, e.g. 30s.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    events: Annotated[bool, typer.Option("--events", help="Also show the command's journal events.")] = False,
) -> None:
    """Follow a command until it ends or needs a person.

    Uses the same exit codes as `status`, and 1 if the command ended without success.
    """
    if (command is None) != everything:
        raise CommandFailed(
            ErrorCode.USAGE,
            "Specify either one command ID or --all.",
            "Run `remit ls` to list commands.",
            ExitCode.USAGE,
        )
    for_s = None if timeout is None else float(parse_duration_s(timeout))
    endless = everything or forever
    try:
        code = _run_watch_command(home, command, for_s, endless=endless, as_json=as_json, events=events)
    except KeyboardInterrupt:
        code = ExitCode.OK if endless else ExitCode.FAILED
    raise typer.Exit(code)


def _run_watch_command(
    home: Path | None, command: str | None, for_s: float | None, *, endless: bool, as_json: bool, events: bool
) -> int:
    async def run_watch(at: Installation) -> int:
        if command is None:
            return await _watch_journal(at, for_s, as_json=as_json)
        return await _watch_command(
            at, await find_status(at, command), for_s, endless=endless, as_json=as_json, events=events
        )

    return with_installation(home, run_watch)


async def _watch_journal(at: Installation, for_s: float | None, *, as_json: bool) -> int:
    from execution.store.commands import journal
    from execution.views.event_tail import JournalFollower

    follower = JournalFollower(at.store, at.clock, after=await at.store.read(journal.last_position))
    until_s = None if for_s is None else at.clock.awake_s() + for_s
    tell = _event_printer(as_json=as_json, named=True)
    while until_s is None or at.clock.awake_s() < until_s:
        for entry in await follower.next_entries():
            tell(entry)
        await asyncio.sleep(POLL_S)
    return ExitCode.OK


async def _watch_command(
    at: Installation, view: CommandView, for_s: float | None, *, endless: bool, as_json: bool, events: bool
) -> int:
    from execution.views.event_tail import JournalFollower

    command_id = view.command_id
    follower = JournalFollower(at.store, at.clock, root_id=command_id)
    until_s = None if for_s is None else at.clock.awake_s() + for_s
    live = None if as_json or not sys.stdout.isatty() else Live(auto_refresh=False, console=Console(highlight=False))
    recent: deque[JournalEntry] = deque(maxlen=EVENTS_SHOWN)
    tell = _event_collector(recent) if live is not None else _event_printer(as_json=as_json, named=False)
    status_lines = _StatusLines()
    if events and live is None and not as_json:
        await _catch_up(follower, _event_collector(recent))
        for entry in recent:
            tell(entry)
    frame: AbstractContextManager[Any] = nullcontext() if live is None else live
    with frame:
        while True:
            view = await find_status(at, command_id)
            if events or as_json:
                await _catch_up(follower, tell)
            if live is not None:
                live.update(_render_live_view(view, recent), refresh=True)
            late = until_s is not None and at.clock.awake_s() >= until_s
            if late or (not endless and _has_ended_or_needs_operator(view)):
                break
            if live is None and not (events or as_json):
                status_lines.print_if_new(view, at.clock.awake_s())
            await asyncio.sleep(POLL_S)
    code = _exit_code(view)
    _print_ending(view, code, as_json=as_json, drawn=live is not None)
    if view.group and not as_json:
        from server.cli.work_undo import find_work_undo, render_result

        Output(as_json).show({}, *render_result(await find_work_undo(at, view.command_id)))
    return code


class _StatusLines:
    """Prints a status when it changes. One that differs only in its numbers, such as progress, is printed rarely."""

    def __init__(self) -> None:
        self._line = ""
        self._printed_s = 0.0

    def print_if_new(self, view: CommandView, now_s: float) -> None:
        line = escape_invisible(f"{view.state}: {for_people(view.titled_message)}")
        has_same_words = re.sub(r"[\d,.]", "", line) == re.sub(r"[\d,.]", "", self._line)
        if line == self._line or (has_same_words and now_s < self._printed_s + _PROGRESS_INTERVAL_S):
            return
        print(line, flush=True)
        self._line = line
        self._printed_s = now_s


async def _catch_up(follower: JournalFollower, tell: Callable[[JournalEntry], None]) -> None:
    while entries := await follower.next_entries():
        for entry in entries:
            tell(entry)


def _event_collector(recent: deque[JournalEntry]) -> Callable[[JournalEntry], None]:
    """Return a callback that collects displayable events in `recent`."""
    from server.operations.history.event_text import is_displayed

    def collect_event(entry: JournalEntry) -> None:
        if is_displayed(entry.event):
            recent.append(entry)

    return collect_event


def _has_ended_or_needs_operator(view: CommandView) -> bool:
    """Whether the command has ended or is waiting for an operator."""
    return view.done or (view.waiting_for is not None and view.waiting_for.needs_person)


def _exit_code(view: CommandView) -> int:
    code = exit_code(view)
    if code is not ExitCode.OK:
        return code
    if view.done:
        return ExitCode.OK if view.state == _ENDED_WELL else ExitCode.FAILED
    return ExitCode.APPROVAL if _has_ended_or_needs_operator(view) else ExitCode.OK


def _event_printer(*, as_json: bool, named: bool) -> Callable[[JournalEntry], None]:
    from server.gateway.results import format_time
    from server.operations.history.event_text import event_summary, is_displayed

    def print_event_as_json(entry: JournalEntry) -> None:
        event = entry.event
        document = {
            "position": entry.position,
            "command_id": entry.root_id,
            "step": entry.step,
            "seq": event.seq,
            "type": event.type.value,
            "actor": event.actor,
            "at_ms": event.at_ms,
            "body": json.loads(event.body),
        }
        print(json.dumps(document, ensure_ascii=True), flush=True)

    def print_event_as_line(entry: JournalEntry) -> None:
        event = entry.event
        if is_displayed(event):
            whose = f"{entry.root_id} {entry.step}" if named else entry.step
            told = f"{format_time(event.at_ms)} {whose} {event.type.value} {event.actor} {event_summary(event)}"
            print(escape_invisible(told.rstrip()), flush=True)

    return print_event_as_json if as_json else print_event_as_line


def _print_ending(view: CommandView, code: int, *, as_json: bool, drawn: bool) -> None:
    if as_json:
        end = {"end": True, "command_id": view.command_id, "state": view.state, "done": view.done, "exit": code}
        print(json.dumps(end | {"say": view.say_to_user}), flush=True)
    elif not drawn:
        print(escape_invisible(f"{view.state}: {for_people(view.titled_message)}"), flush=True)


def _render_live_view(view: CommandView, recent: deque[JournalEntry]) -> Group:
    from server.gateway.results import format_time
    from server.operations.history.event_text import event_summary

    waiting = view.waiting_for
    events = [
        (format_time(e.event.at_ms), e.step, e.event.type.value, e.event.actor, event_summary(e.event)) for e in recent
    ]
    head = [
        ("command", view.command_id),
        ("change", view.short_title),
        ("state", view.state),
        ("waiting for", describe_wait(waiting) if waiting else None),
    ]
    return Group(
        render_fields(head),
        text_line(""),
        render_steps(view),
        *([text_line(""), render_table(["time", "step", "event", "by", "details"], events)] if events else []),
        text_line(f"\n{for_people(view.titled_message)}", "bold"),
    )
