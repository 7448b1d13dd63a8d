"""The undo of an agent's work goes on past a command that is certainly refused."""

import asyncio
import sys

import pytest

from execution.core.plans.groups import progress_of
from execution.core.plans.selection import JOB, NEEDS
from execution.plans.work_undo.sorting import _Sorter
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from tests.adapters.database.wrapping import wrapped
from tests.server.console.visitor import Visitor
from tests.support.agent_work import Operator, reasons, sql_call, working
from tests.system.integration.agent_undo.invoices import REFUSAL, causes, column, create_invoices, detail, update
from tests.testbeds.child import Child


@pytest.fixture
async def bot(desk, lite):
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


async def test_a_refused_undo_stays_with_what_it_blocks_and_the_rest_is_undone(bot, lite):
    await bot.sql(update(1, total=0))
    await bot.sql(update(2, total=0))
    planned, blocked = await bot.plans(sql_call(update(2, status="sent")), sql_call(update(3, total=0)))
    refused = await bot.sql(update(2, status="void"))
    await bot.sql(update(4, total=0))
    work = await bot.operator.proposes()
    assert "the others are still undone" in " ".join((await bot.operator.reads("approve", work, "--show")).split())

    result = await bot.operator.approves(work)
    assert column(lite, "total") == [10, 20, 0, 40]
    assert causes(result) == {refused: ("refused", ""), planned: ("blocked", refused), blocked: ("with_plan", planned)}
    assert (result["stage"], result["rest"], REFUSAL in detail(result, refused)) == ("done", None, True)
    assert (await bot.settled(work))["state"] == "PARTLY_DONE"
    assert (await bot.desk.asks("why", work["command_id"])).code == 0
    assert (await bot.desk.asks("undo", work["command_id"])).error == "not_undoable"
    visitor = Visitor(console_app(bot.installation))
    await visitor.logs_in("olivia")
    for path in ("/history", *(f"/commands/{work['command_id']}{suffix}" for suffix in ("", "?timeline", "/left.csv"))):
        assert (await visitor.get(path)).status_code == 200

    lite.sql("DROP TRIGGER stays_void")
    again = await bot.operator.approves(await bot.operator.proposes())
    assert (again["stays"], column(lite, "status"), column(lite, "total")) == ([], ["new"] * 4, [10, 20, 30, 40])


async def test_an_older_change_is_not_written_over_an_edit_that_came_after_the_approval(bot, lite):
    first = await bot.sql(update(1, status="review"))
    second = await bot.sql(update(1, status="closed"))
    work = await bot.operator.proposes()
    lite.sql(update(1, status="review"))
    result = await bot.operator.approves(work)
    assert (causes(result), column(lite, "status")[0]) == (
        {second: ("edited", ""), first: ("blocked", second)},
        "review",
    )


async def test_a_plan_that_is_partly_undone_stops_the_run_and_the_rest_leaves_out_the_refused_call(bot, lite):
    oldest = await bot.sql(update(1, total=0))
    refused, _ = await bot.plans(sql_call(update(2, status="void")), sql_call(update(3, total=0)))
    stopped = await bot.operator.approves(await bot.operator.proposes())
    assert (stopped["stage"], reasons(stopped)) == ("stopped", {refused: "refused", oldest: "not_reached"})

    rest = await bot.operator.proposes_rest(stopped)
    assert [each["command_id"] for each in rest["changes"]] == [oldest]
    result = await bot.operator.approves(rest)
    assert (reasons(result), column(lite, "total")) == ({refused: "refused"}, [10, 20, 30, 40])
    assert REFUSAL in detail(result, refused)
    asked_again = await bot.operator.proposes_rest(stopped)
    assert [each["command_id"] for each in asked_again["changes"]] == [refused]


async def test_an_undo_that_was_signed_to_stop_at_a_refusal_stops(bot, lite, monkeypatch):
    step_fields = _Sorter._step_fields

    def released_fields(*arguments):
        return [{name: step[name] for name in step.keys() - {JOB, NEEDS}} for step in step_fields(*arguments)]

    monkeypatch.setattr(_Sorter, "_step_fields", released_fields)
    await bot.sql(update(1, total=0))
    await bot.sql(update(2, status="void"))
    work = await bot.operator.proposes()
    assert "the undo stops there" in await bot.operator.reads("approve", work, "--show")
    assert ((await bot.operator.approves(work))["stage"], column(lite, "total")[0]) == ("stopped", 0)


async def kill_worker_halfway(desk, at, work):
    worker = Child([sys.executable, "-m", "remit", "worker", "--home", desk.home], desk.home.parent / "worker.log")
    try:
        async with asyncio.timeout(240):
            while len(progress_of(await at.status.saga(work["command_id"])).calls) < 22:
                assert worker.poll() is None, worker.log.read_text()
                await asyncio.sleep(0.05)
    finally:
        worker.kill()
        worker.stop()
    assert not (await at.status.saga(work["command_id"])).root.is_terminal


def migrate(db):
    db.sql("ALTER TABLE invoice RENAME COLUMN note TO memo")
    db.sql("ALTER TABLE invoice ADD region varchar(9) DEFAULT 'north'")
    if db.is_sqlite:
        db.sql("CREATE TABLE wide (id integer PRIMARY KEY, amount real); INSERT INTO wide SELECT * FROM fee")
        db.sql("DROP TABLE fee; ALTER TABLE wide RENAME TO fee")
    else:
        db.sql(f"ALTER TABLE fee {'MODIFY amount' if db.is_mysql else 'ALTER amount TYPE'} decimal(12, 4)")


async def test_one_approval_gets_past_ten_refusals_three_migrations_and_a_killed_worker(desk, any_db):
    create_invoices(any_db, 30)
    any_db.sql("CREATE TABLE fee (id integer PRIMARY KEY, amount decimal(8, 2))")
    any_db.sql("INSERT INTO fee VALUES " + ", ".join(f"({number}, 99)" for number in range(1, 11)))
    await wrapped(desk, any_db)
    expected = {}
    async with working(desk) as bot:
        for number in range(1, 11):
            await bot.sql(update(number, total=0))
            sent = await bot.sql(update(number, status="sent"))
            await bot.sql(update(number + 10, note="wrong"))
            void = await bot.sql(update(number, status="void"))
            await bot.sql(f"{'DELETE FROM fee' if number % 2 else 'UPDATE fee SET amount = 5'} WHERE id = {number}")
            await bot.sql(f"DELETE FROM invoice WHERE id = {number + 20}")
            expected |= {void: ("refused", ""), sent: ("blocked", void)}
        migrate(any_db)
        await wrapped(desk, any_db)
        work = await bot.operator.proposes()
    assert (len(work["changes"]), work["stays"]) == (60, [])

    async with open_installation(load_config(desk.home)) as at:
        await Operator(desk, at).signs(work)
        await kill_worker_halfway(desk, at, work)
    async with working(desk, token=False) as bot:
        result = await bot.operator.result(work)
    assert (result["stage"], result["rest"], causes(result)) == ("done", None, expected)
    rows = [("void" if number <= 10 else "new", number * 10, "n") for number in range(1, 31)]
    assert list(any_db.sql("SELECT status, total, memo FROM invoice ORDER BY id")) == rows
    assert [amount for (amount,) in any_db.sql("SELECT amount FROM fee")] == [99] * 10
