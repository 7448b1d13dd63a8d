"""Compares the CPU time of everyday commands with that of importing the libraries that they need.

A first run compiles the bytecode and is not counted. The status is that of a proposal that awaits approval, on SQLite.
`remit call` asks a running gateway for it, whose time is not counted.
"""

import json
import resource
import statistics
import subprocess
import sys
import tomllib
from contextlib import ExitStack
from functools import partial

from server.exits import ExitCode
from tests.benchmarks import governed
from tests.benchmarks.approved import running
from tests.benchmarks.baselines import output_of, print_ratio
from tests.repo.tree import ROOT
from tests.support.services import free_port

ROUNDS = 5
REMIT = (sys.executable, "-P", "-m", "remit")
JOURNAL_LIBRARIES = "pydantic, sqlalchemy, typer"


class ServedHome:
    """A home with a proposal that awaits approval. Subclasses set it up and make the proposal."""

    def __init__(self, folder, stack):
        folder.mkdir(parents=True)
        self.path = folder / "home"
        self._token = folder / "token"
        intent = self.set_up()
        self.run("token", "issue", "--agent", "writer", "--intent", intent, "--out", self._token)
        port = tomllib.loads((self.path / "remit.toml").read_text())["http"]["port"]
        server = stack.enter_context(running(self._command("serve", "--http"), folder / "serve"))
        server.wait_for(lambda: governed.is_listening(port))
        self._command_id = self.propose()["command_id"]

    def run(self, *words):
        return output_of(*self._command(*words), input=b"").decode()

    def call_tool(self, tool, /, **arguments):
        return json.loads(self.run("call", tool, json.dumps(arguments), "--token-file", self._token, "--json"))

    def status(self):
        done = subprocess.run(self._command("status", self._command_id), capture_output=True)
        assert done.returncode == ExitCode.APPROVAL, done.stderr

    def call(self):
        assert self.call_tool("query_command_status", command_id=self._command_id)["state"] == "AWAITING_APPROVAL"

    def _command(self, *words):
        return [*REMIT, "--home", str(self.path), *map(str, words)]


class WrappedHome(ServedHome):
    def set_up(self):
        server = [sys.executable, ROOT / "tests/testbeds/notes_mcp.py", self.path.with_name("notes.json")]
        self.run("wrap", "notes", "--yes", "--", *server)
        return "notes"

    def propose(self):
        return self.call_tool("propose_notes_add_note", arguments={"text": "Tea", "reference": "a"}, wait_seconds=20)


class HomeWithSite(ServedHome):
    """Every command of such a home also imports the publishing sagas."""

    def set_up(self):
        self.run("init")
        (self.path / "note.toml").write_text(governed.INTENT)
        with (self.path / "remit.toml").open("a") as settings:
            settings.write(f'\n[intent.note]\nfile = "note.toml"\nurl = "http://127.0.0.1:{free_port()}"\n')
        return "note"

    def propose(self):
        return self.call_tool("propose_note", note_id="a", wait_seconds=20)


def report(folder):
    with ExitStack() as stack:
        home = WrappedHome(folder / "wrapped", stack)
        compare("status, with a wrapped server", home.status, JOURNAL_LIBRARIES)
        compare("call", home.call, "mcp, typer")
    with ExitStack() as stack:
        home = HomeWithSite(folder / "site", stack)
        compare("status, with a site and an intent", home.status, JOURNAL_LIBRARIES)


def report_startup(_folder):
    for option in ("--help", "--version"):
        compare(option, partial(output_of, *REMIT, option), "typer")


def compare(name, command, libraries):
    importing = partial(output_of, sys.executable, "-c", f"import {libraries}")
    _warm_up, *rounds = ((cpu_ms(command), cpu_ms(importing)) for _ in range(1 + ROUNDS))
    command_ms, libraries_ms = map(statistics.median, zip(*rounds, strict=True))
    print(f"remit {name}: {command_ms:.0f} ms of CPU, its libraries {libraries_ms:.0f} ms")
    print_ratio("libraries", command_ms / libraries_ms)


def cpu_ms(command):
    """The servers are not counted, because a child's time is added only when it has exited."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000
