"""Compares this tree with release 0.8.0: the CPU time of two commands, and the round trips to PostgreSQL.

Each version makes its own home and runs its own processes, on the libraries of this environment.
"""

import json
import os
import resource
import statistics
import subprocess
import sys
from contextlib import ExitStack

from server.exits import ExitCode
from tests.benchmarks import governed
from tests.benchmarks.approved import running
from tests.benchmarks.baselines import Unavailable, output_of, print_ratio
from tests.repo.tree import PRODUCT, ROOT
from tests.testbeds.postgres_cluster import private_postgres, program

COMMIT = "0da69a13"
RELEASE = "0.8.0"
CURRENT = "Remit"
CLI_ROUNDS = 7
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


class ServedHome(governed.NotesHome):
    """One version's home under `remit serve`, with a proposal that awaits approval."""

    def __init__(self, folder, environment, api, stack):
        folder.mkdir()
        self._environment = environment
        self._token = folder / "token"
        super().__init__(folder / "home", api.url, governed.CALLS)
        self._token.touch(mode=0o600)
        self._token.write_text(self.run("token", "issue", "--agent", "writer", "--intent", "note"))
        server = stack.enter_context(running(self.command("serve", "--http"), folder / "serve", env=environment))
        server.wait_for(lambda: governed.is_listening(self.port))
        self._command_id = self._call("propose_note", note_id="first", wait_seconds=20)["command_id"]

    def command(self, *words):
        return [sys.executable, "-P", "-m", "remit", *map(str, words), "--home", str(self.path)]

    def run(self, *words):
        return output_of(*self.command(*words), input=b"", env=self._environment).decode()

    def status(self):
        done = subprocess.run(self.command("status", self._command_id), env=self._environment, capture_output=True)
        assert done.returncode == ExitCode.APPROVAL, done.stderr

    def call(self):
        assert self._call("query_command_status", command_id=self._command_id)["state"] == "AWAITING_APPROVAL"

    def _call(self, tool, **arguments):
        return json.loads(self.run("call", tool, json.dumps(arguments), "--token-file", self._token, "--json"))


def report_cli(folder):
    with governed.notes_api() as api, ExitStack() as stack:
        homes = [ServedHome(folder / name, variables, api, stack) for name, variables in environments(folder).items()]
        for command in (ServedHome.status, ServedHome.call):
            _warm_up, *rounds = ([cpu_ms(command, home) for home in homes] for _ in range(1 + CLI_ROUNDS))
            current, released = map(statistics.median, zip(*rounds, strict=True))
            print(f"remit {command.__name__}: {current:.0f} ms of CPU, {RELEASE} {released:.0f} ms")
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
