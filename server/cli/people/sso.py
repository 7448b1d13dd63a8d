"""`remit sso`: configures single sign-on and confirms approvers."""

import sys
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit import files
from _remit.error_codes import ErrorCode
from execution.text.timestamps import format_exact_duration
from server.cli.access.limits import report_wider_access
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import HomeOption, JsonOption, distinct_values, parse_duration_s, with_home, with_installation
from server.cli.output import Output, render_table, text_line
from server.cli.people import sso_group
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import describe_limits
from server.operations.people.wording import describe_access

if TYPE_CHECKING:
    from server.configuration.settings import Settings
    from server.configuration.sso_sections import SsoSection
    from server.sso.report import LinkedPerson

sso = new_command_group("Let people sign in through an OpenID Connect provider.")
Name = Annotated[str, typer.Argument(help="Name of the person.")]
_TrustOption = Annotated[
    bool | None,
    typer.Option(
        "--trust-approvers/--confirm-approvers",
        help="Accept new approvers from the provider without `remit sso confirm`, or require that confirmation.",
    ),
]

sso.command("group")(sso_group.group)
_SETUP_SECTIONS: Final = {
    "The provider": "--client-id --secret-file --scopes --groups-claim",
    "Who gets access": "--use --approve --drop-group --trust-approvers --invited-only",
    "How long access lasts": "--check-every --lapse-after --sign-in-every",
}


def register(app: typer.Typer) -> None:
    app.add_typer(sso, name="sso")


