"""An agent follows the advice after an approver sends a declared intent's proposal back."""

import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.console.signing import selection
from tests.system.e2e.agent_home import advised, home_with, session

DISCOUNT = """summary = "Set a discount"
key = "code"
erasable = true
arguments = { code = "string", percent = "integer" }
[[steps]]
name = "put"
request = "PUT /discount"
body = "percent=${args.percent}\""""
COMMENT = "Make it 15 percent. " * 24 + "Thanks."


@pytest.fixture
def desk(api, tmp_path):
    api.routes["PUT /discount"] = 204, ""
    return home_with(tmp_path, api.url, discount=DISCOUNT)


@pytest.mark.parametrize("ran_before", [False, True])
async def test_the_advised_revision_runs_and_shows_what_changed(api, desk, ran_before):
    async with session(desk) as s:
        call = {"code": "spring", "percent": 10}
        if ran_before:
            await s.run("propose_discount", code="spring", percent=5)
            call |= advised(await s.call("propose_discount", **call))
        first = (await s.call("propose_discount", **call))["command_id"]
        await s.remit("request-changes", first, "--comment", COMMENT)
        status = await s.call("query_command_status", command_id=first)
        assert (status["next_action"], COMMENT in status["say_to_user"]) == ("fix_input", True)
        second = (await s.call("propose_discount", code="spring", percent=15, **advised(status)))["command_id"]
        changes = (await s.remit("approve", second, "--show"))["revises"]["changes"]
        assert {name: diff[-2:] for name, diff in changes.items()} == {"percent": ["-10", "+15"]}
        assert (await s.approve(second))["state"] == "SUCCESS"
    assert len(api.sent("PUT /discount")) == 1 + ran_before


async def test_status_gives_the_user_the_reason_for_a_final_rejection(desk):
    async with session(desk) as s:
        first = (await s.call("propose_discount", code="spring", percent=10))["command_id"]
        await s.remit("reject", first, "--reason", "No sale this year")
        status = await s.call("query_command_status", command_id=first)
    assert (status["next_action"], "No sale this year" in status["say_to_user"]) == ("stop", True)


async def test_batch_approval_works_with_the_decision_opened_by_remit_up(api, desk):
    async with session(desk) as s:
        commands = [(await s.call("propose_discount", code=code, percent=10))["command_id"] for code in "ab"]
        visitor = Visitor(console_app(s.at))
        await visitor.logs_in()
        await visitor.post("/queue", await selection(visitor, *commands))
        assert [(await s.call("query_command_status", command_id=each))["state"] for each in commands] == [
            "SUCCESS"
        ] * 2
    assert len(api.sent("PUT /discount")) == 2
