"""`remit people`: manages who approves and who uses agents. Each command has its own module."""

from typing import Final

import typer

from server.cli.help_text import new_command_group, with_sections
from server.cli.people import (
    change,
    confirm,
    confirm_restore,
    emergency,
    invite,
    ls,
    passkeys,
    phone,
    remove,
    rules,
    self_approval,
    two_approvers,
)

_INVITE_SECTIONS: Final = {
    "Roles": "--use --approve --role",
    "Limits": "--system --site --read-only --table --until --all-systems --all-tables",
    "Someone who is already in the team": "--add-device --replace",
}

people = new_command_group("Invite people, and manage their roles and passkeys.")
people.command("invite", cls=with_sections(_INVITE_SECTIONS))(invite.invite)
people.command("confirm")(confirm.confirm)
people.command("confirm-restore")(confirm_restore.confirm_restore)
people.command("set")(change.change)
people.command("rules")(rules.rules)
people.command("ls")(ls.ls)
people.command("remove")(remove.remove)
people.command("add-phone")(phone.add_phone)
people.command("passkey-only")(passkeys.passkey_only)
people.command("self-approval")(self_approval.self_approval)
people.command("two-approvers")(two_approvers.two_approvers)
people.command("emergency")(emergency.emergency)


def register(app: typer.Typer) -> None:
    app.add_typer(people, name="people")
