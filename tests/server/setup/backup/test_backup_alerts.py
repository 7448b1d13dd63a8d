"""Alerts, metrics and Prometheus rules for late or failed backups and for a full disk."""

import os
import shutil
import subprocess
from types import SimpleNamespace

import pytest
import yaml

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.monitoring.metrics import Metrics
from server.hosting.processes.processes import _background_jobs
from server.jobs.backups.daily import back_up_if_due
from server.jobs.backups.disk import DiskWatch
from server.jobs.backups.status import DAY_MS, daily_folder
from tests.support.availability import require_service
from tests.support.backups import Alerts, new_identity, set_backup, write_script
from tests.support.desk import Desk
from tests.testbeds.prometheus import RULES

HOUR_MS = DAY_MS // 24
GIB = 2**30


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    return desk


async def gauges(at, hours=0):
    clock = SimpleNamespace(now_ms=lambda: at.clock.now_ms() + hours * HOUR_MS)
    metrics = Metrics(at.store, clock, at.tenant, lambda: 0, config=at.config)
    await metrics.begin()
    samples = [line.split() for line in (await metrics.text()).decode().splitlines() if not line.startswith("#")]
    return {name.removeprefix("remit_"): float(value) for name, value in samples}


async def pass_hours(at, alerts, *hours):
    for each in hours:
        await back_up_if_due(at, alerts, at.clock.now_ms() + each * HOUR_MS)


async def test_a_home_is_never_late_until_it_asks_and_cron_can_make_its_backups(desk, tmp_path):
    alerts = Alerts()
    async with open_installation(load_config(desk.home)) as at:
        assert {"backups", "disk"} <= set(_background_jobs(at, None, None))
        assert (await gauges(at))["backup_age_seconds"] == float("inf")
        assert (await desk.asks("backup", str(tmp_path), "--allow-unencrypted")).code == 0
        await pass_hours(at, alerts, 0, 100)
        assert alerts == []
        assert (await gauges(at, 100))["backup_late"] == 0

        set_backup(desk, daily=True, kept=0)
        await pass_hours(at, alerts, 0, 25)
        assert alerts == []
        assert (await gauges(at, 25))["backup_late"] == 0
        await pass_hours(at, alerts, 27, 28)
        assert alerts.kinds == ["backup.late"]
        assert (await gauges(at, 27))["backup_late"] == 1
        assert not daily_folder(at.config).exists()


async def test_the_first_backup_is_late_a_day_after_it_was_asked_for(desk):
    set_backup(desk, daily=True, kept=0)
    alerts = Alerts()
    async with open_installation(load_config(desk.home)) as at:
        await pass_hours(at, alerts, 0, 25)
        assert alerts == []
        await pass_hours(at, alerts, 27)
    assert alerts.kinds == ["backup.late"]


async def test_a_failed_backup_from_cron_alerts_until_one_succeeds(desk, tmp_path):
    set_backup(desk, command=["false", "{file}"], allow_unencrypted=True)
    assert (await desk.asks("backup")).error == "backup_not_sent"
    alerts = Alerts()
    async with open_installation(load_config(desk.home)) as at:
        await pass_hours(at, alerts, 0, 1)
        assert alerts.kinds == ["backup.failed"]
        assert (await gauges(at))["backup_failed"] == 1
        set_backup(desk, command=["true", "{file}"])
        assert (await desk.asks("backup")).code == 0
        assert (await gauges(at))["backup_failed"] == 0


@pytest.mark.slow
async def test_a_failed_daily_command_is_retried_hourly_and_one_unsent_file_is_kept(desk, tmp_path, monkeypatch):
    (remote := tmp_path / "remote").mkdir()
    monkeypatch.setenv("REMOTE", str(remote))
    script = write_script(tmp_path / "send", f'echo "$1" >> {tmp_path}/tries; cp "$1" "$REMOTE/"')
    recipients = [new_identity(tmp_path / "key")]
    set_backup(desk, command=[str(script), "{file}"], variables=["REMOTE"], recipients=recipients, kept=1)
    assert (await desk.asks("backup", "--daily")).code == 0
    folder = daily_folder(load_config(desk.home))
    (sent,) = folder.iterdir()
    remote.rename(tmp_path / "offline")
    alerts = Alerts()
    async with open_installation(load_config(desk.home)) as at:
        await pass_hours(at, alerts, 23, 25, 50)
        (unsent,) = set(folder.iterdir()) - {sent}
        assert sent.exists()
        assert alerts.kinds == ["backup.failed"] * 2
        written_s = at.clock.now_ms() / 1000 + 50 * 3600
        os.utime(unsent, (written_s, written_s))
        (tmp_path / "offline").rename(remote)
        await pass_hours(at, alerts, 50, 52)
        assert (await gauges(at, 52))["backup_late"] == 0
    assert (tmp_path / "tries").read_text().split()[-2:] == [str(unsent)] * 2
    assert len((tmp_path / "tries").read_text().split()) == 4
    assert list(folder.iterdir()) == [unsent]
    assert {file.name for file in remote.iterdir()} == {sent.name, unsent.name}


async def test_a_command_that_moves_the_file_does_not_make_the_backup_due_again(desk, tmp_path):
    (remote := tmp_path / "remote").mkdir()
    set_backup(desk, command=["mv", "{file}", str(remote)], allow_unencrypted=True)
    assert (await desk.asks("backup", "--daily")).code == 0
    async with open_installation(load_config(desk.home)) as at:
        await pass_hours(at, Alerts(), 2)
    assert len(list(remote.iterdir())) == 1


async def test_a_nearly_full_disk_alerts_once_a_day(desk, monkeypatch):
    usage = SimpleNamespace(free=3 * GIB, total=100 * GIB)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: usage)
    alerts = Alerts()
    async with open_installation(load_config(desk.home)) as at:
        first, second = DiskWatch(at, alerts), DiskWatch(at, alerts)
        now_ms = at.clock.now_ms()
        await first.check(now_ms)
        assert alerts == []
        usage.free = GIB
        for watch, hours in ((first, 0), (second, 0), (first, 23), (second, 25)):
            await watch.check(now_ms + hours * HOUR_MS)
        assert alerts.kinds == ["disk.nearly_full"] * 2
        shown = await gauges(at)
    assert (shown["disk_nearly_full"], shown["disk_free_bytes"]) == (1, GIB)


@pytest.mark.services
@pytest.mark.parametrize(
    ("name", "gauge"),
    [("BackupLate", "backup_late"), ("BackupFailed", "backup_failed"), ("DiskNearlyFull", "disk_nearly_full")],
)
def test_each_gauge_fires_its_rule(tmp_path, name, gauge):
    require_service("promtool", shutil.which("promtool"))
    firing = f'count(ALERTS{{alertname="Remit{name}", alertstate="firing"}})'
    test = {
        "interval": "1m",
        "input_series": [{"series": f'remit_{gauge}{{job="remit", instance="a"}}', "values": "0x100 1x100"}],
        "promql_expr_test": [
            {"expr": firing, "eval_time": "100m", "exp_samples": []},
            {"expr": firing, "eval_time": "200m", "exp_samples": [{"labels": "{}", "value": 1}]},
        ],
    }
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": [test]}))
    assert subprocess.run(["promtool", "test", "rules", tmp_path / "test.yaml"], check=False).returncode == 0
