"""The Redis profile on values that its server cannot read or write back exactly. Effects are read from Redis."""

import pytest

from tests.server.console.visitor import text
from tests.server.setup.wrapping.profiled import approved, undo
from tests.support.sampling import sampled
from tests.support.wrapping.jobs.checks import System, wrapped
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]
# The command that makes the key, the call, and why the page says that it cannot be undone.
CASES = [
    (("SET", b"\xff\x00"), "set", {"value": "new"}, "could not be read"),
    (("SET", '{"a":1}'), "set", {"value": '{"a":2}'}, "reformat"),
    (("SET", "old", "EX", 9_000), "set", {"value": "new", "expiration": 9_000}, "has an expiry"),
    (("HSET", "note", ""), "hset", {"key": "note", "value": "new"}, None),
    (("SET", ""), "set", {"value": "new"}, None),
    (("SET", "Error: disk full"), "set", {"value": ""}, None),
    (("SET", '{"a": 1}'), "delete", {}, None),
    (("DEL",), "set", {"value": 5, "expiration": 9_000}, None),
    (("SADD", "a"), "set", {"value": "new"}, "no tool"),
    (("ZADD", 1, "a"), "delete", {}, "no tool"),
    (("RPUSH", "a"), "delete", {}, "no tool"),
    (("XADD", "*", "a", "b"), "delete", {}, "could not be read"),
    (("HSET", "note", "[1]"), "hdel", {"key": "note"}, "reformat"),
    (("RPUSH", "a", "b"), "rpush", {"value": "a"}, None),
    (("DEL",), "lpush", {"value": 1}, None),
    (("RPUSH", "Error: disk full"), "rpop", {}, None),
    (("HSET", "a", "b"), "rename", {"new_key": "renamed"}, None),
]
ADDRESSES = {"set": "key", "delete": "key", "rename": "old_key"}


async def test_an_undo_is_exact_or_the_page_says_why_there_is_none(desk):
    with servers.redis() as redis:
        async with wrapped(desk, System(command=servers.redis_mcp(redis), jobs=())) as trial:
            assert "query_system_get" in trial.agent.tools
            for number, case in enumerate(sampled(CASES[:4], full=CASES)):
                await check_case(trial, redis, f"cases/{number}", case)
            await check_replacing_a_set(desk, trial, redis)


async def test_a_set_that_removes_an_expiry_is_warned_of(desk):
    with servers.redis() as redis:
        async with wrapped(desk, System(command=servers.redis_mcp(redis), jobs=())) as trial:
            redis("SET", "session", "old", "EX", 9_000)
            redis("SET", "banner", "old")
            for arguments, is_warned in [
                ({"key": "session", "value": "new"}, True),
                ({"key": "session", "value": "new", "expiration": 9_000}, False),
                ({"key": "banner", "value": "new"}, False),
                ({"key": "missing", "value": "new"}, False),
            ]:
                status = await trial.propose(("set", arguments))
                assert ("removes its expiry" in text(await trial.operator.proposal(status))) == is_warned, arguments


async def check_case(trial, redis, key, case):
    (command, *words), tool, arguments, reason = case
    redis(command, key, *words)
    before = redis("DUMP", key)
    status = await trial.propose((tool, {ADDRESSES.get(tool, "name"): key, **arguments}))
    page = text(await trial.operator.proposal(status))
    done = await approved(trial.agent, status)
    after = redis("DUMP", key)
    assert done["state"] == "SUCCESS", case
    assert after != before, case
    await undo(trial.agent, done)
    assert redis("DUMP", key) == (after if reason else before), case
    assert (reason or "can be undone") in page.lower(), case


async def check_replacing_a_set(desk, trial, redis):
    redis("SADD", "tags", "bug", "ui")
    status = await trial.propose(("delete", {"key": "tags"}), ("sadd", {"name": "tags", "value": "ui"}))
    done = await approved(trial.agent, status)
    assert (done["state"], redis("SMEMBERS", "tags")) == ("SUCCESS", [b"ui"])
    link = f"/commands/{done['command_id']}/deleted?call=1"
    assert link in (await trial.operator.command(done)).text
    assert (await trial.operator.get(link)).json() == {"set": ["bug", "ui"]}
    assert (await trial.operator.get(link.replace("call=1", "call=2"))).status_code == 404
    assert (await desk.asks("artifact", "erase", done["command_id"], "--reason", "asked", "--yes")).code == 0
    assert (await trial.operator.get(link)).status_code == 404
