"""An administrator who manages people in the console, with a passkey."""

import re

from capabilities.base64url import decode
from server.console.app import console_app
from tests.server.console.passkeys import Device
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import URL

APPROVER = {"role.approve": "on", "system.shop": "on", "writes": "all"}
USER = {"role.use": "on", "all_systems": "on", "writes": "all"}


class Administrator(Device):
    async def send(self, path, fields):
        csrf = re.search(r'name="csrf" value="(.*?)"', (await self.get("/people/invite")).text)[1]
        return (await self.post(path, {"csrf": csrf, **fields})).json()

    async def prepares(self, verb, name, fields=()):
        """Return the page to sign, or the refusal."""
        result = await self.send("/people", {"verb": verb, "subject": name, **dict(fields)})
        return await self.get(result["go"]) if "go" in result else result

    async def signs(self, page, signature=None):
        messages = messages_of(page)
        signature = signature or self.sign(*map(decode, messages))
        return await self.send(page.url.path, {f"signature.{index}": signature for index in range(len(messages))})

    async def changes(self, verb, name, fields=()):
        """Return the texts of the page to sign and of the one after it."""
        page = await self.prepares(verb, name, fields)
        assert not isinstance(page, dict), page
        result = await self.signs(page)
        assert "go" in result, result
        return text(page), text(await self.get(result["go"]))

    async def invites(self, name, fields=APPROVER):
        _, after = await self.changes("invite", name, fields)
        return re.search(r"https://\S+/join#\S+", after)[0]


def messages_of(page):
    return re.findall(r'data-message="(.*?)"', page.text)


async def administrator(team, name):
    """Give an administrator a passkey on the server, and log in with it."""
    device = Administrator(console_app(team.at), address=URL)
    await device.joins((await team.run("people", "invite", name, "--add-device")).document["url"])
    await team.run("people", "confirm", name, device.code)
    assert (await device.logs_in()).status_code == 200
    return device
