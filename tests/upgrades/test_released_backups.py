"""The backups of a release's home go on without a key, and its inbox says how to get one."""

import asyncio
import tarfile

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.jobs.backups.daily import back_up_if_due
from server.jobs.backups.status import DAY_MS
from server.setup.pending_defaults import pending_defaults
from tests.support.backups import Alerts
from tests.support.desk import Desk
from tests.support.releases import ReleasedHome


@pytest.mark.parametrize("release", ["d2c62a84"], indirect=True)
async def test_the_worker_and_a_script_still_back_up_to_another_disk(release, tmp_path):
    old, new, alerts = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home"), Alerts()
    (disk := tmp_path / "disk").mkdir()
    assert old.remit("init", "--operator", "olivia").code == 0
    assert old.remit("backup", str(disk), "--daily").code == 0
    assert (await new.asks("migrate")).code == 0
    assert (await new.asks("backup", str(disk))).code == 0
    async with open_installation(load_config(new.home)) as at:
        await back_up_if_due(at, alerts, at.clock.now_ms() + 2 * DAY_MS)
    assert [await asyncio.to_thread(tarfile.is_tarfile, file) for file in disk.iterdir()] == [True] * 3
    assert "backup.failed" not in alerts.kinds
    assert sum("--new-key" in each.step for each in pending_defaults(load_config(new.home))) == 1
