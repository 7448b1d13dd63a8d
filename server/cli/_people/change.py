"""`remit people set`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from execution.core._principals import PERSON
from server.cli._people.operator import note_other_hosts
from server.cli._people.wording import describe_access
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.installation import Installation


def change(
    name: Annotated[str, typer.Argument(help="Name of the person, e.g. ann.")],
    use: Annotated[bool | None, typer.Option("--use/--no-use", help="Whether they may connect agents.")] = None,
    approve: Annotated[bool | None, typer.Option("--approve/--no-approve", help="Whether they may approve.")] = None,
    system: Annotated[list[str] | None, typer.Option(help="Replace their systems with these. Repeatable.")] = None,
    all_systems: Annotated[bool, typer.Option("--all-systems", help="Give them every system.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Change a person's roles or systems.

    Agents that have more access than the person now has are signed out at once. No restart is needed.
    """
    from server._people.invitations import invitations_of
    from server._people.role_changes import change_access, sign_out_excess_agents
    from server._permissions.operators import named_operator
    from server.configuration._system_limits import limits_for

    if not name.removeprefix(PERSON):  # it would stand for the home's only administrator
        raise CommandFailed("usage", "The name is empty.", "Run `remit people ls` for the names.", ExitCode.USAGE)
    chosen = {OperatorRole.USE: use, OperatorRole.APPROVE: approve}
    roles = {role: is_given for role, is_given in chosen.items() if is_given is not None}
    if system and all_systems:
        raise CommandFailed("usage", "--system and --all-systems cannot be combined.", "Remove one.", ExitCode.USAGE)
    if not (roles or system or all_systems):
        fix = "Add --use, --no-use, --approve, --no-approve, --system NAME or --all-systems."
        raise CommandFailed("usage", "No change was given.", fix, ExitCode.USAGE)

    async def run_change(at: Installation) -> None:
        settings, output = at.config.settings, Output(as_json)
        if name not in settings.operator and any(each.name == name for each in invitations_of(at)):
            fix = "Confirm them first, or invite them again with other roles and systems."
            raise CommandFailed("unknown_operator", f"{name} is invited, but not confirmed yet.", fix, ExitCode.AUTH)
        person = named_operator(settings, name)
        limits = limits_for(settings, distinct_values(system)) if system or all_systems else None
        section = change_access(at.config.home, person, roles, limits)
        signed_out = await sign_out_excess_agents(at, person)
        access = section.model_dump(mode="json", include={"roles", "intents", "sites"})
        lines = [f"{person} can now {describe_access(section.model_dump())}."]
        if OperatorRole.ISSUE in section.roles:
            lines.append("With the issue role, they can still give any agent access to any system.")
        if signed_out:
            lines.append(f"Signed out: {', '.join(signed_out)}.")
        if settings.team.is_shared and OperatorRole.USE in section.roles and (use or limits is not None):
            lines.append(f"To give an agent this access, they run: remit join {settings.team.url} --for CLIENT")
        output.show({"name": person, **access, "signed_out": signed_out}, *map(text_line, lines))
        note_other_hosts(at, output)

    with_installation(home, run_change, urgent=True)
