"""What the author supplies to a fault test: fresh arguments for each scenario, and an independent count of effects."""

import hashlib
import json
import shlex
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from _remit import files
from _remit.error_codes import ErrorCode
from server.exits import CommandFailed, ExitCode
from server.machine import UlidGenerator

COMMAND_TIMEOUT_S: Final = 120


@dataclass(frozen=True, kw_only=True)
class Fixtures:
    """`template` holds the arguments. `setup` and `count` are commands that get them as JSON on standard input."""

    template: Mapping[str, Any]
    setup: str | None = None
    count: str | None = None

    def arguments(self) -> dict[str, Any]:
        """Return one scenario's arguments, after running the setup command. Raises CommandFailed or FileError."""
        unique = hashlib.sha256(UlidGenerator().new("test").encode()).hexdigest()[:10]
        text = json.dumps(self.template).replace('"{number}"', str(int(unique[:7], 16) + 1))
        arguments: dict[str, Any] = json.loads(text.replace("{id}", unique))
        return arguments | (_run_fixture_command("--setup", self.setup, arguments) if self.setup else {})

    def counts(self, arguments: Mapping[str, Any]) -> dict[str, float]:
        """Return the numbers that the count command prints, and the lengths of its lists."""
        if not self.count:
            return {}
        printed = _run_fixture_command("--count", self.count, arguments)
        counts = {name: len(value) if isinstance(value, list) else value for name, value in printed.items()}
        if not counts or not all(isinstance(value, int | float) for value in counts.values()):
            fix = 'Make it print numbers or lists by name, such as {"refunds": 3, "stock": 40}.'
            raise CommandFailed(ErrorCode.USAGE, "The --count command did not print counts.", fix, ExitCode.USAGE)
        return counts


def split_command(option: str, command: str) -> list[str]:
    """Split the command given with `option`. Raises CommandFailed."""
    try:
        if words := shlex.split(command):
            return words
        problem = "it is empty"
    except ValueError as error:
        problem = str(error).lower()
    raise CommandFailed(
        ErrorCode.USAGE, f"Invalid {option} command: {problem}.", "Quote it as in a shell.", ExitCode.USAGE
    )


def json_object(text: str, source: str) -> dict[str, Any]:
    """Parse a JSON object. Raises CommandFailed or FileError."""
    value = files.parse_json(text, source)
    if not isinstance(value, dict):
        raise CommandFailed(
            ErrorCode.USAGE, f"{source} is not a JSON object.", 'Use the form {"name": value}.', ExitCode.USAGE
        )
    return value


def _run_fixture_command(option: str, command: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
    try:
        printed = subprocess.check_output(  # noqa: S603  # the author's own command, without a shell
            split_command(option, command), input=json.dumps(arguments).encode(), timeout=COMMAND_TIMEOUT_S
        )
    except subprocess.CalledProcessError as error:
        problem = f"exited with status {error.returncode}"
    except subprocess.TimeoutExpired:
        problem = f"did not finish in {COMMAND_TIMEOUT_S} seconds"
    except OSError as error:
        problem = f"could not be started: {error.strerror}"
    else:
        source = f"The output of {option}"
        return json_object(files.decode(printed, source), source) if printed.strip() else {}
    fix = "It runs without a shell and gets the arguments as JSON on standard input."
    raise CommandFailed("fixture_failed", f"The {option} command {problem}.", fix)
