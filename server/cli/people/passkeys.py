"""The forms of `remit people` that add, list and remove passkeys."""

from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from execution.core.principals import PERSON
from server.cli.options import (
    HomeOption,
    JsonOption,
    advice_with_home,
    with_home,
    with_installation,
)
from server.cli.output import Output, render_table, text_line
from server.exits import CommandFailed

if TYPE_CHECKING:
    from server.runtime.installation import Installation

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
_NO_LONGER_VALID: Final = "Approvals, rules and agents' access signed by this passkey are no longer valid."


def invite_device(name: str, valid_s: int, *, replace: bool, home: HomeOption, as_json: bool) -> None:
    """Print a single-use link with which a person creates another passkey."""
    from server.gateway.results import format_time
    from server.operations.people import invitations
    from server.operations.people.operator_config import remove_all_passkeys
    from server.permissions.operators import named_operator

    async def run_invite(at: Installation) -> None:
        settings, output = at.config.settings, Output(as_json)
        named_operator(settings, name)
        invitation = await invitations.invite(at, name, None, valid_s)
        until = format_time(invitation.expires_at_ms)
        removed = {"removed_passkeys": remove_all_passkeys(at.config.home, name)} if replace else {}
        if replace:
            await _end_invitations_of_lost_passkey(at, name, output)
        if as_json:
            output.show({"operator": name, "url": invitation.url, "expires_at": until, **removed})
            return
        _explain_former_passkeys(at, name, output, are_removed=replace)
        print(f"Send this link to {name}. It works once, until {until}.\n\n  {invitation.url}\n")
        print(with_home(f"When {name} sends you their code, run `remit people confirm {name} CODE`.", home))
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
        print(f"Removed the passkeys of {name}: {codes}. {_NO_LONGER_VALID}")
        note_other_hosts(at, output)
    elif codes:
        output.note(f"The present passkeys of {name} keep working. If one is lost, run this again with --replace.")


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


def remove_one(name: str, passkey: str, administrator: str | None, home: HomeOption, as_json: bool) -> None:
    """Remove one of a person's passkeys."""
    from server.operations.people.operator_config import remove_passkey, shell_author

    async def run_remove(at: Installation) -> None:
        output = Output(as_json)
        remove_passkey(at.config.home, name.removeprefix(PERSON), passkey, by=shell_author(at.config, administrator))
        await _end_invitations_of_lost_passkey(at, name.removeprefix(PERSON), output)
        said = f"Removed passkey {passkey} of {name}. {_NO_LONGER_VALID}"
        output.show({"operator": name, "removed": "passkey"}, text_line(said))
        note_other_hosts(at, output)

    with_installation(home, run_remove, urgent=True)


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
