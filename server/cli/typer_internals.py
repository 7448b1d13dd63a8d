"""The parts of typer that it does not export. They are the reason for typer's version range in pyproject.toml."""

from typer._click import Command, Context, HelpFormatter
from typer._click.globals import get_current_context
from typer._completion_classes import completion_init
from typer._completion_shared import get_completion_script

__all__ = ["Command", "Context", "HelpFormatter", "completion_init", "get_completion_script", "get_current_context"]
