"""Builds the crontab line that makes a call once a day."""

import hashlib
import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from _remit.error_codes import ErrorCode
from server.cli.run.call_target import CallTarget
from server.configuration.loader import own_command
from server.exits import CommandFailed, ExitCode
from server.gateway.arguments import REQUEST_ID

_COMMAND_BYTES_MAX: Final = 990
"""Cron refuses or cuts a command of about 1,000 bytes."""


@dataclass(frozen=True, kw_only=True)
class CronJob:
    """A bot's call. `file` holds `tool_input`, unless that is written into the line."""

    tool: str
    tool_input: Mapping[str, Any]
    file: Path | None
    bot: str
    key_file: Path

    def line(self, time_of_day: str, target: CallTarget) -> str:
        """Return a line that needs no PATH, working directory or variable of Remit. Raises CommandFailed."""
        hour, minute = _parse_time(time_of_day)
        command = f"{shlex.join(self._words(target))}$(date +%F)"
        if not command.isprintable() or "\\\\" in command or "\\%" in command:
            raise _refusal("A path or the request ID has a character that cron would change.", "Choose a plainer one.")
        command = command.replace("%", "\\%")  # cron reads a bare % as the end of the command
        if len(command.encode()) > _COMMAND_BYTES_MAX:
            fix = "Save the JSON in a file, and pass @FILE in its place."
            raise _refusal(f"The command has more than the {_COMMAND_BYTES_MAX} bytes that cron accepts.", fix)
        return f"{minute} {hour} * * * {command}"

    def _words(self, target: CallTarget) -> list[str]:
        """The last word is the start of the request ID."""
        values = {name: value for name, value in self.tool_input.items() if name != REQUEST_ID}
        # Only some versions of cron turn two backslashes into one.
        given = f"@{self.file.absolute()}" if self.file else json.dumps(values).replace("\\\\", "\\u005c")
        words = [*own_command(), "call", self.tool, given, "--url", target.url]
        if target.ca:
            words += ["--ca", str(target.ca.absolute())]
        words += ["--bot", self.bot, "--key-file", str(self.key_file.absolute())]
        # The digest keeps the jobs of one bot apart.
        digest = hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()
        name = self.tool_input.get(REQUEST_ID) or f"{self.bot}-{digest[:6]}"
        return [*words, "--quiet", "--request-id", f"{name}-"]


def _parse_time(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"([01]?[0-9]|2[0-3]):([0-5][0-9])", text)
    if found is None:
        fix = "Write it as in --cron 03:00. The request ID has only the date, so the job runs at most once a day."
        raise _refusal(f'"{text}" is not a time of day.', fix)
    return int(found[1]), int(found[2])


def _refusal(problem: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
