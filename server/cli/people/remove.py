"""`remit people remove`."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, text_line
from server.cli.people.passkeys import AdministratorOption, PasskeyOption, note_joining, note_other_hosts, remove_one

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def remove(
    name: Annotated[str, typer.Argument(help="Name of the person, e.g. ann.")],
    operator: AdministratorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    passkey: PasskeyOption = None,
) -> None:
    """Remove a person with their agents, rules and proposals.

    It takes effect at once, without a restart. Their finished changes stay, and can still be undone. If the command is
    interrupted, run it again.
    """
    from server.operations.people.operator_config import administrator_name
    from server.operations.people.removal import remove_person

    if passkey is not None:
        remove_one(name, passkey, operator, home, as_json)
        return

    async def run_remove(at: Installation) -> None:
        output = Output(as_json)
        ended = await remove_person(at, name, administrator_name(at.config, operator))
        output.show({"name": name, "ended": asdict(ended)}, *map(text_line, ended.lines(name)))
        note_other_hosts(at, output)
        await note_joining(at, output)

    with_installation(home, run_remove, urgent=True)
