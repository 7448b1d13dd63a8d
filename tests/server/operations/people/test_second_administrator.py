"""Where changes need two approvers, one administrator cannot supply both through a name that he has invited."""

import json

import pytest

from server.configuration.loader import load_settings_as_written
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL, editing
from tests.support.access.administrators import APPROVER, USER, administrator

DELETION = {"statements": [{"sql": "DELETE FROM customer WHERE id = 1", "rows": 1}], "title": "Delete a customer"}
LIMITED = {"role.use": "on", "role.approve": "on", "system.crm": "on", "writes": "none", "last_day": "2099-01-01"}
WIDENINGS = {
    "approve": (USER, "limit", USER | {"role.approve": "on"}),
    "repair": (USER, "limit", USER | {"role.repair": "on"}),
    "issue": (USER, "limit", USER | {"role.issue": "on"}),
    "use": (APPROVER, "limit", APPROVER | {"role.use": "on"}),
    "audit": (APPROVER, "limit", APPROVER | {"role.audit": "on"}),
    "system": (LIMITED, "limit", LIMITED | {"system.shop": "on"}),
    "all_systems": (APPROVER, "limit", {"role.approve": "on", "all_systems": "on", "writes": "all"}),
    "writes": (LIMITED, "limit", LIMITED | {"writes": "all"}),
    "later": (LIMITED, "limit", LIMITED | {"last_day": "2099-02-01"}),
    "lasting": (LIMITED, "limit", LIMITED | {"last_day": ""}),
    "emergency": (APPROVER, "allow emergency", {}),
}
"""Each way to gain a right: the terms of the invitation, and the form that follows."""


async def require_two(team, policy="deletions"):
    if policy == "deletions":
        with editing(team.desk) as settings:
            settings["team"]["two_approvers"] = {"shop": {"deleted_rows": 0}}
    elif policy == "high risk":
        with editing(team.desk) as settings:
            settings["policy"] = {"approvals": 2}
    elif policy == "token":
        await team.run("token", "issue", "--agent", "x", "--intent", "shop", "--approvals", "2", "--operator", "olivia")


def person(team, name):
    return load_settings_as_written(team.desk.home).operator.get(name)


async def invited(inviter, name, terms):
    device = Device(inviter.app, address=URL)
    await device.joins(await inviter.invites(name, terms))
    return device


async def is_refused(admin, verb, name, fields):
    result = await admin.prepares(verb, name, fields)
    return isinstance(result, dict) and result["error"] == "role_missing"


@pytest.fixture
async def admins(team):
    with editing(team.desk) as settings:
        settings["operator"]["ivan"] = {"key": team.desk.staffed("ivan"), "roles": ["issue"]}
    return await administrator(team, "olivia"), await administrator(team, "ivan")


@pytest.mark.parametrize("policy", ["deletions", "high risk", "token", "none"])
async def test_each_way_to_gain_a_right_needs_someone_besides_the_inviter(team, admins, policy):
    olivia, ivan = admins
    await require_two(team, policy)
    second = olivia if policy == "none" else ivan
    for role in ("approve", "repair", "issue"):
        name = f"new-{role}"
        code = {
            "code": (await invited(olivia, name, {f"role.{role}": "on", "system.shop": "on", "writes": "all"})).code
        }
        assert await is_refused(olivia, "confirm", name, code) == (policy != "none"), role
        assert person(team, name) is None
        await second.changes("confirm", name, code)
        assert person(team, name).roles == (role,)

    for way, (terms, verb, fields) in WIDENINGS.items():
        name = way.replace("_", "-")
        code = {"code": (await invited(olivia, name, terms)).code}
        await (olivia if terms is USER else second).changes("confirm", name, code)
        before = person(team, name)
        assert await is_refused(olivia, verb, name, fields) == (policy != "none"), way
        assert person(team, name) == before
        await second.changes(verb, name, fields)
        assert person(team, name) != before, way


async def test_a_deletion_waits_until_another_administrator_has_confirmed_the_second_name(team, admins):
    olivia, ivan = admins
    await require_two(team)
    before, _ = await olivia.changes("invite", "eve", APPROVER)
    assert "another administrator" in before
    eve = await invited(olivia, "eve", APPROVER)
    assert await is_refused(olivia, "confirm", "eve", {"code": eve.code})
    assert (await eve.logs_in()).status_code == 403

    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", DELETION)
    assert await team.approve("ben", status) is None
    assert team.names() == ["a", "b", "c"]
    await ivan.changes("confirm", "eve", {"code": eve.code})
    await eve.logs_in()
    assert "go" in await eve.approves(status["command_id"])
    await agent.ended(status)
    assert team.names() == ["b", "c"]


async def test_the_inviter_can_narrow_and_remove_and_the_server_can_do_everything(team, admins):
    olivia, _ = admins
    await require_two(team)
    eve = await invited(olivia, "eve", LIMITED | {"system.shop": "on"})
    await team.run("people", "confirm", "eve", eve.code)
    await team.run("people", "emergency", "eve")
    await olivia.changes("limit", "eve", LIMITED)
    await olivia.changes("forbid emergency", "eve")
    await olivia.changes("end", "eve")
    assert await is_refused(olivia, "limit", "eve", LIMITED)
    await olivia.changes("remove", "eve")
    assert person(team, "eve") is None

    fay = Device(olivia.app, address=URL)
    await fay.joins((await team.run("people", "invite", "fay", "--system", "crm")).document["invitations"][0]["url"])
    await olivia.changes("confirm", "fay", {"code": fay.code})
    await olivia.changes("allow emergency", "fay")
    assert person(team, "fay").emergency


async def test_an_approver_without_a_known_inviter_is_widened_only_on_the_server(team, admins):
    await require_two(team)
    for admin in admins:
        assert await is_refused(admin, "allow emergency", "ben", {})
        assert await is_refused(admin, "limit", "dan", USER | {"role.approve": "on"})
    await team.run("people", "set", "dan", "--approve")
    assert "approve" in person(team, "dan").roles


async def test_two_names_of_one_administrator_count_as_one(team, admins):
    olivia, ivan = admins
    await require_two(team)
    with editing(team.desk) as settings:
        settings["operator"]["ivan"]["aliases"] = ["olivia"]
    assert await is_refused(ivan, "confirm", "eve", {"code": (await invited(olivia, "eve", APPROVER)).code})


async def test_a_change_that_was_prepared_before_the_policy_is_refused_at_its_signature(team, admins):
    olivia, _ = admins
    page = await olivia.prepares("confirm", "eve", {"code": (await invited(olivia, "eve", APPROVER)).code})
    await require_two(team)
    assert (await olivia.signs(page))["error"] == "role_missing"
    assert person(team, "eve") is None


async def test_an_invitation_that_names_no_inviter_is_confirmed_by_anyone_who_did_not_sign_it(team, admins):
    olivia, ivan = admins
    await require_two(team)
    code = {"code": (await invited(olivia, "eve", APPROVER)).code}
    file = team.desk.home / "invitations/eve.json"
    stored = json.loads(file.read_text())
    del stored["invited_by"]
    file.write_text(json.dumps(stored))
    assert await is_refused(olivia, "confirm", "eve", code)
    await ivan.changes("confirm", "eve", code)
    assert person(team, "eve").roles == ("approve",)
