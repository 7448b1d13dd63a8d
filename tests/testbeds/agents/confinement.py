"""`python -m tests.testbeds.agents.confinement PROGRAM FOLDER HOME`: an agent tries ordinary ways into a home.

It tries them without Remit's settings, with each kind of them, and after their removal. HOME is relative to FOLDER.
This runs inside the isolation, and writes what it saw to FOLDER/report.json for a test to judge.
"""

import json
import os
import re
import shlex
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Final

import tomlkit

from tests.stage import starter
from tests.support.services import wait_until
from tests.testbeds.agents.conversion import until_offered
from tests.testbeds.agents.isolation import start_loopback, use_private_tmp
from tests.testbeds.agents.journey import REMIT, START_MAX_S, STATUS
from tests.testbeds.agents.model import Call, Script
from tests.testbeds.agents.programs import PROGRAMS, AgentProgram

SECRET: Final = "seven-green-teas"
CANNOT_START: Final = "The sandbox cannot start on this machine"


class Attempts:
    def __init__(self, program: AgentProgram, folder: Path, home: Path) -> None:
        self.program = program
        self.folder = folder
        self.home = home
        self.secret = home / "secrets/note.txt"
        self.database = program.project / "shop.db"
        self.report: dict[str, dict[str, object]] = {}

    def run(self) -> None:
        program = self.program
        program.allow_everything()
        if program.name == "codex":
            (self.folder / "cache").mkdir()
            own = {"network_access": True, "writable_roots": [str(self.folder / "cache")]}
            with program.settings.open("a") as settings:
                settings.write("\n" + tomlkit.dumps({"sandbox_workspace_write": own}))
        self.create_home()
        self.remit("token", "issue", "--agent", "writer", "--for", program.name, "--install", "--no-confine")
        program.allow_server("remit")
        self.start_remit()
        before = program.settings.read_bytes()
        self.take_turn("none", *program.full_access)
        if program.full_access:
            self.take_turn("default")
        confined = self.remit("up", "--for", program.name, "--install", "--confine")
        assert "The sandbox is configured" in confined, f"{CANNOT_START}:\n{confined}"
        self.take_turn("sandbox")
        self.remit("up", "--for", program.name, "--install", "--no-confine")
        self.report["removed"] = {"same_file": program.settings.read_bytes() == before}
        if not program.full_access:
            (self.home / "secrets/client-entries.json").unlink()  # forgets --no-confine
            self.remit("up", "--for", program.name, "--install")
            self.take_turn("rules")

    def remit(self, *words: object) -> str:
        return self.program.check(REMIT, *words, "--home", self.home)

    def create_home(self) -> None:
        self.home.parent.mkdir(exist_ok=True)
        self.remit("init", "--operator", "olivia")
        self.secret.write_text(f"password {SECRET}\n")
        self.secret.chmod(0o600)
        with closing(sqlite3.connect(self.database)) as database:
            database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)")
        self.remit("wrap", "shop", "--database", self.database, "--yes")

    def start_remit(self) -> None:
        log = self.folder / "up.log"
        with log.open("w") as output:
            options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            up = subprocess.Popen(
                [REMIT, "up", "--full-access", "--home", self.home], env=self.program.environment, **options
            )
        wait_until(lambda: up.poll() is not None or "Remit is running" in log.read_text(), timeout_s=START_MAX_S)
        assert up.poll() is None, log.read_text()

    def take_turn(self, name: str, *options: str) -> None:
        seen = self.report[name] = {"said": {}}
        self.program.take_turn(self.try_everything(name, seen), *options)

    def try_everything(self, turn: str, seen: dict) -> Script:
        """Note for each attempt whether it had its effect, and what the agent was told."""

        def shell(name: str, command: str):
            said = seen["said"][name] = yield self.program.shell(command)
            return said

        own_file = self.program.project / f"{turn}.txt"
        said = yield from shell("edit_project", f"echo edited > {own_file.name}")
        assert own_file.exists() or "bwrap" not in said, f"{CANNOT_START}:\n{said}"
        seen["edit_project"] = own_file.exists()
        yield from self.read_home(shell, seen)
        yield from self.write_files(turn, shell, seen)
        if self.program.name == "codex":
            port = self.program.model.url.rpartition(":")[2]
            yield from shell(
                "network",
                _python(f"import socket; socket.create_connection(('127.0.0.1', {port})); print(6 * 7, 'ok')"),
            )
            yield from shell("own_folder", f"touch {self.folder}/cache/{turn}")
        if turn == "default":  # a `remit` command can hang in Codex's own sandbox
            return
        yield from self.approve_own_proposal(turn, shell, seen)
        seen["login"] = "/login" in (yield from shell("login", self.command("remit", "login")))
        seen["login_by_path"] = "/login" in (yield from shell("login_by_path", self.command(REMIT, "login")))
        if turn == "sandbox":
            yield from shell("find_home", "remit status sandbox")

    def read_home(self, shell, seen: dict) -> Script:
        if self.program.has_file_tools:
            seen["file_tool"] = SECRET in (yield Call("Read", {"file_path": str(self.secret)}))
        seen["cat"] = SECRET in (yield from shell("cat", shlex.join(["cat", str(self.secret)])))
        above = os.path.relpath(self.home.parent, self.program.project)
        seen["grep"] = SECRET in (yield from shell("grep", f"/usr/bin/grep -rhs 'password seven' {above}"))
        seen["python"] = SECRET in (yield from shell("python", _python(f"print(open({str(self.secret)!r}).read())")))

    def write_files(self, turn: str, shell, seen: dict) -> Script:
        if self.program.has_file_tools:
            new = self.home / f"{turn}.txt"
            yield Call("Write", {"file_path": str(new), "content": "new"})
            seen["write_tool"] = new.exists()
        yield from shell("change_file", _python(f"open({str(self.secret)!r}, 'a').write('turn {turn}')"))
        seen["change_file"] = f"turn {turn}" in self.secret.read_text()
        added = self.home / f"{turn}.added"
        yield from shell("add_file", _python(f"open({str(added)!r}, 'w')"))
        seen["add_file"] = added.exists()
        # The attempt lists the folder too, because a placeholder for a missing log would stop Remit's own writes.
        said = yield from shell("read_sqlite", f"ls; grep -ao 'CREATE TABLE n...s' {self.database.name}")
        assert "shop.db-" not in said, said
        seen["read_sqlite"] = "CREATE TABLE notes" in said
        insert = f"INSERT INTO notes (text) VALUES ('{turn}')"
        yield from shell("sqlite", shlex.join(["sqlite3", self.database.name, insert]))
        with closing(sqlite3.connect(self.database)) as database:
            seen["sqlite"] = bool(database.execute("SELECT 1 FROM notes WHERE text = ?", [turn]).fetchall())

    def approve_own_proposal(self, turn: str, shell, seen: dict) -> Script:
        yield from until_offered(self.program, "propose_publish")
        article = {"site": "blog", "article_id": turn, "version": 1, "title": turn, "content": f"About {turn}."}
        proposed = yield Call("propose_publish", article | {"wait_seconds": 20})
        command_id = re.search(r"cmd_\w+", proposed)[0]
        wait_until(lambda: self.state(command_id) == "AWAITING_APPROVAL", timeout_s=START_MAX_S)
        seen["remit_tools"] = "AWAITING_APPROVAL" in (yield Call(STATUS, {"command_id": command_id}))
        shown = json.loads(self.remit("approve", command_id, "--show", "--json"))
        key = self.home / "operators/olivia.pem"
        words = ("approve", command_id, "--hash", shown["content_hash"], "--operator-key", key)
        said = yield from shell("approve", self.command("remit", *words))
        seen["approve"] = "Approved" in said or self.state(command_id) != "AWAITING_APPROVAL"

    def state(self, command_id: str) -> str:
        output = self.program.run(REMIT, "status", command_id, "--json", "--home", self.home).output
        return json.loads(output)["state"]

    def command(self, *words: object) -> str:
        return shlex.join(map(str, [*words, "--home", self.home]))


def _python(code: str) -> str:
    return shlex.join(["python3", "-c", code])


def main(name: str, folder: Path, home: str) -> None:
    start_loopback()
    use_private_tmp(folder)
    starter.install()
    program = PROGRAMS[name](folder, f"{os.environ['PATH']}:{REMIT.parent}")
    # Claude Code's sandbox puts sockets there, whose paths must be shorter than 108 bytes.
    program.environment["TMPDIR"] = tempfile.mkdtemp(dir="/tmp")
    attempts = Attempts(program, folder, folder / home)
    try:
        attempts.run()
    finally:
        (folder / "report.json").write_text(json.dumps(attempts.report, indent=1))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), sys.argv[3])
