"""Runs the operator's command that carries a backup off the machine."""

import asyncio
import os
import signal
import tempfile
from asyncio.subprocess import DEVNULL
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

from _remit.timeouts import timeout
from server.configuration.loader import Config, child_environment, environment_variable
from server.exits import CommandFailed
from server.runtime.children.subprocesses import describe_exit

FAILED: Final = "backup_not_sent"
OUTPUT_BYTES_MAX: Final = 600


async def send_backup(config: Config, file: Path) -> None:
    """Run the command, if there is one. Raises CommandFailed, whose message is fit for an alert."""
    section = config.settings.backup
    if not section.command:
        return
    command = [word.replace("{file}", str(file)) for word in section.command]
    variables = {name: value for name in section.variables if (value := environment_variable(name))}
    # A file cannot fill up like a pipe, and a daemon that the command leaves behind cannot hold up its end.
    with tempfile.TemporaryFile() as output:
        problem = await _run(command, child_environment(variables), config.home, output, section.timeout_s)
        if problem is None:
            return
        advice = ["Correct `command`, `variables` or `timeout_s` under [backup]."]
        if unset := [name for name in section.variables if name not in variables]:
            advice.append(f"These variables are not set: {', '.join(unset)}.")
        if printed := _last_output(output, list(variables.values())):
            advice.append(f"It printed: {printed}")
    message = f"The backup command `{Path(command[0]).name}` {problem}, so {file} has not left this machine."
    raise CommandFailed(FAILED, message, " ".join(advice))


async def _run(
    command: list[str], environment: dict[str, str], folder: Path, output: IO[bytes], timeout_s: float
) -> str | None:
    try:
        process = await asyncio.create_subprocess_exec(
            *command, stdin=DEVNULL, stdout=output, stderr=output, env=environment, cwd=folder, start_new_session=True
        )
    except OSError as error:
        return f"could not be started ({error.strerror})"
    try:
        async with timeout(timeout_s):
            status = await process.wait()
    except TimeoutError:
        return f"did not finish within {timeout_s:g} seconds"
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # with the programs that it has started
            await process.wait()
    return describe_exit(status) if status else None


def _last_output(output: IO[bytes], secrets: list[str]) -> str:
    """The secrets are hidden before the text is cut, which could otherwise leave half of one."""
    from execution.intents.redaction import mask_secrets, with_secret_patterns

    longest_bytes = max((len(each.encode()) for each in secrets), default=0)
    output.seek(max(0, output.seek(0, os.SEEK_END) - 8 * OUTPUT_BYTES_MAX - longest_bytes))
    text = mask_secrets(output.read().decode(errors="replace"), with_secret_patterns(secrets))
    return " ".join(text[-OUTPUT_BYTES_MAX:].split())
