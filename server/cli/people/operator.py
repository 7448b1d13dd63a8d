"""The hidden `operator` group, with its released defaults and JSON. `remit people` uses its passkey commands."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.access.limits import report_wider_access
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    advice_with_home,
    distinct_values,
    parse_duration_s,
    with_home,
    with_installation,
)
from server.cli.output import Output, render_table, text_line
from server.cli.people.phone import add_phone
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation

operator = new_command_group("The older form of `remit people`.")
Name = Annotated[str, typer.Argument(help="Name of the operator, e.g. ben.")]
AdministratorOption = Annotated[
    str | None,
    typer.Option(
        "--operator",
        metavar="NAME|FILE",
        help="Your name or key file, for the record (default: REMIT_OPERATOR_KEY, then the home's only key).",
    ),
]
PasskeyOption = Annotated[
    str | None, typer.Option(metavar="CODE", help="Remove only this passkey (see `remit people ls --passkeys`).")
]
INVITATION_S_MAX: Final = 30 * 86_400
_NO_LONGER_VALID: Final = "Approvals, rules and agents' access signed by this {} are no longer valid."


operator.command("add-phone")(add_phone)


def register(app: typer.Typer) -> None:
    app.add_typer(operator, name="operator", hidden=True)


@operator.command("invite")
def invite(
    name: Name,
    intent: Annotated[
        list[str] | None,
        typer.Option("--system", "--intent", help="Limit approvals to this system or SYSTEM.TOOL. Repeatable."),
    ] = None,
    site: Annotated[
        list[str] | None, typer.Option("--site", "--place", help="Limit approvals to this site or place. Repeatable.")
    ] = None,
    role: Annotated[
        list[OperatorRole] | None, typer.Option(help="Role to give (default: approve). Repeatable.")
    ] = None,
    add_device: Annotated[bool, typer.Option("--add-device", help="Add a passkey to an existing operator.")] = False,
    replace: Annotated[
        bool, typer.Option("--replace", help="Remove an existing operator's passkeys now, and let them create another.")
    ] = False,
    ttl: Annotated[str, typer.Option(help="Time allowed to use the link and confirm it, at most 30d.")] = "3d",
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Print a single-use link with which a colleague creates a passkey.

    They need only a browser. It shows them a code, which you pass to `remit people confirm`.
    """
    from server.gateway.results import format_time
    from server.operations.access.widening import person_gains
    from server.operations.people import invitations
    from server.operations.people.invitation_terms import new_section
    from server.operations.people.operator_config import remove_all_passkeys
    from server.permissions.operators import named_operator

    if not 0 < parse_duration_s(ttl) <= INVITATION_S_MAX:
        raise CommandFailed(ErrorCode.USAGE, f'Invalid --ttl "{ttl}".', "Use 1s to 30d.", ExitCode.USAGE)
    if (add_device or replace) and (intent or site or role):
        fix = "Leave out --role, --system and --site."
        option = "--replace" if replace else "--add-device"
        raise CommandFailed(ErrorCode.USAGE, f"{option} keeps the operator's roles and limits.", fix, ExitCode.USAGE)

    async def run_invite(at: Installation) -> None:
        settings, output, section = at.config.settings, Output(as_json), None
        if add_device or replace:
            named_operator(settings, name)
        else:
            earlier = await invitations.earlier_terms(at, name)
            roles = distinct_values(role) or earlier.get("roles", (OperatorRole.APPROVE,))
            given = new_section(at, name, roles, distinct_values(intent), distinct_values(site))
            section = invitations.with_earlier_terms(earlier, given)
            report_wider_access(name, person_gains(earlier or section, section))
        invitation = await invitations.invite(at, name, section, parse_duration_s(ttl))
        until = format_time(invitation.expires_at_ms)
        removed = {"removed_passkeys": remove_all_passkeys(at.config.home, name)} if replace else {}
        if replace:
            await _end_invitations_of_lost_passkey(at, name, output)
        if as_json:
            output.show({"operator": name, "url": invitation.url, "expires_at": until, **(section or {}), **removed})
            return
        if section is None:
            _explain_former_passkeys(at, name, output, are_removed=replace)
        print(f"Send this link to {name}. It works once, until {until}.\n\n  {invitation.url}\n")
        print(with_home(f"When {name} sends you their code, run `remit people confirm {name} CODE`.", home))
        if section and not settings.team.is_shared:
            output.note("Every operator can read all commands, including those that they cannot approve.")
        if settings.console.public_url is None:
            output.note("This link works only on this machine. Other devices need HTTPS and [console] public_url.")

    with_installation(home, run_invite)


