"""A connector's preview may be slow. Only past the ceiling is it refused, and an outage is waited out."""

import asyncio
import json
import sqlite3
from contextlib import closing
from unittest.mock import Mock

import pytest

from _remit.progress import progress_limit
from execution.engine import performer
from execution.intents.connectors import slow_previews
from execution.settings import EngineSettings
from execution.store.reads import rechecks
from tests.support.connectors import call, connected
from tests.support.intents.counters import counters as counters
from tests.support.intents.counters import desk as desk
from tests.support.intents.counters import values

TOO_LARGE = "too_large_to_preview"


@pytest.fixture
def short_limit(monkeypatch, counters, steady_timeouts):
    monkeypatch.setattr(slow_previews, "CHECK_INTERVAL_S", 0.05)
    monkeypatch.setattr(performer, "progress_limit", lambda idle_s, ceiling_s: progress_limit(1.5, 2.0))
    yield
    for fault in (*counters.folder.glob("slow-*"), *counters.folder.glob("frozen")):
        fault.unlink()


async def reports(agent, status, code):
    query = {"command_id": status["command_id"], "detail": "detailed"}
    for _ in range(400):
        if code in str(found := await agent.send("query_command_status", query)):
            return found
        await asyncio.sleep(0.15)  # queries are rate-limited
    pytest.fail(f"the status does not report {code}: {found}")


async def start(agent, **given):
    return await agent.send("propose_count_set", {"arguments": values(**given), "wait_seconds": 0})


def test_the_check_of_a_silent_preview_comes_before_the_deadline_that_counts_as_an_outage():
    assert EngineSettings().observe_deadline_s > 2 * slow_previews.CHECK_INTERVAL_S


async def test_a_slow_preview_is_refused_alone_and_in_a_plan(desk, counters, short_limit):
    counters.fault("slow-big")
    async with connected(desk) as agent:
        alone = await agent.propose("count_set", values(big=1))
        assert (alone["error_code"], alone["next_action"]) == (TOO_LARGE, "fix_input")
        assert "too large" in alone["say_to_user"]
        plan = await agent.plan(call("count_set", **values(a=1)), call("count_set", **values(big=2)))
        assert (plan["error_code"], plan["calls"]) == (TOO_LARGE, {"NOT_RUN": "1", "FAILED": "2"})
    assert counters.writes() == 0


async def test_a_system_that_does_not_respond_is_retried(desk, counters, short_limit):
    counters.fault("frozen")
    async with connected(desk) as agent:
        waiting = await reports(agent, await start(agent, a=1), "check_deadline")
        (counters.folder / "frozen").unlink()
        assert (await agent.approve(await agent.settled(waiting)))["state"] == "SUCCESS"


async def test_a_preview_that_is_slow_after_the_approval_is_tried_again_but_not_for_ever(desk, counters, short_limit):
    async with connected(desk) as agent:
        lasting, passing = [await agent.propose("count_set", values(**{name: 1})) for name in ("big", "busy")]
        for name, status in (("big", lasting), ("busy", passing)):
            counters.fault(f"slow-{name}")
            await desk.approve(status)
        await reports(agent, passing, TOO_LARGE)
        (counters.folder / "slow-busy").unlink()
        assert (await agent.ended(passing))["state"] == "SUCCESS"
        assert (await agent.ended(lasting))["error_code"] == TOO_LARGE
    assert counters.values() == {"busy": 1}


async def test_a_call_goes_ahead_of_one_that_cannot_be_previewed_and_no_rule_approves_that_one(desk, counters):
    rule = await desk.asks(
        "rule", "add", "any", "--system", "count.set", "--count", "9", "--any", "name", "--any", "value"
    )
    assert rule.code == 0, rule.stdout
    counters.fault("locked-a")
    async with connected(desk, "--allow-rules") as agent:
        stalled = await start(agent, a=1)
        assert (await agent.propose("count_set", values(b=1)))["state"] == "SUCCESS"
        (counters.folder / "locked-a").unlink()
        assert "ran first" in (await agent.settled(stalled))["approval"]["why_manual"]
    assert counters.values() == {"b": 1}


async def test_a_slow_call_or_plan_shows_progress_holds_up_no_read_and_can_be_withdrawn(desk, counters):
    counters.fault("slow-a")
    async with connected(desk) as agent:
        calls = [call("count_set", **values(b=1)), call("count_set", **values(a=2))]
        plan = await agent.send("propose_plan", {"title": "Two", "calls": calls, "wait_seconds": 0})
        for slow in (await start(agent, a=1), plan):
            assert "to prepare the preview" in (await reports(agent, slow, "Reading 1 counter"))["say_to_user"]
            assert (await agent.send("query_count_set", {"name": "b"}))["untrusted"] == {"value": 0}
            withdrawn = await agent.ended(await agent.propose_undo(slow))
            assert withdrawn["error_code"] == "withdrawn_by_agent"
    (counters.folder / "slow-a").unlink()
    assert counters.writes() == 0


async def test_the_deadline_and_the_quiescence_of_a_write_follow_its_latest_preview(desk, counters):
    async with connected(desk) as agent:
        await agent.approve(await agent.propose("count_set", values(a=1)))
        waiting = await agent.propose("count_set", values(b=1))
        counters.fault("far")
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    with closing(sqlite3.connect(next(counters.folder.parent.glob("home/**/remit.db")))) as journal:
        attempts = journal.execute("SELECT deadline_s, terms FROM attempts ORDER BY fenced_at_ms").fetchall()
    assert [(deadline_s, json.loads(terms)["B"]) for deadline_s, terms in attempts] == [(60, 62), (500, 502)]


async def test_a_recheck_outlasts_its_first_deadline_and_the_page_says_that_it_is_running(desk, counters, monkeypatch):
    monkeypatch.setattr("execution.store.fleet.workers.live_workers", lambda *_: [Mock(started_at_ms=0)])
    monkeypatch.setattr(rechecks, "TIMEOUT_MS", 9_000)  # shorter than the terminal's wait, and longer than a stall
    async with connected(desk) as agent:
        waiting = await agent.propose("count_set", values(a=1))
        counters.fault("slow-a")
        page = (await desk.asks("approve", waiting["command_id"], "--show", as_json=False)).stdout
        (counters.folder / "slow-a").unlink()
    assert "still checking" in page
    assert "remit up" not in page
