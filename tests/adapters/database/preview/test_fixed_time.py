"""The current time in a condition means the moment of the preview."""

import re
from dataclasses import replace
from datetime import datetime

import pytest

from adapters.database.preview.forecast import forecast
from adapters.database.rows.changes import Overlay
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected

LOG = """
CREATE TABLE log (id integer PRIMARY KEY, made timestamp(6) NULL, note varchar(40), updated_at timestamp(6) NULL);
CREATE TABLE archive (id integer PRIMARY KEY);
INSERT INTO log (id, made, note) VALUES (1, '2020-01-01 00:00:00', 'today'), (2, '2020-09-01 00:00:00', 'now');
"""
BETWEEN_THE_ROWS = "2020-06-01T12:30:15.987654+00:00"
FIXED = "the current time is fixed at"
SHARED = [
    "made < CURRENT_TIMESTAMP",
    "made<current_date",
    "id IN (SELECT id FROM log GROUP BY id HAVING max(made) < CURRENT_TIMESTAMP)",
    "CASE WHEN id > 0 THEN CURRENT_TIMESTAMP END > made",
]
POSTGRESQL = [
    "made < now() - interval '30 days'",
    "made < pg_catalog.now()::date",
    "made < clock_timestamp() OR made < statement_timestamp() OR made < transaction_timestamp()",
    "made < LOCALTIMESTAMP(0) OR made < CURRENT_TIMESTAMP(3) AT TIME ZONE 'utc'",
    "age(made) > interval '1 month' OR age(made::date) > '1 month' OR age(made::timestamptz) > '1 month'",
    "date(made) < 'today' AND lower(note) IN ('today', 'now')",
    "age(now(), made) > interval '1 month'",
    "made < 'now' OR 'yesterday' > log.made OR made::date < 'tomorrow'",
    "made < 'now'::timestamptz OR made < date 'today' OR made < CAST('today 10:00' AS timestamp)",
    "made BETWEEN '2019-01-01' AND 'today' AND note = 'today'",
    "id = 1 AND LOCALTIME = '12:30:15.987654' AND CURRENT_TIME(0) = '12:30:16+00'",
]
MYSQL = [
    "made < NOW() - INTERVAL 30 DAY",
    "made < DATE_SUB(NOW(6), INTERVAL 1 MONTH) OR made < SYSDATE() OR made < LOCALTIME",
    "made < UTC_TIMESTAMP OR made < UTC_TIMESTAMP(3) OR made < UTC_DATE()",
    "DATEDIFF(CURDATE(), made) > 30",
    "UNIX_TIMESTAMP(made) < UNIX_TIMESTAMP() - 86400",
    "id = 1 AND CURTIME() = '12:30:15' AND MICROSECOND(NOW(2)) = 980000 AND CURDATE() + 0 = 20200601",
]
SQLITE = [
    "made < datetime('now', '-30 days')",
    "made < datetime() OR made < date('NOW', 'localtime')",
    "unixepoch(made) < unixepoch() - 86400",
    "strftime('%s', made) < strftime('%s') OR strftime('%s', made) < strftime('%s', 'now')",
    "julianday(coalesce(updated_at, 'now')) - julianday(made) > 30",
    "note NOT IN ('now') AND CURRENT_TIME = '12:30:15'",
]


def now(db):
    return "strftime('%Y-%m-%d %H:%M:%f', 'now')" if db.is_sqlite else "CURRENT_TIMESTAMP(6)"


def ids(db, table="log"):
    return [row[0] for row in db.sql(f"SELECT id FROM {table} ORDER BY id")]


@on_all_databases
async def test_each_way_to_read_the_clock_gives_the_moment(db):
    writer = Writer(db, LOG)
    for condition in SHARED + (SQLITE if db.is_sqlite else MYSQL if db.is_mysql else POSTGRESQL):
        sql = f"UPDATE log SET updated_at = CURRENT_TIMESTAMP WHERE {condition}"
        proposed = await writer.propose(sql, planned={"moment": BETWEEN_THE_ROWS})
        assert f"{FIXED} 2020-06-01 12:30:15 UTC" in " ".join(proposed.preview.changes.notes), condition
        await proposed.apply()
        assert db.sql("SELECT id FROM log WHERE updated_at > '2024-01-01'") == [(1,)], condition
        db.sql("UPDATE log SET updated_at = NULL")


