"""The people, invitations and single sign-on links of a released shared server keep their access, and gain none."""

import re

import httpx
import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.console.passkeys import Device
from tests.server.sso.conftest import Person, refusal, setup_command
from tests.support.desk import Desk
from tests.support.operators import key_of
from tests.support.releases import ReleasedHome
from tests.support.upgrade_notes import announced_releases
from tests.system.e2e.http_world import http_agent
from tests.system.e2e.world import Home, answer
from tests.testbeds.shared_server import SharedServer
from tests.testbeds.third_party.identity_provider import identity_provider
from tests.upgrades.connector_history import wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]


class Colleague(Person):
    """A browser that reaches the server through its reverse proxy."""

    def __init__(self, server, provider, subject):
        Device.__init__(self, None, address=server.url)
        self._http = httpx.AsyncClient(base_url=server.url, verify=server.tls, trust_env=False, timeout=120)
        self.provider = provider
        self.subject = subject


def run(home, *words):
    done = home.remit(*words)
    assert done.code == 0, done.stdout + done.stderr
    return done.document


def invite(home, name, *options):
    return re.search(r"https://\S+/join#[\w-]+", str(run(home, "people", "invite", name, *options)))[0]


def list_people(home):
    return run(home, "people", "ls")["people"]


async def link_accounts(home, provider, approver, removed):
    run(home, *setup_command(provider, home.path.parent), "--use", "staff", "--approve", "dba=shop")
    provider.set_account(approver.subject, "staff", "dba")
    provider.set_account(removed.subject, "staff")
    await approver.enrolls()
    run(home, "sso", "confirm", approver.subject, approver.enrolled["code"])
    await removed.enrolls()
    run(home, "people", "remove", removed.subject)


async def propose_credit(server, home, amount):
    async with http_agent(f"{server.url}/mcp", home.token.read_text().strip()) as agent:
        change = arguments(f"UPDATE account SET credit = credit + {amount} WHERE id = {amount}")
        command_id = answer(await agent.call("propose_shop_sql", arguments=change))["command_id"]
        assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
        return command_id


@pytest.mark.parametrize("release", ["3df89e54", "b2d8f313"], indirect=True)
async def test_released_people_invitations_and_sign_on_links_keep_working(release, lite, tmp_path):
    lite.sql("CREATE TABLE account (id integer PRIMARY KEY, credit integer); INSERT INTO account VALUES (1, 0), (2, 0)")
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    new = Home(old.path)
    server = SharedServer(old.path, tmp_path, {"PYTHONPATH": str(release), "PYTHONSAFEPATH": "1"})
    with server.proxying(), identity_provider(tmp_path, server.url) as provider:
        names = ("ann", "ben", "carla", "dan", "eva", "finn")
        ann, ben, carla, dan, eva, finn = people = [Colleague(server, provider, name) for name in names]
        try:
            server.start(*server.sharing_options)
            await link_accounts(old, provider, approver=eva, removed=finn)
            await ann.joins(invite(old, "ann", "--approve", "--system", "shop"))
            await ben.joins(invite(old, "ben", "--use"))
            run(old, "people", "confirm", "ann", ann.code, "ben", ben.code)
            await carla.joins(invite(old, "carla"))
            unused_invitation = invite(old, "dan")
            old.issue("--intent", "shop", "--uses", "50", "--open", "50")  # for the shared URL
            waiting = [await propose_credit(server, old, amount) for amount in (1, 2)]
            before = list_people(old)

            del server.env["PYTHONPATH"]
            server.restart()
            for released, current in zip(before, list_people(new), strict=True):
                assert released.items() <= current.items()
            await dan.joins(unused_invitation)
            run(new, "people", "confirm", "carla", carla.code, "dan", dan.code)
            for person in (ann, ben, carla, dan):
                assert await person.logs_in_with_passkey() is None
                assert await person.has_session()
            assert refusal(await finn.signs_in()) == "sso_removed"
            provider.set_account("eva", "staff", "dba", email="renamed@example.org")
            await eva.signs_in()
            assert "<span>eva</span>" in (await eva.get("/passkeys")).text

            assert f'action="/approvals/{waiting[0]}"' not in (await ben.get(f"/approvals/{waiting[0]}")).text
            async with http_agent(f"{server.url}/mcp", old.token.read_text().strip()) as agent:
                for person, command_id in zip((ann, eva), waiting, strict=True):
                    assert "go" in await person.approves(command_id)
                    assert (await agent.settled(command_id))["state"] == "SUCCESS"
        finally:
            server.stop()
            for person in people:
                await person.leaves()
    assert lite.sql("SELECT credit FROM account ORDER BY id") == [(1,), (2,)]
    assert new.remit("verify").code == 0


@pytest.mark.parametrize(
    ("release", "oldest_with_its_schema"),
    [("3df89e54", "0.3.0"), ("01bb27b3", "0.6.0"), ("5bc3106b", "0.7.0"), ("b2d8f313", "0.12.0")],
    indirect=["release"],
)
def test_a_released_backup_replaces_a_released_home_without_its_removed_person(
    release, oldest_with_its_schema, tmp_path
):
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    run(old, "init", "--operator", "olivia")
    with new.settings.open("a") as settings:
        settings.write(f'\n[operator.ann]\nkey = "{key_of("ann").public_key().encode()}"\nroles = ["approve"]\n')
    opening = ("decision", "open", "--agent", "ann.codex", "--site", "blog", "--evidence", "test")
    decision_id = run(old, *opening)["decision_id"]
    file = run(old, "backup", str(tmp_path))["file"]
    run(old, "people", "remove", "ann")

    restore = new.remit("restore", file, "--replace")
    assert restore.code == 0, restore.stdout
    assert announced_releases(new.home, restore.stderr) == [oldest_with_its_schema]
    restored = restore.document
    assert (restored["removed_people"], restored["people_unconfirmed"]) == (["ann"], False)
    assert [person["name"] for person in list_people(new)] == ["olivia"]
    assert new.remit("token", "issue", "--agent", "ann.codex", "--access", decision_id).error == "decision_closed"
    run(new, "verify")
