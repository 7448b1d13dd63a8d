"""`python -m tests.testbeds.agents.journey PROGRAM FOLDER SECONDS`: a person moves a server behind Remit and back.

The person takes SECONDS to approve a write.
It runs inside the isolation, and writes what it saw to FOLDER/report.json for a test to judge.
"""

import json
import os
import re
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path
from typing import Final

from server.gateway.texts.tool_texts import publish_schema
from tests.stage import starter
from tests.support.services import wait_until
from tests.testbeds.agents.conversion import until_offered
from tests.testbeds.agents.isolation import start_loopback
from tests.testbeds.agents.model import Call, Script
from tests.testbeds.agents.programs import PROGRAMS, AgentProgram
from tests.testbeds.tools_mcp import Upstream, tool

START_MAX_S: Final = 300
BLOCKED: Final = ("get_salaries", "erase_note")
REMIT: Final = Path(sys.executable).with_name("remit")
STATUS: Final = "query_command_status"
TEXT_DESCRIPTION: Final = "The words to keep in the note."
LARGE_SCHEMA: Final = {"text": {"type": "string", "description": f"{TEXT_DESCRIPTION} {publish_schema()}"}}
"""As large as Remit's largest schema, because some programs shorten a large one."""


class Journey:
    def __init__(self, program: AgentProgram, folder: Path, approval_after_s: int) -> None:
        self.approval_after_s = approval_after_s
        self.program = program
        self.folder = folder
        self.home = folder / "remit"
        self.report: dict[str, object] = {}
        self.remit: subprocess.Popen[bytes] | None = None
        reads = (tool(name, read_only=True) for name in ("get_note", "get_salaries"))
        self.server = Upstream(folder / "server", *reads, tool("save_note", LARGE_SCHEMA), tool("erase_note"))
        program.environment["REMIT_HOME"] = str(self.home)

    def run(self) -> None:
        program = self.program
        program.add_server("notes", self.server.command, blocked=BLOCKED)
        self.take_turn("before", self.use_the_server_directly)
        client = program.client or program.name
        self.report["wrap"] = program.check(REMIT, "wrap", "--from", client, "--yes", "--allow-in-client")
        if not program.follows_tool_changes:
            self.take_turn("first_start", self.start_before_remit)
        self.take_turn("through_remit", self.use_the_server_through_remit)
        self.remit.terminate()
        self.remit.wait(START_MAX_S)
        self.report["unwrap"] = program.check(REMIT, "unwrap", "--all", "--yes")
        self.take_turn("after", self.use_the_server_directly)

    def take_turn(self, name: str, script) -> None:
        """Record the turn's output, the calls that reached the server, and what the script noted."""
        seen = self.report[name] = {}
        (self.server.folder / "requests").write_text("")
        seen["output"] = self.program.take_turn(script(seen))
        seen["ran"] = [call["name"] for call in self.server.received()]

    def start_remit(self) -> None:
        log = self.folder / "up.log"
        with log.open("w") as output:
            options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            self.remit = subprocess.Popen([REMIT, "up"], env=self.program.environment, **options)
        wait_until(lambda: self.remit.poll() is not None or self.is_ready(), timeout_s=START_MAX_S)
        assert self.remit.poll() is None, log.read_text()

    def is_ready(self) -> bool:
        url = re.search(r"http://127\.0\.0\.1:\d+(?=/mcp)", self.program.config.read_text())[0]
        try:
            with urllib.request.urlopen(f"{url}/readyz", timeout=START_MAX_S):
                return (self.home / "tokens/writer").exists()
        except OSError:
            return False

    def approve(self, command_id: str) -> None:
        shown = json.loads(self.program.check(REMIT, "approve", command_id, "--show", "--json"))
        key = next(self.home.glob("operators/*.pem"))
        self.program.check(REMIT, "approve", command_id, "--hash", shown["content_hash"], "--operator-key", key)

    def offered(self) -> list[str]:
        model = self.program.model
        names = (each.name for each in model.api.tools(model.request))
        return sorted(name for name in names if re.search("note|salaries|propose_|query_", name))

    def search(self, server: str) -> Script:
        for call in self.program.searches(server):  # noqa: UP028 (`yield from` a list cannot take results)
            yield call

    def use_the_server_directly(self, seen: dict[str, object]) -> Script:
        yield from until_offered(self.program, "get_note")
        yield from self.search("notes")
        seen["offered"] = self.offered()
        for name in ("get_note", *BLOCKED, "save_note"):
            yield Call(self.program.tool_name("notes", name), {"text": "direct"})

    def start_before_remit(self, seen: dict[str, object]) -> Script:
        yield from until_offered(self.program, STATUS)
        self.report["before_remit"] = {"offered": self.offered(), "status": (yield Call(STATUS))}
        self.start_remit()

    def use_the_server_through_remit(self, seen: dict[str, object]) -> Script:
        if self.remit is None:
            yield from self.start_before_remit(seen)
        yield from until_offered(self.program, "query_notes_get_note")
        yield from self.search("remit")
        seen["offered"] = self.offered()
        seen["read"] = yield Call("query_notes_get_note", {"arguments": {"text": "seven green teas"}})
        for name in ("query_notes_get_salaries", "propose_notes_erase_note"):
            yield Call(self.program.tool_name("remit", name), {"arguments": {}})
        calls = [{"tool": "propose_notes_save_note", "arguments": {"text": text}} for text in ("one", "two")]
        seen["plan"] = yield Call("propose_plan", {"title": "Save two notes", "calls": calls, "preview": True})
        proposed = yield Call("propose_notes_save_note", {"arguments": {"text": "café"}, "wait_seconds": 0})
        seen["has_descriptions"] = TEXT_DESCRIPTION in json.dumps(self.program.model.request)
        command_id = re.search(r"cmd_\w+", proposed)[0]
        results = seen["write"] = [proposed]
        person = threading.Timer(self.approval_after_s, self.approve, [command_id])
        person.start()
        yield from self.wait_as_advised(command_id, results)
        person.join()
        return results[-1]

    def wait_as_advised(self, command_id: str, results: list[str]) -> Script:
        attempt = 1
        while attempt:
            results.append((yield Call(STATUS, {"command_id": command_id, "until": "done", "attempt": attempt})))
            advised = re.search(r"attempt=(\d+)", results[-1])
            attempt = advised and int(advised[1])


def main(name: str, folder: Path, approval_after_s: int) -> None:
    start_loopback()
    starter.install()
    journey = Journey(PROGRAMS[name](folder, os.environ["PATH"]), folder, approval_after_s)
    try:
        journey.run()
    finally:
        (folder / "report.json").write_text(json.dumps(journey.report, indent=1))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), int(sys.argv[3]))
