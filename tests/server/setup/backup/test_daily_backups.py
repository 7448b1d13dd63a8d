"""A shared server's own backups, and what `remit doctor` says about them."""

import asyncio
import os

from server.app import open_installation
from server.configuration.loader import load_config
from server.hosting.processes.processes import _background_jobs
from server.jobs.backups.daily import back_up_if_due
from server.jobs.backups.status import DAY_MS, daily_backups
from tests.support.access.code_flow import desk as desk
from tests.support.backups import Alerts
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
    made = (await desk.asks("backup", str(folder), "--daily")).document["file"]
    assert list(map(str, daily_backups(load_config(desk.home)))) == [made]
    folder.rename(tmp_path / "unmounted")
    async with open_installation(load_config(desk.home)) as at:
        for hours in (0, 2):
            await back_up_if_due(at, alerts, at.clock.now_ms() + hours * DAY_MS // 24)
    assert ([alert.kind for alert in alerts], folder.exists()) == (["backup.failed"], False)
    assert str(folder) in alerts[0].lines[0]
    assert (await desk.asks("backup", str(tmp_path))).code == 0
    assert await asyncio.to_thread(findings, desk) == {"backup_recent": "fine"}


def test_someone_who_works_alone_hears_of_no_daily_backup_and_no_confirmation(tmp_path):
    alone = Desk(tmp_path / "home")
    alone.remit("init", "--operator", "olivia")
    assert findings(alone) == {}
    file = alone.remit("backup", str(tmp_path)).document["file"]
    assert "people" not in Desk(tmp_path / "new").remit("restore", file, as_json=False).stdout
    assert Desk(tmp_path / "new").remit("ls").code == 0
