"""`remit people confirm-restore`."""

from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from server.cli.options import HomeOption, JsonOption, with_home, with_installation
from server.cli.output import Output, render_table, text_line
from server.cli.people.passkeys import AdministratorOption
from server.cli.questions import confirm
from server.exits import CommandFailed

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_HEADS: Final = ("person", "roles", "connects agents on", "approves on", "passkeys", "agents")
_FIX: Final = (
    "End what should not be there with `remit people remove NAME`, `remit people remove NAME --passkey CODE`, "
    "`remit people set NAME`, `remit bot remove NAME` or `remit revoke agent NAME`. "
    "Then run `remit people confirm-restore` again."
)


def confirm_restore(
    yes: Annotated[bool, typer.Option("--yes", help="Confirm without being asked.")] = False,
    operator: AdministratorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    keep_key: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="Let this name's key file work although the name was removed. Repeatable."),
    ] = None,
) -> None:
    """Check who has access after a restore.

    A backup can contain people and passkeys that were removed later. Remit does not start until you confirm the list.
    """
    from server.configuration.restored_people import is_unconfirmed
    from server.operations.people.operator_config import shell_author
    from server.operations.people.restored_access import confirm_people, finish_restore, sign_in_steps

    async def run_confirm_restore(at: Installation) -> None:
        output, author = Output(as_json), shell_author(at.config, operator)
        at = await _decide_on_keys(at, keep_key or [], author, may_ask=not (yes or as_json))
        if keep_key and not is_unconfirmed(at.config.home):
            said = f"The key file of {', '.join(keep_key)} works again."
            output.show({"confirmed": False, "kept_keys": keep_key}, text_line(said))
            return
        if not is_unconfirmed(at.config.home):
            output.show({"confirmed": False}, text_line("No restore is waiting for confirmation."))
            return
        await finish_restore(at)
        people = await _people_with_passkeys(at)
        if not as_json:
            output.show({}, render_table(_HEADS, map(_row, people)), *map(text_line, _team_lines(at)))
        if not yes and (as_json or not confirm("Should all of these still have this access?", default=False)):
            fix = f"See the list without --json, and confirm it with --yes. {_FIX}" if as_json else _FIX
            raise CommandFailed("people_unconfirmed", "The list was not confirmed.", fix)
        await confirm_people(at, author)
        done = [with_home("Confirmed. You can run `remit up` now.", home), *sign_in_steps(at.config.settings)]
        output.show({"confirmed": True, "people": people}, *map(text_line, done))

    with_installation(home, run_confirm_restore, urgent=True)


async def _decide_on_keys(at: Installation, kept: list[str], author: str, *, may_ask: bool) -> Installation:
    """Settle the key files of removed names, and return the installation with those that were kept.

    `--yes` keeps none, because a script cannot know whether a key is the removed person's.
    """
    from server.configuration.loader import load_config
    from server.jobs.removal_watch import doubtful_keys
    from server.operations.people import restored_access

    for name in kept:
        await restored_access.keep_key(at, name, author)
    for name in doubtful_keys(at.config):
        problem = f"{name} was removed, but remit.toml has a key file for that name."
        if not may_ask or not confirm(f"{problem} Was it added again on purpose?", default=False):
            fix = f"Run `remit people remove {name}`. If it was added again on purpose, pass --keep-key {name}."
            raise CommandFailed("people_unconfirmed", problem, fix)
        await restored_access.keep_key(at, name, author)
    return replace(at, config=load_config(at.config.home))


async def _people_with_passkeys(at: Installation) -> list[dict[str, Any]]:
    from server.operations.people.directory import list_people

    sections = at.config.settings.operator
    return [
        asdict(person) | {"passkeys": [each.passkey().code for each in sections[person.name].passkeys]}
        for person in await list_people(at)
        if person.name in sections
    ]


def _team_lines(at: Installation) -> list[str]:
    """Describe the other access that is as in the backup."""
    from server.operations.people.two_approvers import describe_limits

    settings = at.config.settings
    lines = describe_limits(settings) or ["No change needs two approvers for its size."]
    if settings.team.is_shared:
        lines.append(f"Rules that apply to people's agents: {settings.team.rules}.")
    if bots := sorted(name for name, client in settings.client.items() if client.owner):
        lines.append(f"Bots: {', '.join(bots)}.")
    if settings.sso is not None:
        lines.append("The sign-on groups are as in the backup. Check them with `remit sso status`.")
    return lines


def _row(person: dict[str, Any]) -> list[str]:
    roles, passkeys, agents = (", ".join(person[key]) for key in ("roles", "passkeys", "agents"))
    return [cell or "-" for cell in (person["name"], roles, person["uses"], person["approves"], passkeys, agents)]
