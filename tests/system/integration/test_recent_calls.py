"""An approver sees what became of the earlier calls of a tool."""

import pytest

from tests.support.connectors import connected
from tests.support.database.tickets import CLEAN_UP, CREDIT
from tests.support.database.tickets import shop as shop

pytestmark = pytest.mark.slow


async def test_the_terminal_lists_a_rejected_call_as_rejected(shop):
    async with connected(shop) as agent:
        earlier = await agent.propose("shop_sql", CLEAN_UP)
        await shop.run("reject", earlier["command_id"])
        await agent.ended(earlier)
        waiting = await agent.propose("shop_sql", CREDIT)
        assert "ago, rejected" in await shop.run("approve", waiting["command_id"], "--show", "--full", as_json=False)
