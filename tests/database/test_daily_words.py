"""What people and agents are told about a database change, from its preview to its undo."""

from contextlib import asynccontextmanager
from unittest.mock import Mock, patch

import pytest

from tests.connectors import call, connected
from tests.database.wrapping import change, wrapped
from tests.database.writing import SHOP
from tests.integration.wrapped.conftest import WrapDesk

NOTE = change("UPDATE customer SET note = 'new' WHERE id = 1")


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql(SHOP)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    return desk


@asynccontextmanager
async def running(desk):
    """Like `connected`, whose worker sends no heartbeats, but with that worker listed."""
    async with connected(desk) as agent:
        with patch("execution.store.workers.live_workers", return_value=[Mock(started_at_ms=0)]):
            yield agent


async def printed(desk, *words):
    return " ".join((await desk.asks(*words, as_json=False)).stdout.split())


async def test_titles_are_quoted_and_internal_names_stay_in_json(shop):
    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", NOTE | {"title": 'Fix" is done'})
        assert waiting["say_to_user"].startswith('"Fix\' is done" is waiting')
        for verb in ("status", "why"):
            shown = await printed(shop, verb, waiting["command_id"])
            assert ("approval" in shown, "SHOP_" in shown, "sql-" in shown) == (True, False, False)
        assert "SHOP_APPROVAL" in (await shop.asks("status", waiting["command_id"])).stdout
        assert "withdrawal worked" in (await agent.propose_undo(waiting))["note"]
        assert "withdrawn" in await printed(shop, "ls")

        done = await agent.approve(await agent.propose("shop_sql", NOTE))
        assert (await agent.undo(done))["say_to_user"].startswith('"A change" was undone.')
        calls = [call("shop_sql", **change(f"UPDATE customer SET note = 'x' WHERE id = {key}")) for key in (1, 2)]
        assert '" was undone.' in (await agent.undo(await agent.run_plan(*calls)))["say_to_user"]


async def test_the_terminal_says_when_a_summary_is_stale_or_could_not_be_checked(shop, lite):
    async with running(shop) as agent:
        command_id = (await agent.propose("shop_sql", NOTE))["command_id"]
        for words in (("approve", command_id, "--show"), ("preview", "show", command_id)):
            lite.sql("UPDATE customer SET note = NULL")
            shown = await printed(shop, *words)
            assert ("1 row edited" in shown, "out of date" in shown, "could not check" in shown) == (True, False, False)
            lite.sql("UPDATE customer SET note = 'theirs'")
            assert "out of date" in await printed(shop, *words)
    assert "could not check" in await printed(shop, "approve", command_id, "--show")
