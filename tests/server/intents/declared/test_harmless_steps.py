"""A step that is safe to repeat is resent, needs no compensation, and runs for each request."""

import json

import pytest

from server.configuration.loader import ConfigError
from server.intents.declared.loader import parse_declared_intent
from tests.support.intents.http import one_step
from tests.system.e2e.agent_home import home_with, session

PING = """summary = "Announce a URL"
%s
arguments = { url = "string" }
[[steps]]
name = "send"
request = "POST /ping"
json = { url = "${args.url}" }
harmless = true"""
EDIT = """summary = "Edit a page"
key = "text"
arguments = { text = "string", number = "integer" }
[[steps]]
name = "edit"
request = "POST /pages/${args.number}"
result = { url = "body.url" }
compensation = { request = "DELETE /pages/${args.number}" }"""
TREE_THEN_COMMIT = """request = "POST /trees"
harmless = true
[[steps]]
name = "commit"
request = "POST /commits/${results.make.id}\""""
URL = "https://example.com/a"


@pytest.mark.parametrize("fault", ["lose_response", "crash_after"])
async def test_a_lost_response_is_resent_without_a_review(api, fault):
    api.routes["POST /purge"] = 200, {}
    async with one_step(api, 'request = "POST /purge"\nharmless = true') as harness:
        for _ in range(4):
            getattr(harness, fault)("make")
        outcome = await harness.run(ref="a")
    assert (outcome.state, outcome.reviews, len(api.sent("POST /purge"))) == ("SUCCESS", (), 5)


@pytest.mark.parametrize(("status", "state"), [(201, "SUCCESS"), (422, "FAILED")])
async def test_a_harmless_step_precedes_the_pivot_without_a_compensation(api, status, state):
    api.routes |= {"POST /trees": (201, {"id": "t1"}), "POST /commits/t1": (status, {"id": "c1"})}
    async with one_step(api, TREE_THEN_COMMIT) as harness:
        harness.lose_response("make")
        outcome = await harness.run(ref="a")
        assert await harness.audit() == []
    assert (outcome.state, outcome.reviews) == (state, ())
    assert [each.line for each in api.requests if "probe" not in each.line] == [
        *["POST /trees"] * 2,
        "POST /commits/t1",
    ]


async def test_a_harmless_step_before_the_pivot_waits_for_the_approval(api):
    async with one_step(api, TREE_THEN_COMMIT) as harness:
        outcome = await harness.settle(await harness.propose(ref="a"))
    assert (outcome.state, api.requests) == ("AWAITING_APPROVAL", [])


def test_only_an_intent_of_harmless_steps_needs_no_key():
    text = f'name = "ping"\n{PING % ""}\n[systems.api]\nurl = "https://example.com"'
    assert parse_declared_intent(text).is_harmless
    with pytest.raises(ConfigError, match="key"):
        parse_declared_intent(text.replace("harmless = true", ""))


@pytest.mark.parametrize("key", ["", 'key = "url"'])
async def test_each_request_runs_once(api, tmp_path, key):
    api.routes["POST /ping"] = 200, {}
    async with session(home_with(tmp_path, api.url, ping=PING % key)) as s:
        waiting = await s.call("propose_ping", url=URL)
        assert (await s.call("propose_ping", url=URL))["command_id"] == waiting["command_id"]
        await s.approve(waiting["command_id"])
        assert (await s.run("propose_ping", url=URL))["state"] == "SUCCESS"
        for request_id in ("T-1", "T-2"):
            await s.run("propose_ping", url=URL, request_id=request_id)
            assert (await s.call("propose_ping", url=URL, request_id=request_id))["deduplicated"]
    assert len(api.sent("POST /ping")) == 4


@pytest.mark.parametrize("use", [[], [{"call": 1, "from": "/url", "into": "/url"}]])
async def test_a_plan_pings_a_url_that_was_pinged_before_or_is_about_to_be(api, tmp_path, use):
    api.routes |= {"POST /ping": (200, {}), "POST /pages/7": (200, {"url": URL}), "DELETE /pages/7": (204, "")}
    async with session(home_with(tmp_path, api.url, ping=PING % 'key = "url"', edit=EDIT)) as s:
        await s.run("propose_ping", url=URL)
        await s.call("propose_ping", url=URL)
        for text in ("first", "second"):
            edit = {"tool": "propose_edit", "arguments": {"text": text, "number": 7}}
            ping = {"tool": "propose_ping", "arguments": {"url": URL}, "use": use}
            assert (await s.run("propose_plan", title="Edit", calls=[edit, ping]))["state"] == "SUCCESS"
    assert [json.loads(each.body) for each in api.sent("POST /ping")] == [{"url": URL}] * 3
    assert not api.sent("DELETE /pages/7")


async def test_the_list_of_steps_shows_values_instead_of_templates(api, tmp_path):
    steps = EDIT + '\n[[steps]]\nname = "ping"\nrequest = "POST /ping/${results.edit.id}"\nharmless = true'
    desk = home_with(tmp_path, api.url, edit=steps)
    async with session(desk) as s:
        command = (await s.call("propose_edit", text="a", number=7))["command_id"]
        screen = " ".join((await desk.asks("approve", command, "--show", as_json=False)).stdout.split())
    assert "POST /pages/7 " in screen
    assert "POST /ping/<id from edit> (api; harmless" in screen
    assert "${" not in screen
