"""An upsert never updates a row that its page showed as new, and its undo deletes only rows that it created."""

import asyncio
from dataclasses import replace

import pytest

from adapters.database.undo import saved_rows
from tests.adapters.database.conftest import MYSQL_PRODUCTS, on_all_databases, on_servers
from tests.adapters.database.triggers import refusing, serial, trigger
from tests.adapters.database.writing import Writer, arguments
from tests.support.connectors import call, connected
from tests.support.database.writes import TOOL, home_for


def upsert(db, values, key, assignment="cents = 4500"):
    clause = "ON DUPLICATE KEY UPDATE" if db.is_mysql else f"ON CONFLICT ({key}) DO UPDATE SET"
    return f"INSERT INTO takings {values} {clause} {assignment}"


def audited(db):
    return "CREATE TABLE log (n integer);" + trigger(
        db, "logged", "AFTER UPDATE", "takings", "INSERT INTO log VALUES (1)"
    )


def this_century(db):
    """A key that is computed from the clock, and that does not change while a test runs."""
    return "substr(date('now'), 1, 2)" if db.is_sqlite else "substr(CAST(current_date AS char(10)), 1, 2)"


@on_all_databases
@pytest.mark.parametrize("is_default", [False, True])
async def test_a_key_from_the_clock_finds_the_existing_row(db, is_default):
    writer = Writer(
        db,
        f"""CREATE TABLE takings (period varchar(9) DEFAULT ({this_century(db)}) PRIMARY KEY, cents integer);
        {audited(db)}""",
    )
    sql = upsert(db, "(cents) VALUES (4500)" if is_default else f"VALUES ({this_century(db)}, 4500)", "period")
    created = await writer.round_trip(sql)
    assert created.shown[0][0] == "create"
    db.sql("INSERT INTO takings VALUES ('20', 100)")
    written = await writer.run(sql)
    assert written.shown == [("change", "takings 20", {"cents": 100}, {"cents": 4500})]
    await written.undo()
    assert db.sql("SELECT period, cents FROM takings") == [("20", 100)]


@on_all_databases
async def test_a_key_that_the_preview_cannot_work_out_is_called_unknown(db):
    writer = Writer(
        db, "CREATE TABLE takings (id integer PRIMARY KEY, cents integer); INSERT INTO takings VALUES (1, 100)"
    )
    key = "1 + 0 * rand()" if db.is_mysql else "1 + 0 * random()"
    written = await writer.run(upsert(db, f"VALUES ({key}, 4500)", "id"))
    assert "whether existing rows conflict with them in id" in written.preview.warning
    assert written.irreversible
    assert db.sql("SELECT id, cents FROM takings") == [(1, 4500)]


async def test_a_generated_column_is_an_unknown_key(db):
    writer = Writer(
        db,
        """CREATE TABLE takings (id integer PRIMARY KEY, shop text, cents integer,
          code text GENERATED ALWAYS AS (lower(shop)) STORED UNIQUE);
        INSERT INTO takings (id, shop, cents) VALUES (1, 'a', 100)""",
    )
    insert = "INSERT INTO takings (id, shop, cents) VALUES (2, 'A', 4500) ON CONFLICT (code) DO"
    assert (await writer.propose(f"{insert} UPDATE SET cents = 1")).irreversible
    assert (await writer.run((f"{insert} NOTHING", 0))).result.data["inserted"] == 0
    created = await writer.round_trip(f"{insert} NOTHING".replace("'A'", "'B'"))
    assert "Remit cannot tell whether an existing row" in " ".join(created.preview.changes.notes)


@on_all_databases
async def test_an_upsert_with_a_serial_number_keeps_its_undo(db):
    writer = Writer(db, f"CREATE TABLE takings (id {serial(db)}, shop text UNIQUE, cents integer)")
    created = await writer.round_trip(upsert(db, "(shop) VALUES ('a')", "shop"))
    assert created.shown[0][0] == "create"
    if not db.is_mysql:
        await writer.round_trip("INSERT INTO takings (shop) VALUES ('a') ON CONFLICT DO NOTHING")


