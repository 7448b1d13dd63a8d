"""Compares this tree with release 0.8.0: the CPU time of two commands, and the round trips to PostgreSQL.

Each version makes its own home and runs its own processes, on the libraries of this environment.
"""

import json
import os
import resource
import statistics
import subprocess
import sys
import tomllib
from contextlib import ExitStack

from server.exits import ExitCode
from tests.benchmarks import governed
from tests.benchmarks.approved import running
from tests.benchmarks.baselines import Unavailable, output_of, print_ratio
from tests.repo.tree import PRODUCT, ROOT
from tests.support.services import free_port
from tests.testbeds.postgres_cluster import private_postgres, program

COMMIT = "0da69a13"
RELEASE = "0.8.0"
CURRENT = "Remit"
CLI_ROUNDS = 5
RATIO_MAX = 0.8


def environments(folder):
    """Return the variables with which Python imports each version, and this tree's benchmarks."""
    released = folder / COMMIT
    released.mkdir()
    output_of("tar", "-x", input=output_of("git", "archive", COMMIT, *PRODUCT, cwd=ROOT), cwd=released)
    # Without stored bytecode, only the unpacked release would be compiled at every start.
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    paths = {CURRENT: str(ROOT), RELEASE: f"{released}{os.pathsep}{ROOT}"}
    return {version: inherited | {"PYTHONPATH": path} for version, path in paths.items()}


class ServedHome:
    """One version's home, with a proposal that awaits approval. Subclasses set it up and make the proposal."""

    def __init__(self, folder, environment, stack):
        folder.mkdir(parents=True)
        self.path = folder / "home"
        self._environment = environment
        self._token = folder / "token"
        intent = self.set_up()
        self.run("token", "issue", "--agent", "writer", "--intent", intent, "--out", self._token)
        port = tomllib.loads((self.path / "remit.toml").read_text())["http"]["port"]
        server = stack.enter_context(running(self._command("serve", "--http"), folder / "serve", env=environment))
        server.wait_for(lambda: governed.is_listening(port))
        self._command_id = self.propose()["command_id"]

    def run(self, *words):
        return output_of(*self._command(*words), input=b"", env=self._environment).decode()

    def call_tool(self, tool, /, **arguments):
        return json.loads(self.run("call", tool, json.dumps(arguments), "--token-file", self._token, "--json"))

    def status(self):
        done = subprocess.run(self._command("status", self._command_id), env=self._environment, capture_output=True)
        assert done.returncode == ExitCode.APPROVAL, done.stderr

    def call(self):
        assert self.call_tool("query_command_status", command_id=self._command_id)["state"] == "AWAITING_APPROVAL"

    def _command(self, *words):
        return [sys.executable, "-P", "-m", "remit", "--home", str(self.path), *map(str, words)]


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


def report_cli(folder):
    versions = environments(folder)
    for name, kind, commands in (
        ("a wrapped server", WrappedHome, (ServedHome.status, ServedHome.call)),
        ("a site and an intent", HomeWithSite, (ServedHome.status,)),
    ):
        with ExitStack() as stack:
            homes = [kind(folder / kind.__name__ / version, versions[version], stack) for version in (CURRENT, RELEASE)]
            for command in commands:
                _warm_up, *rounds = ([cpu_ms(command, home) for home in homes] for _ in range(1 + CLI_ROUNDS))
                current, released = map(statistics.median, zip(*rounds, strict=True))
                print(f"remit {command.__name__}, with {name}: {current:.0f} ms of CPU, {RELEASE} {released:.0f} ms")
                print_ratio(RELEASE, current / released, at_most=RATIO_MAX)


def cpu_ms(command, home):
    """The servers are not counted, because a child's time is added only when it has exited."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command(home)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000


def report_round_trips(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    counts = {}
    with private_postgres(fsync="on") as server:
        for number, (version, variables) in enumerate(environments(folder).items()):
            (folder / version).mkdir()
            script = [sys.executable, "-P", "-m", "tests.benchmarks.round_trips", str(server.port)]
            database = {"REMIT_DATABASE_URL": server.create_database(f"remit_{number}")}
            counts[version] = json.loads(output_of(*script, env=variables | database, cwd=folder / version))
    assert counts[RELEASE]["source"] != counts[CURRENT]["source"], "both runs imported the same version"

    def compare(measure, name, at_most=None):
        current = counts[CURRENT][name]
        released = counts[RELEASE][name]
        print(f"{measure}: {current:.1f} round trips, {RELEASE} {released:.1f}")
        print_ratio(RELEASE, current / released, at_most=at_most)

    compare("an approved write, with the approver's page and the polls meanwhile", "write", RATIO_MAX)
    compare("the same, less what idle processes ask in that time", "write_without_polls", RATIO_MAX)
    compare("a second of three idle processes", "idle_second")
