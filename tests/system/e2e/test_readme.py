"""Runs every `console` block of the manual, in a sandbox with one approved article."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.repo.tree import documents
from tests.support.manual import blocks
from tests.support.pictures import png
from tests.support.services import wait_until
from tests.system.e2e.http_world import as_configured
from tests.system.e2e.transcripts import TRANSCRIPTS
from tests.system.e2e.world import COMMAND_MAX_S, Home, environment

PREPARATION = (
    "remit init",
    "remit up --for claude-code",
    "remit approve COMMAND --show",
    "remit approve COMMAND --hash HASH --operator-key remit-home/operators/NAME.pem",
    "remit status COMMAND",
    "remit why COMMAND",
    "remit journal COMMAND",
    "remit verify",
)


def commands() -> list[str]:
    pages = [page for page in documents() if page not in TRANSCRIPTS]  # test_transcripts.py runs those
    shown = [block for document in pages for language, block in blocks(document) if language == "console"]
    return [*PREPARATION, *(line.split("#")[0].strip() for block in shown for line in block.splitlines())]


@contextlib.contextmanager
def started(command: str, folder: Path) -> Iterator[str]:
    """Run `remit up` until Ctrl-C, and yield the client configuration that it prints."""
    out = folder / "up.out"
    with out.open("w") as stdout:
        words = [sys.executable, "-m", "server", *shlex.split(command)[1:]]
        process = subprocess.Popen(words, cwd=folder, env=environment(), stdin=subprocess.DEVNULL, stdout=stdout)
    try:
        wait_until(lambda: "\n}" in out.read_text() or process.poll() is not None, timeout_s=3 * COMMAND_MAX_S)
        assert "/login#" not in out.read_text()
        yield re.search(r"(?ms)^\{.*^\}", out.read_text())[0]
    finally:
        process.send_signal(signal.SIGINT)
        assert process.wait(timeout=2 * COMMAND_MAX_S) == 0


def run(command: str, folder: Path, known: dict[str, str]) -> str:
    words = [known.get(word, word) for word in shlex.split(command)]
    words = [re.sub(r"\bNAME\b", known["NAME"], word) if "NAME" in known else word for word in words]
    assert words[0] == "remit", command
    done = subprocess.run(
        [sys.executable, "-m", "server", *words[1:]],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        timeout=COMMAND_MAX_S,
        stdin=subprocess.DEVNULL,
    )
    assert done.returncode == 0 or (words[1] in ("status", "why") and done.returncode in (5, 6, 7)), done
    return done.stdout


@pytest.mark.behaviour("readme.commands")
async def test_documented_console_commands_run_successfully(tmp_path: Path) -> None:
    known: dict[str, str] = {}
    configuration = ""
    home = Home(tmp_path / "remit-home")
    (tmp_path / "picture.png").write_bytes(png(1))
    with contextlib.ExitStack() as running:
        for command in commands():
            if command.startswith("remit up "):
                configuration = running.enter_context(started(command, tmp_path))
                continue
            if "COMMAND" in command and "COMMAND" not in known:
                [key] = os.listdir(home.path / "operators")
                known["NAME"] = key.removesuffix(".pem")
                async with as_configured(configuration) as writer:
                    proposed = await writer.propose()
                    known["COMMAND"] = proposed["command_id"]
                    await writer.settled(known["COMMAND"])
                    detailed = await writer.call("query_command_status", command_id=known["COMMAND"], detail="detailed")
                    known["HASH"] = detailed.structured_content["approval"]["content_hash"]
            printed = run(command, tmp_path, known)
            assert printed.strip(), command
        async with as_configured(configuration) as writer:
            done = await writer.settled(known["COMMAND"])
    assert (done["state"], done["live"]) == ("SUCCESS", True)
