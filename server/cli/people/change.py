"""`remit people set`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.access.limits import (
    AllTablesOption,
    ReadOnlySwitch,
    TableOption,
    UntilSwitch,
    check_table_option,
    report_wider_access,
)
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.cli.people.passkeys import note_other_hosts
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions
from server.operations.people.wording import describe_access

if TYPE_CHECKING:
    from server.configuration.settings import OperatorSection, Settings
    from server.runtime.installation import Installation


def change(
    name: Annotated[str, typer.Argument(help="Name of the person, e.g. ann.")],
    use: Annotated[bool | None, typer.Option("--use/--no-use", help="Whether they may connect agents.")] = None,
    approve: Annotated[bool | None, typer.Option("--approve/--no-approve", help="Whether they may approve.")] = None,
    system: Annotated[list[str] | None, typer.Option(help="Replace their systems with these. Repeatable.")] = None,
    all_systems: Annotated[bool, typer.Option("--all-systems", help="Give them every system.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    read_only: ReadOnlySwitch = None,
    table: TableOption = None,
    all_tables: AllTablesOption = False,
    until: UntilSwitch = None,
) -> None:
    """Change a person's roles, systems, tables or end date.

    It applies at once, also to waiting proposals. Agents that lose a system are signed out. No restart is needed.
    """
    from server.configuration.limit_keys import LIMIT_KEYS
    from server.configuration.system_limits import systems_key
    from server.operations.access.widening import person_gains
    from server.operations.people.invitations import invitations_of
    from server.operations.people.role_changes import apply_access, limit_keys, sign_out_excess_agents
    from server.permissions.operators import named_operator

    if not name.removeprefix(PERSON):  # it would stand for the home's only administrator
        raise CommandFailed(
            ErrorCode.USAGE, "The name is empty.", "Run `remit people ls` for the names.", ExitCode.USAGE
        )
    chosen = {OperatorRole.USE: use, OperatorRole.APPROVE: approve}
    roles = {role: is_given for role, is_given in chosen.items() if is_given is not None}
    if system and all_systems:
        raise CommandFailed(
            ErrorCode.USAGE, "--system and --all-systems cannot be combined.", "Remove one.", ExitCode.USAGE
        )
    options = LimitOptions(read_only, table, until, all_tables)
    if not (roles or system or all_systems or options.is_given):
        fix = "Add an option such as --no-approve, --system NAME, --read-only, --table NAME or --until WHEN."
        raise CommandFailed(ErrorCode.USAGE, "No change was given.", fix, ExitCode.USAGE)

    async def run_change(at: Installation) -> None:
        settings, output = at.config.settings, Output(as_json)
        if name not in settings.operator and any(each.name == name for each in invitations_of(at)):
            fix = "Confirm them first, or invite them again with other roles and systems."
            raise CommandFailed("unknown_operator", f"{name} is invited, but not confirmed yet.", fix, ExitCode.AUTH)
        person = named_operator(settings, name)
        limits = systems_key(settings, distinct_values(system)) if system or all_systems else None
        keys = limit_keys(at, person, options, limits)
        await check_table_option(at, keys.get("tables"))
        section = await apply_access(at, person, roles, limits, keys)
        signed_out = await sign_out_excess_agents(at, person)
        access = section.model_dump(mode="json", include={"roles", "systems", "intents", "sites", *LIMIT_KEYS})
        lines = _describe_change(settings, person, section, signed_out, needs_sign_in=bool(use) or limits is not None)
        output.show({"name": person, **access, "signed_out": signed_out}, *map(text_line, lines))
        report_wider_access(person, person_gains(settings.operator[person].model_dump(), section.model_dump()))
        note_other_hosts(at, output)

    with_installation(home, run_change, urgent=True)


def _describe_change(
    settings: Settings, person: str, section: OperatorSection, signed_out: list[str], *, needs_sign_in: bool
) -> list[str]:
    lines = [f"{person} can now {describe_access(section.model_dump())}."]
    if OperatorRole.ISSUE in section.roles:
        lines.append("With the issue role, they can still give any agent access to any system.")
    if signed_out:
        lines.append(f"Signed out: {', '.join(signed_out)}.")
    if settings.team.is_shared and OperatorRole.USE in section.roles and needs_sign_in:
        lines.append(f"To give an agent this access, they run: remit join {settings.team.url} --for CLIENT")
    return lines
