"""`remit confirm-move`: resume work after the home was moved to another disk or machine."""

from __future__ import annotations

import asyncio

import typer

from server.cli.options import HomeOption, JsonOption, OperatorOption, ReasonOption, acting
from server.cli.output import Output, line
from server.configuration.roles import Verb


def register(app: typer.Typer) -> None:
    app.command("confirm-move")(confirm_move)


def confirm_move(
    reason: ReasonOption = "planned move",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Resume work after moving the home. You sign that Remit did not run after this copy was made, and that the old
    home will not be started again. Otherwise notifications could be sent twice."""
    from server.admin import freezes, move
    from server.app import looked_into
    from server.configuration.loader import load_config

    async def run() -> None:
        async with looked_into(load_config(home)) as at:
            result = await move.confirm_move(acting(at, operator, Verb.CONFIRM_MOVE), reason)
            frozen = await freezes.frozen(at)
        text = "Move confirmed. Commands continue where they were. Do not start the old home again."
        if not result.confirmed:
            text = "No move is waiting for confirmation. Nothing was changed."
        data = {"confirmed": result.confirmed, "resumed": list(result.resumed), "still": [f.scope for f in frozen]}
        Output(as_json).show(data, line(text), *(line(freezes.told(freeze), "bold") for freeze in frozen))

    asyncio.run(run())
