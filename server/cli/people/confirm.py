"""`remit people confirm`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, text_line
from server.cli.people.passkeys import note_approving_key, note_joining, note_other_hosts
from server.exits import CommandFailed, ExitCode
from server.operations.people.wording import describe_access

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def confirm(
    pairs: Annotated[
        list[str], typer.Argument(metavar="NAME CODE", help="Each person's name and the code that they sent you.")
    ],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Add invited people who have created a passkey.

    Make sure that each code comes from that person. If a code is wrong, nobody is added. No restart is needed.
    """
    from server.configuration.loader import load_config
    from server.operations.people.invitations import check_code, confirm_invitation

    codes = dict(zip(pairs[::2], pairs[1::2], strict=False))
    if 2 * len(codes) != len(pairs):
        fix = "Write it like `remit people confirm ann CODE ben CODE`."
        raise CommandFailed(ErrorCode.USAGE, "Name each person once, followed by their code.", fix, ExitCode.USAGE)

    async def run_confirm(at: Installation) -> None:
        for name, code in codes.items():
            await check_code(at, name, code)
        for name, code in codes.items():
            await confirm_invitation(at, name, code)
        people, output = load_config(at.config.home).settings.operator, Output(as_json)
        lines = [f"{name} can now {describe_access(people[name].model_dump())}." for name in codes]
        output.show({"confirmed": list(codes)}, *map(text_line, lines))
        for name in codes:
            note_approving_key(at, name, output)
        note_other_hosts(at, output)
        await note_joining(at, output)

    with_installation(home, run_confirm)
