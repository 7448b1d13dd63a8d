"""Coroutines that share round trips behave as they would in a loop."""

import asyncio

import pytest

from adapters.database.connection.rounds import ask, ask_all, together
from execution.intents.model import Rejected

pytestmark = pytest.mark.services


async def count_up(session, steps):
    value = 0
    for _ in range(steps):
        await asyncio.sleep(0)
        value = int((await ask(session, f"SELECT {value} + 1")).rows[0][0])
    return value


async def test_nested_work_takes_the_round_trips_of_its_longest_chain(pg):
    async with pg.connect().reading() as session:
        inner = together(session, [count_up(session, 3), count_up(session, 0)])
        assert await together(session, [count_up(session, 2), inner]) == [2, [3, 0]]
        assert session.requests == 3


async def test_the_first_coroutine_decides_the_error_unless_the_transaction_is_aborted(pg):
    async def fail_late():
        await count_up(session, 2)
        raise Rejected("late", "It failed late.")

    async with pg.connect().reading() as session:
        with pytest.raises(Rejected, match="late"):
            await together(session, [fail_late(), ask_all(session, ["SELECT 1 / 0"], is_isolated=True)])
        isolated = ask_all(session, ["SELECT 1"], is_isolated=True)
        with pytest.raises(Rejected, match="invalid_value"):
            await together(session, [fail_late(), ask(session, "SELECT 1 / 0"), isolated])
        with pytest.raises(Rejected):
            await session.commit()


async def test_a_timeout_lets_every_coroutine_clean_up(pg):
    client = pg.connect()
    ended = []

    async def wait(session):
        try:
            await ask_all(session, ["SELECT pg_sleep(60)"], is_isolated=True)
        finally:
            await asyncio.sleep(0)
            ended.append(session)

    async with client.reading() as session:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1):
                await together(session, [wait(session), wait(session)])
    assert len(ended) == 2
    async with client.reading() as session:
        assert await count_up(session, 1) == 1
