"""Lets a Windows program reach a Remit that runs in the Windows Subsystem for Linux."""

import getpass
import shutil
import subprocess
from pathlib import Path
from typing import Final

from server.configuration.loader import environment_variable
from server.exits import CommandFailed

_COMMAND_TIMEOUT_S: Final = 20
_CMD: Final = "/mnt/c/Windows/System32/cmd.exe"


def wsl_launcher() -> tuple[str, ...]:
    """Return the words that make Windows run a command in this distribution, or none outside WSL."""
    distribution = environment_variable("WSL_DISTRO_NAME")
    return ("wsl.exe", "--distribution", distribution, "--user", getpass.getuser(), "--exec") if distribution else ()


def windows_folder(variable: str) -> Path:
    """Return the Linux path of the folder in a Windows variable such as APPDATA. Raises CommandFailed."""
    try:
        # /u selects UTF-16, and `set` prints characters such as & that `echo` would interpret.
        listed = _command_output(shutil.which("cmd.exe") or _CMD, "/d", "/u", "/c", "set", variable).decode("utf-16-le")
        values = dict(line.partition("=")[::2] for line in listed.splitlines())
        return Path(_command_output("wslpath", "-u", values[variable]).decode().strip())
    except OSError, KeyError, UnicodeError, subprocess.SubprocessError:
        problem = f"The client runs on Windows, and Remit could not ask Windows for %{variable}%."
        fix = "Name the client's file with --install-in /mnt/c/Users/NAME/…, or omit --install to print the entry."
        raise CommandFailed("windows_folder_unknown", problem, fix) from None


def _command_output(*command: str) -> bytes:
    return subprocess.check_output(  # noqa: S603 (fixed programs, and no shell)
        command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=_COMMAND_TIMEOUT_S
    )
