"""`remit people self-approval`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def self_approval(
    systems: Annotated[list[str] | None, typer.Argument(help="Names of the systems, e.g. staging.")] = None,
    off: Annotated[bool, typer.Option("--off", help="Require another person again.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Let people approve their own agents' changes on a system.

    Without a system, show where that is allowed. A change also applies to waiting proposals. No restart is needed.
    """
    from server.operations.people.self_approval import describe_policy, set_self_approval

    if off and not systems:
        raise CommandFailed(ErrorCode.USAGE, "--off needs a system.", "Add the system's name.", ExitCode.USAGE)

    async def run_self_approval(at: Installation) -> None:
        settings, output = at.config.settings, Output(as_json)
        if systems:
            settings = await set_self_approval(at, distinct_values(systems), allowed=not off)
        output.show({"self_approval": list(settings.team.self_approval)}, text_line(describe_policy(settings)))
        if systems and at.config.uses_postgresql:
            output.note("If workers or consoles run on other hosts, copy the [team] section to their remit.toml.")

    with_installation(home, run_self_approval, urgent=True)
