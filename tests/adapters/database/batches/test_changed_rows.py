"""A DELETE in batches skips the rows that the application has changed since they were chosen."""

import asyncio
from contextlib import closing

import pytest

from adapters.database.batches import pacing
from tests.adapters.database.batches.application import connection_to
from tests.adapters.database.batches.running import propose, same_as_direct
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, hiding, numbers
from tests.support.services import wait_until

CUSTOMERS = f"""
CREATE TABLE customer (id integer PRIMARY KEY, email integer, token varchar(20));
CREATE TABLE plan (id integer PRIMARY KEY, owner integer REFERENCES customer ON DELETE CASCADE, status varchar(20));
CREATE TABLE payment (id integer PRIMARY KEY, plan_id integer REFERENCES plan ON DELETE CASCADE);
CREATE TABLE dispute (id integer PRIMARY KEY, plan_id integer REFERENCES plan);
CREATE TABLE visit (id integer PRIMARY KEY, owner integer REFERENCES customer ON DELETE SET NULL, pages integer);
{numbers(60)} INSERT INTO customer SELECT i, i % 30, NULL FROM n;
INSERT INTO plan SELECT id, id, 'cancelled' FROM customer;
INSERT INTO visit SELECT id, id, 0 FROM customer;
"""


def customers(db, above=0):
    return [key for (key,) in db.sql(f"SELECT id FROM customer WHERE id > {above} ORDER BY id")]


@on_all_databases
async def test_a_customer_stays_after_any_change_to_what_would_go_with_it(db):
    writer = Writer(db, CUSTOMERS, **hiding(db, "customer.token"))
    sql = "DELETE FROM customer WHERE id IN (SELECT owner FROM plan WHERE status = 'cancelled')"
    change = await propose(writer, sql, 60)
    await change.first_batch()
    db.sql("""UPDATE plan SET status = 'active' WHERE id = 41; UPDATE customer SET token = '' WHERE id = 42;
    INSERT INTO payment VALUES (1, 43); INSERT INTO dispute VALUES (1, 44); UPDATE visit SET owner = 45 WHERE id = 50;
    DELETE FROM plan WHERE id = 46; UPDATE visit SET pages = 1 WHERE id = 51""")
    await change.apply()
    assert customers(db) == [41, 42, 43, 44, 45, 46]
    assert change.result.data["skipped"] == 6
    await change.undo()
    assert len(customers(db)) == 60


@on_all_databases
async def test_a_duplicate_stays_if_its_kept_copy_has_gone_or_differs(db):
    writer = Writer(db, CUSTOMERS)
    is_later = "a.email = b.email AND a.id > b.id"
    self_join = f"DELETE FROM customer a USING customer b WHERE {is_later}"
    if db.is_mysql:
        self_join = f"DELETE a FROM customer a JOIN customer b ON {is_later}"
    elif db.is_sqlite:
        self_join = f"DELETE FROM customer AS a WHERE EXISTS (SELECT 1 FROM customer b WHERE {is_later})"
    ranked = "SELECT id, row_number() OVER (PARTITION BY email ORDER BY id) AS place FROM customer"
    gone = "DELETE FROM customer WHERE id = 25"
    for sql, edit in (
        ("DELETE FROM customer WHERE id NOT IN (SELECT min(id) FROM customer GROUP BY email)", gone),
        (self_join, "UPDATE customer SET email = 99 WHERE id = 25"),
        (f"DELETE FROM customer WHERE id IN (WITH r AS ({ranked}) SELECT id FROM r WHERE place > 1)", gone),
    ):
        change = await propose(writer, sql, 30)
        await change.first_batch()
        db.sql(edit)
        await change.apply()
        assert (customers(db, above=30), change.result.data["skipped"]) == ([55], 1), sql
        await change.undo()
        db.sql(f"{gone}; INSERT INTO customer VALUES (25, 25, NULL)")


async def test_what_earlier_batches_did_is_no_change_by_the_application(db):
    follows = """CREATE TABLE follow (
      id integer PRIMARY KEY REFERENCES customer ON DELETE CASCADE, idol integer REFERENCES customer ON DELETE CASCADE);
    INSERT INTO follow SELECT id, 61 - id FROM customer"""
    shared = "email IN (SELECT email FROM customer GROUP BY email HAVING count(*) > 1)"
    sql = f"DELETE FROM customer WHERE {shared} AND id IN (SELECT idol FROM follow)"
    change = await same_as_direct(Writer(db, CUSTOMERS + follows), sql, 60)
    assert "skipped" not in change.result.data


async def test_a_deletion_stops_if_its_rows_can_no_longer_be_compared(lite):
    writer = Writer(lite, CUSTOMERS)
    change = await (await propose(writer, "DELETE FROM customer", 60)).choose()
    lite.sql("ALTER TABLE customer ADD note text")
    await change.first_batch()
    lite.sql("ALTER TABLE plan DROP status")
    assert (await writer.refused(change.apply())).code == "schema_changed"


async def test_the_page_names_the_rows_in_which_a_change_can_go_unnoticed(lite):
    replies = "ALTER TABLE payment ADD refund_of integer REFERENCES payment ON DELETE CASCADE"
    change = await propose(Writer(lite, CUSTOMERS + replies), "DELETE FROM customer", 60)
    assert "new or edited rows of payment" in change.preview.warning


@pytest.mark.services
async def test_a_renewal_counts_that_is_committed_while_the_batch_waits(pg, monkeypatch):
    monkeypatch.setattr(pacing, "LIMIT_S", 60)
    change = await (await propose(Writer(pg, CUSTOMERS), "DELETE FROM customer", 60)).choose()
    with closing(connection_to(pg)) as application:
        application.execute("BEGIN; UPDATE plan SET status = 'active' WHERE id = 5")
        waiting = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))"
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(change.apply())
            await asyncio.to_thread(wait_until, lambda: application.execute(waiting).fetchall(), timeout_s=60)
            application.execute("COMMIT")
    assert customers(pg) == [5]


@on_all_databases
async def test_a_key_with_a_collation_finds_its_checksums(db):
    text = "text COLLATE NOCASE" if db.is_sqlite else "varchar(9)"
    schema = f"""CREATE TABLE item (shop {text} NOT NULL, id integer NOT NULL, price real, PRIMARY KEY (shop, id));
    CREATE TABLE tag (n integer PRIMARY KEY, shop {text},
      FOREIGN KEY (shop, n) REFERENCES item (shop, id) ON DELETE CASCADE);
    {numbers(40)} INSERT INTO item SELECT CASE i % 3 WHEN 0 THEN 'a' WHEN 1 THEN 'B' ELSE 'ä;' END, i, i / 7.0 FROM n;
    INSERT INTO tag SELECT id, shop FROM item"""
    await same_as_direct(Writer(db, schema), "DELETE FROM item", 40)
    assert db.sql("SELECT n FROM tag") == []
