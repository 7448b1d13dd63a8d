"""A release's waiting database work, paused loop, rule for drafts and removals hold after the upgrade."""

import asyncio

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent, call
from tests.support.desk import Desk
from tests.support.operators import key_of
from tests.support.releases import RELEASED, ReleasedHome, status_once
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import COMMAND_MAX_S, Home, answer
from tests.system.editorial.steps import new_article
from tests.upgrades.conftest import releases_since, unpacked
from tests.upgrades.connector_history import wrapped_home, write_history
from tests.upgrades.site_home import home_for

pytestmark = [
    pytest.mark.xdist_group(__name__),
    pytest.mark.parametrize("release", releases_since("b2d8f313"), indirect=True),
]
SHOP = """
CREATE TABLE maker (id integer PRIMARY KEY, name text);
CREATE TABLE product (id integer PRIMARY KEY, name text, maker_id integer REFERENCES maker, stock integer);
INSERT INTO maker VALUES (1, 'Acme');
INSERT INTO product VALUES (1, 'Tea', 1, 10), (2, 'Jam', 1, 10), (3, 'Oil', 1, 10), (4, 'Rye', 1, 10);
"""
PAYOUTS = """
import time
from pathlib import Path

from pydantic import BaseModel

import remit

LEDGER = Path(LEDGER_PATH)


class Payouts(BaseModel):
    run: str
    people: list[str]


def pay(ctx):
    with LEDGER.open("a") as ledger:
        print(ctx.item, file=ledger)
    while ctx.item == "ben" and not LEDGER.with_name("held").exists():
        time.sleep(0.05)


steps = [remit.Step("pay", pay, for_each="people", max_items=5)]
intent = remit.Intent("payouts", summary="Pay people.", arguments=Payouts, key="run", steps=steps)
"""


def serving(old):
    return reachable(old, command=RELEASED, PYTHONPATH=str(old.source))


def has_paid_the_second(status):
    return "not verified: PAY_1, PAY_2." in status["say_to_user"]


def restock(number):
    return arguments(f"UPDATE product SET stock = 11 WHERE id = {number}")


async def test_a_waiting_database_change_plan_and_undo_keep_their_hashes_and_finish(release, lite, tmp_path):
    lite.sql(SHOP)
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    ids = await write_history(old, {"waiting": ("shop_sql", restock(1)), "undoing": ("shop_sql", restock(2))})
    with serving(old) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            calls = [call("shop_sql", **restock(number)) for number in (3, 4)]
            ids["plan"] = answer(await agent.call("propose_plan", title="Restock", calls=calls))["command_id"]
            assert (await agent.settled(ids["plan"]))["state"] == "AWAITING_APPROVAL"
    hashes = {each: old.remit("approve", each, "--show").document["content_hash"] for each in ids.values()}

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        for command_id, content_hash in hashes.items():
            assert "product" in await agent.page({"command_id": command_id})
            signed = ("--hash", content_hash, "--operator-key", str(old.operator_key))
            assert (await desk.asks("approve", command_id, *signed)).code == 0
            assert (await agent.ended({"command_id": command_id}, or_state="AWAITING_APPROVAL"))["state"] == "SUCCESS"
    assert lite.sql("SELECT stock FROM product ORDER BY id") == [(11,), (10,), (11,), (11,)]
    assert (await desk.asks("verify")).code == 0


async def test_a_loop_that_is_paused_after_its_pivot_pays_the_rest_once(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    ledger = tmp_path / "ledger"
    ledger.touch()
    (old.path / "payouts.py").write_text(PAYOUTS.replace("LEDGER_PATH", repr(str(ledger))))
    with (old.path / "remit.toml").open("a") as settings:
        settings.write('\n[intent.payouts]\nfile = "payouts.py"\n')
    old.issue("--system", "payouts")
    token, people = old.token.read_text().strip(), ["ann", "ben", "carla", "dan"]
    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            command_id = answer(await agent.call("propose_payouts", run="may", people=people))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
            assert old.approve(command_id).code == 0
            await asyncio.to_thread(wait_until, lambda: "ben" in ledger.read_text(), timeout_s=COMMAND_MAX_S)
            assert old.remit("hold", command_id, "--reason", "check the list").code == 0
            (tmp_path / "held").touch()
            await status_once(agent, command_id, has_paid_the_second)
    assert ledger.read_text().split() == people[:2]

    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            assert new.remit("resume", command_id).code == 0
            assert (await status_once(agent, command_id, lambda status: status["done"]))["state"] == "SUCCESS"
    assert ledger.read_text().split() == people
    assert new.remit("verify").code == 0


@pytest.mark.services
async def test_a_rule_for_drafts_approves_a_plain_draft_and_nothing_more(release, tmp_path, wordpress):
    old = home_for(release, tmp_path, wordpress)
    old.issue("--site", "blog", "--uses", "20", "--open", "20", "--allow-rules")
    assert old.remit("rule", "add", "drafts", "--intent", "publish", "--drafts", "--count", "9").code == 0

    new = Home(old.path)
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for fields, state in (
                ({"status": "draft"}, "SUCCESS"),
                ({"status": "draft", "tags": [fresh_name()]}, "AWAITING_APPROVAL"),
                ({}, "AWAITING_APPROVAL"),
            ):
                article = new_article(**fields)
                command_id = answer(await agent.call("propose_publish", **article))["command_id"]
                assert (await agent.settled(command_id))["state"] == state, fields


def test_a_removed_key_in_an_older_copy_of_the_settings_stays_out(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    with new.settings.open("a") as settings:
        settings.write(f'\n[operator.ann]\nkey = "{key_of("ann").public_key().encode()}"\nroles = ["approve"]\n')
    copy = new.settings.read_bytes()
    assert old.remit("people", "remove", "ann").code == 0
    new.settings.write_bytes(copy)

    assert new.remit("migrate").code == 0
    if release == unpacked("b2d8f313"):  # later releases record a removal outside the settings
        assert new.remit("ls").error == "people_unconfirmed"
        assert new.remit("people", "remove", "ann").code == 0
        assert new.remit("people", "confirm-restore", "--yes").code == 0
    assert [person["name"] for person in new.remit("people", "ls").document["people"]] == ["olivia"]
    assert new.remit("ls").code == 0
