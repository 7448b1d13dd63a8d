"""`remit people invite`."""

from itertools import groupby
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.text.timestamps import format_timestamp
from server.cli.access.limits import (
    AllTablesOption,
    ReadOnlySwitch,
    TableOption,
    UntilSwitch,
    check_table_option,
    report_wider_access,
)
from server.cli.options import HomeOption, JsonOption, distinct_values, parse_duration_s, with_home, with_installation
from server.cli.output import Output
from server.cli.people.passkeys import invite_device
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions
from server.operations.people.wording import describe_access

if TYPE_CHECKING:
    from server.configuration.settings import Settings
    from server.operations.people.invitations import Invitation
    from server.runtime.installation import Installation

INVITATION_S_MAX: Final = 30 * 86_400


def invite(
    names: Annotated[list[str], typer.Argument(help="Names of the people, e.g. ann ben.")],
    use: Annotated[bool, typer.Option("--use", help="Let them connect their own agents.")] = False,
    approve: Annotated[bool, typer.Option("--approve", help="Let them approve other people's changes.")] = False,
    system: Annotated[
        list[str] | None,
        typer.Option(help="Limit them to this system, or an approver to SYSTEM.TOOL (default: all). Repeatable."),
    ] = None,
    ttl: Annotated[str, typer.Option(help="Time allowed to use the link and confirm it, at most 30d.")] = "3d",
    home: HomeOption = None,
    as_json: JsonOption = False,
    read_only: ReadOnlySwitch = None,
    table: TableOption = None,
    until: UntilSwitch = None,
    role: Annotated[list[OperatorRole] | None, typer.Option(help="Give them this role. Repeatable.")] = None,
    site: Annotated[
        list[str] | None, typer.Option("--site", "--place", help="Limit an approver to this site or place. Repeatable.")
    ] = None,
    add_device: Annotated[bool, typer.Option("--add-device", help="Let an existing person add a passkey.")] = False,
    replace: Annotated[
        bool, typer.Option("--replace", help="Remove an existing person's passkeys now, and let them create another.")
    ] = False,
    all_systems: Annotated[
        bool, typer.Option("--all-systems", help="Remove the limits that --system and --site have set.")
    ] = False,
    all_tables: AllTablesOption = False,
) -> None:
    """Print a single-use invitation for each person.

    By default, an invited person may use agents and approve. --use, --approve and --role give only the roles that you
    name. With --read-only or --table, the person may use agents, and may approve only if you add --approve.

    An invitation grants nothing until you run `remit people confirm`. If you invite someone again, they keep the roles
    and limits that no option changes.
    """
    from server.operations.access.widening import person_gains
    from server.operations.people import invitations as _invitations
    from server.operations.people.invitation_terms import InvitationTerms, check_new_name

    valid_s, people = parse_duration_s(ttl), distinct_values(names)
    if not 0 < valid_s <= INVITATION_S_MAX:
        raise CommandFailed(ErrorCode.USAGE, f'Invalid --ttl "{ttl}".', "Use 1s to 30d.", ExitCode.USAGE)
    options = LimitOptions(read_only, table, until, all_tables)
    if add_device or replace:
        if len(people) > 1 or any((use, approve, role, system, site, all_systems, options.is_given)):
            message = "--add-device and --replace take one name, and keep that person's roles and limits."
            raise CommandFailed(ErrorCode.USAGE, message, "To change those, run `remit people set`.", ExitCode.USAGE)
        invite_device(people[0], valid_s, replace=replace, home=home, as_json=as_json)
        return
    roles = ["use"] * use + ["approve"] * approve + [each.value for each in role or ()]
    terms = InvitationTerms(roles, distinct_values(system), distinct_values(site), all_systems, options)

    async def run_invite(at: Installation) -> None:
        settings = at.config.settings
        for name in people:
            check_new_name(settings, name)
        earlier = {name: await _invitations.earlier_terms(at, name) for name in people}
        sections = {name: terms.section(at, name, earlier[name]) for name in people}
        await check_table_option(at, sections[people[0]]["tables"] if table else None)
        invitations = [await _invitations.invite(at, name, sections[name], valid_s) for name in people]
        replaced = [name for name in people if earlier[name]]
        for name in replaced:
            report_wider_access(name, person_gains(earlier[name], sections[name]))
        if as_json:
            Output(as_json).show({"invitations": [_document(settings, each) for each in invitations]})
            return
        for section, alike in groupby(invitations, key=lambda each: sections[each.name]):
            _print_invitations(list(alike), section)
        _print_advice(settings, people, replaced, home)

    with_installation(home, run_invite)


def _print_advice(settings: Settings, people: tuple[str, ...], replaced: list[str], home: HomeOption) -> None:
    for name in replaced:
        print(f"The earlier invitation for {name} no longer works, nor does a code from it.")
    if settings.console.public_url is None:
        advice = f"For a phone, run `remit people add-phone {people[0]} --approve` instead."
        print(with_home(f"The link works only on this machine. {advice}", home))
    pairs = " ".join(f"{name} CODE" for name in people)
    print(with_home(f"They will send you a code. Then run `remit people confirm {pairs}`.", home))


def _document(settings: Settings, invitation: Invitation) -> dict[str, Any]:
    from server.configuration.system_limits import enclosing_limits
    from server.gateway.results import format_time

    section = invitation.section or {}
    implied = enclosing_limits(settings, section["systems"]) if "systems" in section else {}
    expires_at = format_time(invitation.expires_at_ms)
    return {"name": invitation.name, "url": invitation.url, "expires_at": expires_at, **implied, **section}


def _print_invitations(invitations: list[Invitation], section: dict[str, Any]) -> None:
    for each in invitations:
        if "use" in section["roles"]:
            print(f"Send {each.name} this command, to run on their computer. --for names their MCP client.\n")
            print(f'  remit join "{each.url}" --for claude-code\n')
        else:
            print(f"Send {each.name} this link, to open in a browser.\n\n  {each.url}\n")
    print(f"They will be able to {describe_access(section)}.")
    if other_roles := [role for role in section["roles"] if role not in ("use", "approve")]:
        print(f"Their other roles: {', '.join(other_roles)}.")
    print(f"An invitation works once, until {format_timestamp(invitations[0].expires_at_ms)}.")
