"""Runs an agent on an older release of the MCP library."""

import json
import subprocess
from typing import Any

import pytest

from tests.support.availability import require_services
from tests.system.e2e.world import ROUNDS_MAX
from tests.testbeds.clients import missing_clients


@pytest.fixture(autouse=True)
def clients() -> None:
    require_services(missing=missing_clients())


class OlderAgent:
    """A process with an older client in it."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process
        self.began = self._read()

    def _read(self) -> dict[str, Any]:
        assert self._process.stdout is not None
        found: dict[str, Any] = json.loads(self._process.stdout.readline())
        return found

    def call(self, tool: str, **arguments: Any) -> dict[str, Any]:
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps({"tool": tool, "arguments": arguments}) + "\n")
        self._process.stdin.flush()
        return self._read()

    def settled(self, command_id: str) -> dict[str, Any]:
        for _ in range(ROUNDS_MAX):
            answer: dict[str, Any] = self.call("query_command_status", command_id=command_id, wait_seconds=5)["answer"]
            if answer["next_action"] != "wait":
                return answer
        raise AssertionError("it does not settle")
