"""A home's own backups, and what `remit doctor` says about them."""

import asyncio
import os
import sqlite3
from contextlib import closing

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.hosting.processes.processes import _background_jobs
from server.jobs.backups.daily import back_up_if_due
from server.jobs.backups.status import DAY_MS, daily_backups, is_daily
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.access.code_flow import desk as desk
from tests.support.backups import Alerts, set_backup
from tests.support.connectors import connected
from tests.support.desk import Desk


def findings(desk):
    symptoms = desk.remit("doctor", "--offline").document["symptoms"]
    return {each["code"]: each["severity"] for each in symptoms if each["code"].startswith("backup")}


async def test_a_backup_is_made_once_a_day_and_only_the_newest_are_kept(desk, tmp_path):
    desk.rewrite("[team]", "[team]\nbackups_kept = 2")
    alerts = Alerts()
    assert await asyncio.to_thread(findings, desk) == {"backup_missing": "warning"}
    async with open_installation(load_config(desk.home)) as at:
        assert "backups" in _background_jobs(at, None, None)
        now_ms, counts = at.clock.now_ms(), []
        for hours in (0, 23, 25, 50):
            await back_up_if_due(at, alerts, now_ms + hours * DAY_MS // 24)
            counts.append(len(files := daily_backups(at.config)))
            if hours == 0:
                (first,) = files
                (other := first.with_name("notes.tar.gz")).touch()
    assert (counts, alerts, first.exists(), other.exists()) == ([1, 1, 2, 2], [], False, True)
    assert {path.stat().st_mode & 0o077 for path in (*files, first.parent)} == {0}
    assert (await Desk(tmp_path / "new").asks("restore", str(files[-1]))).document["people_unconfirmed"]
    assert await asyncio.to_thread(findings, desk) == {"backup_recent": "fine", "backup_on_same_disk": "note"}
    for file in files:
        os.utime(file, (1, 1))
    assert await asyncio.to_thread(findings, desk) == {"backup_missing": "warning"}


async def test_one_command_chooses_the_folder_and_a_missing_folder_alerts_once_a_day(desk, tmp_path):
    folder, alerts = tmp_path / "disk", Alerts()
    await desk.asks("ls")
    assert (await desk.asks("backup", str(folder), "--daily")).error == "usage"
    folder.mkdir()
    made = (await desk.asks("backup", str(folder), "--daily", "--allow-unencrypted")).document["file"]
    assert list(map(str, daily_backups(load_config(desk.home)))) == [made]
    folder.rename(tmp_path / "unmounted")
    async with open_installation(load_config(desk.home)) as at:
        for hours in (0, 2):
            await back_up_if_due(at, alerts, at.clock.now_ms() + hours * DAY_MS // 24)
    assert ([alert.kind for alert in alerts], folder.exists()) == (["backup.failed"], False)
    assert str(folder) in alerts[0].lines[0]
    assert (await desk.asks("backup", str(tmp_path), "--allow-unencrypted")).code == 0
    assert await asyncio.to_thread(findings, desk) == {"backup_recent": "fine"}


@pytest.mark.parametrize(("keys", "count"), [({}, 1), ({"daily": False}, 0), ({"kept": 0}, 0)])
async def test_a_personal_home_with_a_real_system_backs_itself_up_unless_told_not_to(tmp_path, keys, count):
    desk, alerts = WrapDesk(tmp_path / "home"), Alerts()
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE item (id integer PRIMARY KEY)")
    assert (await desk.asks("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes")).code == 0
    set_backup(desk, **keys)
    async with open_installation(load_config(desk.home)) as at:
        await back_up_if_due(at, alerts, at.clock.now_ms())
    assert (len(list(desk.home.glob("backups/daily/*"))), alerts) == (count, [])
    if count:
        async with connected(desk) as agent:
            await agent.read("shop_sql", sql="SELECT 4711")
        erased = await desk.asks("reads", "--search", "4711", "--erase", "--yes", as_json=False)
        assert "7 more days" in " ".join(erased.stdout.split())


def test_a_sandbox_hears_of_no_daily_backup_and_no_confirmation(tmp_path):
    alone = Desk(tmp_path / "home")
    alone.remit("init", "--operator", "olivia")
    assert findings(alone) == {}
    assert not is_daily(load_config(alone.home))
    file = alone.remit("backup", str(tmp_path), "--allow-unencrypted").document["file"]
    assert "people" not in Desk(tmp_path / "new").remit("restore", file, as_json=False).stdout
    assert Desk(tmp_path / "new").remit("ls").code == 0
