"""People hear of what has expired or soon will, and a call after sleep waits for its new token."""

import asyncio
import shutil
from types import SimpleNamespace
from unittest.mock import AsyncMock

from mcp import Client

from execution.policy.people import Approver
from server.app import open_installation
from server.cli.run import up_notices
from server.configuration.loader import load_config
from server.endpoints.mcp_server import build_mcp_server
from server.endpoints.token_wait import TokenWait
from server.jobs.alert_readers import part_for
from server.jobs.alerts.digest import claim_due_alerts
from server.permissions.viewer import Viewer
from tests.system.integration.expiry.conftest import RAISE_PRICE


async def alerts(laptop, kind):
    async with laptop.opened() as at:
        return [each for each in await claim_due_alerts(at, at.clock.now_ms()) if each.kind == kind]


async def places_that_warn(laptop, monkeypatch):
    desktop = AsyncMock()
    monkeypatch.setattr(up_notices, "desktop_of", lambda config: desktop)
    async with laptop.running() as agent, laptop.opened() as at:
        read = await agent.read("shop_sql", sql="SELECT 1")
        notices = up_notices.ServerNotices(at, None)
        await notices.announce()
        await asyncio.gather(*notices._showing)
    places = {
        "agent": "--new-access" in read["note"],
        "ls": "--new-access" in await laptop.remit("ls"),
        "doctor": "access_ending" in (await laptop.desk.asks("doctor", "--offline")).stdout,
        "alert": await alerts(laptop, "access.ending"),
        "desktop": desktop.show.called,
    }
    return {name for name, warns in places.items() if warns}


async def test_everyone_hears_a_week_before_the_access_ends(laptop, monkeypatch):
    assert await places_that_warn(laptop, monkeypatch) == set()
    laptop.pass_days(23.1)
    assert await places_that_warn(laptop, monkeypatch) == {"agent", "ls", "doctor", "alert", "desktop"}
    for days, count in ((1, 0), (5, 1), (1, 1), (1, 0)):
        laptop.pass_days(days)
        assert len(await alerts(laptop, "access.ending")) == count
    await laptop.renew_access()
    assert await places_that_warn(laptop, monkeypatch) == set()


async def test_an_expired_proposal_is_announced_once_and_listed_until_it_is_made_again(laptop):
    async with laptop.running() as agent:
        status = await agent.propose("shop_sql", RAISE_PRICE)
    laptop.pass_days(12)
    async with laptop.running() as agent:
        await laptop.ended(status)
        (alert,) = await alerts(laptop, "proposals.expired")
        assert status["command_id"] in alert.lines[0]
        assert await alerts(laptop, "proposals.expired") == []
        assert f"{status['command_id']} expired" in await laptop.remit("ls")
        await agent.propose("shop_sql", RAISE_PRICE)
        assert "notices" not in (await laptop.desk.asks("ls")).document


async def test_a_call_after_sleep_waits_for_the_new_token_and_a_full_disk_is_named(laptop, monkeypatch):
    home = laptop.desk.home
    async with open_installation(load_config(home, token_file=home / "tokens/writer")) as at:
        renewal = await laptop.renewal(at)
        await renewal.check()
        is_replaced = TokenWait.is_replaced

        async def renew_meanwhile(wait, token):
            return (await asyncio.gather(is_replaced(wait, token), renewal.check()))[0]

        monkeypatch.setattr(TokenWait, "is_replaced", renew_meanwhile)
        async with Client(build_mcp_server(at.tools(), "1", lambda context: at.token_file())) as client:
            laptop.pass_days(0.5)
            assert not (await client.call_tool("query_command_status", {})).is_error
            laptop.pass_days(0.5)
            monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=0))
            refusal = (await client.call_tool("query_command_status", {})).structured_content
    assert refusal["retryable"]
    assert "disk" in refusal["fix"]


async def test_the_signer_hears_before_a_rule_of_over_a_week_expires(laptop):
    for name, lifetime in (("long", "30d"), ("revoked", "30d"), ("short", "7d")):
        await laptop.remit("rule", "add", name, "--system", "shop.sql", "--count", "1", "--for", lifetime)
    await laptop.remit("rule", "revoke", "revoked")
    for days in (1, 21.9):
        laptop.pass_days(days)
        assert await alerts(laptop, "rule.ending") == []
    laptop.pass_days(0.2)
    (alert,) = await alerts(laptop, "rule.ending")
    (line,) = alert.lines
    assert 'rule "long"' in line
    assert 'rule "long"' in await laptop.remit("ls")

    (signer,) = load_config(laptop.desk.home).settings.operator
    assert await alerts(laptop, "rule.ending") == []
    laptop.pass_days(6)
    async with laptop.opened() as at:
        (last,) = [each for each in await claim_due_alerts(at, at.clock.now_ms()) if each.kind == "rule.ending"]
        limits = Approver(key=None, may=frozenset({"approve"}), systems=("shop",))
        assert (await part_for(Viewer(signer, limits), last)).lines == alert.lines
        assert await part_for(Viewer("other", limits), last) is None
    laptop.pass_days(1)
    assert await alerts(laptop, "rule.ending") == []
    assert 'rule "long"' not in await laptop.remit("ls")
