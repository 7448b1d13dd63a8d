"""`remit undo`: proposes to reverse a finished command or plan."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from execution.core._principals import PERSON
from server._history.lookup import find_status, saga_of
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_home, with_installation
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorVerb

if TYPE_CHECKING:
    from server.installation import Installation


def register(app: typer.Typer) -> None:
    """Add this command."""
    app.command("undo")(undo)


def undo(
    command: Annotated[str, typer.Argument(help="ID or ID prefix of a finished command or plan.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Reverse a finished command or plan, after approval.

    The undo is a new command. It fails with changed_since, and writes nothing, if the object has been changed since.
    """

    async def run_undo(at: Installation) -> None:
        from server._permissions.approving import is_barred_as_owner, whom_to_ask
        from server._repair.undo import start_undo

        async with acting_operator(at, operator, OperatorVerb.UNDO).attempt(command) as by:
            proposed = await start_undo(at, command, operator=by)
        own = proposed.command_id
        view = await find_status(at, own)
        if view.done:
            text = f"Already undone by {own}."
        else:
            opening = "Already proposed as" if proposed.deduplicated else "Proposed"
            settings, saga = at.config.settings, await saga_of(at, own)
            advice = f"To approve it, run `remit approve {own}`."
            if is_barred_as_owner(settings, saga.root, by.removeprefix(PERSON)):
                advice = f"Someone else must approve it. {whom_to_ask(settings, saga)}"
            text = with_home(f'{opening} {own}, "{view.short_title}". {advice}', home)
        data = {"command_id": own, "undoes": proposed.undoes, "deduplicated": proposed.deduplicated}
        Output(as_json).show({**data, "not_undone": proposed.left}, *map(text_line, (*proposed.left, text)))

    with_installation(home, run_undo)
