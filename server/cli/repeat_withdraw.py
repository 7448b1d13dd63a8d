"""`remit repeat` and `withdraw`: operator proposals, which need approval like any other."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from server.admin.lookup import find
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting,
    advice,
    with_home,
    with_installation,
)
from server.cli.output import Output, line
from server.cli.status import next_for
from server.configuration.roles import Verb

if TYPE_CHECKING:
    from execution.proposal import Accepted
    from server.installation import Installation

CommandArgument = Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")]


def register(app: typer.Typer) -> None:
    app.command("repeat")(repeat)
    app.command("withdraw")(withdraw)


def withdraw(
    command: Annotated[str, typer.Argument(help="The article, or the command that published it.")],
    reason: ReasonOption = "withdrawn by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Unpublish an article, after approval. A later version can publish it again."""

    async def work(at: Installation) -> None:
        from server.admin import proposals

        async with acting(at, operator, Verb.WITHDRAW).attempt(command, reason=reason) as by:
            accepted = await proposals.withdraw(at, command, operator=by, reason=reason)
        text = f"Withdrawal {accepted.command_id} needs approval. Run `remit approve {accepted.command_id}`."
        await _show(at, accepted, with_home(text, home), as_json=as_json, withdraws=command)

    with_installation(home, work)


def repeat(
    command: CommandArgument,
    reason: ReasonOption = "repeated by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Run a finished command again as a new command. The original command does not change."""

    async def work(at: Installation) -> None:
        from server.admin import proposals

        async with acting(at, operator, Verb.REPEAT).attempt(command, reason=reason) as by:
            accepted = await proposals.repeat(at, command, operator=by, reason=reason)
        text = f"Started the repeat as {accepted.command_id}. Check it with `remit status {accepted.command_id}`."
        await _show(at, accepted, with_home(text, home), as_json=as_json, repeats=command)

    with_installation(home, work)


async def _show(at: Installation, accepted: Accepted, text: str, *, as_json: bool, **of: str) -> None:
    known = await _asked_before(at, accepted) if accepted.deduplicated else ""
    data = {"command_id": accepted.command_id, **of, "deduplicated": accepted.deduplicated}
    Output(as_json).show(data, line(advice(known or text)))


async def _asked_before(at: Installation, accepted: Accepted) -> str:
    """Describe the existing command and the next step."""
    view = await find(at, accepted.command_id)
    said = f"Already requested: {view.command_id} is {view.state}. {view.say_to_user}"
    if view.done and view.state != "SUCCESS":
        return f"{said} To try again, run `remit repeat {view.command_id}`."
    return said if view.done else f"{said} {next_for(view)}"
