"""`remit unwrap`: takes servers out of Remit, and gives their entries back to the clients."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from execution.text.invisible_chars import escape_invisible
from server.cli.options import HomeOption, JsonOption, OperatorOption, with_installation
from server.cli.output import Output, pluralize, text_block, text_line
from server.cli.questions import confirm
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.runtime.installation import Installation
    from server.setup.clients.moved_entries import MovedEntries, MovedEntry
    from server.setup.clients.profiles import McpHost
    from server.setup.installing.unwrap import Removal


def register(app: typer.Typer) -> None:
    app.command("unwrap")(unwrap)


def unwrap(
    name: Annotated[
        list[str] | None,
        typer.Argument(metavar="NAME", help="Names of wrapped servers, or the names that they had in the client."),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    everything: Annotated[bool, typer.Option("--all", help="Unwrap every server.")] = False,
) -> None:
    """Remove wrapped servers, and restore the clients' entries.

    This cancels their waiting commands, revokes their approval rules and deletes their secrets. History stays.
    """
    from server.configuration.isolation import isolated_home
    from server.configuration.loader import load_config
    from server.setup.clients.moved_entries import MovedEntries
    from server.setup.wrapping.confinement.changes import release, update_launcher

    if everything == bool(name):
        raise CommandFailed(ErrorCode.USAGE, "Name the servers, or use --all.", "Use one of the two.", ExitCode.USAGE)
    config = load_config(home)
    record = MovedEntries.of(config.home)
    chosen = _chosen_servers(config, record, name or ())
    entries = [each for each in record.entries if each.server in chosen]
    if entries and (isolation := isolated_home(config.home)):
        fix = f"Run `sudo remit service uninstall --home {isolation.origin}` first, and install it again afterwards."
        raise CommandFailed("cannot_restore", "An isolated service cannot write your client's file.", fix)
    departure = _Departure(config, chosen, everything=everything)
    folders = _server_folders(config, chosen)
    cleanup = list(_database_cleanup(config, chosen))
    leaving = departure.confined_clients()
    removals, edits = with_installation(home, lambda at: departure.run(at, operator, yes=yes), urgent=True)
    update_launcher(load_config(home))
    released = [line for client in leaving for line in release(config.home, client, is_lasting=False).lines]
    lines = [
        *_describe_all(removals, entries, edits, config.home, done=True),
        *released,
        *_describe_remains(config, folders, is_last=departure.is_last, everything=everything),
        *_reload(home, is_last=departure.is_last),
    ]
    data = {
        "name": chosen[0] if len(chosen) == 1 else None,
        "names": chosen,
        "cancelled": list(dict.fromkeys(root.command_id for each in removals for root in each.commands)),
        "revoked_rules": [view.rule.terms.name for each in removals for view in each.rules],
        "deleted": [file for each in removals for file in each.files],
        "restored": [{"entry": each.name, "file": each.place.file} for each in entries],
        "remains": [*folders, *([config.home] if departure.is_last else [])],
        "cleanup": cleanup,
    }
    Output(as_json).show(data, text_line(f"Unwrapped {', '.join(chosen)}.", "bold green"), *map(text_block, lines))
    if cleanup and not as_json:
        print("", *map(escape_invisible, cleanup), sep="\n")  # not wrapped, so that the SQL can be copied


@dataclass(frozen=True)
class _Departure:
    """The removal of some servers. `everything` also removes the entries for Remit that `--install` added."""

    config: Config
    servers: Sequence[str]
    everything: bool

    @property
    def is_last(self) -> bool:
        return set(self.config.settings.grants()) <= set(self.servers)

    async def run(self, at: Installation, operator: str | None, *, yes: bool) -> tuple[list[Removal], list[str]]:
        """Check all servers before changing any. Return their removals, and what left the clients' files."""
        from server.setup.clients.moved_entries import wrap_lock
        from server.setup.installing import unwrap as _unwrap
        from server.setup.wrapping.move_in import ending_settings, files_with_entries_back

        home = self.config.home
        removals = [await _unwrap.plan_removal(at, name) for name in self.servers]
        record = self._record()
        files_with_entries_back(record, self.servers, without_remit=self.is_last)
        edits = self._edits(record)
        if not yes:
            rules = [f"the settings that keep {client} from the home" for client in self.confined_clients()]
            _confirm(self.servers, _describe_all(removals, record.entries, [*edits, *rules], home, done=False))
        for removal in removals:
            await _unwrap.end_commands_and_rules(at, removal, operator)
        with wrap_lock(home):
            record = self._record()
            for file in files_with_entries_back(record, self.servers, without_remit=self.is_last):
                file.save()
            for removal in removals:
                _unwrap.remove_from_home(self.config, removal)
            ended = ending_settings(record, self.servers, without_remit=self.is_last)
            record.settings = [each for each in record.settings if each not in ended]
            record.entries = [each for each in record.entries if each.server not in self.servers]
            record.remit_added = [] if self.is_last else record.remit_added
            record.save(home)
        return removals, edits

    def confined_clients(self) -> list[McpHost]:
        """Return the clients that lose Remit's entry, and with it the settings that keep them from the home."""
        record = self._record()
        leaving = {each.client for each in record.remit_added if self.is_last}
        return sorted({each.client for each in record.settings if each.confines and each.client in leaving})

    def _record(self) -> MovedEntries:
        from server.setup.clients.moved_entries import MovedEntries
        from server.setup.wrapping.move_in import entries_leading_to

        record = MovedEntries.of(self.config.home)
        if self.everything and self.is_last:
            found = entries_leading_to(self.config.home, self.config.settings.http.url())
            record.remit_added = list(dict.fromkeys([*record.remit_added, *found]))
        return record

    def _edits(self, record: MovedEntries) -> list[str]:
        from server.setup.wrapping.move_in import ending_settings

        ended = ending_settings(record, self.servers, without_remit=self.is_last)
        edits = [f"the permission for Remit's tools from {each.file}" for each in ended if each.purpose == "allow"]
        edits += [f"Remit's entry from {each.file}" for each in record.remit_added if self.is_last]
        return list(dict.fromkeys(edits))


