"""Finds the ways in which an agent could reach a system, or approve a proposal, without Remit's controls."""

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice, product
from pathlib import Path
from typing import Final

from _remit import files as _files
from _remit import hide_home
from _remit.error_codes import ErrorCode
from capabilities.keyfile import is_script
from execution.ports import Severity, Symptom
from server.configuration.isolation import Isolation, isolated_home
from server.configuration.loader import Config, ConfigError
from server.configuration.roles import OperatorRole
from server.doctor.kubeconfigs import KUBECONFIG_READABLE, check_kubeconfigs, check_own_kubeconfigs
from server.exits import CommandFailed
from server.intents.places import known_secret_sources
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER
from server.setup.clients.files import config_file_of
from server.setup.clients.installed import installed_files
from server.setup.clients.moved_entries import Connection, MovedEntries, wrapped_connections, wrapped_systems
from server.setup.clients.profiles import CLIENTS, McpHost
from server.setup.clients.servers import ClientEntry, ClientFile, files_with_secrets, project_files
from server.setup.installing.database_files import sqlite_files

WAYS: Final = {
    "direct_entry": "the client's own entry for a wrapped server",
    "unwrapped_server": "the client's other servers",
    "secret_beside_client": "a secret in the client's files",
    "server_sees_home": "a wrapped server that can read the home",
    KUBECONFIG_READABLE: "your kubeconfig",
    "sqlite_file_reachable": "a SQLite file that it may open itself",
    "key_can_approve": "a key file that can approve",
    "key_can_loosen": "rules that a key file can add or allow",
    "modes_writable": "a tool mode that it can change",
    "credentials_readable": "secrets that your account can read",
    "account_has_root": "your account's access to root",
}
"""The codes of the symptoms that are a way around Remit."""
WITHOUT_SHELL: Final = (ErrorCode.DIRECT_ENTRY, "unwrapped_server", "server_sees_home")
_ROOT_GROUPS: Final = frozenset({"docker", "lxd", "incus-admin", "libvirt", "disk"})
_SUDO_TIMEOUT_S: Final = 10
PROJECTS_MAX: Final = 500
_ONLY_REPORTED: Final = (
    'The console and your alerts report each such change. To prevent it, follow the guide "Isolate Remit".'
)


def summarize(codes: Sequence[str]) -> str:
    """Say in one sentence whether an agent can get around Remit."""
    ways = [text for code, text in WAYS.items() if code in codes]
    if not ways:
        return "No way around Remit was found."
    by_tools = [WAYS[code] for code in WITHOUT_SHELL if code in codes]
    by_shell = [text for text in ways if text not in by_tools]
    if not by_tools:
        return f"An agent with a shell can get around Remit through {_join(by_shell)}."
    more = f", and with a shell through {_join(by_shell)}" if by_shell else ""
    return f"The agent can get around Remit through {_join(by_tools)}{more}."


def _join(texts: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(texts[:-1]), texts[-1])))


def check_bypasses(config: Config) -> Iterator[Symptom]:
    """Check the clients' files, the wrapped servers and the operators' key files."""
    yield from _check_servers(config)
    yield from _check_sqlite_files(config)
    if not isolated_home(config.home):
        yield from _check_clients(config)
        yield from check_kubeconfigs(config)
        yield from _check_key_files(config)
        yield from _check_modes(config)


def check_isolated_account(isolation: Isolation) -> Iterator[Symptom]:
    """Check what the person's account can still do, from that account."""
    detail, fix = f"Remit runs as {isolation.account}", f"For all other checks, run: sudo {isolation.admin} doctor"
    yield Symptom(code="service_isolated", severity=Severity.NOTE, detail=detail, fix=fix)
    if os.access(isolation.home, os.X_OK):
        detail, fix = f"this account can enter {isolation.home}", f"Run agents as {isolation.person}, not as root."
        fix = fix if os.geteuid() == 0 else f"sudo chmod go= {isolation.home}"
        yield Symptom(code=ErrorCode.CREDENTIALS_READABLE, severity=Severity.WARNING, detail=detail, fix=fix)
    for detail, fix in _ways_to_root(isolation.person):
        yield Symptom(code="account_has_root", severity=Severity.WARNING, detail=detail, fix=fix)
    yield from check_own_kubeconfigs()
    for file, is_connected in _client_files([], isolation.origin, isolation.tokens):
        for entry in _other_servers(file) if is_connected else ():
            fix = f"Wrap it with `sudo {isolation.admin} wrap`, and delete the entry."
            detail = f'"{entry.name}" in {file.path}'
            yield Symptom(code="unwrapped_server", severity=Severity.NOTE, detail=detail, fix=fix)