@sso.command("setup", cls=with_sections(_SETUP_SECTIONS))
def setup(
    issuer: Annotated[str | None, typer.Argument(help="The provider's issuer URL.")] = None,
    client_id: Annotated[str | None, typer.Option(help="Remit's client ID at the provider.")] = None,
    secret_file: Annotated[
        Path | None, typer.Option(help="File with the client secret, or - for stdin (default: ask).")
    ] = None,
    use: Annotated[
        list[str] | None,
        typer.Option(help="Let this group use agents. Write GROUP=SYSTEM,... to name its systems. Repeatable."),
    ] = None,
    approve: Annotated[
        list[str] | None,
        typer.Option(help="Let this group approve. Write GROUP=SYSTEM,... to name its systems. Repeatable."),
    ] = None,
    drop_group: Annotated[list[str] | None, typer.Option(help="End this group's access. Repeatable.")] = None,
    groups_claim: Annotated[str | None, typer.Option(help="Claim that lists the groups (default: groups).")] = None,
    scopes: Annotated[str | None, typer.Option(help="Scopes to request, separated by spaces.")] = None,
    check_every: Annotated[
        str | None, typer.Option(help="How often Remit checks each person with the provider (default: 5m).")
    ] = None,
    lapse_after: Annotated[
        str | None,
        typer.Option(help="How long a person keeps access after their last successful check (default: 12h)."),
    ] = None,
    trust_approvers: _TrustOption = None,
    invited_only: Annotated[
        bool | None,
        typer.Option(
            "--invited-only/--any-member",
            help="Accept only the accounts of invited people. Or accept every member of the groups, even if "
            "some existing people have not linked their accounts.",
        ),
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    sign_in_every: Annotated[
        str | None, typer.Option(help="How often people must sign in at the provider again (default: 7d).")
    ] = None,
) -> None:
    """Set up the provider, and map its groups to roles and systems.

    First register a web application at the provider, with the redirect URI https://YOUR-SERVER/sso/callback.

    If you run this again, it changes only what you name, and no restart is needed. A group that you name without
    systems keeps the systems that it has. GROUP=* gives it all systems.
    """
    import asyncio

    from server.configuration.loader import load_config
    from server.sso.provider import redirect_uri
    from server.sso.setup import changed_section, checked_with_provider, mapped_groups, save_section
    from server.sso.unrecognized import load_unrecognized

    config = load_config(home)
    redirect_uri(config.settings)
    changes: dict[str, Any] = {
        "issuer": issuer,
        "client_id": client_id,
        "groups_claim": groups_claim,
        "trust_approvers": trust_approvers,
        "invited_only": invited_only,
        "group": mapped_groups(config.settings, use or (), approve or (), distinct_values(drop_group)),
    }
    if invited_only is False:
        accepted = with_installation(home, load_unrecognized, urgent=True)
        changes |= {"accepted_unlinked": accepted.current, "accepted_removed": accepted.removed}
    if scopes is not None:
        changes["scopes"] = distinct_values(["openid", *scopes.split()])
    if check_every is not None:
        changes["check_every_s"] = parse_duration_s(check_every)
    if lapse_after is not None:
        changes["lapse_after_s"] = parse_duration_s(lapse_after)
    if sign_in_every is not None:
        changes["sign_in_every_s"] = parse_duration_s(sign_in_every)
    before, section, secret = config.settings.sso, changed_section(config.settings, changes), None
    if secret_file is not None or before is None or before.client_id != section.client_id:
        secret = _read_secret(secret_file)
        section = asyncio.run(checked_with_provider(config, section, secret))
    save_section(config, section, secret)
    status(home, as_json)
    _report_gains(before, section)


def _report_gains(before: SsoSection | None, after: SsoSection) -> None:
    from server.configuration.sso_sections import GroupSection
    from server.operations.access.widening import group_gains, sign_on_gains

    if before is None:
        return
    report_wider_access("the provider's members", sign_on_gains(before, after))
    for name, group in after.group.items():
        report_wider_access(name, group_gains(before.group.get(name, GroupSection()), group))


@sso.command("status")
def status(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show the provider, the groups and the linked people."""
    from server.configuration.loader import load_config
    from server.sso.provider import redirect_uri, sso_of
    from server.sso.report import describe_linked_people
    from server.sso.unrecognized import describe_pause, load_unrecognized, unlinked_people

    config, output = load_config(home), Output(as_json)
    section, uri = sso_of(config.settings), redirect_uri(config.settings)
    people, unlinked = describe_linked_people(config), unlinked_people(config)
    unrecognized = with_installation(home, load_unrecognized, urgent=True)
    pausing = unrecognized.pausing(section)
    approvers = "You confirm each approver with `remit sso confirm NAME CODE`."
    if section.trust_approvers:
        approvers = (
            "The provider alone can create approvers and add their passkeys. "
            "Someone with two accounts there can approve their own changes."
        )
    lines = (
        f"Provider: {section.issuer}",
        f"Redirect URI: {uri}",
        f"Each person is checked every {format_exact_duration(section.check_every_s, compact=True)}. "
        f"Access lapses {format_exact_duration(section.lapse_after_s, compact=True)} after the last successful check.",
        _sign_in_line(section.sign_in_every_s),
        with_home(approvers, home),
        "",
    )
    groups = [(name, _systems(group.use), _systems(group.approve)) for name, group in section.group.items()]
    shown = [*map(text_line, lines), render_table(("group", "uses agents on", "approves on"), groups)]
    limited = {name: describe_limits(group.limits) for name, group in section.group.items()}
    shown += [text_line(f"The access of {name} is {limits}.") for name, limits in limited.items() if limits]
    if people:
        shown += [text_line(""), render_table(("person", "email", "checked", "state"), map(_person_row, people))]
    document = {
        "redirect_uri": uri,
        "people": list(map(asdict, people)),
        "unlinked": unlinked,
        "joining_paused_by": pausing.names,
    }
    output.show(section.model_dump(mode="json") | document, *shown)
    if set(unlinked) - set(pausing.current):
        output.note(f"Ask these people to link their account on the console's Passkeys page: {', '.join(unlinked)}.")
    for line in describe_pause(pausing):
        output.note(with_home(line, home))
    if unrecognized.names and not pausing.names and not section.invited_only:
        names = ", ".join(unrecognized.names)
        output.note(f"If the provider has {names} in one of these groups, they can join under another name.")


@sso.command("confirm")
def confirm(
    name: Name,
    codes: Annotated[list[str], typer.Argument(help="The code of each passkey that they use.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Confirm an approver, or an approver's new passkey.

    Make sure that the codes come from that person, and that they have no other name in Remit.
    Their other unconfirmed passkeys are removed.
    """
    from server.configuration.loader import load_config
    from server.sso.approvers import confirm_person

    before, output = load_config(home), Output(as_json)
    confirm_person(before, name, codes)
    after = load_config(home).settings
    removed = [each for each in before.settings.operator[name].passkeys if each not in after.operator[name].passkeys]
    output.show({"confirmed": name, "removed_passkeys": len(removed)}, text_line(_access_line(after, name)))
    for passkey in removed:
        output.note(f"Removed the unconfirmed passkey {passkey.passkey().code}. Its agents must sign in again.")


@sso.command("unlink")
def unlink(name: Name, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Separate a person from their account at the provider.

    They keep their passkeys and the access that they have now, and can link another account.
    """
    from server.configuration.loader import load_config
    from server.sso.setup import unlink_person

    config = load_config(home)
    unlink_person(config, name)
    lines = (f"The provider no longer decides the access of {name}.", _access_line(config.settings, name))
    Output(as_json).show({"unlinked": [name]}, *map(text_line, lines))


@sso.command("off")
def off(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Stop using the provider, and delete its secrets.

    People keep their passkeys and the access that they have now.
    """
    from server.configuration.loader import load_config
    from server.sso.accounts import linked_people
    from server.sso.setup import turn_off

    config = load_config(home)
    turn_off(config)
    names = sorted(linked_people(config.settings).values())
    lines = ["Single sign-on is off.", *(_access_line(config.settings, name) for name in names)]
    Output(as_json).show({"unlinked": names}, *map(text_line, lines))


def _read_secret(file: Path | None) -> str:
    from server.configuration.loader import SECRET_BYTES_MAX

    if file is None and sys.stdin.isatty():
        text = str(typer.prompt("Client secret (hidden)", hide_input=True, err=True))
    elif str(file) == "-":
        text = files.decode(files.read_stream(sys.stdin.buffer, "stdin", bytes_max=SECRET_BYTES_MAX), "stdin")
    elif file is not None and file.expanduser().exists():
        text = files.read_text(file.expanduser(), bytes_max=SECRET_BYTES_MAX)
    else:  # the message omits the name, which may be the secret itself
        fix = "Give --secret-file an existing file, or - to read stdin."
        raise CommandFailed(ErrorCode.USAGE, "The client secret is missing.", fix, ExitCode.USAGE)
    return files.single_value(text, "The client secret")


def _sign_in_line(limit_s: int | None) -> str:
    if limit_s is None:
        return "People never have to sign in again. If the provider relays another's accounts, set --sign-in-every."
    return f"People must log in with single sign-on at least every {format_exact_duration(limit_s, compact=True)}."


def _access_line(settings: Settings, name: str) -> str:
    person = settings.operator[name]
    if not person.roles:
        return f"{name} has no access."
    return f"{name} can {describe_access(person.model_dump())}."


def _person_row(person: LinkedPerson) -> tuple[str, ...]:
    state = str(person.standing) if person.follows_groups else "login only"
    if person.awaits_confirmation:
        state += ", awaits confirmation"
    return person.name, person.email, person.checked_at, state


def _systems(names: tuple[str, ...]) -> str:
    return "all systems" if "*" in names else ", ".join(names)
