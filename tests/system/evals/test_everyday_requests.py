"""Replays the calls that a model made for the everyday requests, with the default token and on a real WordPress.

The model saw only the tool list and the responses. `everyday_calls.jsonl` has its calls, except those that only waited.
"""

import json
import uuid
from pathlib import Path

import pytest

from tests.support.availability import require_services
from tests.support.desk import OPERATOR, Desk
from tests.support.services import missing_services, wordpress_for_run
from tests.system.e2e.agent_home import session
from tests.system.evals.everyday_site import REQUESTS, Site

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("everyday")]
CALLS = Path(__file__).with_name("everyday_calls.jsonl").read_text(encoding="utf-8").splitlines()
CONVERSATIONS = [(1, 2), (3, 4, 5, 12), (6, 7, 8), (9, 10, 11), (13, 14, 17), (15, 16), (18, 19, 20)]
"""Requests that change the same post stay together."""
SCHEDULED = 20


@pytest.fixture(scope="module")
def site():
    """A site of its own, so that the posts get the IDs in the recorded calls."""
    require_services(missing=missing_services())
    with wordpress_for_run(uuid.uuid4().hex) as wordpress:
        yield Site(wordpress)


@pytest.fixture
def desk(site, tmp_path):
    made, editor, password = Desk(tmp_path / "home"), site.wordpress.users["editor"], tmp_path / "password"
    password.write_text(editor.application_password)
    account = ("--wordpress", site.wordpress.url, "--user", editor.login, "--password-file", str(password))
    assert made.remit("init", *account, "--operator", OPERATOR).code == 0
    return made


async def wait_for_result(agent, status):
    while status.get("next_action") == "wait" and status["state"] != "SCHEDULED":
        status = await agent.call("query_command_status", command_id=status["command_id"], wait_seconds=2)
    return status


@pytest.mark.parametrize("numbers", CONVERSATIONS, ids=str)
async def test_everyday_requests_finish_with_one_approval_and_no_review(site, desk, numbers):
    values = {"site": site.wordpress.url, "later": site.later}
    async with session(desk) as agent:
        for number in numbers:
            request, outcomes = REQUESTS[number - 1], []
            site.begin(request)
            for line in (line for line in CALLS if json.loads(line)["request"] == number):
                for name, value in values.items():
                    line = line.replace(f"{{{name}}}", value)
                call = json.loads(line)
                result = await wait_for_result(agent, await agent.call(call["tool"], **call["arguments"]))
                if base := result.get("edit", {}).get("arguments", {}).get("base_version"):
                    values["base_version"] = base
                if result.get("state") == "AWAITING_APPROVAL":
                    request.person_before_approval(site)
                    outcomes.append(
                        (await wait_for_result(agent, await agent.approve(result["command_id"], 1)))["state"]
                    )
            assert outcomes == ["SCHEDULED" if number == SCHEDULED else "SUCCESS"], (request.words, result)
            assert request.is_done(site), request.words
        assert (await agent.remit("review", "ls"))["reviews"] == []
