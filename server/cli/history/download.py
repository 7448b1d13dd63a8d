"""`remit download`: saves a file that an agent has exported."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, pluralize, text_line
from server.cli.output_file import create_output_file
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("download")(download)


def download(
    read_id: Annotated[str, typer.Argument(metavar="ID", help="The ID of the read, which the agent got.")],
    out: Annotated[
        Path | None, typer.Option("--out", metavar="FILE", help="The file to create, or - for standard output.")
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Save a CSV file that an agent has exported.

    Without --out, it is saved in the current folder. Only you can read the file, and it replaces no other. Exports are
    kept for one day.
    """
    from execution.text.invisible_chars import escape_invisible
    from server.operations.history.exports import export_content, find_export
    from server.permissions.viewer import ADMINISTRATOR

    is_printed = out == Path("-")
    if is_printed and as_json:
        raise CommandFailed(ErrorCode.USAGE, "--json cannot be used with --out -.", "Name a file.", ExitCode.USAGE)

    async def run_download(at: Installation) -> None:
        export = await find_export(at, read_id, ADMINISTRATOR)
        content = await export_content(at, export)
        if is_printed:
            _print(content)
            return
        path = out or Path(export.name)
        create_output_file(path, content)
        rows, size, note = export.summary
        data = {"command_id": read_id, "file": str(path.absolute()), "rows": rows, "bytes": size, "note": note}
        said = f"Saved {pluralize(rows, 'row')} to {path}. {escape_invisible(note)}"
        Output(as_json).show(data, text_line(said.strip()))

    with_installation(home, run_download)


def _print(content: bytes) -> None:
    if sys.stdout.isatty():  # a value could hold the terminal's control sequences
        fix = "Name a file, or send the output to another program."
        raise CommandFailed(ErrorCode.USAGE, "An export is not printed on a terminal.", fix, ExitCode.USAGE)
    sys.stdout.buffer.write(content)
