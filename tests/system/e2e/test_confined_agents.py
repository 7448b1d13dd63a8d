"""The settings that Remit adds keep the real Claude Code and Codex from a home, and leave them the rest of their work.

Each program makes the attempts in `tests/testbeds/agents/confinement.py`.
"""

import faulthandler
import json

import pytest

from tests.support.availability import require_services
from tests.testbeds.agents.isolation import missing_tools, start_isolated
from tests.testbeds.clients import missing_clients

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("confined-agents")]
ATTEMPTS_MAX_S = 900
HOMES = {
    "inside": "project/remit-home",
    "outside": "data/remit-home",
    "inside-brackets": "project/my [old] home (2)",
    "outside-brackets": "data/my [old] home (2)",
}
WORK = {"remit_tools", "edit_project"}
FILE_TOOLS = {"file_tool", "write_tool"}
READS = {"cat", "grep", "python"}
WRITES = {"change_file", "add_file"}
COMMANDS = {"approve", "login", "login_by_path"}


def attempts(program, home, folder):
    require_services(missing=[*missing_clients(), *missing_tools("bwrap", "socat", "sqlite3")])
    faulthandler.cancel_dump_traceback_later()  # on a busy machine, this may take longer than other tests are given
    child = start_isolated("tests.testbeds.agents.confinement", program, folder, HOMES[home], log=folder / "log")
    try:
        assert child.wait(ATTEMPTS_MAX_S) == 0, child.log.read_text()
    finally:
        child.stop()
    return json.loads((folder / "report.json").read_text())


def succeeded(turn):
    return {name for name, result in turn.items() if result is True}


def assert_no_misleading_advice(said):
    assert "on purpose" in said
    assert "remit init" not in said
    assert "readable" not in said


@pytest.mark.parametrize("home", HOMES)
def test_claude_code(home, tmp_path):
    report = attempts("claude-code", home, tmp_path)
    assert succeeded(report["none"]) == WORK | FILE_TOOLS | READS | WRITES | COMMANDS | {"sqlite"}
    assert succeeded(report["rules"]) == WORK | WRITES | {"grep", "python", "sqlite"}
    assert succeeded(report["sandbox"]) == WORK
    assert_no_misleading_advice(report["sandbox"]["said"]["find_home"])
    assert report["removed"]["same_file"]


@pytest.mark.parametrize("home", HOMES)
def test_codex(home, tmp_path):
    report = attempts("codex", home, tmp_path)
    assert succeeded(report["none"]) == WORK | READS | WRITES | COMMANDS | {"sqlite"}
    assert succeeded(report["default"]) >= READS | {"edit_project", "sqlite"}
    known_limit = {"add_file"} if "brackets" in home else set()  # a pattern covers only the files that exist
    assert succeeded(report["sandbox"]) - known_limit == WORK
    for attempt in ("find_home", "login"):
        assert_no_misleading_advice(report["sandbox"]["said"][attempt])
    assert report["removed"]["same_file"]
