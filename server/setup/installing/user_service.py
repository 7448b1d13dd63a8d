"""Defines and controls the service that runs `remit up` at login: a systemd user unit or a launchd agent."""

import hashlib
import os
import plistlib
import re
import shlex
import subprocess
import sys
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final
from xml.parsers.expat import ExpatError

from _remit.error_codes import ErrorCode
from capabilities.keyfile import PUBLIC_MODE, replace_file
from server.configuration.loader import environment_variable, folder_from_environment
from server.exits import CommandFailed

RESTART_DELAY_S: Final = 10
_STOP_TIMEOUT_S: Final = 60
_LAUNCHD_POLL_S: Final = 0.5
_LAUNCHD_ATTEMPTS: Final = 30
_STOPPING_OR_GONE: Final = (3, 36, 37, 113)
"""Exit statuses of `launchctl bootout`: no such process, now or already in progress, and no such service."""
_LOG_LINES: Final = 8


class SystemdUnit:
    """Stops and inspects a unit. `scope` is `--user` for a unit of the user's systemd instance."""

    def __init__(self, unit: str, *scope: str) -> None:
        self._unit = unit
        self._scope = scope

    def stop(self) -> None:
        _run_service_manager("systemctl", *self._scope, "stop", self._unit)

    def is_running(self) -> bool:
        return self._property("SubState") == "running"

    def is_stopped(self) -> bool:
        """Whether it neither runs nor waits for its next attempt."""
        return self._property("SubState") in ("dead", "failed")

    def process_id(self) -> int | None:
        value = self._property("MainPID")
        return int(value) if value.isdecimal() else None

    def recent_log(self) -> str:
        unit = f"--user-unit={self._unit}" if self._scope else f"--unit={self._unit}"
        with suppress(CommandFailed):
            return _run_service_manager("journalctl", unit, f"--lines={_LOG_LINES}", "--output=cat", "--quiet")
        return ""

    def _property(self, name: str) -> str:
        return _run_service_manager("systemctl", *self._scope, "show", f"--property={name}", "--value", self._unit)


class SystemdService(SystemdUnit):
    """A unit of the user's systemd instance."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name}.service", "--user")
        self.file = (
            (folder_from_environment("XDG_CONFIG_HOME") or Path.home() / ".config") / "systemd/user" / self._unit
        )
        self.logs = f"journalctl --user -u {self._unit}"

    def definition(self, command: Sequence[str], path: str) -> bytes:
        lines = [
            "[Unit]",
            "Description=Remit",
            "StartLimitIntervalSec=0",
            "\n[Service]",
            _exec_start(command),
            f"Environment={_systemd_quoted(f'PATH={path}')}",
            *_wsl_environment(),
            "Restart=always",
            f"RestartSec={RESTART_DELAY_S}",
            "KillMode=mixed",
            f"TimeoutStopSec={_STOP_TIMEOUT_S}",
            "\n[Install]",
            "WantedBy=default.target\n",
        ]
        return "\n".join(lines).encode()

    def with_command(self, command: Sequence[str]) -> bytes:
        """Return the installed definition with another command."""
        return re.sub(r"(?m)^ExecStart=.+", lambda _: _exec_start(command), self.file.read_text("utf-8")).encode()

    def command(self) -> list[str]:
        """Return the installed command."""
        words = shlex.split(" ".join(re.findall(r"(?m)^ExecStart=(.*)", self.file.read_text("utf-8"))))
        return list(map(_systemd_unescaped, words))

    def install(self, definition: bytes) -> None:
        _run_service_manager("systemctl", "--user", "show", "--property=Version")  # fails before anything is written
        _write_service_file(self.file, definition)
        _run_service_manager("systemctl", "--user", "daemon-reload")
        _run_service_manager("systemctl", "--user", "enable", self._unit)
        _run_service_manager("systemctl", "--user", "restart", self._unit)

    def uninstall(self) -> None:
        _run_service_manager("systemctl", "--user", "disable", "--now", self._unit)
        self.file.unlink(missing_ok=True)
        _run_service_manager("systemctl", "--user", "daemon-reload")


class LaunchdService:
    """An agent in the user's launchd session."""

    def __init__(self, name: str) -> None:
        self._label, self._domain = f"local.{name}", f"gui/{os.getuid()}"
        self._log = Path.home() / f"Library/Logs/{name}.log"
        self.file = Path.home() / f"Library/LaunchAgents/{self._label}.plist"
        self.logs = shlex.join(("tail", "-f", str(self._log)))

    def definition(self, command: Sequence[str], path: str) -> bytes:
        return plistlib.dumps(
            {
                "Label": self._label,
                "ProgramArguments": list(command),
                "EnvironmentVariables": {"PATH": path},
                "RunAtLoad": True,
                "KeepAlive": True,
                "ThrottleInterval": RESTART_DELAY_S,
                "ExitTimeOut": _STOP_TIMEOUT_S,
                "StandardOutPath": str(self._log),
                "StandardErrorPath": str(self._log),
            }
        )

    def with_command(self, command: Sequence[str]) -> bytes:
        """Return the installed definition with another command."""
        return plistlib.dumps(plistlib.loads(self.file.read_bytes()) | {"ProgramArguments": list(command)})

    def command(self) -> list[str]:
        """Return the installed command."""
        return list(plistlib.loads(self.file.read_bytes())["ProgramArguments"])

    def install(self, definition: bytes) -> None:
        _run_service_manager("launchctl", "enable", f"{self._domain}/{self._label}")
        self.uninstall()
        _write_service_file(self.file, definition)
        for attempts_left in reversed(range(_LAUNCHD_ATTEMPTS)):
            try:
                _run_service_manager("launchctl", "bootstrap", self._domain, str(self.file))
                return
            except CommandFailed:  # for some seconds after a job has gone, launchd still refuses its label
                if not attempts_left:
                    raise
                time.sleep(_LAUNCHD_POLL_S)

    def uninstall(self) -> None:
        self.stop()
        self.file.unlink(missing_ok=True)

    def stop(self) -> None:
        if self.is_stopped():
            return
        _run_service_manager("launchctl", "bootout", self._domain, str(self.file), tolerated=_STOPPING_OR_GONE)
        for _ in range(int(_STOP_TIMEOUT_S / _LAUNCHD_POLL_S) + _LAUNCHD_ATTEMPTS):
            if self.is_stopped():  # `bootout` returns before the job has stopped
                return
            time.sleep(_LAUNCHD_POLL_S)
        problem = f"{self._label} is still running, although launchd was told to stop it."
        raise CommandFailed(ErrorCode.SERVICE_MANAGER_FAILED, problem, f"See `{self.logs}`, and run this again.")

    def is_running(self) -> bool:
        return "state = running" in self._launchctl_service_info()

    def is_stopped(self) -> bool:
        return not self._launchctl_service_info()

    def process_id(self) -> int | None:
        """The format of `launchctl print` is not a stable interface, so an unfamiliar one gives None."""
        info = self._launchctl_service_info()
        if match := re.search(r"(?m)^\s*pid = (\d+)$", info):
            return int(match[1])
        return 0 if "state = " in info and "state = running" not in info else None

    def recent_log(self) -> str:
        with suppress(OSError), self._log.open(encoding="utf-8", errors="replace") as log:
            return "".join(deque(log, _LOG_LINES)).strip()
        return ""

    def _launchctl_service_info(self) -> str:
        with suppress(CommandFailed):  # it is not loaded
            return _run_service_manager("launchctl", "print", f"{self._domain}/{self._label}")
        return ""


