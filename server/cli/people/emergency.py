"""`remit people emergency`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.cli.people.passkeys import note_other_hosts
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def emergency(
    names: Annotated[list[str] | None, typer.Argument(help="Names of the approvers, e.g. ann.")] = None,
    off: Annotated[bool, typer.Option("--off", help="Take the right away.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Let approvers approve their own changes in an emergency.

    They sign a reason in the console. Everyone is alerted, and a colleague reviews it afterwards. Without a name,
    show who has this right. No restart is needed.
    """
    from server.operations.people.emergency_access import people_with_emergency_access, set_emergency_access

    if (off and not names) or not all(name.strip().removeprefix(PERSON) for name in names or ()):
        raise CommandFailed(
            ErrorCode.USAGE, "A name is missing.", "Run `remit people ls` for the names.", ExitCode.USAGE
        )

    async def run_emergency(at: Installation) -> None:
        settings, output = at.config.settings, Output(as_json)
        if names:
            settings = await set_emergency_access(at, distinct_values(names), allowed=not off)
        people = people_with_emergency_access(settings)
        said = f"{', '.join(people) or 'Nobody'} can approve their own changes in an emergency."
        output.show({"emergency": people}, text_line(said))
        if names:
            note_other_hosts(at, output)
        if people and not settings.alerts.notify:
            output.note("No alerts are set up, so an emergency approval shows only in the inbox and the log.")

    with_installation(home, run_emergency, urgent=True)
