"""Replaces the entries of wrapped servers in a client's file with Remit's entry, and puts them back.

An entry is saved in the home before it leaves the file, and is back in the file before the home forgets it. A command
that is interrupted can therefore be run again.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from _remit.error_codes import ErrorCode
from _remit.files import FileError
from server.exits import CommandFailed
from server.setup.clients.edits import AddedSetting, is_present, remove_setting
from server.setup.clients.files import config_file_of
from server.setup.clients.moved_entries import ClientTable, MovedEntries, MovedEntry, wrap_lock
from server.setup.clients.profiles import CLIENTS, SERVER, McpHost
from server.setup.clients.servers import ClientEntry, ClientFile


class OpenFiles:
    """The clients' files that one command edits. Each is read once."""

    def __init__(self) -> None:
        self._files: dict[Path, ClientFile] = {}

    def of(self, path: Path, client: McpHost) -> ClientFile:
        if path.resolve() not in self._files:
            self._files[path.resolve()] = ClientFile(path, client)
        return self._files[path.resolve()]

    def all(self) -> list[ClientFile]:
        return list(self._files.values())


def replace_entries(
    home: Path,
    file: ClientFile,
    moved: Sequence[tuple[ClientEntry, str]],
    remit: Mapping[str, Any] | None,
    settings: Sequence[AddedSetting] = (),
) -> None:
    """Take out each entry, which is given with the name of its wrapped server. Raises CommandFailed.

    `remit` is None if another file of the client has Remit's entry.
    """
    with wrap_lock(home):
        record = MovedEntries.of(home)
        files = OpenFiles()
        file = files.of(file.path, file.client)  # clients rewrite their own files
        entries = file.entries()
        for entry, server in sorted(moved, key=lambda each: len(each[0].table)):
            if entry not in entries:
                fix = "Its server is wrapped. Quit the client and run this again."
                raise CommandFailed(
                    ErrorCode.CONFLICT, f'The entry "{entry.name}" in {file.path} was changed meanwhile.', fix
                )
            place = ClientTable(client=file.client, file=file.path, table=entry.table)
            has_remit = any(
                each.is_remit and (each.table == entry.table or not each.project) for each in file.entries()
            )
            if remit is not None and not has_remit:
                file.put(entry.table, SERVER, file.written(entry.table, SERVER, remit))
                record.remit_added = [*(each for each in record.remit_added if each != place), place]
            following = [each.name for each in entries[entries.index(entry) + 1 :] if each.table == entry.table]
            written = file.take_out(entry.table, entry.name, with_comments=True)
            record.entries = [
                *(
                    each
                    for each in record.entries
                    if (each.place, each.name, each.server) != (place, entry.name, server)
                ),
                MovedEntry(
                    server=server,
                    place=place,
                    name=entry.name,
                    written=written,
                    following=(*following, SERVER),
                    with_comments=True,
                ),
            ]
        _add_and_save(home, record, files, settings)


def add_settings(home: Path, settings: Sequence[AddedSetting]) -> None:
    """Add the settings that are missing, and remember them for `remit unwrap`. Raises CommandFailed."""
    with wrap_lock(home):
        _add_and_save(home, MovedEntries.of(home), OpenFiles(), settings)


def _add_and_save(home: Path, record: MovedEntries, files: OpenFiles, settings: Sequence[AddedSetting]) -> None:
    for setting in settings:
        file = files.of(setting.file, setting.client)
        if not is_present(file, setting):
            record.add_setting(file, setting)
    record.save(home)
    for file in reversed(files.all()):  # the entries go last, so that a second run still finds them
        file.save()


def ending_settings(record: MovedEntries, servers: Collection[str], *, without_remit: bool) -> list[AddedSetting]:
    """Return the settings that go with those servers. A client asks again once it has all of its servers back."""
    staying = {each.place.client for each in record.entries if each.server not in servers}
    leaving = {each.place.client for each in record.entries} - staying
    settings = [each for each in record.settings if not each.confines]  # those go with Remit's entry
    return [
        each
        for each in settings
        if without_remit or each.server in servers or (each.purpose == "allow" and each.client in leaving)
    ]


def files_with_entries_back(record: MovedEntries, servers: Collection[str], *, without_remit: bool) -> list[ClientFile]:
    """Return the clients' files with the servers' entries put back, but not yet saved. Raises CommandFailed."""
    files = OpenFiles()

    def file_of(place: ClientTable | AddedSetting) -> ClientFile:
        return files.of(place.file, place.client)

    for setting in reversed(ending_settings(record, servers, without_remit=without_remit)):
        if setting.file.exists():
            remove_setting(file_of(setting), setting)
    for moved in (each for each in record.entries if each.server in servers):
        file, table = file_of(moved.place), moved.place.table
        present = [each.values for each in file.entries() if (each.table, each.name) == (table, moved.name)]
        if not present:
            file.put(table, moved.name, moved.written, moved.following, with_comments=moved.with_comments)
        elif present != [file.values_of(table, moved.name, moved.written)]:
            problem = f'{file.path} has another entry named "{moved.name}", so the original cannot be put back.'
            raise CommandFailed(ErrorCode.CONFLICT, problem, "Nothing was changed. Rename or remove that entry.")
    for place in (place for place in record.remit_added if without_remit and place.file.exists()):
        if any((each.table, each.name) == (place.table, SERVER) for each in file_of(place).entries()):
            file_of(place).take_out(place.table, SERVER)
    return files.all()


def entries_leading_to(home: Path, url: str | None) -> list[ClientTable]:
    """Find Remit's entries for this home in the user's files, including those that `--install` added."""
    found = []
    for client in CLIENTS:
        with suppress(CommandFailed, FileError, OSError):
            file = ClientFile(config_file_of(client), client)
            for entry in (each for each in file.entries() if each.name == SERVER):
                uses_home = any(Path(word).is_relative_to(home) for word in entry.command[1:])
                if uses_home or (url and not entry.command and repr(url) in str(entry.values)):
                    found.append(ClientTable(client=client, file=file.path, table=entry.table))
    return found
