"""`remit demo`: runs a command through a worker crash in a temporary home."""

from pathlib import Path
from typing import Annotated, Literal

import typer

from server.cli.options import HomeOption, JsonOption


def register(app: typer.Typer) -> None:
    app.command("demo")(demo)


def demo(
    keep: Annotated[
        Path | None, typer.Option("--keep", help="Create the demo's home in this directory and keep it.")
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    name: Annotated[
        Literal["publish", "plan", "database", "order", "provisioning"], typer.Argument(help="The demo to run.")
    ] = "publish",
) -> None:
    """Watch a command survive a worker crash. Needs no setup."""
    from server.simulation.demo import run_demo

    raise typer.Exit(run_demo(keep, as_json=as_json, name=name))
