"""What a transaction costs in round trips, and what happens to connections that die in the pool."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from adapters.database.mysql.scripts import scripts_for
from adapters.database.reads.query import Query, run_query
from execution.intents.model import Rejected
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.distance import relayed
from tests.adapters.database.writing import Writer, dump, numbers

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, note text)"


def insert(key):
    return f"INSERT INTO t VALUES ({key}, 'a')"


@pytest.mark.parametrize("is_pooled", [False, True])
async def test_each_request_to_postgresql_is_one_round_trip(pg, patient_connections, is_pooled):
    pg.sql(TABLE)
    with pg.pooled() if is_pooled else nullcontext(pg.url) as direct, relayed(direct) as (relay, url):
        client = pg.connect(url=url)
        async with client.writing() as session:
            await session.finish([insert(1)])
        before = relay.turns
        async with client.writing() as session:
            await session.defer(insert(1))
            async with session.stream_all(["SELECT id FROM t", insert(2), ("SELECT $1::int", [7])]) as rows:
                assert [row async for row in rows] == [(0, ("1",)), (2, ("7",))]
            assert [each.count for each in await session.run_all([insert(3), "SELECT * FROM t"])] == [1, 3]
            await session.commit(insert(4))
        assert relay.turns - before == 3
    assert pg.sql("SELECT count(*) FROM t") == [(4,)]


@on_all_databases
async def test_nothing_runs_or_commits_after_a_failed_statement(db):
    db.sql(TABLE)
    client = db.connect()
    async with client.writing() as session:
        results, error = await session.run_until_error([insert(1), insert(1), "COMMIT"])
        assert (len(results), error.code) == (1, "constraint_violated")
    async with client.writing() as session:
        await session.run(insert(1))
        with pytest.raises(Rejected):
            await session.commit(insert(2), insert(2))
    assert db.sql("SELECT id FROM t") == []


async def test_nothing_runs_outside_the_transaction(pg):
    pg.sql(TABLE)
    async with pg.connect().writing() as session:
        await session.finish(["SELECT 1"])
        with pytest.raises(Rejected):
            await session.run(insert(1))
    assert pg.sql("SELECT id FROM t") == []


async def test_large_requests_and_abandoned_streams_leave_the_connection_usable(pg):
    client = pg.connect()
    async with client.reading() as session, session.stream("SELECT generate_series(1, 1e12)") as rows:
        assert await anext(rows) == ("1",)
    async with client.reading() as session:
        results = await session.run_all([("SELECT $1::text", ["x" * 1_000_000])] * 8)
    assert [len(each.rows[0][0]) for each in results] == [1_000_000] * 8


@on_servers
async def test_only_one_of_the_dead_connections_is_tried(db):
    db.sql(TABLE)
    with relayed(db.url) as (relay, url):
        client = db.connect(url=url)
        async with client.reading(), client.reading(), client.writing():
            pass
        relay.silence()
        async with client.reading() as first, client.reading() as second:
            assert (await first.run("SELECT 1")).rows == [("1",)]
        async with client.reading() as first, client.reading() as second, client.writing() as writer:
            assert (await first.run("SELECT 1")).rows == (await second.run("SELECT 1")).rows
            assert not writer.connection.is_reused
            await writer.commit(insert(1))
    assert db.sql("SELECT id FROM t") == [(1,)]


@pytest.mark.parametrize("is_pooled", [False, True])
async def test_a_read_of_postgresql_takes_three_round_trips(pg, sent, is_pooled):
    pg.sql(f"{TABLE}; CREATE VIEW v AS TABLE t; INSERT INTO t SELECT generate_series(1, 2000), 'a=b'")
    with pg.pooled() if is_pooled else nullcontext(pg.url) as url:
        client = pg.connect(url=url, mask_credentials=True)
        for sql in ("SELECT * FROM t", "SELECT id, id, id, upper(note) FROM v", "EXPLAIN SELECT id FROM t"):
            call = SimpleNamespace(client=client, args=Query(sql=sql))
            first = await run_query(call)
            sent.clear()
            assert await run_query(call) == first
            assert 0 < len(sent) <= 3, sql


async def test_round_trips_to_mysql_do_not_grow_with_the_rows(my, patient_connections):
    my.sql(
        """CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int UNIQUE, note text, at timestamp NULL,
          parent int, FOREIGN KEY (parent) REFERENCES t (id));
        CREATE TABLE u (id char(36) PRIMARY KEY DEFAULT (UUID()), n int)"""
    )

    async def round_trips(rows):
        values = ", ".join(f"({n}, 'a;b', '2024-05-06 07:08:09')" for n in range(rows))
        statements = [
            f"INSERT INTO t (n, note, at) VALUES {values}",
            "UPDATE t SET n = n + 1 ORDER BY n DESC",
            "DELETE FROM t",
            f"INSERT INTO u (n) {numbers(rows)} SELECT i FROM n",
        ]
        before = relay.turns
        written = [await writer.run((sql, rows)) for sql in statements]
        assert my.read("SELECT count(*) FROM u") == [(rows,)]
        for each in reversed(written):
            await each.undo()
        assert dump(my) == {"t": [], "u": []}
        return relay.turns - before

    with relayed(my.url, 0) as (relay, url):
        writer = Writer(my, url=url)
        await writer.propose("INSERT INTO u (n) VALUES (1)")
        few = await round_trips(3)
        many = await round_trips(1000)
        assert many <= few + 2  # nothing waits for the last resets


@pytest.mark.parametrize(
    "sql", ["SELECT 1; DO 2", "SELECT 1;", "SELECT 'a", "SELECT 'a\\'", "DO 1 /*", "DO 1 -- ", " "]
)
def test_mysql_gets_a_doubtful_text_in_a_request_of_its_own(sql):
    scripts = list(scripts_for(["DO 1", ("DO $1", [";"]), sql, "DO 2"], bytes_max=1000))
    assert [each.texts for each in scripts] == [["DO 1", "DO ';'"], [sql], ["DO 2"]]
    assert scripts[1].may_hold_several == (";" in sql)


async def test_a_reused_mysql_connection_keeps_nothing(my, patient_connections):
    my.sql(TABLE)
    client = my.connect()
    async with client.writing() as session:
        await session.run_all([insert(1), "DO @kept := 1, GET_LOCK(DATABASE(), 0), LAST_INSERT_ID(7)"])
        thread = str(session.driver.thread_id())
    async with client.writing() as session:
        state = "CONNECTION_ID(), @kept, IS_FREE_LOCK(DATABASE()), LAST_INSERT_ID(), count(*), 'é🙂'"
        assert (await session.run(f"SELECT {state} FROM t")).rows == [(thread, None, "1", "0", "0", "é🙂")]


async def test_mysql_itself_refuses_a_text_that_only_seems_to_be_one_statement(my):
    my.sql(f"{TABLE}; {insert(1)}")
    async with my.connect().writing() as session:
        assert [each.rows for each in await session.run_all(["SELECT ';'", "SELECT 2"])] == [[(";",)], [("2",)]]
        await session.run("SET sql_mode = ''")  # a backslash now escapes a double quote
        with pytest.raises(Rejected):
            await session.run_all(["DO 1", r'DO "\""; DELETE FROM t; COMMIT; DO "\""'])
    assert my.sql("SELECT id FROM t") == [(1,)]


@pytest.mark.parametrize("scope", ["*.*", "*"])
async def test_a_reused_mysql_connection_loses_a_revoked_privilege(my, scope):
    client = my.connect()
    my.sql(f"{TABLE}; GRANT SELECT ON {scope} TO {client.settings.reader}")
    async with client.reading() as session:
        assert (await session.run("SELECT id FROM t")).rows == []
    my.sql(f"REVOKE SELECT ON {scope} FROM {client.settings.reader}")
    with pytest.raises(Rejected) as caught:
        async with client.reading() as session:
            await session.run("SELECT id FROM t")
    assert caught.value.code == "permission_denied"
