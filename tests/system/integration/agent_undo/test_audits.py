"""What an audit finds after a restore, a migration or a revert, and what a person can do then."""

import sqlite3
from contextlib import closing

import pytest

from tests.adapters.database.wrapping import wrapped
from tests.support.agent_work import reasons, working
from tests.system.integration.agent_undo.invoices import column, create_invoices, update


@pytest.fixture
async def bot(desk, lite):
    create_invoices(lite)
    lite.sql("CREATE TABLE fee (id integer PRIMARY KEY, amount integer); INSERT INTO fee VALUES (1, 0)")
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


def copy_database(source, target):
    with closing(sqlite3.connect(source)) as reading, closing(sqlite3.connect(target)) as writing:
        reading.backup(writing)


async def audit(bot):
    results = (await bot.desk.asks("audit")).document["results"]
    return {each["command_id"]: each["result"] for each in results}


async def test_an_undo_that_a_restore_has_lost_can_be_asked_for_again(bot, lite, tmp_path):
    alone, edited, _ = [await bot.sql(f"UPDATE invoice SET total = total + 5 WHERE id = {each}") for each in (1, 2, 3)]
    copy_database(lite.path, tmp_path / "backup.db")
    await bot.operator.approves(await bot.operator.proposes())
    await audit(bot)
    assert (await bot.operator.asks()).error == "nothing_to_undo"

    copy_database(tmp_path / "backup.db", lite.path)
    lite.sql(update(2, total=777))
    again = await bot.settled((await bot.desk.asks("undo", alone)).document)
    assert (again["state"], column(lite, "total")[0]) == ("AWAITING_APPROVAL", 15)
    assert (await bot.approve(again))["state"] == "SUCCESS"
    await audit(bot)
    assert reasons(await bot.operator.approves(await bot.operator.proposes())) == {edited: "edited"}
    assert column(lite, "total") == [10, 777, 30, 40]

    lite.sql(update(1, total=15))
    await audit(bot)
    repeated = (await bot.desk.asks("undo", alone)).document
    assert (repeated["deduplicated"], repeated["command_id"]) == (True, again["command_id"])


async def test_commands_on_a_renamed_table_do_not_keep_the_others_from_being_checked(bot, lite):
    others = [await bot.sql(update(1, total=0))]
    renamed = [await bot.sql(f"UPDATE fee SET amount = {amount} WHERE id = 1") for amount in (1, 2, 3)]
    others.append(await bot.sql(update(2, total=0)))
    lite.sql("ALTER TABLE fee RENAME TO charge")
    assert await audit(bot) == dict.fromkeys(others, "still_there") | dict.fromkeys(renamed, "not_checked")


async def test_a_later_command_on_the_same_field_does_not_hide_a_revert(bot, lite):
    reverted, replaced, lost = [await bot.sql(update(number, total=1)) for number in (1, 2, 3)]
    lite.sql(update(1, total=10))
    later = [await bot.sql(update(number, total=2)) for number in (1, 2, 3)]
    lite.sql(update(3, total=30))
    results = await audit(bot)
    assert [results[each] for each in (reverted, replaced, lost)] == ["gone", "superseded", "gone"]
    assert [results[each] for each in later] == ["still_there", "still_there", "changed_since"]
