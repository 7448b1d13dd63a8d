"""Warns before a migration about commands that only the earlier release can finish."""

import asyncio
import sys
from typing import Final

from execution.store.opening import has_released_older_schema, read_without_migrating
from server.cli import output
from server.cli.questions import confirm
from server.configuration.loader import Config, ConfigError
from server.exits import CommandFailed
from server.setup.installing.upgrade import check_upgrade

_ADVICE: Final = (
    "Let the earlier release finish or cancel them before you migrate. "
    "After the migration, you can only cancel them and have them proposed again."
)


def confirm_if_commands_cannot_finish(config: Config) -> None:
    """Name the commands, and ask in a terminal. Raises CommandFailed if the operator declines. A script goes on."""
    if not asyncio.run(read_without_migrating(config.journal, has_released_older_schema)):
        return
    try:
        stranded = asyncio.run(check_upgrade(config)).unfinishable_commands
    except ConfigError as error:  # a migration needs no intent, so a broken one must not stop it
        print(f"warning: The unfinished commands could not be checked: {error}", file=sys.stderr)
        return
    if not stranded:
        return
    lines = ["warning: This release cannot finish these commands:"]
    for (name, version), command_ids in sorted(stranded.items()):
        lines.append(f"  {name} v{version}: {', '.join(command_ids)}")
    print(*lines, _ADVICE, sep="\n", file=sys.stderr)
    if output.on_terminal() and not confirm("Migrate anyway?", default=False):
        fix = "Finish or cancel them with the earlier release, then run `remit migrate` again."
        raise CommandFailed("not_confirmed", "Nothing was migrated.", fix)
