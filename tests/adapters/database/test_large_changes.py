"""A change that cannot be previewed in time is refused, with advice on splitting it."""

from itertools import count
from types import SimpleNamespace

from adapters._database.preview import time_limit
from tests.adapters.database.writing import Writer, numbers

SCHEMA = f"""
CREATE TABLE big (id integer PRIMARY KEY, domain text);
CREATE TABLE seed (i integer PRIMARY KEY);
{numbers(150)} INSERT INTO seed SELECT i FROM n;
INSERT INTO big SELECT a.i * 1000 + b.i, NULL FROM seed a, seed b;
"""
BACKFILL = ("UPDATE big SET domain = 'x' WHERE domain IS NULL", 22_500)


async def test_rows_that_arrive_too_slowly_are_given_up_early_with_a_batch_size(any_db, monkeypatch):
    writer = Writer(any_db, SCHEMA)
    seconds = count(step=2)
    monkeypatch.setattr(time_limit, "get_running_loop", lambda: SimpleNamespace(time=lambda: next(seconds)))
    error = await writer.refused(writer.propose(BACKFILL))
    assert error.code == "too_large_to_preview"
    assert all(part in error.message for part in ("too large", "22,500 rows", "primary key", "about 1,000 rows"))
    await writer.run("UPDATE big SET domain = 'y' WHERE id = 1001")
    assert any_db.sql("SELECT count(*) FROM big WHERE domain IS NOT NULL")[0][0] == 1


async def test_a_search_that_takes_too_long_is_stopped(any_db):
    writer = Writer(any_db, SCHEMA, write_timeout_s=0.5)
    endless = "SELECT max(a.id % b.id % c.i) FROM big a, big b, seed c"
    error = await writer.refused(writer.propose(f"DELETE FROM seed WHERE i = ({endless})"))
    assert (error.code, "indexed columns" in error.message) == ("too_large_to_preview", True)
