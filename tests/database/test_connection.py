"""The client's transactions: what the database itself refuses, and what is left behind."""

import pytest

from execution.api.model import Rejected, Secret, Unavailable

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, note text, pin text CHECK (note <> 'bad')); "
ROW = "INSERT INTO t VALUES (1, '100%', 'hidden-value')"


async def test_a_write_stays_only_after_commit(db):
    db.sql(TABLE + ROW)
    client = db.connect()
    async with client.writing() as session:
        assert (await session.run("UPDATE t SET note = 'lost' WHERE note LIKE '100%'")).count == 1
    async with client.writing() as session:
        async with session.stream("UPDATE t SET note = note || '!' RETURNING note") as rows:
            assert [row async for row in rows] == [("100%!",)]
        await session.run(
            f"INSERT INTO {client.settings.marker} (key) VALUES ({'?1' if db.is_sqlite else '$1'})", ["k"]
        )
        await session.commit()
    assert db.sql("SELECT note FROM t") == [("100%!",)]


@pytest.mark.parametrize("sql", ["DELETE FROM t; COMMIT", "DELETE FROM t\0 WHERE id = 2", "DELETE FROM t -- \ud800"])
async def test_the_writer_takes_one_whole_statement(db, sql):
    db.sql(TABLE + ROW)
    with pytest.raises(Rejected):
        async with db.connect().writing() as session:
            await session.run(sql)
    assert db.sql("SELECT count(*) FROM t") == [(1,)]


async def test_the_reader_cannot_write_or_see_what_is_left_out(db):
    db.sql(TABLE + ROW)
    client = db.connect(leave_out=["main.t.pin", "public.t.pin"])
    for sql in ("DELETE FROM t", "SELECT pin FROM t", f"SELECT * FROM {client.settings.marker}"):
        with pytest.raises(Rejected) as caught:
            async with client.reading() as session:
                await session.run(sql)
        assert caught.value.code in ("read_only", "permission_denied")


async def test_an_error_has_the_databases_message_without_hidden_values(db):
    db.sql(TABLE + ROW)
    with pytest.raises(Rejected) as caught:
        async with db.connect(leave_out=["main.t.pin", "public.t.pin"]).writing() as session:
            await session.run("UPDATE t SET note = 'bad'")
    assert caught.value.code == "constraint_violated"
    assert "check constraint" in caught.value.message.lower()
    assert "hidden-value" not in caught.value.message


async def test_values_are_postgresqls_own_text(pg):
    async with pg.connect().reading() as session:
        result = await session.run("SELECT true, 'infinity'::date, '[0:1]={1,2}'::int[], '{\"a\": 1.10}'::jsonb, NULL")
    assert result.rows == [("t", "infinity", "[0:1]={1,2}", '{"a": 1.10}', None)]


async def test_an_aborted_transaction_does_not_pass_for_committed(pg):
    async with pg.connect().writing() as session:
        with pytest.raises(Rejected):
            await session.run("SELECT 1 / 0")
        with pytest.raises(Rejected):
            await session.commit()


async def test_a_connection_lost_at_commit_is_an_unknown_outcome(pg):
    async with pg.connect().writing() as session:
        ((pid,),) = (await session.run("SELECT pg_backend_pid()")).rows
        pg.sql(f"SELECT pg_terminate_backend({pid}, 60000)", as_superuser=True)
        with pytest.raises(ConnectionError):
            await session.commit()


async def test_a_wrong_password_is_an_outage(pg):
    with pytest.raises(Unavailable) as caught:
        async with pg.connect(reader_password=Secret("not-the-password")).reading():
            pass
    assert "password authentication failed" in caught.value.message


async def test_a_missing_file_is_not_created(lite):
    client = lite.connect()
    lite.path.unlink()
    with pytest.raises(Unavailable):
        async with client.writing():
            pass
    assert not lite.path.exists()


@pytest.mark.parametrize("role", ["reading", "writing"])
async def test_an_unfinished_statement_does_not_keep_the_file_locked(lite, role):
    lite.sql(
        TABLE + "WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 9) INSERT INTO t (id) SELECT i FROM n"
    )
    async with getattr(lite.connect(), role)() as session:
        cursor = await session.cursor("SELECT id FROM t")
    assert lite.sql("DELETE FROM t; SELECT count(*) FROM t") == [(0,)], cursor