@pytest.mark.services
@pytest.mark.parametrize("key", ["id", "shop"])
async def test_the_write_rolls_back_if_a_row_that_was_shown_as_new_exists(pg, key):
    """The sequence is behind the table, and a trigger changes the other key."""
    writer = Writer(
        pg,
        f"""CREATE TABLE takings (id serial PRIMARY KEY, shop text UNIQUE, cents integer);
        INSERT INTO takings VALUES (1, 'a', 100);
        {trigger(pg, "lowered", "BEFORE INSERT", "takings", "NEW.shop = lower(NEW.shop)")}""",
    )
    proposed = await writer.propose(upsert(pg, "(shop, cents) VALUES ('A', 4500)", key))
    refusal = await writer.refused(proposed.apply())
    assert refusal.code == "outcome_differs"
    assert "exists already" in refusal.message


@on_servers
async def test_an_update_does_not_bypass_what_a_trigger_does_to_the_proposed_row(db):
    lowered = f"{'SET ' * db.is_mysql}NEW.shop = lower(NEW.shop)"
    writer = Writer(
        db,
        f"""CREATE TABLE takings (id integer PRIMARY KEY, shop text, cents integer);
        INSERT INTO takings VALUES (1, 'a', 100); {trigger(db, "lowered", "BEFORE INSERT", "takings", lowered)}""",
    )
    await writer.round_trip(upsert(db, "VALUES (1, 'B', 0)", "id"))
    sql = upsert(db, "VALUES (1, 'B', 0)", "id", "shop = VALUES(shop)" if db.is_mysql else "shop = excluded.shop")
    if not db.is_mysql:
        assert "whether a trigger adjusts shop" in " ".join((await writer.propose(sql)).preview.changes.notes)
    refusal = await writer.refused(writer.run(sql))
    assert refusal.code == ("unsupported_statement" if db.is_mysql else "outcome_differs")


async def test_a_row_that_a_trigger_deletes_to_make_room_is_a_loss(db):
    writer = Writer(
        db,
        f"""CREATE TABLE takings (id integer PRIMARY KEY, cents integer); INSERT INTO takings VALUES (1, 100);
        {trigger(db, "replaced", "BEFORE INSERT", "takings", "DELETE FROM takings WHERE id = NEW.id")}""",
    )
    assert (await writer.refused(writer.run("INSERT INTO takings VALUES (1, 4500)"))).code == "not_undoable"


async def test_two_proposed_rows_with_one_key_are_refused_before_the_approval(db):
    writer = Writer(db, "CREATE TABLE takings (id integer PRIMARY KEY, cents integer)")
    refusal = await writer.refused(writer.propose(upsert(db, "VALUES (1, 1), (1, 2)", "id")))
    assert refusal.code == "ambiguous_update"


async def test_without_a_target_each_row_is_updated_through_the_key_in_which_it_conflicts(lite):
    writer = Writer(
        lite,
        """CREATE TABLE takings (id integer PRIMARY KEY, shop text UNIQUE, cents integer);
        INSERT INTO takings VALUES (1, 'a', 1), (2, 'b', 2)""",
    )
    sql = "INSERT INTO takings VALUES (1, 'x', 5), (9, 'b', 6) ON CONFLICT DO UPDATE SET cents = excluded.cents"
    assert [name for _, name, _, _ in (await writer.round_trip((sql, 2))).shown] == ["takings 1", "takings 2"]


@pytest.mark.parametrize("earlier", [[], ["UPDATE takings SET cents = 7 WHERE id = 2"]])
async def test_without_a_target_a_partial_index_may_lead_to_another_row(lite, earlier):
    writer = Writer(
        lite,
        """CREATE TABLE takings (id integer PRIMARY KEY, code text UNIQUE, shop text, cents integer);
        CREATE UNIQUE INDEX open ON takings (shop) WHERE cents > 0;
        INSERT INTO takings VALUES (1, 'x', 'a', 0), (2, 'y', 'a', 5)""",
    )
    sql = "INSERT INTO takings VALUES (9, '{}', 'a', 1) ON CONFLICT DO UPDATE SET cents = 4500"
    assert (await writer.round_trip(*earlier, sql.format("y"))).shown[-1][1] == "takings 2"
    written = await writer.run(*earlier, sql.format("x"))
    assert "conflict with them in the index open" in written.preview.warning
    assert lite.sql("SELECT id, cents FROM takings ORDER BY id") == [(1, 0), (2, 4500)]


