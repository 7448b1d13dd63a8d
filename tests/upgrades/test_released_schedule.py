"""A change that was approved for later under a release runs at that time after an upgrade, on its first approval."""

import asyncio

import pytest

from execution.text.timestamps import format_timestamp
from server.machine import SystemClock
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.releases import RELEASED
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import COMMAND_MAX_S, answer
from tests.system.integration.world import eventually
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.xdist_group(__name__)
DELAY_MS = 8 * 3_600_000


async def schedule(old, sql):
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            command_id = answer(await agent.call("propose_shop_sql", arguments=arguments(sql)))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
        shown = old.remit("approve", command_id, "--show").document
        signed = ("--hash", shown["content_hash"], "--operator-key", str(old.operator_key))
        run_at = format_timestamp(SystemClock().now_ms() + DELAY_MS)
        assert old.remit("approve", command_id, *signed, "--at", run_at).code == 0

        def is_scheduled():
            return old.remit("status", command_id).document["state"] == "SCHEDULED"

        await asyncio.to_thread(wait_until, is_scheduled, timeout_s=COMMAND_MAX_S)
    return command_id


@pytest.mark.parametrize("release", ["5bc3106b"], indirect=True)
async def test_a_scheduled_change_runs_once_at_its_time_and_is_undone(release, lite, tmp_path, monkeypatch):
    lite.sql("CREATE TABLE fee (id integer PRIMARY KEY, amount integer); INSERT INTO fee VALUES (1, 7), (2, 7)")
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    command_id = await schedule(old, "UPDATE fee SET amount = amount + 1 WHERE id = 1")

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        other = await served.run("shop_sql", arguments("UPDATE fee SET amount = 9 WHERE id = 2"))
        assert other["state"] == "SUCCESS"
    assert lite.sql("SELECT amount FROM fee ORDER BY id") == [(7,), (9,)]

    now_ms = SystemClock.now_ms
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + DELAY_MS)
    async with desk.serving() as served:

        async def has_run():
            return (await served.installation.status.view(command_id)).state == "SUCCESS"

        await eventually(has_run, "the scheduled change")
        assert lite.sql("SELECT amount FROM fee ORDER BY id") == [(8,), (9,)]
        undone = await ConnectorAgent(desk, served.send, served.tools).undo({"command_id": command_id})
        assert undone["state"] == "SUCCESS"
    assert lite.sql("SELECT amount FROM fee ORDER BY id") == [(7,), (9,)]
    assert (await desk.asks("verify")).code == 0
