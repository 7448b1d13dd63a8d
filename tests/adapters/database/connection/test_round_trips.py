"""A change takes few round trips on PostgreSQL, however many tables and rows it reaches."""

from contextlib import nullcontext
from unittest.mock import Mock, patch

import pytest

from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, dump
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected

pytestmark = pytest.mark.services

CUSTOMERS = """
CREATE TABLE country (id integer PRIMARY KEY, name text);
CREATE TABLE customer (id integer PRIMARY KEY, name text UNIQUE, country_id integer REFERENCES country,
  credit integer CHECK (credit >= 0), updated_at timestamptz);
INSERT INTO country VALUES (1, 'Peru');
INSERT INTO customer SELECT n, 'Customer ' || n, 1, 5 FROM generate_series(1, 60) n;
"""
STAMP = """
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updated_at := now(); RETURN NEW; END';
CREATE TRIGGER stamp BEFORE UPDATE ON customer FOR EACH ROW EXECUTE FUNCTION stamp();
"""


def cascades(pairs):
    """Return two levels of tables below the customers."""
    return "".join(
        f"""CREATE TABLE {table} (id integer PRIMARY KEY, parent integer REFERENCES {parent} ON DELETE CASCADE,
              code integer UNIQUE CHECK (code > 0));
            INSERT INTO {table} SELECT n, 1 + n % 3, n FROM generate_series(1, 6) n;"""
        for index in range(pairs)
        for table, parent in ((f"child{index}", "customer"), (f"grandchild{index}", f"child{index}"))
    )


def count(sent):
    found = len(sent)
    sent.clear()
    return found


async def finish(agent, waiting):
    # `remit approve --show` repeats the preview only if a worker has registered.
    with patch("execution.store.fleet.workers.live_workers", return_value=[Mock(started_at_ms=0)]):
        assert "could not" not in await agent.page(waiting)
    done = await agent.approve(waiting)
    assert done["state"] == "SUCCESS"
    return done


@pytest.mark.parametrize("is_pooled", [False, True])
async def test_whole_jobs(pg, tmp_path, sent, is_pooled):
    pg.sql(CUSTOMERS + cascades(15))
    desk = WrapDesk(tmp_path / "home")
    with pg.pooled() if is_pooled else nullcontext(pg.url) as url:
        await wrapped(desk, pg, url=url)
        async with connected(desk) as agent:

            async def job(sql):
                return await finish(agent, await agent.propose("shop_sql", change(sql)))

            await job("UPDATE customer SET name = 'Warm' WHERE id = 9")
            sent.clear()
            await job("UPDATE customer SET credit = 7 WHERE id = 2")
            one_row = count(sent)
            after_a_read = []
            for number, columns in ((3, "*"), (4, "name, round(credit / 100.0, 2)")):
                await agent.read("shop_sql", sql=f"SELECT {columns} FROM customer WHERE id = {number}")
                reading = count(sent)
                await job(f"UPDATE customer SET credit = 7 WHERE id = {number}")
                after_a_read.append(count(sent))
            before = dump(pg)
            deleted = await job("DELETE FROM customer WHERE id = 1")
            deletion = count(sent)
            assert pg.sql("SELECT count(*) FROM grandchild14") == [(4,)]
            await finish(agent, await agent.propose_undo(deleted))
            undo = count(sent)
    assert dump(pg) == before
    assert one_row <= 40
    assert reading <= 4
    assert max(after_a_read) <= 46
    assert max(deletion, undo) <= 80


async def test_a_change_of_one_row_holds_its_lock_for_at_most_five_round_trips(pg, sent):
    writer = Writer(pg, CUSTOMERS + STAMP + "CREATE TABLE note (id integer PRIMARY KEY, c integer REFERENCES customer)")
    for sql in (
        "UPDATE country SET name = 'Chile'",
        "DELETE FROM customer WHERE id = 2",
        "INSERT INTO customer (id, name) VALUES (99, 'New')",
        "UPDATE customer SET credit = 1 WHERE id = 1",
    ):
        sent.clear()
        await writer.run(sql)
        first_lock = next(index for index, each in enumerate(sent) if "FOR UPDATE" in each or each.startswith(sql))
        assert sent[-1].endswith("COMMIT")
        assert count(sent[first_lock:]) <= 5, sql


