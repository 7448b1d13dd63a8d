"""A time means what it means in the database's own client, and every instant survives a write and its undo."""

import pytest

from adapters.database.mysql.session import PINNED
from tests.adapters.database.batches.running import propose
from tests.adapters.database.own_client import tried
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import Writer, arguments
from tests.adapters.database.zones import HOUR, in_utc, on_all_zones, on_mysql_zones
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.support.database.reads import query
from tests.support.database.schemas import ROWS, filled, instants

pytestmark = pytest.mark.services


@on_all_zones
async def test_reads_and_conditions_use_the_offset_of_each_season(zoned):
    writer = filled(zoned)
    found = await query(writer.client, "SELECT substr(CONCAT(at), 1, 19) FROM t ORDER BY id")
    assert found["rows"] == [[zoned.zone.local(each)] for each in zoned.zone.instants]
    for month, row in (("01", 5), ("07", 7)):
        deleted = await writer.run(f"DELETE FROM t WHERE id IN ({row}, {row + 1}) AND at < '2025-{month}-01 00:00:00'")
        assert [each.name for each in deleted.changes] == [f"t {row}"]


@on_all_zones
@pytest.mark.parametrize("key", ["PRIMARY KEY (id)", "PRIMARY KEY (at)"])
async def test_both_instants_of_the_repeated_hour_are_told_apart_and_restored(zoned, key):
    writer = filled(zoned, key)
    before = instants(zoned)
    for statements in (
        ["DELETE FROM t WHERE id = 1"],
        ["DELETE FROM t WHERE id = 2"],
        [("DELETE FROM t", 8)],
        ["UPDATE t SET at = DEFAULT WHERE id = 2"],
        [("UPDATE t SET other = at, n = id WHERE id < 3", 2)],
        ["UPDATE t SET n = 1 WHERE id = 5", ("UPDATE t SET other = at WHERE id < 3", 2)],
        ["UPDATE t SET n = 1 WHERE id = 5", "DELETE FROM t WHERE id = 2"],
    ):
        texts = [each if isinstance(each, str) else each[0] for each in statements]
        # In a local zone, MySQL's own copy of a column can be either instant.
        expected = tried(zoned, [in_utc(zoned, text) for text in texts], ROWS)
        done = await writer.run(*statements)
        assert instants(zoned) == expected, statements
        await done.undo()
        assert instants(zoned) == before, statements


@on_mysql_zones
async def test_batches_keep_an_instant_that_was_computed_when_the_rows_were_chosen(zoned):
    writer = filled(zoned)
    before = [row[1] for row in instants(zoned)]
    await (await propose(writer, "UPDATE t JOIN t AS later ON later.id = t.id + 1 SET t.at = later.at", 7)).apply()
    assert [row[1] for row in instants(zoned)] == [*before[1:], before[-1]]


@on_mysql_zones
async def test_a_time_that_the_clocks_skip_is_refused(zoned):
    writer = filled(zoned)
    error = await writer.refused(writer.propose(f"UPDATE t SET at = '{zoned.zone.skipped}' WHERE id = 1"))
    assert (error.code, "time zone skips" in error.message) == ("invalid_value", True)


@on_mysql_zones
async def test_now_is_the_true_instant_in_the_repeated_hour_and_triggers_see_local_times(zoned, monkeypatch):
    now = zoned.zone.back + HOUR / 2
    writer = Writer(
        zoned,
        """CREATE TABLE t (id int PRIMARY KEY, at timestamp NULL, wall datetime, made datetime DEFAULT NOW());
        CREATE TRIGGER copy BEFORE INSERT ON t FOR EACH ROW SET NEW.wall = NEW.at""",
    )
    monkeypatch.setitem(PINNED, "timestamp", str(now.timestamp()))
    await writer.run("INSERT INTO t (id, at) VALUES (1, NOW())", "INSERT INTO t (id, at) VALUES (2, '2025-07-01')")
    local = zoned.zone.local(now)
    stored = zoned.sql("SELECT UNIX_TIMESTAMP(at), CONCAT(wall), CONCAT(made) FROM t ORDER BY id")
    assert (stored[0], stored[1][1:]) == ((now.timestamp(), local, local), ("2025-07-01 00:00:00", local))


@pytest.mark.parametrize("level", ["DATABASE {0.name}", "ROLE {0.owner}", "ROLE {0.owner} IN DATABASE {0.name}"])
async def test_postgresql_uses_the_zone_and_the_order_of_dates_that_the_owner_has(pg, level, tmp_path):
    alter = f"ALTER {level.format(pg)} SET"
    pg.sql(f"{alter} timezone = 'Europe/Berlin'; {alter} DateStyle = 'German'")
    pg.sql(
        """CREATE TABLE t (id int PRIMARY KEY, at timestamptz);
        INSERT INTO t VALUES (1, '2025-06-30 23:30'), (2, '2025-07-01 00:30')"""
    )
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, pg)
    async with connected(desk) as agent:
        found = await agent.read("shop_sql", sql="SELECT at FROM t WHERE at < '01.07.2025'")
        assert found["untrusted"]["rows"] == [["2025-06-30 23:30:00+02"]]
        await agent.run("shop_sql", arguments("DELETE FROM t WHERE at < '01.07.2025'"))
    assert pg.sql("SELECT id FROM t") == [(2,)]
