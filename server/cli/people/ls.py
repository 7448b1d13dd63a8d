"""`remit people ls`."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Final

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, render_table, text_line
from server.cli.people.passkeys import list_operators

if TYPE_CHECKING:
    from server.operations.people.directory import Person
    from server.runtime.installation import Installation

_HEADS: Final = ("person", "state", "connects agents on", "approves on", "other roles", "agents")


def ls(
    home: HomeOption = None,
    as_json: JsonOption = False,
    passkeys: Annotated[
        bool, typer.Option("--passkeys", help="List their keys, passkeys and open invitations instead.")
    ] = False,
) -> None:
    """List people, what they can do, and their agents."""
    from server.operations.people.directory import list_people
    from server.operations.people.self_approval import describe_policy

    if passkeys:
        list_operators(home, as_json)
        return

    async def run_ls(at: Installation) -> None:
        people, settings = await list_people(at), at.config.settings
        data = {"people": list(map(asdict, people)), "self_approval": list(settings.team.self_approval)}
        table = render_table(_HEADS, map(_row, people))
        Output(as_json).show(data, table, text_line(""), text_line(describe_policy(settings)))

    with_installation(home, run_ls, urgent=True)


def _row(person: Person) -> list[str]:
    other_roles = ", ".join(role for role in person.roles if role not in ("use", "approve"))
    state = f"{person.state} until {person.until}" if person.until and person.state != "ended" else person.state
    cells = (person.name, state, person.uses, person.approves, other_roles, ", ".join(person.agents))
    return [cell or "-" for cell in cells]
