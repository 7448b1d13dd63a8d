"""`remit people rules`."""

from typing import Annotated, Final, Literal

import typer

from server.cli.access.limits import report_wider_access
from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, text_line

_EFFECTS: Final = {
    "all": "All approval rules can apply to people's agents.",
    "short": "Only rules that name the agent and last at most an hour can apply to people's agents.",
    "none": "No approval rule applies to people's agents.",
}


def rules(
    which: Annotated[Literal["all", "short", "none"], typer.Argument(help="The rules that may apply.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Choose which approval rules apply to people's agents.

    The default is short: rules that name the agent and last at most an hour.
    """
    from server.configuration.loader import load_config
    from server.operations.access.widening import rule_gains
    from server.operations.people.role_changes import set_team_rules

    config = load_config(home)
    set_team_rules(config.home, which)
    report_wider_access("people's agents", rule_gains(config.settings.team.rules, which))
    effect = f"{_EFFECTS[which]} This starts with each agent's next token, within 15 minutes."
    Output(as_json).show({"rules": which}, text_line(effect))
