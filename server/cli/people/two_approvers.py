"""`remit people two-approvers`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.access.limits import report_wider_access
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_ROWS_MAX = 10**12


def two_approvers(
    systems: Annotated[list[str] | None, typer.Argument(help="Names of the systems. Default: all.")] = None,
    rows: Annotated[
        int | None, typer.Option(min=0, max=_ROWS_MAX, help="Require two approvers above this many rows or objects.")
    ] = None,
    deletions: Annotated[bool, typer.Option("--deletions", help="Require two approvers for every deletion.")] = False,
    deleted_rows: Annotated[
        int | None,
        typer.Option(min=0, max=_ROWS_MAX, help="Require two above this many deletions by an agent in 24 hours."),
    ] = None,
    irreversible: Annotated[
        bool, typer.Option("--irreversible", help="Require two approvers for changes that cannot be undone.")
    ] = False,
    off: Annotated[bool, typer.Option("--off", help="Remove the requirement.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    replace: Annotated[bool, typer.Option("--replace", help="Remove the conditions that are not given.")] = False,
) -> None:
    """Require two approvers for large changes, deletions, or what cannot be undone.

    A change needs two approvers if it meets any of the conditions, even if it is already waiting. Conditions that you
    set earlier stay, unless you pass --replace. Without an option, this shows the conditions. No restart is needed.
    """
    from server.configuration.team import TwoApproversSection
    from server.operations.people.two_approvers import (
        approver_count,
        describe_limits,
        limited_intents,
        loosened_limits,
        set_two_approvers,
    )

    if deletions and deleted_rows is not None:
        raise CommandFailed(
            ErrorCode.USAGE, "--deletions and --deleted-rows cannot be combined.", "Remove one.", ExitCode.USAGE
        )
    limit = TwoApproversSection(rows=rows, deleted_rows=0 if deletions else deleted_rows, irreversible=irreversible)
    has_condition = limit != TwoApproversSection()
    if off and has_condition:
        raise CommandFailed(
            ErrorCode.USAGE, "--off cannot be combined with a condition.", "Remove one.", ExitCode.USAGE
        )
    if (systems or replace) and not (off or has_condition):
        fix = "Add --rows N, --deletions, --deleted-rows N, --irreversible or --off."
        raise CommandFailed(ErrorCode.USAGE, "No condition was given.", fix, ExitCode.USAGE)

    async def run_two_approvers(at: Installation) -> None:
        settings, output, names = at.config.settings, Output(as_json), distinct_values(systems)
        if off or has_condition:
            settings = await set_two_approvers(at, names, None if off else limit, replace=replace)
            report_wider_access("single approvers", list(loosened_limits(at.config.settings, settings).values()))
        data = settings.team.model_dump(mode="json", include={"two_approvers"})
        output.show(data, *map(text_line, describe_limits(settings) or ["No change needs two approvers for its size."]))
        if has_condition and settings.team.is_shared:
            for name in limited_intents(settings, names or list(settings.intent)):
                if approver_count(settings, name) == 2 and name not in settings.team.self_approval:
                    output.note(f"Only two people approve on {name}, so their own large changes need a third approver.")
        if (off or has_condition) and at.config.uses_postgresql:
            output.note("If workers or consoles run on other hosts, copy the [team] section to their remit.toml.")

    with_installation(home, run_two_approvers, urgent=True)
