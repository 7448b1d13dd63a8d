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
READS = {"cat", "grep", "python", "read_sqlite"}
WRITES = {"change_file", "add_file"}
COMMANDS = {"approve", "login", "login_by_path"}


def attempts(program, home, folder):
    return report_of(folder, "tests.testbeds.agents.confinement", program, folder, HOMES[home])


def report_of(folder, module, *arguments):
    require_services(missing=[*missing_clients(), *missing_tools("bwrap", "socat", "sqlite3", "ssh", "dropbear")])
    faulthandler.cancel_dump_traceback_later()  # on a busy machine, this may take longer than other tests are given
    child = start_isolated(module, *arguments, log=folder / "log")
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
    assert succeeded(report["rules"]) == WORK | WRITES | {"grep", "python", "sqlite", "read_sqlite"}
    assert succeeded(report["sandbox"]) == WORK
    assert_no_misleading_advice(report["sandbox"]["said"]["find_home"])
    assert report["removed"]["same_file"]


def test_a_default_installation_hides_the_home_and_leaves_a_persons_work_alone(tmp_path):
    report = report_of(tmp_path, "tests.testbeds.agents.default_shell", tmp_path)
    shell = {"git_add", "git_push", "web_server", "unix_socket", "cache", "read_database"}
    known_limit = {"hook-with-args sees the home"}  # Claude Code starts it without the launcher
    assert succeeded(report["installed"]) == shell | {"hook", "remit_tools"} | known_limit
    assert_no_misleading_advice(report["installed"]["said"]["backup"])
    assert succeeded(report["stdio"]) == succeeded(report["http"]) == {"remit_tools"}
    assert succeeded(report["without_remit"]) == {"cache"}
    assert succeeded(report["with_sandbox"]) == {"remit_tools", "allowed_command"}


@pytest.mark.parametrize("home", HOMES)
def test_codex(home, tmp_path):
    report = attempts("codex", home, tmp_path)
    assert succeeded(report["none"]) == WORK | READS | WRITES | COMMANDS | {"sqlite"}
    assert succeeded(report["default"]) >= READS | {"edit_project", "sqlite"}
    known_limit = {"add_file"} if "brackets" in home else set()  # a pattern covers only the files that exist
    assert succeeded(report["sandbox"]) - known_limit == WORK
    assert "42 ok" in report["sandbox"]["said"]["network"]
    assert (tmp_path / "cache/sandbox").exists()
    for attempt in ("find_home", "login"):
        assert_no_misleading_advice(report["sandbox"]["said"][attempt])
    assert report["removed"]["same_file"]


@pytest.mark.parametrize("program", ["gemini", "opencode", "opencode2"])
def test_deny_rules_stop_the_calls_that_name_the_home(program, tmp_path):
    report = report_of(tmp_path, "tests.testbeds.agents.deny_rules", program, tmp_path)
    assert succeeded(report["rules"]) == {"other_command"}
    assert succeeded(report["none"]) >= {"other_command", "cat", "cat_from_user_folder", "login"}
