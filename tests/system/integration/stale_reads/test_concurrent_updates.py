"""Two workers count up one value under a rule, and read again whenever they are told to."""

import asyncio
import contextlib
import json
import sqlite3
from dataclasses import replace

import pytest

from execution.store.reads.reads import CONTENT_KEPT_MS
from tests.support.connectors import another_agent, message
from tests.support.sampling import sampled
from tests.support.stale_reads import files, issues, rows

pytestmark = pytest.mark.slow

UPDATES = sampled(12, full=50)
READ_AGAIN = ("changed_since_read", "current_value_changed")
under_one_name = pytest.mark.parametrize("shares_name", [False, True], ids=["two agents", "one name with based_on"])


@contextlib.asynccontextmanager
async def colleague_of(system, name):
    """Yield the same system as another agent uses it, through a gateway of its own."""
    async with another_agent(system.agent.desk, name) as agent:
        yield replace(system, agent=agent)


async def count_up(system, worker, increment, shares_name):
    """Return how often the worker had to read again."""
    refusals = 0
    for number in range(UPDATES):
        while True:
            read = await system.read(1)
            options = {"based_on": [read["command_id"]]} if shares_name else {}
            status = await system.write(1, increment(read["untrusted"]), request_id=f"{worker}-{number}", **options)
            if status["state"] == "SUCCESS":
                assert status["approval"]["rule"] == "all"
                assert not status["deduplicated"]
                break
            assert status.get("error_code") in READ_AGAIN, status
            refusals += 1
    return refusals


async def race(system, increment, shares_name):
    async with contextlib.AsyncExitStack() as stack:
        other = system if shares_name else await stack.enter_async_context(colleague_of(system, "other"))
        workers = (count_up(each, name, increment, shares_name) for each, name in ((system, "a"), (other, "b")))
        assert sum(await asyncio.gather(*workers)) > 0


@under_one_name
async def test_a_row(desk, lite, shares_name):
    async with rows(desk, lite) as system:
        await race(system, lambda read: f"stock = {int(read['rows'][0][2]) + 1}", shares_name)
        assert system.value(1, "stock") == 10 + 2 * UPDATES


@pytest.mark.services
@under_one_name
async def test_a_file(desk, tmp_path, shares_name):
    async with files(desk, tmp_path / "notes") as system:
        system.edit(1, "count: 0\n")
        await race(system, lambda read: f"count: {int(read['text'].split()[1]) + 1}\n", shares_name)
        assert system.path(1).read_text() == f"count: {2 * UPDATES}\n"


@under_one_name
async def test_a_paired_object(desk, tmp_path, shares_name):
    async with issues(desk, tmp_path / "tracker") as system:
        system.edit(1, {"body": "0"})
        await race(system, lambda read: {"body": str(int(json.loads(read["text"])["issue"]["body"]) + 1)}, shares_name)
        assert system.store.issue(1)["body"] == str(2 * UPDATES)


async def test_based_on_lets_only_its_reads_count(desk, lite):
    async with rows(desk, lite) as system:
        first = (await system.read(1))["command_id"]
        assert (await system.write(1, "stock = 11", based_on=first))["state"] == "SUCCESS"
        second = (await system.read(1))["command_id"]
        refused = await system.write(1, "stock = 20", based_on=[first])
        assert refused["error_code"] == "changed_since_read"
        await system.read(1)
        assert (await system.write(1, "stock = 20", based_on=[first]))["command_id"] == refused["command_id"]
        deletion = await system.write(1, "DELETE FROM product WHERE id = 1", based_on=[first])
        assert deletion["error_code"] == "changed_since_read"

        done = await system.write(1, "stock = 20", based_on=json.dumps([second]))
        assert done["approval"]["rule"] == "all"
        third = (await system.read(1))["command_id"]
        assert (await system.write(1, "stock = 20", based_on=[third]))["command_id"] == done["command_id"]


async def test_based_on_needs_an_own_recent_read_of_all_that_is_replaced(desk, lite):
    async with rows(desk, lite) as system, colleague_of(system, "other") as other:
        system.edit(5, f"note = '{'x' * 10_050}'")
        old = (await system.read(1))["command_id"]
        with contextlib.closing(sqlite3.connect(desk.home / "remit.db", timeout=30)) as journal, journal:
            journal.execute("UPDATE reads SET created_at_ms = created_at_ms - ?", [CONTENT_KEPT_MS + 1])
        unusable = {
            1: old,
            2: (await other.read(2))["command_id"],
            3: "cmd_unknown",
            4: (await system.read(4, "SELECT id, stock FROM product"))["command_id"],
            5: (await system.read(5))["command_id"],
        }
        for number, read in unusable.items():
            refused = await system.write(number, "stock = 7, note = 'mine'", based_on=[read])
            assert refused["error_code"] == "based_on_unusable", number
            assert (read if number < 4 else f"note of product {number}") in message(refused)
        for invalid in (7, [7], ["7"], {"id": old}, [old] * 101):
            assert (await system.write(1, "stock = 7", based_on=invalid))["field"] == "based_on"
    assert lite.sql("SELECT DISTINCT stock FROM product") == [(10,)]


async def test_a_write_with_based_on_does_not_follow_one_under_the_same_name(desk, tmp_path):
    async with issues(desk, tmp_path / "tracker") as system:
        assert (await desk.asks("rule", "revoke", "all")).code == 0
        reads = [(await system.read(1))["command_id"]]
        first, second = [await system.write(1, {"body": body}, based_on=reads) for body in ("First", "Second")]
        assert (await system.agent.approve(first))["state"] == "SUCCESS"
        assert (await system.agent.approve(second))["error_code"] == "current_value_changed"
        assert system.store.issue(1)["body"] == "First"

        assert "based_on" in system.agent.tools["propose_bugs_update_issue"].input_schema["properties"]
        assert (await system.write(1, {"body": "Hi"}, "add_comment", based_on=reads))["field"] == "based_on"


async def test_a_write_that_became_stale_while_it_waited_is_refused(desk, lite):
    async with rows(desk, lite) as system, colleague_of(system, "other") as other:
        assert (await desk.asks("rule", "revoke", "all")).code == 0
        await system.read(1)
        waiting = await system.write(1, "stock = 7")
        assert (await other.agent.approve(await other.write(1, "stock = stock - 2")))["state"] == "SUCCESS"
        refused = await system.agent.approve(waiting)
        assert (refused["error_code"], refused["next_action"]) == ("changed_since_read", "fix_input")
        assert "stock of product 1" in message(refused)
        assert system.value(1, "stock") == 8
        await system.read(1)
        assert (await system.agent.approve(await system.write(1, "stock = 7")))["state"] == "SUCCESS"