@on_all_databases
async def test_conditions_outside_the_where_clause(db):
    writer = Writer(db, LOG)
    proposed = await writer.propose(
        "INSERT INTO archive SELECT a.id FROM log a JOIN log b ON a.id = b.id AND b.made < CURRENT_TIMESTAMP",
        ("UPDATE log SET note = CASE WHEN made < CURRENT_DATE THEN 'old' ELSE 'new' END", 2),
        "DELETE log FROM log JOIN (SELECT NOW() AS t) c ON made < c.t"
        if db.is_mysql
        else "WITH c AS (SELECT CURRENT_TIMESTAMP AS t) DELETE FROM log WHERE made < (SELECT t FROM c)",
        planned={"moment": BETWEEN_THE_ROWS},
    )
    await proposed.apply()
    assert (ids(db, "archive"), db.sql("SELECT id, note FROM log")) == ([1], [(2, "new")])


@on_all_databases
async def test_a_row_that_passes_the_cutoff_stops_neither_a_call_nor_a_plan(db, tmp_path):
    db.sql(LOG)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, db)
    old = f"FROM log WHERE made < {now(db)}"
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", change(f"DELETE {old}", 2))
        db.sql(f"INSERT INTO log (id, made) VALUES (3, {now(db)})")
        assert FIXED in await agent.page(waiting)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
        assert ids(db) == [3]
        statements = (f"INSERT INTO archive SELECT id {old}", f"DELETE {old}")
        waiting = await agent.plan(*(call("shop_sql", **change(sql)) for sql in statements))
        db.sql(f"INSERT INTO log (id, made) VALUES (4, {now(db)})")
        assert FIXED in await agent.page(waiting)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert (ids(db), ids(db, "archive")) == ([4], [3])


@on_all_databases
async def test_a_wrong_count_gets_a_value_that_holds_the_count(db):
    writer = Writer(db, LOG)
    sql = f"DELETE FROM log WHERE made < {now(db)}"
    error = await writer.refused(writer.propose(sql))
    fixed, moving = re.search("write (.*) in place of (.*) in the conditions", error.message).groups()
    db.sql(f"INSERT INTO log (id, made) VALUES (3, {now(db)})")
    await writer.run((sql.replace(moving, fixed), 2))
    assert ids(db) == [3]


@pytest.mark.services
@pytest.mark.parametrize(
    "zoned", [("pg", "Europe/Berlin"), ("mysql", "-03:30"), ("mariadb", "+05:45")], indirect=True, ids=str
)
async def test_the_moment_is_in_the_databases_time_zone(zoned):
    writer = Writer(zoned, LOG)
    await writer.run("UPDATE log SET made = LOCALTIMESTAMP(6) WHERE id = 1")
    recent = "made BETWEEN LOCALTIMESTAMP - INTERVAL '20' MINUTE AND LOCALTIMESTAMP(6)"
    done = await writer.run(f"DELETE FROM log WHERE {recent}")
    assert datetime.fromisoformat(done.preview.memo["moment"]).utcoffset()
    assert ids(zoned) == [2]


@pytest.mark.services
@pytest.mark.parametrize("time", ["timeofday()::timestamptz", "(SELECT c.now FROM (SELECT now()) c)"])
async def test_a_time_that_cannot_be_fixed_is_refused_with_the_value(pg, time):
    writer = Writer(pg, LOG)
    pending = writer.propose(f"DELETE FROM log WHERE made < {time}", planned={"moment": BETWEEN_THE_ROWS})
    assert "'2020-06-01 12:30:15+00:00'" in (await writer.refused(pending)).message


@on_all_databases
async def test_a_statement_still_finds_the_time_that_an_earlier_one_stores(db):
    done = await Writer(db, LOG).run(
        f"UPDATE log SET updated_at = {now(db)} WHERE id = 1",
        f"INSERT INTO archive SELECT id FROM log WHERE updated_at <= {now(db)}",
    )
    assert FIXED not in " ".join(done.preview.changes.notes)
    assert ids(db, "archive") == [1]


async def test_an_approval_without_a_memo_still_holds(db):
    writer = Writer(db, LOG)
    proposed = await writer.propose(("UPDATE log SET note = CASE WHEN made < CURRENT_DATE THEN 'old' END", 2))
    released = await forecast(writer.client, proposed.call.args.statements, Overlay())
    assert released.state != proposed.preview.state
    proposed.preview = await proposed.operation.preview(replace(proposed.call, memo={}, planned={}))
    assert proposed.preview.state == released.state
    await proposed.apply()
    assert db.sql("SELECT note FROM log") == [("old",), ("old",)]
