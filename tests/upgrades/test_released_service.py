"""One command moves a service from the previous release to this one. `tests.faults.soak.systemd` uses real systemd."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from server.configuration.loader import own_command
from server.setup.installing import user_service
from tests.adapters.database.conftest import lite as lite
from tests.support.desk import Desk
from tests.support.upgrade_notes import announced_releases
from tests.testbeds.user_manager import UserManager
from tests.upgrades.connector_history import wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]


@pytest.mark.parametrize("release", ["01bb27b3"], indirect=True)
def test_a_restart_backs_up_and_migrates_the_journal_and_keeps_the_options(release, lite, tmp_path, monkeypatch):
    lite.sql("CREATE TABLE fee (id integer PRIMARY KEY)")
    desk = Desk(wrapped_home(release, tmp_path, "shop", "--database", lite.path).path)
    with closing(UserManager(desk.home, monkeypatch)) as manager:
        service = user_service.service_for(desk.home)
        words = ["up", "--home", str(desk.home), "--agent", "support", "--allow-rules", "--no-reads"]
        manager.command = ["sleep", "600"]
        service.install(service.definition(["/opt/earlier/bin/remit", *words], os.defpath))
        assert "--no-reads" in desk.remit("service", "install", "--print").document["definition"]
        assert "remit service restart" in desk.remit("ls").document["error"]["fix"]

        with closing(sqlite3.connect(desk.home / "remit.db")) as other:
            other.execute("SELECT count(*) FROM sqlite_schema").fetchall()
            assert "Another process" in desk.remit("service", "install").document["error"]["message"]
        assert service.is_running()
        assert service.command()[0] == "/opt/earlier/bin/remit"

        manager.command = None
        restart = desk.remit("service", "restart")
        assert announced_releases(desk.home, restart.stderr) == ["0.6.0"]
        restarted = restart.document
        assert restarted.get("ready"), restarted
        assert Path(restarted["backup"]).is_file()
        assert service.command() == [*own_command(), *words]
        assert (desk.home / "tokens/support").exists()
        assert desk.remit("service", "status").document["ready"]
        assert "Ctrl-C" not in manager.log.read_text()

        assert "remit service install" in desk.remit("up", "--no-rules").document["error"]["fix"]
        assert desk.remit("service", "status").document["ready"]
        assert desk.remit("service", "stop").code == 0
        assert "is stopped" in desk.remit("service", "status").document["problem"]
