"""A change in batches is compared with the agent's reads like a single one, and skips the rows that have changed."""

import pytest

from adapters.database.batches.choice import stale_rows
from tests.adapters.database.batches.running import in_batches
from tests.support.stale_reads import forget_reads, rows, sessions_of

pytestmark = pytest.mark.slow

SCHEMA = """
CREATE TABLE purchase (id integer PRIMARY KEY, state varchar(20), note varchar(20), seen integer);
CREATE TABLE line (
    id integer PRIMARY KEY, purchase_id integer, amount integer,
    FOREIGN KEY (purchase_id) REFERENCES purchase (id) ON DELETE CASCADE
);
"""
UNPAID = "SELECT id FROM purchase WHERE state = 'unpaid'"
CANCEL = "UPDATE purchase SET state = 'cancelled' WHERE id <= 30"
PAY = "UPDATE purchase SET state = 'paid' WHERE id = 7"


def refill(system, count=30):
    forget_reads(system.agent.desk)
    system.store.sql(f"""DELETE FROM purchase;
    INSERT INTO purchase VALUES {", ".join(f"({n}, 'unpaid', 'none', 0)" for n in range(1, count + 1))};
    INSERT INTO line SELECT 100 + id, id, 1 FROM purchase WHERE id <= 30;""")


async def propose(system, sql, count, **arguments):
    return await system.agent.propose("shop_sql", in_batches(sql, count) | arguments)


async def run(system, sql, count, **arguments):
    return await system.agent.approve(await propose(system, sql, count, **arguments))


def states(db):
    return dict(db.sql("SELECT state, count(*) FROM purchase GROUP BY state"))


async def test_a_row_that_has_changed_since_the_read_is_skipped_and_named(desk, any_db, monkeypatch):
    async with rows(desk, any_db, schema=SCHEMA) as system:
        for listed_max in (20_000, 10):  # above the limit, only the rows that a read names are listed
            monkeypatch.setattr(stale_rows, "LISTED_ROWS_MAX", listed_max)
            refill(system)
            await system.read(0, f"{UNPAID} AND id < 10")
            any_db.sql(PAY)
            waiting = await propose(system, f"{CANCEL} AND id <> {listed_max + 30}", 30)
            assert "purchase 7" in str(waiting)
            status = await system.agent.approve(waiting)
            assert states(any_db) == {"cancelled": 29, "paid": 1}
            assert "skipped_some" in str(status)
            assert "['purchase 7']" in str(status)

        monkeypatch.undo()
        refill(system)
        await system.read(0, "SELECT id, amount FROM line")
        any_db.sql("UPDATE line SET amount = 5 WHERE id = 108")
        await run(system, "DELETE FROM purchase", 30)
        assert any_db.sql("SELECT id, amount FROM line") == [(108, 5)]


async def test_what_counts_is_the_same_as_for_a_single_change(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system:
        refill(system)
        await system.read(0, UNPAID)
        lite.sql(PAY)
        await system.read(0, "SELECT id, state FROM purchase WHERE id = 7")
        await run(system, CANCEL, 30)
        assert states(lite) == {"cancelled": 30}
        # The session's own batches are no edit.
        assert (await system.write(8, "UPDATE purchase SET state = 'new' WHERE id = {n}"))["state"] == "SUCCESS"

        refill(system)
        await system.read(0, UNPAID)
        lite.sql(PAY)
        refused = await propose(system, "UPDATE purchase SET state = 'cancelled' WHERE id = 7", 1)
        assert "changed_since_read" in str(refused)

        refill(system)
        await system.read(0, "SELECT * FROM purchase")
        lite.sql("UPDATE purchase SET seen = 1; UPDATE purchase SET note = 'keep' WHERE id = 3")
        await run(system, "DELETE FROM purchase", 30, ignore_changes_in=["seen"])
        assert lite.sql("SELECT id FROM purchase") == [(3,)]


async def test_the_reads_of_every_session_can_leave_out_rows(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system, sessions_of(system, 2) as (first, second):
        refill(system)
        await first.read(0, f"{UNPAID} AND id < 10")
        await second.read(0, f"{UNPAID} AND id > 20")
        lite.sql("UPDATE purchase SET state = 'paid' WHERE id IN (7, 27)")
        await run(second, CANCEL, 30)
        assert states(lite) == {"cancelled": 28, "paid": 2}


async def test_the_approver_is_told_if_the_rows_that_were_read_are_too_many_to_compare(desk, lite, monkeypatch):
    monkeypatch.setattr(stale_rows, "LISTED_ROWS_MAX", 10)
    async with rows(desk, lite, schema=SCHEMA) as system:
        refill(system)
        await system.read(0, UNPAID)
        assert "could not compare these rows" in str(await propose(system, CANCEL, 30))


async def test_a_total_that_has_changed_does_not_stop_a_backfill(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system:
        refill(system, 1_200)
        await system.read(0, f"{UNPAID} AND id < 10")
        await system.read(0, "SELECT count(*) FROM purchase WHERE state LIKE 'un%'")
        lite.sql(PAY)
        waiting = await propose(system, "UPDATE purchase SET state = 'cancelled'", 1_200)
        assert "may have changed" in str(waiting)
        await system.agent.approve(waiting)
        assert states(lite) == {"cancelled": 1_199, "paid": 1}


async def preview_again(system, waiting):
    assert (await system.agent.desk.asks("approve", waiting["command_id"], "--preview-again")).code == 0
    return await system.agent.page(waiting)


async def test_a_new_preview_still_skips_what_has_changed_since_the_first(desk, any_db):
    async with rows(desk, any_db, schema=SCHEMA) as system:
        refill(system)
        await system.read(0, UNPAID)
        any_db.sql(PAY)
        waiting = await propose(system, CANCEL, 30)
        forget_reads(desk)
        assert "since the earlier preview" not in await preview_again(system, waiting)
        any_db.sql("UPDATE purchase SET state = 'paid' WHERE id = 8")
        for _ in range(2):
            assert "skips the rows that have changed since the earlier preview" in await preview_again(system, waiting)
        assert "['purchase 7', 'purchase 8']" in str(await system.agent.approve(waiting))
        assert states(any_db) == {"cancelled": 28, "paid": 2}

        refill(system)
        waiting = await propose(system, "DELETE FROM purchase", 30)
        any_db.sql("INSERT INTO line VALUES (1, 3, 1); UPDATE line SET amount = 5 WHERE id = 108")
        await preview_again(system, waiting)
        await system.agent.approve(waiting)
        assert any_db.sql("SELECT id FROM purchase ORDER BY id") == [(3,), (8,)]


async def test_a_new_preview_after_a_migration_says_that_it_cannot_compare(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system:
        refill(system)
        waiting = await propose(system, "DELETE FROM purchase", 30)
        lite.sql("ALTER TABLE line DROP COLUMN amount")
        for _ in range(2):
            assert "cannot tell which rows were edited" in await preview_again(system, waiting)
        assert (await system.agent.approve(waiting))["state"] == "SUCCESS"
