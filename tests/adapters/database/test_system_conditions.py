"""A database that refuses Remit, is down or has moved: everyone gets the real cause, and no write is lost unnoticed."""

import sqlite3
from contextlib import aclosing, closing

import pytest

from adapters.database.connection.client import Database
from execution.intents.connectors import login_backoff
from remit import Secret, Unavailable
from tests.adapters.database.conftest import on_servers
from tests.adapters.database.distance import relayed
from tests.adapters.database.wrapping import change, section, wrapped
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.conditions import shown_to_people, status_saying
from tests.support.connectors import call, connected
from tests.support.ports import free_port

STOCK = "CREATE TABLE stock (id integer PRIMARY KEY, amount integer); INSERT INTO stock VALUES (1, 0), (2, 0);"
ADD_ONE = change("UPDATE stock SET amount = amount + 1 WHERE id = 1")


def amounts(db):
    return [int(row[0]) for row in db.sql("SELECT amount FROM stock ORDER BY id")]


async def failure_of(client):
    with pytest.raises(Unavailable) as raised:
        async with client.reading():
            pass
    return raised.value


@on_servers
async def test_each_failure_to_connect_has_its_own_condition(db):
    db.sql(STOCK)
    settings = db.settings()
    scheme = settings.url.partition(":")[0]
    cases = [
        ({"reader_password": Secret("wrong")}, "login_refused"),
        # MySQL picks one of three authentication plugins for each unknown name, and they fail differently.
        *(({"reader": f"removed{number}"}, "login_refused") for number in range(20)),
        ({"url": f"{scheme}://127.0.0.1:{free_port()}/{db.name}"}, "unreachable"),
        # MySQL does not tell a login without rights whether the database exists.
        ({"url": settings.url.replace(db.name, "renamed")}, "login_refused" if db.is_mysql else "changed"),
    ]
    for update, expected in cases:
        async with aclosing(Database(settings.model_copy(update=update))) as client:
            failure = await failure_of(client)
        assert failure.condition == expected, failure.message


@on_servers
async def test_a_refused_login_is_not_repeated_for_each_request(db, monkeypatch):
    now_s = 0.0
    monkeypatch.setattr(login_backoff.LoginBackoff, "_now_s", lambda _: now_s)
    db.sql(STOCK)
    settings = db.settings()
    password = "wrong"
    async with aclosing(Database(settings.model_copy(update={"reader_password": Secret(lambda: password)}))) as client:
        for _ in range(2):
            await failure_of(client)
        password = settings.reader_password.get()
        assert (await failure_of(client)).condition == "login_refused", "the server was not asked"
        now_s += 60
        async with client.reading() as session:
            assert len((await session.run("SELECT id FROM stock")).rows) == 2


@pytest.mark.services
async def test_a_wrong_password_is_named_everywhere_and_the_write_continues_after_the_fix(desk, pg):
    pg.sql(STOCK)
    await wrapped(desk, pg)
    async with connected(desk, watch=True) as agent:
        waiting = await agent.propose("shop_sql", ADD_ONE)
        (desk.home / "secrets/shop.reader_password").write_text("a-wrong-password-0123456789")
        await desk.approve(waiting)
        cause = f"The password of {section(desk)['reader']} is wrong"
        status = await status_saying(agent, waiting, cause)
        assert (status["next_action"], status["waiting_for"]["who"]) == ("tell_user", "an operator")
        read = await agent.read("shop_sql", sql="SELECT 1")
        inbox, alerts, report = await shown_to_people(desk)
        [condition] = report["conditions"]
        for told in (status["say_to_user"], read["fix"], inbox, str(alerts["system.unavailable"]), str(condition)):
            assert cause in told
            assert "remit wrap shop --database" in told
            assert "a-wrong-password" not in told
        assert condition["state"] == "login_refused"
        assert condition["since"] == status["waiting_for"]["since"]
        assert not report["ok"]

        await wrapped(desk, pg)
        await status_saying(agent, waiting, "has stored the approved change")
    assert amounts(pg) == [1, 0]


async def test_a_plan_names_the_system_that_its_preview_waits_for(desk, lite):
    lite.sql(STOCK)
    await wrapped(desk, lite)
    async with connected(desk, watch=True) as agent:
        moved = lite.path.rename(lite.path.with_suffix(".moved"))
        plan = await agent.plan(call("shop_sql", **ADD_ONE))
        status = await status_saying(agent, plan, "remit wrap shop --database FILE")
        assert status["waiting_for"]["system"] == "shop/default"
        moved.rename(lite.path)
        await status_saying(agent, plan, "AWAITING_APPROVAL")


async def wrap_without_retry_window(desk, db):
    db.sql(STOCK)
    await wrapped(desk, db)
    desk.rewrite("[intent.shop]\n", "[engine]\nretry_window_s = 0\n\n[intent.shop]\nlock_timeout_s = 0.1\n")


async def test_a_write_that_outlasts_its_retries_is_announced_and_can_be_proposed_again(desk, lite):
    await wrap_without_retry_window(desk, lite)
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", ADD_ONE)
        moved = lite.path.rename(lite.path.with_suffix(".moved"))
        await desk.approve(waiting)
        failed = await status_saying(agent, waiting, "for longer than Remit retries")
        assert (failed["state"], failed["next_action"]) == ("FAILED", "tell_user")
        inbox, alerts, _ = await shown_to_people(desk)
        assert ADD_ONE["title"] in inbox
        assert "proposed again" in alerts["commands.failed"].lines[0]
        moved.rename(lite.path)
        assert amounts(lite) == [0, 0]
        assert (await agent.run("shop_sql", ADD_ONE))["state"] == "SUCCESS"
    assert amounts(lite) == [1, 0]


async def test_a_plan_whose_call_was_given_up_is_announced(desk, lite):
    await wrap_without_retry_window(desk, lite)
    async with connected(desk) as agent:
        plan = await agent.plan(call("shop_sql", **ADD_ONE))
        with closing(sqlite3.connect(lite.path)) as application:
            application.execute("BEGIN IMMEDIATE")
            await desk.approve(plan)
            failed = await status_saying(agent, plan, "for longer than Remit retries")
        assert (failed["state"], failed["next_action"]) == ("FAILED", "tell_user")
        _, alerts, _ = await shown_to_people(desk)
        assert len(alerts["commands.failed"].lines) == 1
    assert amounts(lite) == [0, 0]


@pytest.mark.services
@pytest.mark.parametrize("setting", ["url", "read_url"])
async def test_a_write_approved_before_a_move_blocks_nothing_and_runs_once(desk, pg, setting):
    pg.sql(STOCK)
    await wrapped(desk, pg)
    async with connected(desk) as agent:
        earlier = await agent.propose("shop_sql", ADD_ONE)
    await desk.approve(earlier)
    with relayed(pg.url) as (_, new_url):
        if setting == "url":
            await wrapped(desk, pg, url=new_url)
        else:
            desk.rewrite("[intent.shop]\n", f'[intent.shop]\nread_url = "{new_url}"\n')
        async with connected(desk) as agent:
            await status_saying(agent, earlier, "AWAITING_AUTHORIZATION")
            later = await agent.run("shop_sql", change("UPDATE stock SET amount = 7 WHERE id = 2"))
            assert later["state"] == "SUCCESS"
            assert amounts(pg) == [0, 7]
            assert (await desk.asks("reauthorize", earlier["command_id"])).code == 0
            await desk.approve(await status_saying(agent, earlier, "'state': 'AWAITING_APPROVAL'"))
            await status_saying(agent, earlier, "has stored the approved change")
    assert amounts(pg) == [1, 7]
