"""The client's transactions: what the database itself refuses, and what is left behind."""

import pytest

from execution.intents.model import Rejected, Secret, Unavailable
from tests.adapters.database.conftest import on_all_databases, on_servers

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, note text, pin text, CHECK (note <> 'bad')); "
ROW = "INSERT INTO t VALUES (1, '100%', 'hidden-value')"


@on_all_databases
async def test_a_write_stays_only_after_commit(db):
    db.sql(TABLE + ROW)
    client = db.connect()
    async with client.writing() as session:
        assert (await session.run("UPDATE t SET note = 'lost' WHERE note LIKE '100%'")).count == 1
    async with client.writing() as session:
        changed = "UPDATE t SET note = replace(note, '%', '%!')"
        if db.is_mysql:
            await session.run(changed)
        async with session.stream("SELECT note FROM t" if db.is_mysql else f"{changed} RETURNING note") as rows:
            assert [row async for row in rows] == [("100%!",)]
        marker = f'INSERT INTO {client.settings.marker} ("key", summary, written_at)'
        await session.run(f"{marker} VALUES ({'?1' if db.is_sqlite else '$1'}, '', CURRENT_TIMESTAMP)", ["k"])
        await session.commit()
    assert db.sql("SELECT note FROM t") == [("100%!",)]


@pytest.mark.parametrize("sql", ["DELETE FROM t; COMMIT", "DELETE FROM t\0 WHERE id = 2", "DELETE FROM t -- \ud800"])
@on_all_databases
async def test_the_writer_takes_one_whole_statement(db, sql):
    db.sql(TABLE + ROW)
    with pytest.raises(Rejected):
        async with db.connect().writing() as session:
            await session.run(sql)
    assert db.sql("SELECT count(*) FROM t") == [(1,)]


@on_all_databases
async def test_the_reader_cannot_write_or_see_what_is_left_out(db):
    db.sql(TABLE + ROW)
    client = db.connect(leave_out=[f"{db.schema}.t.pin"])
    for sql in ("DELETE FROM t", "SELECT pin FROM t", f"SELECT * FROM {client.settings.marker}"):
        with pytest.raises(Rejected) as caught:
            async with client.reading() as session:
                await session.run(sql)
        assert caught.value.code in ("read_only", "permission_denied")


@on_all_databases
async def test_an_error_has_the_databases_message_without_hidden_values(db):
    db.sql(TABLE + ROW)
    with pytest.raises(Rejected) as caught:
        async with db.connect(leave_out=[f"{db.schema}.t.pin"]).writing() as session:
            await session.run("UPDATE t SET note = 'bad'")
    assert caught.value.code == "constraint_violated"
    assert ("constraint" if db.is_mysql else "check constraint") in caught.value.message.lower()
    assert "hidden-value" not in caught.value.message


async def test_values_are_postgresqls_own_text(pg):
    async with pg.connect().reading() as session:
        result = await session.run("SELECT true, 'infinity'::date, '[0:1]={1,2}'::int[], '{\"a\": 1.10}'::jsonb, NULL")
    assert result.rows == [("t", "infinity", "[0:1]={1,2}", '{"a": 1.10}', None)]


@on_servers
async def test_an_aborted_transaction_does_not_pass_for_committed(db):
    db.sql(TABLE)
    async with db.connect().writing() as session:
        await session.run(ROW)
        with pytest.raises(Rejected):
            await session.run(ROW)
        with pytest.raises(Rejected):
            await session.commit()
    assert db.sql("SELECT id FROM t") == []


async def test_a_connection_lost_at_commit_is_an_unknown_outcome(pg):
    async with pg.connect().writing() as session:
        ((pid,),) = (await session.run("SELECT pg_backend_pid()")).rows
        pg.sql(f"SELECT pg_terminate_backend({pid}, 60000)", as_superuser=True)
        with pytest.raises(ConnectionError):
            await session.commit()


@on_servers
async def test_a_wrong_password_is_an_outage(db):
    with pytest.raises(Unavailable) as caught:
        async with db.connect(reader_password=Secret("not-the-password")).reading():
            pass
    assert ("Access denied" if db.is_mysql else "password authentication failed") in caught.value.message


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
