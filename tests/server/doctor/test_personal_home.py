"""The doctor on a home with default settings: short while it is healthy, and specific when it needs action."""

import json
import os
import sqlite3
import sys
from contextlib import closing

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.runtime.conditions.reporting import clear_change, report_change
from server.setup.clients.files import config_file_of
from server.setup.clients.installed import record_installation
from server.setup.clients.profiles import McpHost
from server.setup.installing.user_service import service_for
from tests.adapters.database.wrapping import change
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.conditions import shown_to_people
from tests.support.connectors import connected

ABOUT_THE_MACHINE = ("disk", "clock", "packages")


@pytest.fixture
def desk(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "user"))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE item (id integer PRIMARY KEY)")
    desk = WrapDesk(tmp_path / "home")
    assert desk.remit("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes").code == 0
    desk.remit("ls")
    return desk


async def warnings(desk):
    symptoms = (await desk.asks("doctor", "--offline")).document["symptoms"]
    return {
        each["code"]: f"{each['detail']} {each['fix']}"
        for each in symptoms
        if each["severity"] in ("warning", "problem") and each["subject"] not in ABOUT_THE_MACHINE
    }


async def test_a_new_home_has_no_warning_and_lists_hardening_on_request(desk):
    assert await warnings(desk) == {}
    short = (await desk.asks("doctor", as_json=False)).stdout
    assert "remit backup" in short
    assert "remit service install" in short
    assert "can get around Remit" in short
    assert "passkey-only" not in short
    assert "passkey-only" in (await desk.asks("doctor", "--all", as_json=False)).stdout


async def test_a_backup_is_due_only_when_there_is_history_to_lose(desk, tmp_path):
    async with connected(desk) as agent:
        await agent.run("shop_sql", change("INSERT INTO item VALUES (1)"))
    assert "backup_missing" in await warnings(desk)
    assert (await desk.asks("backup", str(tmp_path), "--allow-unencrypted")).code == 0
    assert "backup_missing" not in await warnings(desk)
    os.utime(desk.home / "backups/latest", (1, 1))
    assert "1970" in (await warnings(desk))["backup_missing"]


async def test_an_entry_that_cannot_reach_remit_is_named(desk, tmp_path):
    file = config_file_of(McpHost.CLAUDE_DESKTOP)
    file.parent.mkdir(parents=True)
    own_url = load_config(desk.home).settings.http.url()

    async def finding(program, url=own_url, home=desk.home):
        entry = {"command": str(program), "args": ["connect", url, "--token-file", f"{home}/tokens/writer"]}
        file.write_text(json.dumps({"mcpServers": {"remit": entry}}))
        return (await warnings(desk)).get("client_entry_broken")

    old = tmp_path / "remit"
    assert await finding(sys.executable) is None
    assert "remit up --for claude-desktop --install`" in await finding(old)
    assert await finding(old, home=f"{desk.home}-other") is None
    old.write_text(f"#!{tmp_path}/removed/python\n")
    old.chmod(0o755)
    assert "removed/python is missing" in await finding(old)
    assert "port 1," in await finding(sys.executable, url="http://127.0.0.1:1/mcp")

    file.write_text('{"preferences": {}}')
    assert await warnings(desk) == {}
    record_installation(desk.home, McpHost.CLAUDE_DESKTOP, file)
    assert "is gone" in (await warnings(desk))["client_entry_broken"]


async def test_a_service_whose_program_is_gone_is_named(desk, tmp_path):
    service = service_for(desk.home)
    service.file.parent.mkdir(parents=True)
    service.file.write_bytes(service.definition([str(tmp_path / "old/remit"), "up"], "/usr/bin"))
    assert "old/remit" in (await warnings(desk))["service_broken"]


async def test_a_change_that_a_job_reports_is_alerted_once_and_shown_until_it_is_cleared(desk):
    cause = "The table coupon belongs to another role."
    async with open_installation(load_config(desk.home)) as at:
        for expected in (True, False):
            await report_change(at, "shop", "default", source="schema", cause=cause, fix="Run setup again.")
            inbox, alerts, report = await shown_to_people(desk)
            assert ("system.changed" in alerts) == expected
            assert cause in inbox
            assert [each["cause"] for each in report["conditions"]] == [cause]
        await clear_change(at, "shop", "default", source="schema")
    assert await warnings(desk) == {}
