"""A person or passkey whose removal the journal records stays out, whatever remit.toml says."""

import contextlib
import sqlite3

import pytest

from server.configuration import removed_people
from server.configuration.loader import load_settings_as_written
from server.console.app import console_app
from server.jobs.access_watch import AccessWatch
from server.permissions.operators import ConfiguredOperators, approvers_of
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL, editing, rename
from tests.server.setup.wrapping.console import Operator
from tests.support.access.people import enroll


@contextlib.contextmanager
def settings_going_back(team):
    """Put the present remit.toml back afterwards, in a process that has heard nothing of what the block did."""
    copy = team.desk.settings.read_bytes()
    yield
    team.desk.settings.write_bytes(copy)
    removed_people.remember(team.desk.home, removed_people.RemovedPeople())


def forget_removed_keys(team):
    """Leave the removals as releases up to 0.12.0 recorded them."""
    with contextlib.closing(sqlite3.connect(team.at.config.database)) as journal, journal:
        journal.execute("DELETE FROM removed_identities WHERE kind = 'key'")


async def can_log_in(device):
    return (await device.logs_in()).status_code == 200


@pytest.mark.parametrize("removal", ["person", "person without keys", "passkey", "all passkeys"])
async def test_a_removed_passkey_approves_nothing_until_its_person_is_invited_again(team, removal):
    eve = await enroll(team, "eve")
    assert await can_log_in(eve)
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    words = {"passkey": ("remove", "eve", "--passkey", eve.code), "all passkeys": ("invite", "eve", "--replace")}
    with settings_going_back(team):
        await team.run("people", *words.get(removal, ("remove", "eve")))
        if removal == "person without keys":
            forget_removed_keys(team)

    assert (await eve.get("/")).status_code == 303
    assert not await can_log_in(eve)
    assert team.names() == ["a", "b", "c"]
    new = await enroll(team, "eve", *(["--add-device"] if removal in words else []))
    assert await can_log_in(new)
    assert not await can_log_in(eve)
    assert "go" in await new.approves(status["command_id"])
    assert (await agent.ended(status))["state"] == "SUCCESS"


async def test_a_recorded_key_is_refused_whatever_date_the_file_gives_it(team):
    eve = await enroll(team, "eve")
    with settings_going_back(team):
        await team.run("people", "remove", "eve")
    with editing(team.desk) as settings:
        settings["operator"]["eve"]["passkeys"][0]["added"] = "2099-01-01T00:00:00Z"
    assert not await can_log_in(eve)


async def test_a_running_worker_drops_a_removed_key_when_the_old_file_comes_back(team):
    approvers, watch = ConfiguredOperators(team.at.config, approvers_of), AccessWatch(team.at)
    with settings_going_back(team):
        await team.run("people", "remove", "ben")
    assert approvers.get("operator:ben") is not None
    await watch.check()
    assert approvers.get("operator:ben") is None
    assert approvers.get("operator:ann") is not None


async def test_a_removed_key_file_works_only_if_an_administrator_keeps_it(team):
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    with settings_going_back(team):
        await team.run("people", "remove", "ben")
    assert (await Operator(console_app(team.at), URL).logs_in("ben")).status_code == 403
    assert await team.approve("ben", status) == "unknown_operator"
    signed = ("--hash", status["approval"]["content_hash"], "--operator-key", str(team.desk.home / "operators/ben.pem"))
    assert "was removed" in (await team.desk.asks("approve", status["command_id"], *signed)).stdout
    await team.run("people", "confirm-restore", "--keep-key", "ben")
    assert await team.approve("ben", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"


@pytest.mark.parametrize("is_kept", [False, True])
async def test_a_key_file_of_a_name_that_an_earlier_release_removed_needs_an_answer(team, is_kept):
    with settings_going_back(team):
        await team.run("people", "remove", "ben")
        forget_removed_keys(team)
    assert (await team.desk.asks("ls")).error == "people_unconfirmed"
    assert (await team.desk.asks("people", "confirm-restore", "--yes")).error == "people_unconfirmed"
    assert (await Operator(console_app(team.at), URL).logs_in("ben")).status_code == 403

    if not is_kept:
        await team.run("people", "remove", "ben")
        assert "ben" not in load_settings_as_written(team.desk.home).operator
    await team.run("people", "confirm-restore", "--yes", *(["--keep-key", "ben"] if is_kept else []))
    await team.run("ls")
    assert (await Operator(console_app(team.at), URL).logs_in("ben")).status_code == (200 if is_kept else 403)


async def test_a_host_whose_file_lacks_a_new_passkey_does_not_remove_it(team):
    await enroll(team, "eve")
    before = team.desk.settings.read_bytes()
    phone = await enroll(team, "eve", "--add-device")
    fay = await enroll(team, "fay")
    current = team.desk.settings.read_bytes()
    team.desk.settings.write_bytes(before)
    await AccessWatch(team.at).check()
    team.desk.settings.write_bytes(current)
    assert await can_log_in(phone)
    assert await can_log_in(fay)
    assert not await can_log_in(Device(phone.app, address=URL))
