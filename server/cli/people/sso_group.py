"""`remit sso group`."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.access.limits import (
    AllTablesOption,
    ReadOnlySwitch,
    TableOption,
    UntilSwitch,
    check_table_option,
    report_wider_access,
)
from server.cli.options import HomeOption, JsonOption, distinct_values, with_installation
from server.cli.output import Output, text_line
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions, describe_limits

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def group(
    name: Annotated[str, typer.Argument(help="The group's name or ID at the provider.")],
    system: Annotated[
        list[str] | None, typer.Option(help="Let members use agents on these systems. Repeatable.")
    ] = None,
    read_only: ReadOnlySwitch = None,
    table: TableOption = None,
    all_tables: AllTablesOption = False,
    until: UntilSwitch = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Limit what a group's agents may change, or end the group's access.

    A member of several groups may do what any of them allows. A new group needs --system.
    """
    from server.configuration.sso_sections import ALL_SYSTEMS, GroupSection
    from server.configuration.system_limits import known_systems, require_known_systems
    from server.operations.access.widening import group_gains
    from server.sso.provider import sso_of
    from server.sso.setup import save_section

    options, systems = LimitOptions(read_only, table, until, all_tables), distinct_values(system)
    if not (options.is_given or systems):
        fix = "Add --system NAME, --read-only, --table NAME or --until WHEN."
        raise CommandFailed(ErrorCode.USAGE, "No change was given.", fix, ExitCode.USAGE)

    async def run_group(at: Installation) -> None:
        sso = sso_of(at.config.settings)
        require_known_systems(systems, {ALL_SYSTEMS, *known_systems(at.config.settings)})
        before = sso.group.get(name, GroupSection())
        use = tuple(sorted(systems)) or before.use
        if not name or not name.isprintable():
            raise CommandFailed(ErrorCode.USAGE, "The group's name is empty or invalid.", "", ExitCode.USAGE)
        if not use and (options.limits_writes or not before.approve):
            fix = "Check the name with `remit sso status`, or add --system NAME."
            raise CommandFailed(ErrorCode.USAGE, f'The group "{name}" cannot use agents.', fix, ExitCode.USAGE)
        keys = before.model_dump() | {"use": use} | options.changed_keys(at, None if ALL_SYSTEMS in use else use)
        after = GroupSection.model_validate({k: v for k, v in keys.items() if v is not None}, strict=False)
        await check_table_option(at, after.tables if table else None)
        save_section(at.config, sso.model_copy(update={"group": sso.group | {name: after}}), None)
        report_wider_access(name, group_gains(before, after))
        line = f"The access of {name} is now {describe_limits(after.limits) or 'limited only by its systems'}."
        Output(as_json).show({"group": name, **after.model_dump(mode="json")}, text_line(line))

    with_installation(home, run_group, urgent=True)
