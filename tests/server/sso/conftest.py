"""A shared server in this process, which signs people in through npm's oidc-provider."""

import asyncio
import re

import httpx
import pytest

from server.configuration.loader import load_config
from server.configuration.sso.memberships import changing_memberships
from server.console.app import console_app
from server.sso.checks import check_due_accounts
from tests.server.console.passkeys import Device
from tests.server.console.visitor import Visitor, forms, text
from tests.server.operations.people.conftest import URL, running_team
from tests.testbeds.third_party.identity_provider import CLIENT_ID, CLIENT_SECRET, identity_provider

GROUPS = ("--use", "staff", "--approve", "dba=shop", "--approve", "sales leads=crm")


def setup_command(provider, folder, secret=CLIENT_SECRET):
    (folder / "secret.txt").write_text(secret + "\n")
    return "sso", "setup", provider.issuer, "--client-id", CLIENT_ID, "--secret-file", str(folder / "secret.txt")


def refusal(page):
    assert page.status_code == 403, text(page)
    return re.search(r'data-code="(\w+)"', page.text)[1]


def age_checks(home, seconds):
    with changing_memberships(home) as memberships:
        for key, each in memberships.items():
            times = each.model_dump(include={"checked_at_ms", "refused_at_ms", "signed_in_at_ms"}, exclude_none=True)
            memberships[key] = each.model_copy(update={name: at_ms - seconds * 1000 for name, at_ms in times.items()})


class Person(Device):
    """A browser with a passkey device and a cookie jar. After `logs_in`, it signs with that operator's key file."""

    def __init__(self, server, subject):
        super().__init__(server.console, address=URL)
        self.provider, self.subject = server.provider, subject

    async def _sent(self, *request, **body):
        self.cookie = ""
        return await super()._sent(*request, **body)

    def signature(self, message):
        return Visitor.signature(self, message) if self.key else super().signature(message)

    async def callback(self, start="/sso/start"):
        """Sign in at the provider, and return the URL that it redirects to."""
        return httpx.URL(self.provider.authorize((await self.get(start)).headers["location"], self.subject))

    async def signs_in(self, start="/sso/start"):
        page = await self.get(start)
        while page.status_code == 303:
            page = await self.get(self.provider.authorize(page.headers["location"], self.subject))
        return page

    async def enrolls(self):
        page = await self.signs_in("/sso/start?passkey=new")
        assert page.status_code == 200, text(page)
        registration = self.registration(forms(page)[0].fields["step"])
        self.enrolled = (await self.submit(page, "/sso/passkey", registration=registration)).json()
        return self

    async def links(self, name):
        await self.logs_in(name)
        return await self.signs_in((await self.submit(await self.get("/passkeys"), "/passkeys/link")).json()["go"])

    async def logs_in_with_passkey(self):
        return (await self.submit(await self.get("/login"), "/login")).json().get("error")

    async def has_session(self):
        return (await self.get("/session")).json()["left_s"] > 0


class Server:
    def __init__(self, team, provider):
        self.team, self.provider, self.desk, self.run = team, provider, team.desk, team.run
        self.console = console_app(team.at)

    def person(self, subject, *groups, **claims):
        if groups:
            self.provider.set_account(subject, *groups, **claims)
        return Person(self, subject)

    async def approver(self, subject):
        person = await self.person(subject, "staff", "dba").enrolls()
        await self.run("sso", "confirm", subject, person.enrolled["code"])
        return person

    def section(self, name):
        return load_config(self.desk.home).settings.operator[name]

    def roles(self, name):
        return set(self.section(name).roles)

    async def check(self):
        """Run the console's next check."""
        age_checks(self.desk.home, 300)
        return await check_due_accounts(load_config(self.desk.home), asyncio.Event())


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    with identity_provider(tmp_path_factory.mktemp("provider"), URL) as running:
        yield running


@pytest.fixture
async def server(provider, tmp_path):
    provider.reset()
    async with running_team(tmp_path) as team:
        await team.run(*setup_command(provider, tmp_path), *GROUPS)
        yield Server(team, provider)
