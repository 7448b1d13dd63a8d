"""Shows an approver at a terminal how the change ended, if it ends soon."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from execution.core.states import Blocker, State
from execution.proposal import CommandView
from execution.store.errors import StoreError
from execution.text.phrases import for_people
from server.cli.options import with_home
from server.cli.output import Output, text_line
from server.cli.work_undo import find_work_undo, render_result
from server.jobs.seen_outcomes import note_seen
from server.runtime.installation import Installation

WAIT_S: Final = 8.0
POLL_S: Final = 0.2


async def show_outcomes(at: Installation, command_ids: Sequence[str], output: Output, home: Path | None) -> None:
    """Wait briefly for the commands, and print each one's status.

    The approval is already recorded, so neither a failure nor Ctrl-C changes the exit code.
    """
    deadline_s = at.clock.awake_s() + WAIT_S
    with suppress(StoreError, asyncio.CancelledError):
        for command_id in command_ids:
            if view := await _wait_for_outcome(at, command_id, deadline_s):
                _show_outcome(at, view, output, home)
                output.show({}, *render_result(await find_work_undo(at, command_id)))


async def _wait_for_outcome(at: Installation, command_id: str, deadline_s: float) -> CommandView | None:
    while True:
        view = await at.status.view(command_id)
        if view is None or _has_settled(view) or at.clock.awake_s() >= deadline_s:
            return view
        await asyncio.sleep(POLL_S)


def _has_settled(view: CommandView) -> bool:
    needs_person = view.waiting_for is not None and view.waiting_for.needs_person
    return view.done or needs_person or view.state == Blocker.SCHEDULED


def _show_outcome(at: Installation, view: CommandView, output: Output, home: Path | None) -> None:
    said = with_home(f"{view.state}: {for_people(view.titled_message)}", home)
    if not view.done:
        advice = with_home(f"It has not ended yet. To follow it, run `remit watch {view.command_id}`.", home)
        output.show({}, text_line(said), text_line(advice))
        return
    if view.state == State.SUCCESS and view.ending == "completed" and not view.error_code:
        output.show({}, text_line(said))
        return
    causes = [text_line(str(message)) for message in view.messages]
    output.show({}, text_line(said, "bold red"), *causes)
    note_seen(at.config.home, view.command_id)