def _chosen_servers(config: Config, record: MovedEntries, typed: Sequence[str]) -> list[str]:
    """Return the named servers, or all if none is named."""
    from server.intents.loading import server_text
    from server.intents.shipped.setups import is_shipped_section, load_setup
    from server.setup.wrapping.install import connector_of

    def is_wrapped(name: str) -> bool:
        file = config.settings.intent[name].file
        if connector_of(config, name) or is_shipped_section(config, name):
            return True
        return bool(file and (not config.path(file).exists() or server_text(config, name, config.path(file))))

    def server_named(word: str) -> str:
        candidates = (word, *(each.server for each in record.entries if each.name == word), word.replace("-", "_"))
        if name := next((each for each in candidates if each in known), None):
            return name
        fix = f"The wrapped servers are: {', '.join(known)}." if known else "This home has none."
        raise CommandFailed("unknown_server", f'"{word}" is not a wrapped server.', fix, ExitCode.USAGE)

    def servers_named(word: str) -> list[str]:
        """A shipped system can consist of several intents."""
        setup = None if word in known else load_setup(word)
        parts = [name for name in setup.sections if name in known] if setup else []
        return parts or [server_named(word)]

    known = sorted(filter(is_wrapped, config.settings.intent))
    if not typed and not known:
        raise CommandFailed("no_servers", f"The home {config.home} has no wrapped servers.", "Nothing was changed.")
    chosen = [name for word in typed for name in servers_named(word)] or known
    # What works on a system cannot stay without it, and must go first.
    companions = [each for name in chosen for each in sorted(config.settings.companions(name))]
    return list(dict.fromkeys([*companions, *chosen]))


def _database_cleanup(config: Config, servers: Sequence[str]) -> Iterator[str]:
    """Remit does not keep the owner's login, so the operator must run the SQL."""
    from server.setup.wrapping.install import connector_of

    for name in servers:
        if connector_of(config, name) == "database":
            from server.cli.wrap.database import removal_sql

            yield from removal_sql(config, name)
        elif connector_of(config, name) == "maintenance":
            from server.cli.wrap.maintenance import maintenance_removal_sql

            yield from maintenance_removal_sql(config, name)


def _server_folders(config: Config, servers: Sequence[str]) -> list[Path]:
    """Return the folders that Remit created for those servers to run in."""
    from server.setup.wrapping.directory import own_directory

    return [folder for name in servers if (folder := own_directory(config.home, name)).is_dir()]


def _describe_remains(config: Config, folders: Sequence[Path], *, is_last: bool, everything: bool) -> Iterator[str]:
    from server.setup.installing.user_service import service_for

    for folder in folders:
        yield f"The folder {folder} remains, with any files that the server saved there."
    if is_last:
        yield f"The home {config.home} remains, with the history, the keys and backups."
        if (service := service_for(config.home)).file.exists():
            command = shlex.join(["remit", "service", "uninstall", "--home", str(config.home)])
            yield f"The service {service.file} remains. To remove it, run `{command}`."
    elif everything:
        yield "Remit's entry stays in the clients, because this home has other systems."


def _describe_all(
    removals: Sequence[Removal], entries: Sequence[MovedEntry], edits: Sequence[str], home: Path, *, done: bool
) -> list[str]:
    lines = []
    for removal in removals:
        own = _describe(removal, [each for each in entries if each.server == removal.name], home, done=done)
        lines += [f"{removal.name}:", *(f"  {line}" for line in own)] if len(removals) > 1 else own
    lines += [f"{'Removed' if done else 'This will remove'} {each}." for each in edits]
    return [*lines, "The history stays readable, but those commands can no longer be undone through Remit."]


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
    return lines


def _confirm(names: Sequence[str], lines: Sequence[str]) -> None:
    question = "\n".join([*map(escape_invisible, lines), f"Unwrap {', '.join(names)}?"])
    if not confirm(question, default=False):
        raise CommandFailed("not_confirmed", "Nothing was changed.", "Answer y, or add --yes.", ExitCode.USAGE)


def _reload(home: Path | None, *, is_last: bool) -> list[str]:
    from server.cli.run.up_servers import RestartRequests, is_up_running

    async def restart(at: Installation) -> list[str]:
        if not is_up_running(at.config.home):
            return ["Restart the client, and any Remit process that runs."]
        await RestartRequests(at).request()
        stop = " It has nothing left to offer, so you can stop it." * is_last
        return [f"The running `remit up` has reloaded its servers.{stop} Restart the client."]

    return with_installation(home, restart, urgent=True)
