"""A page offers no button that can only be refused, and says who has the ones that it does not offer."""

import asyncio

import pytest

from server.console.app import console_app
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.wrapping import wrapped
from tests.server.console.visitor import Visitor, forms, text
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.agent_work import working
from tests.system.editorial.steps import approve, new_article
from tests.system.reads.conftest import room as room

pytestmark = pytest.mark.slow


async def logged_in(room, name="olivia"):
    visitor = Visitor(console_app(room.at))
    assert (await visitor.logs_in(name)).status_code == 200
    return visitor


async def buttons(visitor, command_id):
    """Return which of Undo and Withdraw the command's page and History offer for it."""
    offered = set()
    for path in (f"/commands/{command_id}", "/history"):
        for form in forms(await visitor.get(path)):
            if form.action == f"/undo/{command_id}":
                offered.add("undo")
            elif form.fields.get("verb") == "withdraw":
                offered.add("withdraw")
    return offered


async def until(room, status, condition):
    """The agent cannot ask about an operator's withdrawal, so this reads the journal."""
    async with asyncio.timeout(60):
        while not condition(await room.at.status.view(status["command_id"])):  # noqa: ASYNC110 (polls)
            await asyncio.sleep(0.05)


async def waiting_withdrawal(room, command_id):
    withdrawal = await room.remit(f"withdraw {command_id} --reason wrong")
    await until(room, withdrawal, lambda view: view.state == "AWAITING_APPROVAL")
    return withdrawal


async def published(room, **arguments):
    _, done = await approve(room, await room.propose(**arguments))
    assert done["state"] == "SUCCESS", done
    return done["command_id"]


@pytest.mark.parametrize("versions", [1, 2])
async def test_a_withdrawal_ends_the_offers_to_undo_and_withdraw(room, versions):
    article = new_article()
    changes = [
        await published(room, **article | {"version": version, "content": f"Jam {version}."})
        for version in range(1, versions + 1)
    ]
    newest = changes[-1]
    olivia = await logged_in(room)
    assert await buttons(olivia, newest) == {"undo", "withdraw"}

    withdrawal = await waiting_withdrawal(room, newest)
    assert [await buttons(olivia, each) for each in changes] == [set()] * versions
    assert f'href="/commands/{withdrawal["command_id"]}"' in (await olivia.get(f"/commands/{newest}")).text

    shown = await room.remit(f"approve {withdrawal['command_id']} --show")
    key = room.desk.home / "operators/olivia.pem"
    await room.remit(f"approve {withdrawal['command_id']} --hash {shown['content_hash']} --operator-key {key}")
    await until(room, withdrawal, lambda view: view.done)
    assert [await buttons(olivia, each) for each in changes] == [set()] * versions
    assert "has been withdrawn" in text(await olivia.get(f"/commands/{newest}"))
    assert "withdraw" not in await buttons(olivia, withdrawal["command_id"])
    assert "propose an edit" not in text(await olivia.get(f"/commands/{withdrawal['command_id']}"))


async def test_the_offers_return_when_the_withdrawal_is_rejected(room):
    command_id = await published(room, **new_article())
    withdrawal = await waiting_withdrawal(room, command_id)
    await room.remit(f"reject {withdrawal['command_id']} --reason fine")
    await until(room, withdrawal, lambda view: view.done)
    assert await buttons(await logged_in(room), command_id) == {"undo", "withdraw"}


@pytest.mark.parametrize("obstacle", ["freeze", "removed site"])
async def test_neither_is_offered_while_nothing_can_be_proposed_for_the_site(room, obstacle):
    command_id = await published(room, **new_article())
    olivia = await logged_in(room)
    if obstacle == "freeze":
        await room.remit("freeze on --reason incident")
    else:
        room.desk.settings.write_text(room.desk.settings.read_text().replace("[site.blog", "[site.news"))
    assert await buttons(olivia, command_id) == set()


async def test_an_approver_is_told_who_can_withdraw(room):
    command_id = await published(room, **new_article())
    editor = f'[operator.pat]\nkey = "{room.desk.staffed("pat")}"\nroles = ["approve"]\n'
    room.desk.rewrite("[operator.olivia]", f"{editor}[operator.olivia]")
    pat = await logged_in(room, "pat")
    assert await buttons(pat, command_id) == set()
    page = text(await pat.get(f"/commands/{command_id}"))
    assert "To withdraw it, ask olivia." in page
    assert "unpublish it in WordPress" in page


async def test_the_rest_of_an_undo_is_offered_only_while_some_of_it_can_be_undone(lite, tmp_path, monkeypatch):
    monkeypatch.setattr("execution.intents.undo.selection.CALLS_MAX", 1)
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer); INSERT INTO item VALUES (1, 10), (2, 20);")
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    async with working(desk) as bot:
        for item in (1, 2):
            await bot.sql(f"UPDATE item SET price = 1 WHERE id = {item}")
        work = await bot.operator.proposes()
        assert (await bot.operator.approves(work))["rest"]
    async with operating(desk) as operator:
        assert 'id="undo-rest"' in (await operator.command(work)).text
    assert (await desk.asks("unwrap", "shop", "--yes")).code == 0
    async with operating(desk) as operator:
        page = await operator.command(work)
        assert 'id="undo-rest"' not in page.text
        reasons = page.text.partition('id="no-rest"')[2].partition('href="')[2].partition("#")[0]
        assert "no longer configured" in text(await operator.get(reasons.replace("&amp;", "&")))