def _ways_to_root(person: str) -> Iterator[tuple[str, str]]:
    import grp

    for group in grp.getgrall():
        if group.gr_name in _ROOT_GROUPS and group.gr_gid in os.getgroups():
            yield f"the group {group.gr_name} can act as root", f"sudo gpasswd --delete {person} {group.gr_name}"
    if os.geteuid() != 0 and (sudo := shutil.which("sudo")):
        with suppress(subprocess.SubprocessError):
            quiet = subprocess.DEVNULL
            command = [sudo, "--non-interactive", "--reset-timestamp", "true"]
            subprocess.run(command, stdin=quiet, stderr=quiet, timeout=_SUDO_TIMEOUT_S, check=True)  # noqa: S603 (fixed words)
            yield "sudo asks for no password", "Remove NOPASSWD for this account with `sudo visudo`."


def _check_servers(config: Config) -> Iterator[Symptom]:
    for name, file, system in wrapped_systems(config):
        if "command" not in system:
            continue
        path = config.path(config.settings.intent[name].file or "")
        folder = (path.parent / str(file.get("directory", ""))).resolve()
        if system.get("hide_home") is True:
            if not hide_home.is_supported():
                detail, fix = (
                    f"{name} cannot start, because this system has no Landlock",
                    f"Remove hide_home from {path}.",
                )
                yield Symptom(code="hide_home_unsupported", severity=Severity.PROBLEM, detail=detail, fix=fix)
        elif config.home.resolve().is_relative_to(folder):
            fix = f"Run `remit wrap {name}` with its command again, or change `directory` in {path}."
            detail = f"{name} runs in {folder}, which contains the home"
            yield Symptom(code="server_sees_home", severity=Severity.WARNING, detail=detail, fix=fix)
        else:
            fix = f"Add hide_home = true under [systems.{name}] in {path}, and check it with `remit wrap {name}`."
            fix = fix if hide_home.is_supported() else "Run it in a container, or turn off its tools that take a path."
            detail = f"a tool of {name} that opens files could read the keys"
            yield Symptom(code="server_sees_home", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_sqlite_files(config: Config) -> Iterator[Symptom]:
    for name, path in sqlite_files(config):
        detail = f"SQLite has no logins, so whoever can open {path} bypasses the approvals of {name}"
        fix = "If your agent has a shell or file access, run it under an account that cannot open this file."
        yield Symptom(code="sqlite_file_reachable", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_key_files(config: Config) -> Iterator[Symptom]:
    severity = Severity.NOTE if config.settings.sandbox.start else Severity.WARNING
    for name, section in config.settings.operator.items():
        key = config.home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}"
        if not (section.key and os.access(key, os.R_OK)):
            continue
        first = "Run" if section.passkeys else "Create a passkey after `remit login`, then run"
        fix = f"{first} `remit people passkey-only {name}`."
        approves = section.key_approves and OperatorRole.APPROVE in section.roles
        if approves:
            detail = f"whoever can read {key} can approve"
            yield Symptom(code="key_can_approve", severity=severity, detail=detail, fix=fix)
        commands = ["`remit rule add`"] if approves else []
        commands += ["`remit token issue --allow-rules`"] if OperatorRole.ISSUE in section.roles else []
        if commands and config.settings.intent:  # rules apply only to these intents
            detail = f"whoever can read {key} can run {' and '.join(commands)}, without a passkey or a terminal"
            yield Symptom(code="key_can_loosen", severity=Severity.NOTE, detail=detail, fix=_ONLY_REPORTED)


def _check_modes(config: Config) -> Iterator[Symptom]:
    """Someone who has chosen passkey-only expects it to cover every write, so for them this is a warning."""
    files = {name: config.path(config.settings.intent[name].file or "") for name, _, _ in wrapped_systems(config)}
    writable = [name for name, path in files.items() if os.access(path, os.W_OK) or os.access(path.parent, os.W_OK)]
    if writable:
        is_passkey_only = any(not section.key_approves for section in config.settings.operator.values())
        detail = (
            f"`remit wrap NAME --read TOOL`, or an edit of the server's file, lets a write of {', '.join(writable)} "
            "run without approval, and needs no passkey"
        )
        severity = Severity.WARNING if is_passkey_only else Severity.NOTE
        yield Symptom(code="modes_writable", severity=severity, detail=detail, fix=_ONLY_REPORTED)


def known_client_files(config: Config) -> Iterator[tuple[ClientFile, bool]]:
    """Yield each client file of this account, and whether an agent that gets its servers also gets this home."""
    recorded = list(installed_files(config.home).items())
    with suppress(CommandFailed):
        recorded += [(each.place.file, each.place.client) for each in MovedEntries.of(config.home).entries]
    return _client_files(recorded, config.home, config.settings.http.url() or config.home)


def _check_clients(config: Config) -> Iterator[Symptom]:
    wrapped, secrets = list(wrapped_connections(config)), list(_secret_values(config))
    for file, is_connected in known_client_files(config):
        others, has_direct = [], False
        for entry in _other_servers(file):
            if name := next((name for name, each in wrapped if _as_written(entry).reaches_same_server(each)), None):
                detail, has_direct = f'"{entry.name}" in {file.path} reaches {name} without approval', True
                fix = f"Run `remit wrap --from {shlex.join((str(file.path), entry.name))}`"
                fix += f" in {entry.project}." if entry.project else "."
                yield Symptom(code=ErrorCode.DIRECT_ENTRY, severity=Severity.WARNING, detail=detail, fix=fix)
            elif is_connected:
                others.append(f'"{entry.name}"')
        if others:
            detail = f"Remit does not see the calls to {', '.join(others)} in {file.path}"
            fix = f"Run `remit wrap --from {shlex.quote(str(file.path))}`."
            yield Symptom(code="unwrapped_server", severity=Severity.NOTE, detail=detail, fix=fix)
        for path in files_with_secrets(file.path, secrets):
            if not (has_direct and path == file.path) and not path.resolve().is_relative_to(config.home.resolve()):
                fix = "Remove it from that file." if path == file.path else f"rm {shlex.quote(str(path))}"
                detail = f"{path} contains a secret of a wrapped server"
                yield Symptom(code="secret_beside_client", severity=Severity.WARNING, detail=detail, fix=fix)


def _secret_values(config: Config) -> Iterator[str]:
    for source in known_secret_sources(config):
        if source.file and is_script(config.path(source.file)):  # `remit up` must not wait for it
            continue
        with suppress(ConfigError):
            yield source.read().value


def _client_files(recorded: Sequence[tuple[Path, McpHost]], *places: Path | str) -> Iterator[tuple[ClientFile, bool]]:
    """Yield each client file, and whether an agent that gets its servers also gets the Remit at one of `places`.

    A client combines the user's file with the files of the project in which it runs.
    """
    users: dict[Path, McpHost] = {}
    for client in CLIENTS:
        with suppress(CommandFailed, RuntimeError):  # an account without a home directory has no such files
            users[config_file_of(client)] = client
    files = list(_read_files(users))
    projects = {folder / name: client for folder, client in client_projects(files) for name in project_files(client)}
    files += _read_files({path: client for path, client in (projects | dict(recorded)).items() if path not in users})
    connected = [file for file in files if any(each.is_enabled and _leads_to(each, *places) for each in file.entries())]
    for file in files:
        same_client = [other.path for other in connected if other.client is file.client]
        yield file, any(path == file.path or path in users or file.path in users for path in same_client)


def client_projects(user_files: Sequence[ClientFile]) -> Iterator[tuple[Path, McpHost]]:
    """Yield the current folder and those above it, and the projects that a client's own file lists."""
    with suppress(OSError):  # the current folder was deleted
        yield from product((Path.cwd(), *Path.cwd().parents), CLIENTS)
    for file in user_files:
        listed = file.document.get("projects")
        for folder in islice(listed if isinstance(listed, dict) else (), PROJECTS_MAX):
            if os.path.isabs(folder):
                yield Path(folder), file.client


def _read_files(paths: Mapping[Path, McpHost]) -> Iterator[ClientFile]:
    """A file that cannot be read gives the client no servers either."""
    for path, client in paths.items():
        with suppress(CommandFailed, _files.FileError, OSError):
            if path.is_file():
                yield ClientFile(path, client)


def _other_servers(file: ClientFile) -> list[ClientEntry]:
    return [each for each in file.entries() if each.is_enabled and not each.is_remit and isinstance(each.values, dict)]


def _leads_to(entry: ClientEntry, *places: Path | str) -> bool:
    return entry.is_remit and any(str(place) in str(entry.values) for place in places)


def _as_written(entry: ClientEntry) -> Connection:
    """Variables are not expanded, because that could prompt for an input."""
    values = entry.values
    return Connection(
        command=entry.command, directory=entry.project, url=str(values.get("httpUrl") or values.get("url") or "")
    )
