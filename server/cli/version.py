"""`remit version`, in a module of its own so that it starts quickly."""

from importlib import metadata

import typer

from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, text_line


def register(app: typer.Typer) -> None:
    app.command("version")(version)


def version(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show the version and install path."""
    found = installed_version()
    place = str(metadata.distribution("remit").locate_file(""))
    Output(as_json).show({"version": found, "location": place}, text_line(f"remit {found} ({place})"))


def installed_version() -> str:
    """Return the installed version."""
    return metadata.version("remit")
