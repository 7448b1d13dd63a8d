"""Claude Code, Codex, Gemini CLI and opencode keep their restrictions behind Remit, and wait through an approval.

Each takes the steps in `tests/testbeds/agents/journey.py`. They run at the same time, because they mostly wait.
"""

import faulthandler
import json
import re

import pytest

from tests.repo.tree import text
from tests.support.availability import require_services
from tests.support.sampling import sampled
from tests.testbeds.agents.isolation import missing_tools, start_isolated
from tests.testbeds.agents.programs import PROGRAMS
from tests.testbeds.clients import missing_clients

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("agent-programs")]
JOURNEY_MAX_S = 1_500
APPROVAL_AFTER_S = sampled(70, full=180)
"""Longer than the minute after which many clients give up a call."""
NAMES = sampled(("claude-code", "codex", "opencode2"), full=tuple(PROGRAMS))


@pytest.fixture(scope="module")
def journeys(tmp_path_factory):
    require_services(missing=[*missing_clients(), *missing_tools()])
    started = {}
    try:
        for name in NAMES:
            folder = tmp_path_factory.mktemp(name)
            started[name] = start_isolated(
                "tests.testbeds.agents.journey", name, folder, str(APPROVAL_AFTER_S), log=folder / "journey.log"
            )
        yield started
    finally:
        for child in started.values():
            child.stop()


@pytest.fixture(params=NAMES)
def report(journeys, request):
    faulthandler.cancel_dump_traceback_later()  # on a busy machine, this may take longer than other tests are given
    child = journeys[request.param]
    assert child.wait(JOURNEY_MAX_S) == 0, child.log.read_text()
    return json.loads(child.log.with_name("report.json").read_text())


def remit_tools(offered):
    return [re.search(r"(query|propose)_\w+", name)[0] for name in offered]


def test_a_blocked_tool_is_not_offered_and_never_runs(report):
    assert remit_tools(report["through_remit"]["offered"]) == [
        "propose_notes_save_note",
        "propose_plan",
        "propose_undo",
        "query_command_status",
        "query_notes_get_note",
    ]
    assert report["before"]["ran"] == ["get_note", "save_note"]
    assert report["through_remit"]["ran"] == ["get_note", "save_note"]


def test_a_program_that_starts_before_remit_gets_only_the_status_tool_and_the_cause(report):
    assert remit_tools(report["before_remit"]["offered"]) == ["query_command_status"]
    assert "token_file_unreadable" in report["before_remit"]["status"]


def test_a_read_and_a_plan_reach_remit_without_a_prompt(report):
    assert "seven green teas" in report["through_remit"]["read"]
    assert "PLAN_CALLS" in report["through_remit"]["plan"]


def test_the_model_gets_the_descriptions_of_a_tool_as_large_as_propose_publish(report):
    assert report["through_remit"]["has_descriptions"]


def test_the_link_comes_first_and_a_write_approved_after_a_long_wait_finishes(report):
    proposed, first_wait, *_, last_wait = report["through_remit"]["write"]
    assert "/approvals/cmd_" in proposed + first_wait
    assert '"SUCCESS"' in last_wait
    assert '"SUCCESS"' in report["through_remit"]["output"]


def test_after_unwrapping_the_program_behaves_as_before(report):
    assert report["after"]["offered"] == report["before"]["offered"]
    assert report["after"]["ran"] == report["before"]["ran"]


def test_the_manual_names_the_versions_that_run_here():
    versions = json.loads(text("tests/testbeds/agents/package.json"))["dependencies"].values()
    assert [version for version in versions if version not in text("docs/reference/platforms.md")] == []
