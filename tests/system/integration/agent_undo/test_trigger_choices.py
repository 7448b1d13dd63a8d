"""Each kind of undo asks a person before it keeps or puts back what its triggers do besides reversing the write."""

import asyncio
import json

import pytest

from execution.core.states import ApprovalState
from server.console.app import console_app
from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.triggers import refusing, trigger
from tests.adapters.database.wrapping import wrapped
from tests.server.console.visitor import Visitor
from tests.support.agent_work import reasons, sql_call, working

TAKE = "UPDATE product SET stock = stock - NEW.amount WHERE id = NEW.product"


@pytest.fixture
async def bot(desk, lite):
    lite.sql(
        f"""CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 7070), (2, 50);
        CREATE TABLE line (id integer PRIMARY KEY, product integer, amount integer);
        INSERT INTO line VALUES (1, 1, 30), (2, 1, 5), (3, 2, 1); {trigger(lite, "taken", "AFTER INSERT", "line", TAKE)}
        {refusing(lite, "positive", "BEFORE UPDATE", "line", "NEW.amount < 0", "negative")}"""
    )
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


def delete(line):
    return f"DELETE FROM line WHERE id = {line}"


def shop(lite):
    return [stock for (stock,) in lite.sql("SELECT stock FROM product ORDER BY id")], len(
        lite.sql("SELECT * FROM line")
    )


async def reaches(bot, command_id, requests=0):
    """Wait until the command has that many requests and the last is pending, or else until it ends."""
    async with asyncio.timeout(60):
        while True:
            saga = await bot.installation.status.saga(command_id)
            if saga.root.is_terminal:
                return saga
            if len(saga.approvals) == requests > 0 and saga.approvals[-1].state is ApprovalState.PENDING:
                return saga
            await asyncio.sleep(0.05)


async def approves(bot, command_id, requests=0):
    await bot.operator.signs({"command_id": command_id})
    return await reaches(bot, command_id, requests)


async def proposes_undo(bot, command_id):
    undo_id = (await bot.desk.asks("undo", command_id)).document["command_id"]
    await reaches(bot, undo_id, 1)
    return undo_id


async def chooses(bot, command_id, *options):
    key = ("--operator-key", str(bot.desk.home / "operators/olivia.pem"))
    return await bot.desk.asks("approve", command_id, *options, *key)


async def test_an_undo_asks_again_and_the_terminal_has_the_stock_put_back(bot, lite):
    undo_id = await proposes_undo(bot, await bot.sql(delete(1)))
    await approves(bot, undo_id, 2)
    assert shop(lite) == ([7070, 50], 2)
    page = " ".join((await bot.operator.reads("approve", {"command_id": undo_id}, "--show")).split())
    assert "product 1: before the undo 7070, by triggers 7040" in page
    assert f"remit approve {undo_id} --put-back product.stock" in page
    status = await bot.send("query_command_status", {"command_id": undo_id})
    assert (status["state"], "7040" in json.dumps(status)) == ("AWAITING_APPROVAL", False)

    assert (await chooses(bot, undo_id, "--put-back", "product.price")).error == "usage"
    (choice,) = (await chooses(bot, undo_id, "--put-back", "product.stock")).document["choices"]
    assert choice["is_put_back"]
    assert (await approves(bot, undo_id)).root.state == "SUCCESS"
    assert shop(lite) == ([7070, 50], 3)
    assert (await bot.desk.asks("verify")).code == 0


async def test_an_undo_in_batches_asks_again_if_its_first_rows_need_the_choice(bot, lite):
    undo_id = await proposes_undo(bot, await bot.does("shop_sql", in_batches("DELETE FROM line", 3)))
    await approves(bot, undo_id, 2)
    assert shop(lite) == ([7070, 50], 0)
    await chooses(bot, undo_id, "--put-back", "product.stock")
    assert (await approves(bot, undo_id)).root.state == "SUCCESS"
    assert shop(lite) == ([7070, 50], 3)


async def test_rejecting_the_second_page_writes_nothing_and_a_new_undo_starts_with_the_choice(bot, lite):
    deleted = await bot.sql(delete(1))
    undo_id = await proposes_undo(bot, deleted)
    await approves(bot, undo_id, 2)
    key = ("--operator-key", str(bot.desk.home / "operators/olivia.pem"))
    assert (await bot.desk.asks("reject", undo_id, "--because", "other", "--reason", "no", *key)).code == 0
    assert ((await reaches(bot, undo_id)).root.ending, shop(lite)) == ("rejected", ([7070, 50], 2))
    shown = await bot.desk.asks("approve", await proposes_undo(bot, deleted), "--show")
    assert [choice["name"] for choice in shown.document["choices"]] == ["product.stock"]