async def _end_invitations_of_lost_passkey(at: Installation, name: str, output: Output) -> None:
    """An invitation does not record which of its inviter's passkeys signed it, so all of them end."""
    from server.operations.people.invitations import cancel_invitations_by

    if invited := await cancel_invitations_by(at, name):
        output.note(f"Cancelled the invitations that {name} made for: {', '.join(invited)}.")


def _explain_former_passkeys(at: Installation, name: str, output: Output, *, are_removed: bool) -> None:
    codes = ", ".join(each.passkey().code for each in at.config.settings.operator[name].passkeys)
    if codes and are_removed:
        print(f"Removed the passkeys of {name}: {codes}. {_NO_LONGER_VALID.format('passkey')}")
        note_other_hosts(at, output)
    elif codes:
        output.note(f"The present passkeys of {name} keep working. If one is lost, run this again with --replace.")


@operator.command("confirm")
def confirm(
    name: Name,
    code: Annotated[str, typer.Argument(help="The code that their browser showed.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Add an invited colleague who has created a passkey.

    Make sure that the code comes from them. No restart is needed.
    """
    from server.operations.people import invitations

    async def run_confirm(at: Installation) -> None:
        passkey, output = await invitations.confirm_invitation(at, name, code), Output(as_json)
        output.show(
            {"operator": name, "passkey": passkey.code}, text_line(f"{name} can now log in at {passkey.origin}")
        )
        note_approving_key(at, name, output)
        note_other_hosts(at, output)

    with_installation(home, run_confirm)


@operator.command("passkey-only")
def passkey_only(
    name: Annotated[str | None, typer.Argument(help="Name of the person (default: the one with a key).")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Stop a key file from approving, so that only a passkey can.

    Rules and unused approvals that the key signed become invalid. The key can still sign tokens and repairs. No
    restart is needed. If you lose your passkeys, remove key_approves from your section of remit.toml.
    """
    from server.operations.people.operator_config import require_passkey
    from server.operations.rules.rules import list_rules
    from server.permissions.operators import named_operator

    async def run_passkey_only(at: Installation) -> None:
        who, output = named_operator(at.config.settings, name), Output(as_json)
        signed = [view.rule for view in await list_rules(at) if view.rule.act.by == PERSON + who]
        ended = [rule.terms.name for rule in signed if not rule.act.signature.startswith("passkey.")]
        require_passkey(at.config.home, who)
        lines = [f"Only a passkey can now approve for {who}. Unused approvals from the key file are asked for again."]
        lines += [f"These rules no longer apply: {', '.join(ended)}. Add them in the console."] if ended else []
        output.show({"operator": who, "key_approves": False, "ended_rules": ended}, *map(text_line, lines))
        note_other_hosts(at, output)

    with_installation(home, run_passkey_only, urgent=True)


@operator.command("ls")
def list_operators(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List operators, their passkeys and open invitations."""
    from server.gateway.results import format_time
    from server.operations.people.invitations import invitation_state, invitations_of

    async def run_list_operators(at: Installation) -> None:
        people: list[dict[str, Any]] = [
            {
                "name": name,
                **section.model_dump(mode="json", include={"roles", "intents", "sites", "key"}),
                "passkeys": [
                    {"code": p.passkey().code, "origin": p.origin, "added": p.added} for p in section.passkeys
                ],
            }
            for name, section in sorted(at.config.settings.operator.items())
        ]
        invited = [
            {
                "name": each.name,
                "state": await invitation_state(at, each),
                "expires_at": format_time(each.expires_at_ms),
            }
            for each in invitations_of(at)
        ]
        shown = [render_table(("operator", "roles", "intents", "sites", "key file"), map(_operator_row, people))]
        if passkeys := [(each["name"], *passkey.values()) for each in people for passkey in each["passkeys"]]:
            shown += [text_line(""), render_table(("passkey of", "code", "console", "added"), passkeys)]
        if invited:
            shown += [
                text_line(""),
                render_table(("invitation", "state", "expires"), (tuple(each.values()) for each in invited)),
            ]
        Output(as_json).show({"operators": people, "invitations": invited}, *shown)

    with_installation(home, run_list_operators, urgent=True)


def _operator_row(person: dict[str, Any]) -> tuple[str, ...]:
    lists = ("all" if person[key] is None else ", ".join(person[key]) for key in ("roles", "intents", "sites"))
    return person["name"], *lists, "yes" if person["key"] else "no"


@operator.command("remove")
def remove(
    name: Name,
    passkey: PasskeyOption = None,
    administrator: AdministratorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Remove an operator, one of their passkeys, or an invitation.

    Their sessions end immediately, and workers stop accepting their approvals and rules. No restart is needed. On a
    shared server, this also ends their agents, as `remit people remove` does.
    """
    from server.operations.people.invitations import cancel_invitation
    from server.operations.people.operator_config import remove_passkey, shell_author

    async def run_remove(at: Installation) -> None:
        output = Output(as_json)
        if passkey is not None:
            remove_passkey(
                at.config.home, name.removeprefix(PERSON), passkey, by=shell_author(at.config, administrator)
            )
            await _end_invitations_of_lost_passkey(at, name.removeprefix(PERSON), output)
            said = f"Removed passkey {passkey} of {name}. {_NO_LONGER_VALID.format('passkey')}"
            output.show({"operator": name, "removed": "passkey"}, text_line(said))
        elif await cancel_invitation(at, name) and name not in at.config.settings.operator:
            output.show({"operator": name, "removed": "invitation"}, text_line(f"Cancelled the invitation for {name}."))
            return
        else:
            details, lines = await _remove_operator(at, name, administrator)
            output.show({"operator": name, "removed": "operator", **details}, *map(text_line, lines))
            await note_joining(at, output)
        note_other_hosts(at, output)

    with_installation(home, run_remove, urgent=True)


async def _remove_operator(at: Installation, name: str, key: str | None) -> tuple[dict[str, Any], list[str]]:
    """Remove the operator, and return what became of their agents, as JSON data and as text."""
    from server.operations.people import removal
    from server.operations.people.operator_config import administrator_name

    administrator = administrator_name(at.config, key)
    if at.config.settings.team.is_shared:
        ended = await removal.remove_person(at, name, administrator)
        return {"ended": asdict(ended)}, ended.lines(name)
    await removal.remove_account(at, name, administrator)
    agents = await at.store.read(lambda conn: removal.agents_with_access(at, name, conn))
    said = f"Removed operator {name}. {_NO_LONGER_VALID.format('operator')}"
    if not agents:
        return {}, [said]
    fix = advice_with_home(f"To end them and their waiting proposals, run `remit people remove {name}`.")
    return {"agents_left": agents}, [said, f"These agents of {name} may still have access: {', '.join(agents)}. {fix}"]


def note_approving_key(at: Installation, name: str, output: Output) -> None:
    """After a passkey was added, say if the person's key file can still approve."""
    section = at.config.settings.operator.get(name)
    if section and section.key and section.key_approves:
        output.note(advice_with_home(f"To stop the key file from approving, run `remit people passkey-only {name}`."))


def note_other_hosts(at: Installation, output: Output) -> None:
    if at.config.uses_postgresql:
        output.note("If workers or consoles run on other hosts, copy the [operator] sections to their remit.toml.")


async def note_joining(at: Installation, output: Output) -> None:
    """After people were added or removed, say if newcomers cannot join through single sign-on."""
    if at.config.settings.sso is None:
        return
    from server.sso.unrecognized import describe_pause, load_unrecognized

    with suppress(CommandFailed):  # the change was made, and `remit doctor` reports unreadable records
        for line in describe_pause((await load_unrecognized(at)).pausing(at.config.settings.sso)):
            output.note(advice_with_home(line))
