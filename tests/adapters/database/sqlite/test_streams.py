"""A long result takes few calls to SQLite's thread, and none of them returns many large rows."""

import aiosqlite

from tests.adapters.database.writing import numbers


async def test_fetches_grow_only_while_their_rows_are_small(lite, monkeypatch):
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    sizes = []
    fetchmany = aiosqlite.Cursor.fetchmany

    async def recording(cursor, size):
        rows = await fetchmany(cursor, size)
        sizes.append(sum(len(blob) for _, blob in rows))
        return rows

    monkeypatch.setattr(aiosqlite.Cursor, "fetchmany", recording)
    query = f"{numbers(21_000)} SELECT i, zeroblob((i > 20000) * 20000) FROM n"
    async with lite.connect().reading() as session, session.stream(query) as rows:
        assert [number async for number, _ in rows] == list(range(1, 21_001))
    assert len(sizes) < 50
    assert max(sizes) < 3_100_000
