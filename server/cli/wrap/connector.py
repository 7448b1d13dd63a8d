"""The steps of `remit wrap` that all connectors share: the question, saving, and the next command."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from server.cli.access.limits import report_wider_access
from server.cli.options import with_home
from server.cli.output import Output, text_block, text_line
from server.cli.questions import confirm
from server.cli.setup.setup import create_bare_home
from server.cli.wrap.draft import existing_config
from server.cli.wrap.login import offer_start_at_login, print_next_step
from server.cli.wrap.overview import say
from server.configuration.loader import CONFIG_NAME, existing_home, load_config
from server.exits import CommandFailed
from server.setup.wrapping.confinement.changes import update_launcher
from server.setup.wrapping.install import connector_of, install_connector
from server.setup.wrapping.widening import connector_gains


def saved_settings(name: str, connector: str, home: Path | None) -> dict[str, Any]:
    """Return the keys of `[intent.NAME]`, or none on a first run. Raises CommandFailed if the name is taken."""
    config = existing_config(existing_home(home))
    if config is None or name not in config.settings.intent:
        return {}
    if connector_of(config, name) != connector:
        fix = with_home(f"Choose another name, or run `remit unwrap {name}` first.", home)
        raise CommandFailed("exists", f'"{name}" is already a system of this home.', fix)
    return dict(config.settings.intent[name].model_extra or {})


def confirm_setup(lines: Sequence[str], question: str, *, yes: bool) -> None:
    """Show the lines on stderr, and ask unless `yes`. Raises CommandFailed if the operator declines."""
    say("\n".join(lines))
    if not (yes or confirm(question, default=True)):
        raise CommandFailed("not_confirmed", "Nothing was written.", "Answer y, or add --yes.")


def save_connector(
    name: str,
    connector: str,
    settings: Mapping[str, Any],
    secrets: Mapping[str, str | None],
    *,
    home: Path | None,
    output: Output,
    yes: bool,
    notes: Sequence[str] = (),
    details: Mapping[str, Any] | None = None,
) -> None:
    """Write `[intent.NAME]` and its secrets, in a new home if there is none, and print the result.

    Args:
        settings: The section's keys. None removes a key, and keys that are not named stay.
        secrets: Single-line values by the name of their settings field. None removes one.
        notes: Sentences for the operator.
        details: More members of the JSON result.
    """
    folder = existing_home(home)
    is_new_home = not (folder / CONFIG_NAME).exists()
    if is_new_home:
        create_bare_home(folder)
    before = saved_settings(name, connector, home)
    install_connector(folder, name, connector, settings, secrets)
    update_launcher(load_config(folder))
    report_wider_access(f"agents on {name}", connector_gains(before, saved_settings(name, connector, home)))
    file = folder / CONFIG_NAME
    result = {"home": folder, "created_home": is_new_home, "file": file, "connector": connector, "notes": list(notes)}
    created = f"Created the home {folder}. " if is_new_home else ""
    wrote = text_line(f"\n{created}Wrote [intent.{name}] in {file}.", "bold green")
    output.show(result | dict(details or {}), wrote, *map(text_block, notes))
    if is_new_home:
        offer_start_at_login(home, output, yes=yes)
    if not output.as_json:
        print_next_step(home)
