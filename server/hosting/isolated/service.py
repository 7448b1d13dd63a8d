"""Installs, updates and removes an isolated service, as root. Each step that can fail is undone if a later one does."""

import grp
import json
import os
import pwd
import shlex
import shutil
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Final

from pydantic import BaseModel

from _remit.error_codes import ErrorCode
from server.configuration.isolation import Isolation, former_home
from server.exits import CommandFailed
from server.hosting.isolated.code import copy_code, run_as_root, steps_module
from server.setup.backup.backup import _unused_path
from server.setup.installing.service_start import START_S, start_failure
from server.setup.installing.service_state import load_state
from server.setup.installing.user_service import (
    RESTART_DELAY_S,
    SystemdUnit,
    _run_service_manager,
    _systemd_quoted,
    service_name,
)

ROOT: Final = Path("/")
PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SHARED_GROUP: Final = "remit-shared"
"""If the administrator has created this group, the service joins it."""
POLL_S: Final = 0.25
_ANY_ID: Final = 0xFFFFFFFF


class _Record(BaseModel):
    """What root needs later. It never trusts the folder that the person keeps."""

    person: str
    directories: dict[str, str]
    agent: str
    operator: str
    options: list[str]


@dataclass(frozen=True)
class Installed:
    """The result of an installation. `invitation` is a link that creates a passkey for `operator`."""

    isolation: Isolation
    operator: str = ""
    invitation: str = ""
    approvers: Sequence[Mapping[str, Any]] = ()


@dataclass(frozen=True)
class _Account:
    """Runs programs as one account, from the service's copy of Remit. Its methods raise CommandFailed."""

    name: str
    code: Path

    def remit(self, home: Path, *words: str) -> Any:
        return self._run([self.code / "bin/remit", *words, "--home", home, "--json"])

    def step(self, name: str, home: Path, *arguments: Any, **streams: IO[bytes]) -> Any:
        module = steps_module(self.code)
        return self._run([self.code / "bin/python", "-I", "-m", module, name, home, json.dumps(arguments)], **streams)

    def send_home(self, home: Path, to: _Account, target: Path, directories: Mapping[str, str]) -> None:
        with tempfile.TemporaryFile() as packed:
            self.step("export_home", home, stdout=packed)
            packed.seek(0)
            to.step("import_home", target, directories, stdin=packed)
        self.send_folder(home / "backups", to, target / "backups")

    def send_folder(self, folder: Path, to: _Account, target: Path) -> None:
        if folder.is_dir():
            with tempfile.TemporaryFile() as packed:
                self._run(["tar", "-C", folder, "-cf", "-", "."], stdout=packed)
                packed.seek(0)
                to.make_folder(target)
                to._run(["tar", "-C", target, "-xf", "-"], stdin=packed)

    def make_folder(self, folder: Path) -> None:
        self._run(["mkdir", "-p", folder])

    def remove_folder(self, folder: Path) -> None:
        self._run(["rm", "-rf", folder])

    def _run(self, command: Sequence[str | Path], **streams: Any) -> Any:
        user = pwd.getpwnam(self.name)
        defaults: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        done: subprocess.CompletedProcess[Any] = subprocess.run(  # noqa: S603 (our own programs, and no shell)
            command,
            **defaults | streams,
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=os.getgrouplist(self.name, user.pw_gid),
            env={"HOME": user.pw_dir, "PATH": PATH, "LANG": "C.UTF-8", "XDG_STATE_HOME": os.devnull},
            cwd="/",
            umask=0o077,
            start_new_session=True,  # without root's terminal
            check=False,
        )
        if done.returncode == 0:
            return json.loads(done.stdout) if done.stdout else None
        last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        for text in (done.stdout, last_line):
            with suppress(ValueError, KeyError, TypeError):
                raise CommandFailed(**json.loads(text)["error"])
        raise CommandFailed("isolation_failed", f"{Path(command[0]).name} failed as {self.name}: {last_line}")