async def test_many_updates_share_their_preview_and_cost_one_round_trip_each_to_write(pg, sent):
    writer = Writer(pg, CUSTOMERS + STAMP)
    await writer.run("UPDATE country SET name = 'Warm'")
    sent.clear()
    proposed = await writer.propose(
        *(f"UPDATE customer SET credit = credit + 1, name = 'N{n}' WHERE id = {n}" for n in range(1, 26))
    )
    assert count(sent) <= 24
    await proposed.apply()
    assert count(sent) <= 25 + 15
    assert pg.sql("SELECT count(*) FROM customer WHERE credit = 6") == [(25,)]
    undo = await proposed.propose_undo()
    assert count(sent) <= 20
    await undo.apply()
    assert count(sent) <= 25 + 20
    assert pg.sql("SELECT DISTINCT credit FROM customer") == [(5,)]


async def test_updates_that_look_independent_still_see_the_earlier_ones(pg):
    writer = Writer(pg, CUSTOMERS + "ALTER TABLE customer ADD code varchar(3)")
    first = "UPDATE customer SET credit = credit + 1 WHERE id = 1"
    for second in (
        "UPDATE customer SET credit = credit * 2 WHERE name = 'Customer 1'",
        "UPDATE customer SET credit = 12 WHERE credit = 6",
        "UPDATE customer SET credit = 12 / (credit - 5) WHERE id = 1",
        "UPDATE customer SET credit = (SELECT 2 * max(credit) FROM customer) WHERE id = 2",
    ):
        assert "12" in str((await writer.round_trip(first, second)).changes[-1].after), second
    for second, code in (
        ("UPDATE customer SET credit = -1 WHERE id = 2", "constraint_violated"),
        ("UPDATE customer SET code = name WHERE id = 2", "invalid_value"),
        ("UPDATE customer SET credit = 1 WHERE id = 999", "row_count_differs"),
    ):
        error = await writer.refused(writer.propose(first, second, "UPDATE customer SET nonsense = 1"))
        assert (error.code, error.message[:12]) == (code, "Statement 2:")


async def test_more_tables_with_triggers_policies_and_deferred_keys_take_no_more_round_trips(pg, sent):
    pg.sql(CUSTOMERS + "CREATE FUNCTION quiet() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
    counts = []
    for tables in (range(2), range(2, 8)):
        schema = "".join(
            f"""CREATE TABLE owned{n} (id integer PRIMARY KEY, c integer REFERENCES customer ON DELETE CASCADE);
            CREATE TABLE cleared{n} (id integer PRIMARY KEY, o integer REFERENCES owned{n} ON DELETE SET NULL,
              c integer REFERENCES customer INITIALLY DEFERRED);
            INSERT INTO owned{n} VALUES (1, 1); INSERT INTO cleared{n} VALUES (1, 1, 2);
            CREATE TRIGGER quiet AFTER INSERT OR DELETE ON owned{n} FOR EACH ROW EXECUTE FUNCTION quiet();
            ALTER TABLE owned{n} ENABLE ROW LEVEL SECURITY; CREATE POLICY positive ON owned{n} USING (id > 0);"""
            for n in tables
        )
        await Writer(pg, schema).round_trip("DELETE FROM customer WHERE id = 1")
        counts.append(count(sent))
    assert counts[0] == counts[1]


async def test_a_repeated_preview_sees_a_migration(pg):
    writer = Writer(pg, CUSTOMERS + cascades(1))
    proposed = await writer.propose("DELETE FROM customer WHERE id = 1")
    pg.sql("DROP TABLE grandchild0")
    assert (await writer.refused(proposed.apply())).code == "current_value_changed"
    assert "grandchild0" not in str((await writer.round_trip("DELETE FROM customer WHERE id = 1")).shown)
