"""`remit completion`: shell completion for commands and options."""

from typing import Annotated, Final, Literal

import typer

from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output
from server.cli.typer_internals import get_completion_script

COMPLETE_VARIABLE: Final = "_REMIT_COMPLETE"
"""Set by the completion script when it asks for suggestions."""


def register(app: typer.Typer) -> None:
    app.command("completion")(completion)


def completion(
    shell: Annotated[Literal["bash", "zsh", "fish"], typer.Argument(help="Your shell.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Print a shell completion script.

    \b
    Add one line to your shell's startup file:
      ~/.bashrc                    eval "$(remit completion bash)"
      ~/.zshrc, after compinit     eval "$(remit completion zsh)"
      ~/.config/fish/config.fish   remit completion fish | source
    """
    script = get_completion_script(prog_name="remit", complete_var=COMPLETE_VARIABLE, shell=shell)
    if as_json:
        Output(as_json).show({"script": script})
    else:
        print(script)
