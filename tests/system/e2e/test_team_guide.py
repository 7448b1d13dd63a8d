"""Follows "Set up Remit for a team", with nginx, Chromium, passkeys and the MCP SDK's client."""

import asyncio
import json
import re
import shlex
import sqlite3
from contextlib import ExitStack, closing

import pytest

from tests.repo.tree import text
from tests.support.access.laptops import READ, Laptop, credit_proposal, finishes, is_refused, propose, succeeds
from tests.support.access.laptops import shop as shop
from tests.support.availability import require_services
from tests.support.browser import missing_browser
from tests.support.desk import Desk
from tests.testbeds.shared_server import shared_server

pytestmark = pytest.mark.services


def documented(start):
    """Return the arguments of the guide's command that starts like this."""
    return shlex.split(re.search(rf"^remit ({start}.*)", text("docs/guides/team.md"), re.M)[1])


@pytest.fixture
def team(tmp_path, shop):
    """Yield the administrator's desk, the server, and the laptops of two colleagues who have joined."""
    require_services(missing=missing_browser())
    desk = Desk(tmp_path / "home")
    assert desk.remit(*documented("wrap")[:-1], str(tmp_path / "shop.db"), "--yes").code == 0
    with shared_server(desk.home, tmp_path) as server, ExitStack() as stack:
        laptops = [Laptop(tmp_path / name, server, stack) for name in ("ann", "ben")]
        invited = desk.remit(*documented("people invite"), as_json=False).stdout
        for laptop, command in zip(laptops, re.findall("remit join .*", invited), strict=True):
            laptop.invitation = f"{command} --ca {server.certificate}"
            laptop.start_joining(laptop.invitation)
        codes = [laptop.create_passkey() for laptop in laptops]
        assert desk.remit("people", "confirm", "ann", codes[0], "ben", codes[0]).error == "code_differs"
        confirm = [codes.pop(0) if word == "CODE" else word for word in documented("people confirm")]
        assert desk.remit(*confirm).document["confirmed"] == ["ann", "ben"]
        for laptop in laptops:
            laptop.log_in()
            laptop.connect()
        yield desk, server, *laptops


async def check_renewals(server, ann, agent, *others):
    # An outage and a restart sign nobody out, and two processes renew from one file.
    server.stop()
    assert (ann.diagnosis(), ann.diagnosis("--offline")) == ("server_unreachable", "sign_in_saved")
    ann.wake_up()
    before = ann.sign_in()
    await is_refused(agent, *credit_proposal(7), code="gateway_unreachable")
    server.start()
    await asyncio.gather(*(succeeds(each, *READ) for each in (agent, *others) * 2))
    assert ann.sign_in()["refresh_token"] != before["refresh_token"]

    # The response to that renewal is lost. Then the gateway refuses a token that the laptop takes for valid.
    ann.edit_sign_in(**before)
    await succeeds(agent, *READ)
    ann.edit_sign_in(access_token=before["access_token"][:-8] + "A" * 8)
    waiting = await propose(agent, 11)

    # The token is spent.
    spent = ann.sign_in()["access_token"]
    with closing(sqlite3.connect(server.home / "remit.db", isolation_level=None, timeout=60)) as journal:
        journal.execute("UPDATE token_uses SET used = 1000000")
    assert await propose(agent, 12) != waiting
    assert ann.sign_in()["access_token"] != spent
    assert before["refresh_token"] not in server.log.read_text() + ann.joining.log.read_text()


async def check_new_sign_ins(desk, ben, agent):
    """The agent's advice signs its user in again, and each sign-in ends the one before it."""
    assert (await desk.asks("people", "set", "ben", "--no-use")).document["signed_out"] == ["ben.claude-code"]
    command = re.search("`(remit join .*?)`", await is_refused(agent, *READ, code="sign_in_needed"))[1]
    await desk.asks("people", "set", "ben", "--use")
    ben.start_joining(command)
    ben.log_in()
    ben.connect()
    replaced = {"Authorization": f"Bearer {ben.sign_in()['access_token']}"}
    assert "was already used" in ben.fails(*shlex.split(ben.invitation)[1:])
    ben.start_joining(re.sub(r"/join#[\w-]+", "/login", ben.invitation))
    ben.connect()
    with ben.server.http() as http:
        assert http.post("/mcp", json={}, headers=replaced).json()["error"]["data"]["code"] == "revoked"
    with pytest.raises(AssertionError, match="is not trusted"):
        ben.start_joining(command.partition(" --ca")[0])


async def test_two_colleagues_join_approve_each_other_and_stay_signed_in_until_removed(team, shop):
    desk, server, ann, ben = team
    assert ann.sign_in_file.stat().st_mode & 0o077 == 0
    assert ann.diagnosis() == "signed_in"
    assert f"Open {server.url} in a browser" in ann.fails("ls")
    assert "Customer One" in ann.remit("call", READ[0], json.dumps(READ[1])).stdout
    assert "not signed in" in ann.fails("call", "--url", "https://localhost:1")
    async with ann.client() as agent, ann.client() as second_window, ben.client() as bens_agent:
        assert "Customer One" in await succeeds(agent, *READ)
        command_id = await propose(agent, 5)
        await is_refused(bens_agent, "query_command_status", {"command_id": command_id}, code="command_not_found")
        await desk.asks("watch", command_id)
        for laptop in (ann, ben):
            laptop.window.open(f"{server.url}/approvals/{command_id}")
            assert "Give credit" in laptop.window.text()
            laptop.window.picture(laptop.folder / "proposal.png")
        approve = f'form[action="/approvals/{command_id}"] button'
        assert ann.window.run(f"return document.querySelector('{approve}')") is None
        ben.window.click(approve)
        await finishes(agent, command_id)
        assert shop.execute("SELECT credit FROM customer").fetchall() == [(5,)]

        await check_renewals(server, ann, agent, second_window, bens_agent)

        # Ben's proposal outlives his sign-in, and Ann's rule approves his next one.
        command_id = await propose(bens_agent, 100)
        # The preview must end first: one that ends while Ben may not use the system is refused.
        await desk.asks("watch", command_id)
        await check_new_sign_ins(desk, ben, bens_agent)
        ann.window.open(f"{server.url}/approvals/{command_id}")
        ann.log_in()
        ann.window.click("#allow-similar summary")
        assert "For longer rules, ask " in ann.window.text("#allow-similar")
        ann.window.click("#allow-similar button")
        await finishes(bens_agent, command_id)
        await finishes(bens_agent, await propose(bens_agent, 200))

        assert (await desk.asks(*documented("people remove"))).code == 0
        await is_refused(agent, *READ, code="sign_in_needed")
        await is_refused(second_window, *credit_proposal(13), code="sign_in_needed")
        await succeeds(bens_agent, *READ)
    assert ann.diagnosis() == "sign_in_needed"
    ann.window.open(server.url)
    assert "Lost your passkey? Ask your administrator" in ann.window.text()
    ann.log_in()
    ann.window.find("#passkey-login .refused:not([hidden])")
    assert shop.execute("SELECT credit FROM customer").fetchall() == [(305,)]
