"""`remit people` manages passkeys, further roles, and approvers of a single tool."""

from server.configuration.loader import load_config
from server.console.app import console_app
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL


async def confirm(team, name, url):
    device = Device(console_app(team.at), address=URL)
    await device.joins(url)
    await team.run("people", "confirm", name, device.code)
    return device.code


async def passkeys_of(team, name):
    listed = (await team.run("people", "ls", "--passkeys")).document["operators"]
    (person,) = [each for each in listed if each["name"] == name]
    return [each["code"] for each in person["passkeys"]]


async def test_a_passkey_is_added_removed_and_replaced_while_the_person_keeps_their_limits(team):
    invited = await team.run("people", "invite", "sam", "--approve", "--role", "audit", "--system", "shop.sql")
    laptop = await confirm(team, "sam", invited.document["invitations"][0]["url"])
    phone = await confirm(team, "sam", (await team.run("people", "invite", "sam", "--add-device")).document["url"])
    assert await passkeys_of(team, "sam") == [laptop, phone]

    await team.run("people", "remove", "sam", "--passkey", laptop)
    assert await passkeys_of(team, "sam") == [phone]

    new = await confirm(team, "sam", (await team.run("people", "invite", "sam", "--replace")).document["url"])
    assert await passkeys_of(team, "sam") == [new]
    sam = load_config(team.desk.home).settings.operator["sam"]
    assert (set(sam.roles), sam.intents) == ({"approve", "audit"}, ("shop.sql",))


async def test_a_mistaken_invitation_changes_nothing(team):
    before = (await team.run("people", "ls", "--passkeys")).document
    mistakes = {
        "ann ben --replace": "usage",
        "ann --replace --read-only": "usage",
        "sam --add-device": "unknown_operator",
        "sam --system shop.sql": "unknown_system",
        "sam --use --site default": "usage",
        "sam --approve --system shop.nope": "unknown_intent",
        "sam --approve --site nope": "unknown_site",
    }
    found = {words: (await team.desk.asks("people", "invite", *words.split())).error for words in mistakes}
    assert found == mistakes
    assert (await team.run("people", "ls", "--passkeys")).document == before