class IsolatedService(SystemdUnit):
    """The service for the home that is, or was, in the folder `origin`. Its methods raise CommandFailed, OSError."""

    def __init__(self, origin: Path) -> None:
        self.origin, self.name = origin.resolve(), service_name(origin)
        super().__init__(self.name)
        self.file = ROOT / f"etc/systemd/system/{self.name}.service"
        self.logs = f"sudo journalctl -u {self.name}"
        self._code, self._state = ROOT / "opt" / self.name, ROOT / "var/lib" / self.name
        self._home, self._servers = self._state / "private/home", self._state / "private/home-servers"
        self._record, self._account = self._state / "installed.json", _Account(self.name, self._code)
        self._completed = self._state / "completed"
        self.set_aside: list[Path] = []
        """The folders of unfinished installations that were kept, because they have a journal."""
        self.was_migrated = False
        """Whether a failed update could not be undone, because it had migrated the journal."""
        self.migration_notice = ""
        """Where to read the upgrade notes, if an update migrated the journal. The service has logged that too."""

    @property
    def home(self) -> Path:
        """The service's own home."""
        return self._home

    @property
    def is_installed(self) -> bool:
        """Whether the home has been moved.

        The person controls `origin`, so it counts only if a move was interrupted before root could mark it completed.
        """
        return self._record.exists() and (self._completed.exists() or not (self.origin / "remit.db").exists())

    def installed_agent(self) -> str | None:
        """Return the agent that the service serves, if it is installed."""
        return _Record.model_validate_json(self._record.read_bytes()).agent if self.is_installed else None

    def restart(self) -> None:
        """Start the service as it is installed, and wait until it serves."""
        self.stop()  # first, or the running service would replace the token that signals the new start
        self._start(_Record.model_validate_json(self._record.read_bytes()))

    def installed_options(self) -> list[str]:
        """Return the options with which the service runs `remit up`, or none if it is not installed."""
        return _Record.model_validate_json(self._record.read_bytes()).options if self.is_installed else []

    def definition(self, agent: str, options: Sequence[str]) -> str:
        """Return the unit. `options` are those of `remit up`."""
        command = [str(self._code / "bin/remit"), "up", "--home", str(self._home), "--agent", agent, *options]
        lines = [
            *("[Unit]", "Description=Remit", "After=network.target", "StartLimitIntervalSec=0"),
            *("\n[Service]", f"User={self.name}", f"ExecStart={' '.join(map(_systemd_quoted, command))}"),
            *(f"Environment=PATH={PATH}", "NoNewPrivileges=yes", "ProtectSystem=full"),
            *("Restart=always", f"RestartSec={RESTART_DELAY_S}", "KillMode=mixed", "TimeoutStopSec=60"),
            *("\n[Install]", "WantedBy=multi-user.target\n"),
        ]
        return "\n".join(lines)

    def install(self, agent: str, options: Sequence[str]) -> Installed:
        """Move the home. Its folder is replaced last, once the service has issued a token."""
        person = self._check_origin()
        isolation = self._isolation(person.name)
        with _readable_by_default(), ExitStack() as undo:
            self._remove_parts(keep_journal=True)  # of an installation that was interrupted
            undo.callback(self._remove_parts)
            copy_code(self._code)
            directories = person.step("inspect_home", self.origin)
            self._create_account_and_folders(isolation)
            moved = {name: str(self._servers / name) for name in directories}
            person.send_home(self.origin, self._account, self._home, moved)
            for name, folder in moved.items():
                self._account.make_folder(Path(folder))
                person.send_folder(Path(f"{self.origin}-servers", name), self._account, Path(folder))
            adopted = self._account.step("adopt_home", self._home, isolation.model_dump(mode="json"))
            for name in directories:  # each server must start in the new account
                self._account.remit(self._home, "wrap", name, "--yes")
            record = _Record(
                person=person.name,
                directories=directories,
                agent=agent,
                operator=adopted["operator"],
                options=list(options),
            )
            self._record.write_text(record.model_dump_json(indent=2))
            self._start(record)
            try:
                undo.pop_all()
                person.step("leave_pointer", self.origin, isolation.model_dump(mode="json"), agent)
                self._completed.touch()
            finally:
                if not self.is_installed:
                    self._remove_parts(keep_journal=True)
        return Installed(isolation, **adopted)

    def update(self, agent: str, options: Sequence[str]) -> Installed:
        """Replace the service's copy of Remit and its options, and restart it."""
        before = _Record.model_validate_json(self._record.read_bytes())
        record, previous = before.model_copy(update={"options": list(options)}), Path(f"{self._code}.previous")
        if agent != before.agent:
            raise CommandFailed(
                ErrorCode.USAGE, f"This service is for the agent {before.agent}.", f"Add --agent {before.agent}."
            )
        if Path(__file__).is_relative_to(self._code):
            raise CommandFailed(
                ErrorCode.USAGE, "This is the service's own copy of Remit.", "Run the release to install."
            )
        with _readable_by_default(), ExitStack() as undo:
            _run_service_manager("systemctl", "stop", self.name)
            undo.callback(self._start, before)
            if not previous.exists():  # otherwise an update was interrupted, and that is the last good copy
                self._code.rename(previous)
            undo.callback(previous.rename, self._code)
            undo.callback(shutil.rmtree, self._code, ignore_errors=True)
            shutil.rmtree(self._code, ignore_errors=True)
            copy_code(self._code)
            self._write_admin_program()
            schema = self._journal_schema()
            try:
                self._start(record)
            except CommandFailed, KeyboardInterrupt:
                self.was_migrated = self._journal_schema() != schema
                if self.was_migrated:  # the earlier release could no longer open the journal
                    undo.pop_all()
                    self._finish_update(record, previous)
                    self._note_migration(record, schema)
                raise
            undo.pop_all()
        self._finish_update(record, previous)
        self._note_migration(record, schema)
        return Installed(self._isolation(record.person))

    def _journal_schema(self) -> str:
        """Also fails if the service's copy of Remit cannot take over the journal."""
        return str(self._account.remit(self._home, "upgrade", "--check")["schema"]["journal"])

    def _note_migration(self, record: _Record, schema: str) -> None:
        from server.setup.installing.upgrade_notes.announcement import describe_migration

        self.migration_notice = describe_migration(schema, program=f"sudo {self._isolation(record.person).admin}")

    def _finish_update(self, record: _Record, previous_code: Path) -> None:
        self._record.write_text(record.model_dump_json(indent=2))
        self._completed.touch()
        shutil.rmtree(previous_code)

    def uninstall(self) -> tuple[str, Path | None]:
        """Give the home back, and remove the service. Return the person, and where its account's own files went."""
        record = _Record.model_validate_json(self._record.read_bytes())
        person, returning = _Account(record.person, self._code), Path(f"{self.origin}.returning")
        if os.path.lexists(self.origin) and not former_home(self.origin):
            raise CommandFailed("home_exists", f"{self.origin} is now used for something else.", "Move it away.")
        with ExitStack() as undo:
            _run_service_manager("systemctl", "stop", self.name)
            undo.callback(_run_service_manager, "systemctl", "start", self.name)
            beside = {name: f"{self.origin}-servers/{name}" for name in self._account.step("idle_servers", self._home)}
            person.remove_folder(returning)
            undo.callback(person.remove_folder, returning)
            self._account.send_home(self._home, person, returning, beside | record.directories)
            self._account.send_folder(self._servers, person, Path(f"{self.origin}-servers"))
            for folder in beside.values():
                person.make_folder(Path(folder))
            own = self._home.parent / "user"
            files: Path | None = None
            if own.is_dir() and any(own.iterdir()):
                files = _unused_path(Path(f"{self.origin}-service-files"))
                undo.callback(person.remove_folder, files)
                self._account.send_folder(own, person, files)
            self._completed.unlink(missing_ok=True)
            undo.callback(self._completed.touch)
            person.step("return_home", returning, str(self.origin))
            undo.pop_all()
        self._remove_parts()
        return record.person, files

    def _check_origin(self) -> _Account:
        if not (self.origin / "remit.toml").exists():
            raise CommandFailed("config_invalid", f"{self.origin} is not a home.", "Name yours with --home DIR.")
        owner = pwd.getpwuid(self.origin.stat().st_uid)
        if owner.pw_uid == 0:
            problem = f"{self.origin} belongs to root, and nothing can be kept from an agent that runs as root."
            raise CommandFailed("cannot_isolate", problem, "Create the home in the account that runs your agent.")
        if Path(owner.pw_dir, f".config/systemd/user/{self.name}.service").exists():
            fix = "Run `remit service uninstall` without sudo first."
            raise CommandFailed("already_running", f"This home has a service in the account {owner.pw_name}.", fix)
        _run_service_manager("systemctl", "show", "--property=Version")  # fails before anything is changed
        return _Account(owner.pw_name, self._code)

    def _isolation(self, person: str) -> Isolation:
        admin, tokens = self._code / "admin", self._state / "tokens"
        return Isolation(
            account=self.name, person=person, origin=self.origin, home=self._home, admin=admin, tokens=tokens
        )

    def _create_account_and_folders(self, isolation: Isolation) -> None:
        private = self._home.parent
        options = ["--system", "--user-group", "--no-create-home", "--shell", "/usr/sbin/nologin"]
        with suppress(KeyError):
            options += ["--groups", grp.getgrnam(SHARED_GROUP).gr_name]
        run_as_root(_program("useradd"), *options, "--home-dir", private / "user", self.name)
        self._state.mkdir(mode=0o755, parents=True)
        for folder in (private, private / "user", isolation.tokens):
            folder.mkdir(mode=0o700)
            shutil.chown(folder, self.name, self.name)
        _let_enter(isolation.tokens, pwd.getpwnam(isolation.person).pw_uid)
        self._write_admin_program()

    def _write_admin_program(self) -> None:
        user_home = self._home.parent / "user"
        variables = (f"HOME={user_home}", f"PATH={PATH}", f"REMIT_HOME={self._home}", "LANG=C.UTF-8")
        become = [_program("setpriv"), f"--reuid={self.name}", f"--regid={self.name}", "--init-groups"]
        command = shlex.join([*become, "/usr/bin/env", "-i", *variables, str(self._code / "bin/remit")])
        script = f'#!/bin/sh\n# Runs `remit` as the service.\ncd {shlex.quote(str(user_home))} && exec {command} "$@"\n'
        (self._code / "admin").write_text(script)
        (self._code / "admin").chmod(0o700)

    def _start(self, record: _Record) -> None:
        token = self._state / "tokens" / record.agent
        token.unlink(missing_ok=True)
        earlier = load_state(self._home)
        self.file.parent.mkdir(parents=True, exist_ok=True)
        self.file.write_text(self.definition(record.agent, [*record.options, "--operator", record.operator]))
        for words in (("daemon-reload",), ("enable", self.name), ("restart", self.name)):
            _run_service_manager("systemctl", *words)
        for _ in range(int(START_S / POLL_S)):
            if token.exists():
                return
            state = load_state(self._home)
            if self.is_installed and state and state != earlier and not state.error_code:
                return  # it serves, but issues no token until someone renews the agent's access
            if not self.is_running():
                break
            time.sleep(POLL_S)
        state = load_state(self._home)
        raise start_failure(self, None if state == earlier else state)

    def _remove_parts(self, *, keep_journal: bool = False) -> None:
        if self.file.exists():
            with suppress(CommandFailed):  # a unit that systemd never loaded
                _run_service_manager("systemctl", "disable", "--now", self.name)
            self.file.unlink()
            with suppress(CommandFailed):
                _run_service_manager("systemctl", "daemon-reload")
        if keep_journal and (self._home / "remit.db").exists():
            self._state.chmod(0o700)  # another account may get the ID of the one that owns these files
            self.set_aside.append(self._state.rename(_unused_path(Path(f"{self._state}.unfinished"))))
        with suppress(KeyError):
            if Path(pwd.getpwnam(self.name).pw_dir).is_relative_to(self._state):  # never someone else's account
                run_as_root(_program("userdel"), "--force", self.name)
        for folder in (self._state, self._code):
            shutil.rmtree(folder, ignore_errors=True)


def _program(name: str) -> str:
    if (found := shutil.which(name, path=PATH)) is None:
        raise CommandFailed("isolation_failed", f"The program {name} was not found.", "Install it.")
    return found


def _let_enter(folder: Path, user: int) -> None:
    """Like `setfacl -m u:USER:x`. The person's group would not do, because it may have other members."""
    entries = ((0x01, 7, _ANY_ID), (0x02, 1, user), (0x04, 0, _ANY_ID), (0x10, 1, _ANY_ID), (0x20, 0, _ANY_ID))
    value = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    try:
        vars(os)["setxattr"](folder, "system.posix_acl_access", value)  # only Linux has this function
    except OSError as error:
        problem = f"Cannot set an access control list on {folder}: {error.strerror}."
        raise CommandFailed("isolation_failed", problem, "Mount that file system with the option acl.") from None


@contextmanager
def _readable_by_default() -> Iterator[None]:
    """Root's umask may be too strict for the service to read its code."""
    before = os.umask(0o022)
    try:
        yield
    finally:
        os.umask(before)
