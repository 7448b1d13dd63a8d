"""Sends the call that the guide to large changes prints."""

import asyncio
import json
import re

import pytest

from tests.adapters.database.writing import numbers
from tests.repo.tree import text
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for

pytestmark = pytest.mark.slow


async def test_the_documented_call_deletes_its_rows_in_batches(lite, tmp_path):
    printed = json.loads(re.search(r"```json\n(.*?)```", text("docs/guides/large-changes.md"), re.DOTALL)[1])
    lite.sql(f"""
    CREATE TABLE log (id integer PRIMARY KEY, level text NOT NULL);
    {numbers(40_000)} INSERT INTO log SELECT i, CASE WHEN i % 4 = 0 THEN 'info' ELSE 'debug' END FROM n;
    """)
    async with connected(await asyncio.to_thread(home_for, lite, tmp_path)) as agent:
        waiting = await agent.settled(await agent.send(f"propose_{TOOL}", printed))
        assert "not atomic" in await agent.page(waiting)
        done = await agent.ended(await agent.approve(waiting))
    assert done["state"] == "SUCCESS"
    assert lite.sql("SELECT level, count(*) FROM log GROUP BY level") == [("info", 10_000)]
