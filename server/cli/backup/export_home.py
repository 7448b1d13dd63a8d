"""`remit export-home`: creates the home of a gateway, worker, console or issuer."""

from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Literal

import typer

from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, text_line


def register(app: typer.Typer) -> None:
    app.command("export-home")(export)


def export(
    role: Annotated[
        Literal["gateway", "worker", "console", "issuer"], typer.Argument(help="The process that will use the copy.")
    ],
    directory: Annotated[Path, typer.Argument(help="A new directory, or an earlier export to update.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Copy the files that one role needs on another host.

    Only workers get production credentials, and only the issuer gets the token signing key. Operator keys and tokens
    are never copied. The journal must be on PostgreSQL.
    """
    from server.configuration.loader import load_config
    from server.setup.backup.export_home import export_home

    target = directory.expanduser().absolute()
    result = export_home(load_config(home), role, target)
    Output(as_json).show(
        {"role": role, "home": str(target), **asdict(result)},
        text_line(f"Exported the {role} home to {target}.", "bold green"),
        *(text_line(f"  copied   {name}") for name in result.copied),
        *(text_line(f"  removed  {name}") for name in result.removed),
        *(text_line(f"Provide {name} on the host: only files in this home are copied.") for name in result.to_provide),
        *(text_line(warning, "yellow") for warning in result.warnings),
    )
