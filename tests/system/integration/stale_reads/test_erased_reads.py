"""After an hour only the digests of a read are left, and they go on guarding writes."""

import contextlib
import json

import pytest

from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from execution.store.reads.agent_reads import KeptRead
from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.ports import worker_systems
from server.intents.sharing import KEY_FILE
from tests.support.stale_reads import PRODUCTS, TEXT, files, issues, journal, let_pass, rows, sessions_of

pytestmark = pytest.mark.slow

STALE = "changed_since_read"
READ = ("read",)


async def outcomes_after_an_hour(system, earlier_steps, *write):
    """Each entry has the steps before the hour, for an object of its own."""
    for number, steps in enumerate(earlier_steps.values(), start=1):
        await system.play(number, steps)
    await let_pass(system.agent.desk, 1.1)
    found = {}
    for number, name in enumerate(earlier_steps, start=1):
        status = await system.write(number, *write)
        found[name] = status.get("error_code") or status["state"]
    return found


def expected(harmless, stale):
    return dict.fromkeys(harmless, "SUCCESS") | dict.fromkeys(stale, STALE)


async def test_rows(desk, any_db):
    sold = ("edit", "stock = 8")
    computed = ("read", "SELECT id AS product, stock * 3 AS thirds, note FROM product WHERE id = {n}")
    listed = ("read", "SELECT * FROM supply WHERE product_id IN ({n}, 39)")
    harmless = {
        "unchanged": [READ],
        "another column": [READ, computed, ("edit", "note = 'new'")],
        "only computed": [computed, listed, ("edit", "note = 'new'")],
        "read again": [READ, sold, READ],
        "own write": [READ, ("write", "stock = 9")],
    }
    stale = {"edited": [READ, sold], "edited after an own write": [READ, ("write", "stock = 9"), sold]}
    stale |= {"computed": [computed, sold], "view": [listed, sold]}
    schema = f"{PRODUCTS} CREATE VIEW supply AS SELECT id AS product_id, stock + 100 AS planned FROM product"
    async with rows(desk, any_db, schema=schema) as system:
        assert await outcomes_after_an_hour(system, stale | harmless, "stock = 7") == expected(harmless, stale)
        assert system.value(1, "stock") == 8
        assert (await system.play(1, [READ, ("write", "stock = 7")]))["state"] == "SUCCESS"


@pytest.mark.services
async def test_files(desk, tmp_path):
    edit = ("edit", f"{TEXT}four\n")
    several = ("read", "read_multiple_files")
    harmless = {
        "unchanged": [READ],
        "JSON": [("edit", '{\n "n": 1\n}\n'), READ],
        "among several": [several],
        "only listed": [],
    }
    stale = {
        "edited": [READ, edit],
        "the same number": [("edit", "n = 10\n"), READ, ("edit", "n = 11\n")],
        "edited among several": [several, edit],
        "created after a read": [("edit", None), READ, edit],
        "created after a listing": [("edit", None), ("read", "list_directory"), edit],
    }
    async with files(desk, tmp_path / "notes") as system:
        assert await outcomes_after_an_hour(system, stale | harmless, "n = 11\n") == expected(harmless, stale)


async def test_paired_objects(desk, tmp_path):
    harmless = {"unchanged": [READ], "another field": [READ, ("edit", {"state": "closed"})]}
    stale = {"text": [READ, ("edit", {"body": "Theirs"})], "reference": [READ, ("edit", {"labels": ["urgent"]})]}
    async with issues(desk, tmp_path / "tracker") as system:
        found = await outcomes_after_an_hour(system, stale | harmless, {"body": "Mine", "labels": ["docs"]})
        assert found == expected(harmless, stale)


async def test_a_read_guards_for_twelve_hours_or_for_seven_days_in_its_session(desk, lite):
    async with rows(desk, lite) as system, sessions_of(system, 2) as (chat, other):
        for number, reader in enumerate((system, chat, chat, chat), start=1):
            await reader.play(number, [READ, ("edit", "stock = 8")])
        await let_pass(desk, 11.9)
        assert (await system.write(1, "stock = 7"))["error_code"] == STALE
        assert (await other.write(2, "stock = 7"))["error_code"] == STALE
        await let_pass(desk, 0.2)
        assert (await system.write(1, "stock = 6"))["state"] == "SUCCESS"
        assert (await other.write(2, "stock = 6"))["state"] == "SUCCESS"
        await let_pass(desk, 6 * 24)
        assert (await chat.write(3, "stock = 7"))["error_code"] == STALE
        assert journal(desk, "SELECT count(digests) FROM reads") == [(3,)]
        await let_pass(desk, 12)
        assert (await chat.write(4, "stock = 7"))["state"] == "SUCCESS"
        assert journal(desk, "SELECT count(digests) FROM reads") == [(0,)]


async def test_digests_need_the_workers_key_and_an_erasure_removes_them(desk, lite):
    async with rows(desk, lite) as system:
        first = await system.read(1)
        await system.read(2, "SELECT * FROM product WHERE id = {n} AND note <> 'private-word'")
        await let_pass(desk, 1.1)
        stored = json.dumps(journal(desk, "SELECT * FROM reads"))
        assert not [each for each in ("private-word", "sku-1", "product") if each in stored]

        (desk.home / KEY_FILE).unlink()
        assert "since the agent read it" in (await system.write(1, "stock = 7"))["approval"]["why_manual"]

        for text, left in ((first["command_id"], 1), ("private-word", 0)):
            assert (await desk.asks("reads", "--search", text, "--erase", "--yes")).code == 0
            assert journal(desk, "SELECT count(digests) FROM reads") == [(left,)]


async def test_a_worker_forgets_the_digests_that_another_process_has_erased(desk, lite):
    async with rows(desk, lite) as system:
        erased, kept = [(await system.read(number))["command_id"] for number in (1, 2)]
        await let_pass(desk, 1.1)
    stored = journal(desk, "SELECT command_id, digests FROM reads WHERE digests IS NOT NULL")
    reads = [KeptRead(command_id, "sql", None, None, 0, "shop", "", "", packed) for command_id, packed in stored]
    async with open_installation(load_config(desk.home)) as at, contextlib.aclosing(worker_systems(at)) as outside:
        env = at.worker(outside.ports, MemoryBus()).env

        def opened():
            return {read.command_id: env.opened_digests.of(read, outside.ports.cipher) for read in reads}

        before = opened()
        assert (await desk.asks("reads", "--search", erased, "--erase", "--yes")).code == 0
        runner = ReadRunner(env, outside.ports)
        while await runner.purge():
            pass
        assert {name: each is before[name] for name, each in opened().items()} == {erased: False, kept: True}