@pytest.mark.parametrize("db", MYSQL_PRODUCTS, indirect=True)
@pytest.mark.parametrize("is_set_by_trigger", [False, True])
async def test_unknown_rows_warn_of_a_conflict_that_the_writer_cannot_find(db, is_set_by_trigger):
    default = "'a'" if is_set_by_trigger else "(char(96 + cents))"
    lowered = trigger(db, "lowered", "BEFORE INSERT", "takings", "SET NEW.shop = lower(NEW.shop)")
    writer = Writer(
        db,
        f"""CREATE TABLE takings (id integer PRIMARY KEY, cents integer, shop varchar(9) DEFAULT {default} UNIQUE);
        INSERT INTO takings VALUES (1, 100, 'a'); {lowered * is_set_by_trigger}""".strip(),
    )
    proposed = await writer.propose(upsert(db, "(id, cents) VALUES (2, 1)", "shop"))
    assert "in shop. If one does, the call is rolled back." in " ".join(proposed.preview.changes.notes)
    assert "Duplicate entry" in (await writer.refused(proposed.apply())).message


@on_servers
@pytest.mark.parametrize(("event", "number"), [("INSERT", 2), ("UPDATE", 1)])
async def test_a_trigger_may_adjust_rows_that_the_page_called_unknown(db, event, number):
    lowered = f"{'SET ' * db.is_mysql}NEW.shop = lower(NEW.shop)"
    writer = Writer(
        db,
        f"""CREATE TABLE takings (id integer PRIMARY KEY, shop text); INSERT INTO takings VALUES (1, 'a');
        {trigger(db, "lowered", f"BEFORE {event}", "takings", lowered)}""",
    )
    key = f"{number} + 0 * {'rand' if db.is_mysql else 'random'}()"
    written = await writer.run(upsert(db, f"VALUES ({key}, 'B')", "id", "shop = 'B'"))
    assert "lowered on takings may adjust shop" in " ".join(written.preview.changes.notes)
    assert db.sql(f"SELECT shop FROM takings WHERE id = {number}") == [("b",)]


@pytest.fixture
def earlier_release(monkeypatch):
    """Writes save what release 0.13.0 saved."""
    save = saved_rows.save

    async def unchecked(*arguments):
        document = await save(*arguments)
        del document["has_checked_new_rows"]
        return document

    monkeypatch.setattr(saved_rows, "save", unchecked)


@pytest.mark.usefixtures("earlier_release")
async def test_the_undo_of_an_earlier_releases_upsert_says_that_its_row_may_have_existed(db):
    writer = Writer(db, "CREATE TABLE takings (period text PRIMARY KEY, cents integer)")
    plain = await (await writer.run(upsert(db, "VALUES ('19', 4500)", "period"))).undo()
    assert not plain.preview.warning

    written = await writer.run(upsert(db, f"VALUES ({this_century(db)}, 4500)", "period"))
    undo = await written.propose_undo()
    assert "may have existed before" in undo.preview.warning
    approved_earlier = replace(undo, preview=replace(undo.preview, state=written.call.key))
    assert (await writer.refused(approved_earlier.apply())).code == "changed_since"
    await undo.apply()
    assert db.sql("SELECT count(*) FROM takings") == [(0,)]


@pytest.mark.slow
@pytest.mark.usefixtures("earlier_release")
async def test_only_a_person_can_have_such_a_row_of_a_plan_deleted(lite, tmp_path):
    lite.sql(
        "CREATE TABLE takings (period text PRIMARY KEY, cents integer); CREATE TABLE log (id integer PRIMARY KEY);"
        + refusing(lite, "closed", "BEFORE INSERT", "log", "NEW.id = 2", "closed")
    )
    unchecked = call(TOOL, **arguments(upsert(lite, f"VALUES ({this_century(lite)}, 4500)", "period")))
    async with connected(await asyncio.to_thread(home_for, lite, tmp_path)) as agent:

        async def run_plan(number):
            return await agent.approve(
                await agent.plan(unchecked, call(TOOL, **arguments(f"INSERT INTO log VALUES ({number})")))
            )

        assert (await agent.undo(await run_plan(1)))["state"] == "SUCCESS"
        assert lite.sql("SELECT count(*) FROM takings") == [(0,)]
        assert (await run_plan(2))["state"] != "SUCCESS"
    assert lite.sql("SELECT count(*) FROM takings") == [(1,)]
