"""The limits of `remit up` and its service stay until an option lifts them."""

import asyncio
import json
import re
import shutil
import sqlite3
from contextlib import closing

import jwt
import pytest

from capabilities.reads import READ_TYPE
from server.app import open_installation
from server.configuration.loader import load_config
from server.configuration.up_limits import FILE_NAME
from server.machine import SystemClock
from server.operations.access.access import agents_access, renewal_decision, served_decisions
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


def add_crm(desk):
    file = shutil.copy(desk.home.parent / "shop.db", desk.home.parent / "crm.db")
    run(desk, "wrap", "crm", "--database", str(file), "--yes")
    run(desk, "up")


def places(desk, *options):
    """Return the places that the token of a new start names, for reads or changes."""
    run(desk, "up", *options)
    claims = jwt.decode((desk.home / "tokens/writer").read_text().strip(), options={"verify_signature": False})
    resources = re.findall(r'"(\w+)/(\w+)/(?:\*|default)"', json.dumps(claims))
    return {kind if place == "default" else place for kind, place in resources}


def choose(desk, *options):
    chosen = run(desk, "access", "open", "--agent", "writer", *options).document["decision_id"]
    run(desk, "up", "--access", chosen)
    return chosen


def test_an_exclusion_closes_the_wider_access_and_stays_until_the_system_is_included(desk):
    add_crm(desk)
    run(desk, "access", "exclude", "crm")
    assert all(each["intents"] == ["shop"] for each in run(desk, "access", "ls").document["decisions"])
    assert places(desk) == places(desk, "--new-access") == {"shop"}
    wide = run(desk, "access", "open", "--agent", "writer", "--system", "crm").document["decision_id"]
    assert desk.remit("up", "--access", wide).error == "usage"

    assert "Wider access" in run(desk, "access", "include", "crm").stderr
    assert places(desk) == places(desk, "--new-access") == {"shop", "crm"}


def test_an_exclusion_takes_one_site_and_can_take_the_last_system(desk):
    site = {"url": "https://blog.example.org", "user": "remit", "password_env": "BLOG"}
    configure(desk.home, site={"blog": site, "news": site | {"url": "https://news.example.org"}})
    run(desk, "access", "exclude", "news")
    assert places(desk, "--new-access") == {"shop", "blog"}
    run(desk, "access", "exclude", "shop", "publish")
    assert places(desk) == places(desk, "--new-access") == set()
    assert desk.remit("access", "include", "blog").error == "usage"
    run(desk, "access", "include", "publish")
    assert places(desk) == {"blog"}


def test_an_exclusion_does_not_reopen_revoked_access_and_holds_once_that_is_reinstated(desk):
    add_crm(desk)
    revoked = served_decisions(desk.home)["writer"]
    run(desk, "revoke", "decision", revoked)
    assert run(desk, "access", "exclude", "crm").document["decision_id"] is None
    run(desk, "reinstate", "decision", revoked)
    assert places(desk) == {"shop"}


async def test_a_renewal_in_the_console_leaves_out_an_excluded_system(desk):
    await asyncio.to_thread(add_crm, desk)
    await desk.asks("access", "close", served_decisions(desk.home)["writer"])
    await desk.asks("access", "exclude", "crm")
    async with open_installation(load_config(desk.home)) as at:
        (access,) = await agents_access(at)
        assert "crm" not in renewal_decision(at, access, by="operator:ann", days=1, uses=1).resources


def test_only_a_known_system_of_a_served_agent_can_be_excluded(desk):
    assert desk.remit("access", "exclude", "shpo").error == "unknown_system"
    assert desk.remit("access", "exclude", "shop", "--agent", "support").error == "usage"
    run(desk, "token", "issue", "--agent", "writer", "--for", "cursor")
    assert desk.remit("access", "exclude", "shop").error == "token_issued_by_hand"


def test_a_system_that_is_added_to_chosen_access_gets_its_other_limits(desk):
    add_crm(desk)
    chosen = choose(desk, "--system", "shop", "--no-reads")
    run(desk, "access", "include", "crm")
    assert places(desk) == {"shop", "crm"}
    assert started(desk)[1] is False
    assert run(desk, "access", "show", chosen).document["state"] == "closed"
    assert started(desk, "--new-access", "--reads")[1] is True


@pytest.mark.parametrize("damage", ["DELETE FROM decisions", "UPDATE decisions SET evidence = '[\"remit up\"]'"])
def test_chosen_access_keeps_its_scope_without_its_decision(desk, damage):
    add_crm(desk)
    choose(desk, "--system", "shop")
    with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
        journal.execute(damage)
    assert places(desk, "--new-access") == {"shop"}


def test_access_that_an_earlier_release_narrowed_keeps_its_scope_or_is_refused(desk):
    add_crm(desk)
    choose(desk, "--system", "shop")
    (desk.home / FILE_NAME).unlink()
    assert places(desk, "--new-access") == {"shop"}
    (desk.home / FILE_NAME).unlink()
    with closing(sqlite3.connect(desk.home / "remit.db")) as journal, journal:
        journal.execute("UPDATE decisions SET uses_max = 7")
    assert desk.remit("up", "--new-access").error == "decision_not_signed"


def test_new_access_does_not_outlast_the_end_date_of_chosen_access(desk, monkeypatch):
    chosen = run(desk, "token", "issue", "--agent", "writer", "--until", "1h").document["decision_id"]
    run(desk, "up", "--access", chosen)
    run(desk, "up", "--new-access")
    decisions = run(desk, "access", "ls").document["decisions"]
    assert len({each["valid_until_ms"] for each in decisions}) == 1
    real = SystemClock.now_ms
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: real(clock) + 7_200_000)
    assert desk.remit("up", "--new-access").error == "usage"
