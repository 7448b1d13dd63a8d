"""`remit repeat` and `withdraw`: operator proposals, which need approval like any other."""

from typing import TYPE_CHECKING, Annotated

import typer

from execution.text.phrases import for_people
from server.cli.history.status import next_operator_step
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    advice_with_home,
    with_home,
    with_installation,
)
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorVerb
from server.operations.history.lookup import find_status

if TYPE_CHECKING:
    from execution.proposal import AcceptedProposal
    from server.runtime.installation import Installation

CommandArgument = Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")]
StepsOption = Annotated[
    list[str] | None,
    typer.Option("--step", help="Run only this added step, for the article as it is now. Can be repeated."),
]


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

    async def run_withdraw(at: Installation) -> None:
        from server.operations.repair import proposals

        async with acting_operator(at, operator, OperatorVerb.WITHDRAW).attempt(command, reason=reason) as by:
            accepted = await proposals.withdraw(at, command, operator=by, reason=reason)
        text = f"Withdrawal {accepted.command_id} needs approval. Run `remit approve {accepted.command_id}`."
        await _show_accepted(at, accepted, with_home(text, home), as_json=as_json, withdraws=command)

    with_installation(home, run_withdraw)


def repeat(
    command: CommandArgument,
    reason: ReasonOption = "repeated by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    steps: StepsOption = None,
) -> None:
    """Run a finished command again as a new command. The original command does not change."""

    async def run_repeat(at: Installation) -> None:
        from server.operations.repair import proposals

        async with acting_operator(at, operator, OperatorVerb.REPEAT).attempt(command, reason=reason) as by:
            accepted = await proposals.repeat_command(at, command, operator=by, reason=reason)
        text = f"Started the repeat as {accepted.command_id}. Check it with `remit status {accepted.command_id}`."
        await _show_accepted(at, accepted, with_home(text, home), as_json=as_json, repeats=command)

    async def run_article_steps(at: Installation) -> None:
        from server.operations.repair.step_runs import run_steps

        async with acting_operator(at, operator, OperatorVerb.REPEAT).attempt(
            command, reason=reason, steps=steps
        ) as by:
            accepted = await run_steps(at, command, steps or (), operator=by, reason=reason)
        text = f"The run {accepted.command_id} needs approval. Run `remit approve {accepted.command_id}`."
        await _show_accepted(at, accepted, with_home(text, home), as_json=as_json, repeats=command)

    with_installation(home, run_article_steps if steps else run_repeat)


async def _show_accepted(at: Installation, accepted: AcceptedProposal, text: str, *, as_json: bool, **of: str) -> None:
    known = await _describe_duplicate(at, accepted) if accepted.deduplicated else ""
    data = {"command_id": accepted.command_id, **of, "deduplicated": accepted.deduplicated}
    Output(as_json).show(data, text_line(advice_with_home(known or text)))


async def _describe_duplicate(at: Installation, accepted: AcceptedProposal) -> str:
    """Describe the existing command and the next step."""
    view = await find_status(at, accepted.command_id)
    said = f"Already requested: {view.command_id} is {view.state}. {for_people(view.say_to_user)}"
    if view.done and view.state != "SUCCESS":
        return f"{said} To try again, run `remit repeat {view.command_id}`."
    return said if view.done else f"{said} {next_operator_step(view)}"
