"""`remit acts`: lists signed operator actions."""

from typing import TYPE_CHECKING, Annotated, Any

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, format_inline, render_table
from server.exits import ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("acts")(list_acts)


def list_acts(
    limit: Annotated[int, typer.Option("--limit", min=1, max=500, help="Maximum number of actions to list.")] = 50,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List people's actions and check their signatures.

    Newest first, with changes to people, passkeys and rights. For approvals and rulings, use `remit journal`.
    Exits with 1 if a signature is invalid.
    """
    from server.operations.access.signing import recent_acts_json

    async def run_acts(at: Installation) -> bool:
        found = await recent_acts_json(at, limit)
        rows = [_act_row(act) for act in found]
        heads = ["time", "operator", "signature", "action", "target", "details"]
        Output(as_json).show({"acts": found}, render_table(heads, rows))
        return all(each["signature"] in ("holds", "not needed") for each in found)

    if not with_installation(home, run_acts):
        raise typer.Exit(ExitCode.FAILED)


def _act_row(act: dict[str, Any]) -> tuple[str, ...]:
    action = f"{act['verb']} (refused: {act['refused'].replace('_', ' ')})" if act["refused"] else act["verb"]
    signature = "valid" if act["signature"] == "holds" else act["signature"]
    details = act["what"]["details"] if list(act["what"]) == ["details"] else format_inline(act["what"])
    return act["at"], act["by"], signature, action, act["subject"], details