async def test_the_console_switches_the_choice_and_keeps_the_result(bot, lite):
    undo_id = await proposes_undo(bot, await bot.sql(delete(1)))
    await approves(bot, undo_id, 2)
    visitor = Visitor(console_app(bot.installation))
    await visitor.logs_in("olivia")
    for field, outcome in (("put_back", "before the undo are put back"), ("keep", "values are kept")):
        page = await visitor.get(f"/approvals/{undo_id}")
        assert f'name="{field}"' in page.text
        await visitor.submit(page, f"/approvals/{undo_id}/preview")
        page = (await visitor.get(f"/approvals/{undo_id}")).text
        assert (outcome in page, "7040" in page) == (True, True)
    assert (await approves(bot, undo_id)).root.state == "SUCCESS"
    assert shop(lite) == ([7040, 50], 3)


async def test_the_undo_of_an_agents_work_asks_once_for_all_cells(bot, lite):
    blocked = await bot.sql("UPDATE line SET amount = 31 WHERE id = 1")
    lite.sql(trigger(lite, "retaken", "AFTER UPDATE", "line", TAKE))
    deleted = [await bot.sql(delete(line)) for line in (1, 2, 3)]
    await bot.sql("INSERT INTO product VALUES (3, 0)")
    first = await bot.operator.approves(await bot.operator.proposes())
    assert reasons(first) == dict.fromkeys(deleted, "choice_needed") | {blocked: "blocked"}
    assert shop(lite) == ([7070, 50], 0)

    second = await bot.operator.proposes_rest(first)
    assert "product 2: before the undo 50, by triggers 49" in await bot.operator.reads("approve", second, "--show")
    (choice,) = (await chooses(bot, second["command_id"], "--put-back", "product.stock")).document["choices"]
    assert len(choice["values"]) == 3
    result = await bot.operator.approves(second)
    assert (result["stays"], result["rest"]) == ([], None)
    assert (shop(lite), lite.sql("SELECT amount FROM line WHERE id = 1")) == (([7070, 50], 3), [(30,)])


async def test_plans_that_are_half_undone_for_a_choice_share_one_more_round(bot, lite):
    plans = [
        await bot.plans(sql_call(delete(line)), sql_call(f"INSERT INTO product VALUES ({line + 10}, 0)"))
        for line in (1, 3)
    ]
    first = await bot.operator.approves(await bot.operator.proposes())
    assert reasons(first) == {deleted: "choice_needed" for deleted, _ in plans}
    second = await bot.operator.proposes_rest(first)
    await chooses(bot, second["command_id"], "--put-back", "product.stock")
    result = await bot.operator.approves(second)
    assert (result["stays"], result["rest"], shop(lite)) == ([], None, ([7070, 50], 3))


async def test_a_rollback_makes_no_choice_and_opens_a_review(bot, lite):
    plan = await bot.run_plan(sql_call(delete(1)), sql_call("UPDATE line SET amount = -1 WHERE id = 2"))
    saga = await reaches(bot, plan["command_id"])
    assert [review.closed_at_ms for review in saga.reviews] == [None]
    assert shop(lite) == ([7070, 50], 2)
    review = await bot.desk.asks("review", "show", saga.reviews[0].review_id, as_json=False)
    assert "Undo the plan to see them" in " ".join(review.stdout.split())

    undo_id = await proposes_undo(bot, plan["command_id"])
    await chooses(bot, undo_id, "--put-back", "product.stock")
    assert (await approves(bot, undo_id)).root.state == "SUCCESS"
    assert shop(lite) == ([7070, 50], 3)


async def test_a_call_in_the_undo_of_a_plan_asks_by_itself(bot, lite):
    plan = await bot.run_plan(sql_call(delete(1)), sql_call("UPDATE line SET amount = 6 WHERE id = 2"))
    undo_id = await proposes_undo(bot, plan["command_id"])
    await bot.operator.signs({"command_id": undo_id})
    async with asyncio.timeout(60):
        while True:
            if call_id := (await bot.installation.status.view(undo_id)).group.calls[1].command_id:
                break
            await asyncio.sleep(0.05)
    await reaches(bot, call_id, 2)
    await chooses(bot, call_id, "--put-back", "product.stock")
    await approves(bot, call_id)
    assert (await reaches(bot, undo_id)).root.ending == "completed"
    assert shop(lite) == ([7070, 50], 3)