UserService = SystemdService | LaunchdService


def service_for(home: Path) -> UserService:
    """Return the home's service on this operating system. Each home has its own."""
    return LaunchdService(service_name(home)) if _is_macos() else SystemdService(service_name(home))


def installed_options(home: Path) -> list[str]:
    """Return the words after `remit up` in the home's service file, or none if no service is installed."""
    service = service_for(home)
    try:
        command = service.command()
    except OSError, ValueError, KeyError, ExpatError:  # such a file starts nothing
        return []
    return command[command.index("up") + 1 :] if "up" in command else []


def service_name(home: Path) -> str:
    """Return a name that differs for each home."""
    return f"remit-{hashlib.sha256(os.fsencode(home.resolve())).hexdigest()[:8]}"


def _is_macos() -> bool:
    return sys.platform == "darwin"


def _wsl_environment() -> list[str]:
    """WSL sets this variable only in a shell, and desktop notifications depend on it."""
    distribution = environment_variable("WSL_DISTRO_NAME")
    return [f"Environment={_systemd_quoted(f'WSL_DISTRO_NAME={distribution}')}"] if distribution else []


def _exec_start(command: Sequence[str]) -> str:
    program, *arguments = map(_systemd_quoted, command)
    return f"ExecStart={program} {' '.join(arguments).replace('$', '$$')}"


def _systemd_unescaped(word: str) -> str:
    word = word.replace("%%", "%").replace("$$", "$")
    return re.sub(r"\\x([0-9a-f]{2})", lambda match: chr(int(match[1], 16)), word)


def _systemd_quoted(word: str) -> str:
    escaped = re.sub(r'[\x00-\x1f"\\]', lambda match: f"\\x{ord(match[0]):02x}", word)
    return '"' + escaped.replace("%", "%%") + '"'


def _write_service_file(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    replace_file(file, content, mode=PUBLIC_MODE)


def _run_service_manager(*command: str, tolerated: Sequence[int] = ()) -> str:
    try:
        return subprocess.check_output(  # noqa: S603 (fixed programs, and no shell)
            command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, timeout=2 * _STOP_TIMEOUT_S
        ).strip()
    except subprocess.CalledProcessError as error:
        if error.returncode in tolerated:
            return ""
        cause = error.stderr.strip() or f"exit status {error.returncode}"
    except (OSError, subprocess.TimeoutExpired) as error:
        cause = str(error)
    fix = (
        "Run this in your own login session, without sudo. WSL needs systemd=true under [boot] in /etc/wsl.conf. "
        "Without systemd or launchd, start `remit up` with your own process manager."
    )
    if command[0] == "launchctl":
        fix = "Run this again in your own login session, without sudo. Until then, start Remit with `remit up`."
    elif "--user" not in command:
        fix = "An isolated service needs systemd. WSL needs systemd=true under [boot] in /etc/wsl.conf."
    raise CommandFailed(ErrorCode.SERVICE_MANAGER_FAILED, f"`{shlex.join(command)}` failed: {cause.rstrip('.')}.", fix)
