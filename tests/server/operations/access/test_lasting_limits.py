"""The limits of `remit up` and its service stay until an option lifts them."""

import shutil
import sqlite3
from contextlib import closing

import jwt
import pytest

from capabilities.reads import READ_TYPE
from server.configuration.loader import load_config
from server.configuration.up_limits import FILE_NAME
from server.setup.installing import user_service
from tests.support.desk import Desk
from tests.support.ports import free_port
from tests.system.cluster.deployment import configure

LIMITS = ("--no-rules", "--no-reads")
LIMITED = ("human:1", False)


@pytest.fixture
def desk(tmp_path, monkeypatch):
    async def issue_one_token(session, verbose):
        await session.renewal.check()
        return False

    monkeypatch.setattr("server.cli.run.up.UpSession.run", issue_one_token)
    monkeypatch.setattr(user_service, "_run_service_manager", lambda *command: "")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    desk = Desk(tmp_path / "home")
    with closing(sqlite3.connect(tmp_path / "shop.db")) as db:
        db.execute("CREATE TABLE fee (id integer PRIMARY KEY)")
    run(desk, "wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes")
    run(desk, "up")
    return desk


def run(desk, *words):
    done = desk.remit(*words)
    assert done.code == 0, done.stderr
    return done


def started(desk, *options):
    """Return the rules that the new token accepts, and whether it can read."""
    (desk.home / "tokens/writer").unlink()
    run(desk, "up", *options)
    claims = jwt.decode((desk.home / "tokens/writer").read_text().strip(), options={"verify_signature": False})
    details = claims["authorization_details"]
    return details[0]["constraints"]["approval"], any(each["type"] == READ_TYPE for each in details)


def started_as_service(desk):
    return started(desk, *user_service.installed_options(desk.home))


@pytest.mark.parametrize("is_macos", [False, True])
def test_a_restart_of_the_service_keeps_its_limits(desk, monkeypatch, is_macos):
    monkeypatch.setattr(user_service, "_is_macos", lambda: is_macos)
    run(desk, "service", "install", *LIMITS)
    (desk.home / FILE_NAME).unlink()  # 0.6.0 wrote only the service file
    run(desk, "service", "install", "--reads", "--print")
    assert "--reads lifts it" in run(desk, "service", "install").stderr
    assert started_as_service(desk) == started(desk) == started(desk, "--new-access") == LIMITED
    assert "Wider access" in run(desk, "service", "install", "--short-rules").stderr
    assert started_as_service(desk) == ("short_rule_or_human", False)
    assert started(desk, "--reads", "--new-access") == ("short_rule_or_human", True)


def test_a_restart_of_the_service_keeps_its_agent(desk):
    run(desk, "service", "install", "--agent", "support")
    run(desk, "service", "install")
    assert user_service.installed_options(desk.home)[-1] == "support"


def test_an_upgrade_keeps_the_limits_of_the_last_start(desk):
    run(desk, "up", *LIMITS)
    (desk.home / FILE_NAME).unlink()
    assert started(desk) == LIMITED


def test_a_reboot_does_not_lift_later_limits_on_rules(desk):
    configure(desk.home, team={"url": "https://remit.example.org", "port": free_port()})
    run(desk, "service", "install", "--allow-rules")
    run(desk, "up", "--no-rules")
    assert (started_as_service(desk)[0], load_config(desk.home).settings.team.rules) == ("human:1", "none")
    run(desk, "service", "install", "--allow-rules")
    assert (started_as_service(desk)[0], load_config(desk.home).settings.team.rules) == ("rule_or_human", "all")


def test_contradictions_and_damaged_limits_are_refused(desk):
    for words in (("up", "--reads", "--no-reads"), ("service", "install", "--short-rules", "--allow-rules")):
        assert desk.remit(*words).error == "usage"
    (desk.home / FILE_NAME).write_text("{")
    assert desk.remit("up").error == "config_invalid"


def test_a_token_with_more_than_the_agents_last_access_says_so(desk):
    issue = ("token", "issue", "--agent", "support")
    assert run(desk, *issue, "--table", "fee").stderr == run(desk, *issue, "--read-only").stderr == ""
    assert "Wider access for support" in run(desk, *issue).stderr


def test_a_restore_keeps_later_limits_and_names_an_unwrapped_system(desk, tmp_path):
    run(desk, "wrap", "crm", "--database", str(shutil.copy(tmp_path / "shop.db", tmp_path / "crm.db")), "--yes")
    file = run(desk, "backup", str(tmp_path), "--allow-unencrypted").document["file"]
    narrow = run(desk, "access", "open", "--agent", "writer", "--system", "shop", "--no-reads").document["decision_id"]
    run(desk, "up", "--access", narrow, "--no-rules")
    run(desk, "unwrap", "crm", "--yes")
    assert run(desk, "restore", file, "--replace").document["differing_systems"] == ["crm"]
    assert started(desk) == LIMITED
    run(desk, "verify")
