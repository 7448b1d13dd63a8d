"""The options of `remit up` and its service that say which approval rules apply."""

from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.access.limits import report_wider_access
from server.cli.output import Output

if TYPE_CHECKING:
    from server.configuration.loader import Config

AllowRulesOption = Annotated[
    bool,
    typer.Option(
        "--allow-rules",
        help="Let every approval rule approve this agent's proposals. By default, a rule applies only if "
        "it names this agent and lasts at most an hour.",
    ),
]
NoRulesOption = Annotated[
    bool, typer.Option("--no-rules", help="Require a person's approval even where a rule matches.")
]
ShortRulesOption = Annotated[
    bool,
    typer.Option(
        "--short-rules",
        help="Return to the default after --no-rules: a rule applies if it names this agent and lasts at most an hour.",
    ),
]


def save_team_rules(config: Config, which: str | None, *, may_widen: bool = True) -> None:
    """On a shared server, apply a choice of rules to everyone's agents."""
    team = config.settings.team
    if which is None or not team.is_shared:
        return
    from server.operations.access.widening import rule_gains
    from server.operations.people.role_changes import set_team_rules

    output = Output(as_json=False)
    gains = rule_gains(team.rules, which)
    if gains and not may_widen and "rules" in team.model_fields_set:
        output.note(f'Kept [team] rules = "{team.rules}". To change that, run `remit people rules {which}`.')
        return
    set_team_rules(config.home, which)
    output.note("Saved the choice of rules for everyone's agents, as [team] rules in remit.toml.")
    report_wider_access("people's agents", gains)
