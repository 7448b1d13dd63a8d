"""An invitation ends with the authority of the administrator who made it."""

import json

import pytest

from server.configuration.loader import load_settings_as_written
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL, editing
from tests.support.access.administrators import administrator

ADMINISTRATOR = {"role.issue": "on", "all_systems": "on", "writes": "all"}


@pytest.fixture
async def ivan(team):
    with editing(team.desk) as settings:
        settings["operator"]["ivan"] = {"key": team.desk.staffed("ivan"), "roles": ["issue", "audit"]}
    return await administrator(team, "ivan")


async def invited(inviter, name):
    """Return the code of someone who has used her link."""
    device = Device(inviter.app, address=URL)
    await device.joins(await inviter.invites(name, ADMINISTRATOR))
    return device.code


def people(team):
    return load_settings_as_written(team.desk.home).operator


async def end_authority(team, ivan, way):
    if way == "removal":
        await team.run("people", "remove", "ivan")
    elif way == "replaced passkey":
        await team.run("people", "invite", "ivan", "--replace")
    elif way == "removed passkey":
        await team.run("people", "remove", "ivan", "--passkey", ivan.code)
    else:
        with editing(team.desk) as settings:
            if way == "lost role":
                settings["operator"]["ivan"]["roles"] = ["audit"]
            elif way == "last day":
                settings["operator"]["ivan"]["until"] = "2020-01-01T00:00:00Z"
            else:
                del settings["operator"]["ivan"]


@pytest.mark.parametrize("way", ["removal", "replaced passkey", "removed passkey", "lost role", "last day", "edit"])
async def test_only_the_invitations_of_that_administrator_end(team, ivan, way):
    olivia = await administrator(team, "olivia")
    eve = await invited(ivan, "eve")
    unused_link = await ivan.invites("gus", ADMINISTRATOR)
    fay = await invited(olivia, "fay")

    await end_authority(team, ivan, way)

    assert (await team.desk.asks("people", "confirm", "eve", eve)).code != 0
    assert "error" in await olivia.prepares("confirm", "eve", {"code": eve})
    assert "eve" not in people(team)
    assert (await Device(olivia.app, address=URL).joins(unused_link))["error"] == "invitation_expired"
    await team.run("people", "confirm", "fay", fay)
    assert "issue" in people(team)["fay"].roles


async def test_a_removal_names_the_invitations_that_it_ends(team, ivan):
    await ivan.invites("eve", ADMINISTRATOR)
    assert (await team.run("people", "remove", "ivan")).document["ended"]["invited"] == ["eve"]


async def test_a_new_invitation_does_not_inherit_the_roles_of_an_ended_one(team, ivan):
    await ivan.invites("eve", ADMINISTRATOR)
    await end_authority(team, ivan, "lost role")
    (invitation,) = (await team.run("people", "invite", "eve")).document["invitations"]
    assert "issue" not in invitation["roles"]


@pytest.mark.parametrize("names_inviter", [True, False])
async def test_an_invitation_that_an_earlier_release_left_does_not_return_with_its_inviters_name(
    team, ivan, monkeypatch, names_inviter
):
    code = await invited(ivan, "eve")
    if not names_inviter:
        file = team.desk.home / "invitations/eve.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"invited_by": ""}))

    async def keep_invitations(*_, **__):
        return []

    monkeypatch.setattr("server.operations.people.removal.cancel_invitations_by", keep_invitations, raising=False)
    await team.run("people", "remove", "ivan")
    (team.desk.home / "operators/ivan.pem").unlink(missing_ok=True)
    with editing(team.desk) as settings:
        settings["operator"]["ivan"] = {"key": team.desk.staffed("ivan"), "roles": ["issue"]}
    assert (await team.desk.asks("people", "confirm", "eve", code)).error == "invitation_expired"


@pytest.mark.parametrize("way", ["removal", "lost role", "last day", "edit"])
async def test_an_invitation_from_a_terminal_ends_with_its_inviter(team, ivan, monkeypatch, way):
    codes = {}
    for inviter, name in (("ivan", "eve"), ("olivia", "fay")):
        monkeypatch.setenv("REMIT_OPERATOR_KEY", str(team.desk.home / f"operators/{inviter}.pem"))
        device = Device(ivan.app, address=URL)
        await device.joins((await team.run("people", "invite", name)).document["invitations"][0]["url"])
        codes[name] = device.code

    await end_authority(team, ivan, way)

    assert (await team.desk.asks("people", "confirm", "eve", codes["eve"])).code != 0
    await team.run("people", "confirm", "fay", codes["fay"])
    assert {"eve", "fay"} & people(team).keys() == {"fay"}


async def test_an_extension_does_not_revive_an_invitation(team, ivan):
    code = await invited(ivan, "eve")
    await end_authority(team, ivan, "last day")
    await team.run("people", "set", "ivan", "--until", "never")
    assert (await team.desk.asks("people", "confirm", "eve", code)).error == "unknown_invitation"
