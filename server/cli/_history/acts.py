"""`remit acts`: lists signed operator actions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, format_inline, render_table
from server.exits import ExitCode

if TYPE_CHECKING:
    from server.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("acts")(list_acts)


def list_acts(
    limit: Annotated[int, typer.Option("--limit", min=1, max=500, help="Maximum number of actions to list.")] = 50,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List operator actions and check their signatures.

    Newest first. For approvals and rulings, use `remit journal`. Exits with 1 if a signature is invalid.
    """
    from execution.store._commands.acts import recent
    from server._access.signing import act_json
    from server._permissions.operators import known_operators

    async def run_acts(at: Installation) -> bool:
        believed = known_operators(at.config.settings)
        found = [act_json(act, believed) for act in await at.store.read(lambda conn: recent(conn, limit))]
        rows = [_act_row(act) for act in found]
        heads = ["time", "operator", "signature", "action", "target", "details"]
        Output(as_json).show({"acts": found}, render_table(heads, rows))
        return all(each["signature"] in ("holds", "not needed") for each in found)

    if not with_installation(home, run_acts):
        raise typer.Exit(ExitCode.FAILED)


def _act_row(act: dict[str, Any]) -> tuple[str, ...]:
    action = f"{act['verb']} (refused: {act['refused'].replace('_', ' ')})" if act["refused"] else act["verb"]
    signature = "valid" if act["signature"] == "holds" else act["signature"]
    return act["at"], act["by"], signature, action, act["subject"], format_inline(act["what"])
