"""The page and the report of an agent's undo name only causes that are true."""

from tests.adapters.database.wrapping import wrapped
from tests.support.agent_work import working
from tests.system.integration.agent_undo.invoices import causes, detail

ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY AUTOINCREMENT, price integer);
INSERT INTO item (price) VALUES (10), (20);
"""


async def test_a_new_row_with_a_generated_id_is_not_in_the_way_of_other_rows(desk, lite):
    lite.sql(ITEMS)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        edited = await bot.sql("UPDATE item SET price = 11 WHERE id = 1")
        await bot.sql("UPDATE item SET price = 21 WHERE id = 2")
        await bot.sql("INSERT INTO item (price) VALUES (30)")
        inserted = await bot.sql("INSERT INTO item (price) VALUES (40)")
        lite.sql("UPDATE item SET price = 777 WHERE id IN (1, 4)")
        work = await bot.operator.proposes()
        assert causes(work) == {edited: ("edited", ""), inserted: ("edited", "")}
        await bot.operator.approves(work)
    assert lite.sql("SELECT price FROM item ORDER BY id") == [(777,), (20,), (777,)]


async def test_a_change_that_stays_is_not_in_the_way_of_an_earlier_new_row(desk, lite):
    lite.sql(ITEMS)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        await bot.sql("INSERT INTO item (price) VALUES (30)")
        edited = await bot.sql("UPDATE item SET price = 11 WHERE id = 1")
        lite.sql("UPDATE item SET price = 777 WHERE id = 1")
        work = await bot.operator.proposes()
        assert causes(work) == {edited: ("edited", "")}


async def test_a_changed_table_is_not_reported_as_an_edit(desk, lite):
    lite.sql(ITEMS + "CREATE TABLE part (id integer PRIMARY KEY, size integer); INSERT INTO part VALUES (1, 1);")
    await wrapped(desk, lite)
    async with working(desk) as bot:
        deleted = await bot.sql("DELETE FROM item WHERE id = 1")
        updated = await bot.sql("UPDATE part SET size = 2 WHERE id = 1")
        lite.sql("""
            ALTER TABLE item RENAME TO old_item;
            CREATE TABLE item (id integer PRIMARY KEY AUTOINCREMENT, price integer, code text NOT NULL);
            INSERT INTO item SELECT id, price, 'x' FROM old_item;
            DROP TABLE old_item;
            ALTER TABLE part DROP COLUMN size;
        """)
        work = await bot.operator.proposes()
    assert causes(work) == {deleted: ("refused", ""), updated: ("refused", "")}
    assert "item.code was added" in detail(work, deleted)


async def test_a_new_column_with_a_computed_default_is_no_edit_of_a_new_row(desk, pg):
    pg.sql("CREATE TABLE item (id serial PRIMARY KEY, price integer)")
    await wrapped(desk, pg)
    async with working(desk) as bot:
        untouched = await bot.sql("INSERT INTO item (price) VALUES (10)")
        edited = await bot.sql("INSERT INTO item (price) VALUES (20)")
        pg.sql("ALTER TABLE item ADD added_at timestamptz DEFAULT now(); UPDATE item SET price = 777 WHERE id = 2")
        work = await bot.operator.proposes()
    assert causes(work) == {untouched: ("refused", ""), edited: ("edited", "")}
    assert pg.sql("SELECT count(*) FROM item") == [(2,)]


async def test_a_large_change_blocks_only_the_new_rows_that_it_wrote(desk, lite):
    lite.sql(ITEMS + "INSERT INTO item (price) VALUES " + ", ".join(["(1)"] * 600))
    await wrapped(desk, lite)
    async with working(desk) as bot:
        inside = await bot.sql("INSERT INTO item (price) VALUES (30)")
        await bot.sql("INSERT INTO item (price) VALUES (40)")
        large = await bot.sql("UPDATE item SET price = 0 WHERE price < 40", 603)
        lite.sql("UPDATE item SET price = 30 WHERE id = 603")
        assert causes(await bot.operator.proposes()) == {large: ("edited", ""), inside: ("blocked", large)}
