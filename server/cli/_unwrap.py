"""`remit unwrap`: takes a server out of Remit, and gives its entry back to the client."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from execution.text.invisible_chars import escape_invisible
from server.cli.options import HomeOption, JsonOption, OperatorOption, with_installation
from server.cli.output import Output, pluralize, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.admin._moved_entries import MovedEntries, MovedEntry
    from server.admin._unwrap import Removal
    from server.configuration.loader import Config
    from server.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("unwrap")(unwrap)


def unwrap(
    name: Annotated[str, typer.Argument(help="Name of the wrapped server, or of its original entry.")],
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Remove a wrapped server, and restore the client's entry.

    This cancels the server's waiting commands, revokes its approval rules and deletes its secrets. History stays.
    """
    from server.admin import _unwrap
    from server.admin._moved_entries import MovedEntries, wrap_lock
    from server.configuration._isolation import isolated_home
    from server.configuration.loader import load_config
    from server.wrapping._move_in import ending_settings, files_with_entries_back

    config = load_config(home)
    record = MovedEntries.of(config.home)
    name = _wrapped_name(config, record, name)
    entries = [each for each in record.entries if each.server == name]
    if entries and (isolation := isolated_home(config.home)):
        fix = f"Run `sudo remit service uninstall --home {isolation.origin}` first, and install it again afterwards."
        raise CommandFailed("cannot_restore", "An isolated service cannot write your client's file.", fix)
    is_last = set(config.settings.grants()) <= {name}

    async def remove(at: Installation) -> Removal:
        removal = await _unwrap.plan_removal(at, name)
        files_with_entries_back(record, [name], without_remit=is_last)
        if not yes:
            _confirm(name, _describe(removal, entries, config.home, done=False))
        await _unwrap.end_commands_and_rules(at, removal, operator)
        with wrap_lock(config.home):
            current = MovedEntries.of(config.home)
            for file in files_with_entries_back(current, [name], without_remit=is_last):
                file.save()
            _unwrap.remove_from_home(config, removal)
            ended = ending_settings(current, [name], without_remit=is_last)
            current.settings = [each for each in current.settings if each not in ended]
            current.entries = [each for each in current.entries if each.server != name]
            current.remit_added = [] if is_last else current.remit_added
            current.save(config.home)
        return removal

    removal = with_installation(home, remove, urgent=True)
    lines = [*_describe(removal, entries, config.home, done=True), *_reload(home, is_last=is_last)]
    data = {
        "name": name,
        "cancelled": [root.command_id for root in removal.commands],
        "revoked_rules": [view.rule.terms.name for view in removal.rules],
        "deleted": removal.files,
        "restored": [{"entry": each.name, "file": each.place.file} for each in entries],
    }
    Output(as_json).show(data, text_line(f"Unwrapped {name}.", "bold green"), *map(text_line, lines))


def _wrapped_name(config: Config, record: MovedEntries, typed: str) -> str:
    from server.intents.loading import server_text

    def is_wrapped(name: str) -> bool:
        file = config.settings.intent[name].file
        return bool(file and (not config.path(file).exists() or server_text(config, name, config.path(file))))

    known = sorted(filter(is_wrapped, config.settings.intent))
    candidates = (typed, *(each.server for each in record.entries if each.name == typed), typed.replace("-", "_"))
    if name := next((each for each in candidates if each in known), None):
        return name
    fix = f"The wrapped servers are: {', '.join(known)}." if known else "This home has none."
    raise CommandFailed("unknown_server", f'"{typed}" is not a wrapped server.', fix, ExitCode.USAGE)


def _describe(removal: Removal, entries: Sequence[MovedEntry], home: Path, *, done: bool) -> list[str]:
    def tense(verb: str, past: str) -> str:
        return past if done else f"This will {verb}"

    commands, rules = [root.command_id for root in removal.commands], [view.rule.terms.name for view in removal.rules]
    lines = ["No command was waiting." if done else "No command is waiting."]
    if commands:
        lines = [
            f"{tense('cancel', 'Cancelled')} {pluralize(len(commands), 'waiting command')}: {', '.join(commands)}."
        ]
    if rules:
        lines.append(f"{tense('revoke', 'Revoked')} {pluralize(len(rules), 'approval rule')}: {', '.join(rules)}.")
    if removal.files:
        lines.append(
            f"{tense('delete', 'Deleted')} {', '.join(str(path.relative_to(home)) for path in removal.files)}."
        )
    for each in entries:
        lines.append(
            f'{tense("restore", "Restored")} "{each.name}" in {each.place.file}. Its calls then need no approval.'
        )
    if not entries:
        lines.append(
            "It was not moved from a client, so there is no entry to restore and no other copy of its secrets."
        )
    return [*lines, "Its history stays readable, but its commands can no longer be undone through Remit."]


def _confirm(name: str, lines: Sequence[str]) -> None:
    print(*map(escape_invisible, lines), f"Unwrap {name}? [y/N] ", sep="\n", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        print(file=sys.stderr)
        raise CommandFailed("not_confirmed", "Nothing was changed.", "Answer y, or add --yes.", ExitCode.USAGE)


def _reload(home: Path | None, *, is_last: bool) -> list[str]:
    from server.cli._up_servers import RestartRequests, is_up_running

    async def restart(at: Installation) -> list[str]:
        if not is_up_running(at.config.home):
            return ["Restart the client, and any Remit process that runs."]
        await RestartRequests(at).request()
        stop = " It has nothing left to offer, so you can stop it." * is_last
        return [f"The running `remit up` has dropped the server.{stop} Restart the client."]

    return with_installation(home, restart, urgent=True)
