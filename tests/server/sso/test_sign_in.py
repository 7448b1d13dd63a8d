"""Which responses and accounts the console accepts, and who becomes an approver."""

import logging

import pytest

from server.configuration.loader import load_config
from server.doctor.support_bundle import secret_redactor
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename
from tests.server.sso.conftest import GROUPS, refusal, setup_command
from tests.support.access.administrators import USER, administrator
from tests.testbeds.third_party.identity_provider import CLIENT_SECRET

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("sso-sign-in")]


async def test_an_invalid_id_token_starts_no_session(server):
    await server.person("eva", "staff").enrolls()
    eva = server.person("eva")
    for cause, faults in {
        "'iss'": {"id_claims": {"iss": server.provider.issuer + "/other"}},
        "'aud'": {"id_claims": {"aud": "another-client"}},
        "'nonce'": {"id_claims": {"nonce": "another"}},
        "expired": {"id_claims": {"exp": 1}},
        "UserInfo sub": {"id_claims": {"sub": "another"}},
        "bad_signature": {"wrong_key": True},
        "no ID token": {"omit": "id_token"},
        "more groups": {"id_claims": {"_claim_names": {"groups": "src1"}}},
        "503": {"down": "/token"},
    }.items():
        server.provider.set_faults(**faults)
        page = await eva.signs_in()
        assert refusal(page) == "sso_provider_failed"
        assert cause in text(page)
        assert not await eva.has_session()
    server.provider.set_faults(id_claims={"extra": "harmless"})
    assert 'url=/"' in (await eva.signs_in("/sso/start?to=//elsewhere.invalid")).text
    assert await eva.has_session()


async def test_a_response_works_once_and_only_in_the_browser_that_asked(server):
    await server.person("eva", "staff").enrolls()
    eva, other = server.person("eva"), server.person("eva")
    own, others = await eva.callback(), await other.callback()
    assert refusal(await eva.get(own.copy_set_param("state", "wröng"))) == "sso_wrong_state"
    assert refusal(await other.get(own)) == "sso_wrong_state"
    assert (await eva.get(own)).status_code == 200
    assert refusal(await eva.get(own)) == "sso_wrong_state"
    assert "invalid_grant" in text(await other.get(others.copy_set_param("code", own.params["code"])))
    assert "another issuer" in text(await other.get((await other.callback()).copy_set_param("iss", "other")))
    assert not await other.has_session()


async def test_only_the_subject_identifies_a_person(server):
    await server.person("eva", "staff").enrolls()
    assert refusal(await server.person("new", "staff", email="EVA@example.org").signs_in()) == "sso_email_taken"
    assert refusal(await server.person("ben.lee", "staff").signs_in()) == "sso_name_taken"
    outsider = await server.person("guest", "<b>guests").signs_in()
    assert refusal(outsider) == "sso_no_group"
    assert "&lt;b&gt;guests" in outsider.text
    await server.team.agent("robot")
    for username, name in {"Éva": "eva-2", "nightly": "nightly-2", "robot": "robot-2", '"]/../x': "x"}.items():
        person = await server.person(name, "staff", preferred_username=username).enrolls()
        assert person.enrolled["name"] == name
    renamed = server.person("eva", "staff", email="olivia@example.org")
    await renamed.signs_in()
    assert "<span>eva</span>" in (await renamed.get("/passkeys")).text


async def test_a_removed_person_does_not_return_by_signing_in(server):
    eva = await server.person("eva", "staff").enrolls()
    for name in ("eva", "dan"):
        await server.run("people", "remove", name)
    assert not await eva.has_session()
    assert refusal(await server.person("eva", "staff", email="new@example.org").signs_in()) == "sso_removed"
    assert refusal(await server.person("dan", "staff").signs_in()) == "sso_removed"
    await server.check()
    assert not list(server.desk.home.glob("secrets/sso-*.token"))
    await server.run("sso", "setup", "--invited-only")
    assert refusal(await server.person("finn", "staff").signs_in()) == "sso_not_invited"


async def test_nobody_joins_while_remit_could_mistake_a_known_person_for_a_newcomer(server):
    eva = await server.person("eva", "staff").enrolls()
    unrelated = server.person("u7", "staff")
    removed = await server.run("people", "remove", "dan", as_json=False)
    assert refusal(await unrelated.signs_in()) == "sso_joining_paused"
    assert "--any-member" in removed.stdout + removed.stderr
    assert (await eva.signs_in()).status_code == 200
    assert (await server.run("sso", "setup", "--check-every", "6m")).document["joining_paused_by"] == ["dan"]
    assert (await server.run("sso", "setup", "--any-member")).document["joining_paused_by"] == []
    assert (await unrelated.signs_in()).status_code == 200

    # Without a key in the home, they are like invited people.
    for name in ("ben", "carla"):
        (server.desk.home / f"operators/{name}.pem").unlink()
    assert refusal(await unrelated.signs_in()) == "sso_joining_paused"
    await server.person("u1", "dba").links("carla")
    assert (await server.run("sso", "status")).document["joining_paused_by"] == ["ben"]
    await server.run("sso", "setup", "--any-member")
    await server.run("people", "remove", "carla")
    assert (await unrelated.signs_in()).status_code == 200
    await server.run("people", "remove", "ben")
    assert refusal(await unrelated.signs_in()) == "sso_joining_paused"


async def test_an_existing_person_links_with_their_own_signature(server):
    carla = server.person("u1", "dba", "sales leads")
    await carla.logs_in("carla")
    carla.key = None
    assert (await carla.submit(await carla.get("/passkeys"), "/passkeys/link")).json()["error"] == "bad_signature"
    assert (await carla.get("/passkeys/link")).headers["location"] == "/passkeys"
    (server.desk.home / "operators/carla.pem").unlink()
    assert (await carla.links("carla")).status_code == 200
    assert (server.roles("carla"), server.section("carla").intents) == ({"approve"}, ("crm",))
    assert refusal(await server.person("u1").links("ben")) == "sso_linked"
    assert (await server.person("u2", "other").links("olivia")).status_code == 200
    await server.run("sso", "setup", "--trust-approvers")
    assert not (await server.person("u2").enrolls()).enrolled["ready"]

    server.provider.reset()
    await server.check()
    assert not await carla.has_session()
    assert "issue" in server.roles("olivia")


async def test_the_provider_alone_creates_no_approver_and_adds_no_passkey_to_one(server):
    agent = await server.team.agent("ben.codex")
    status = await agent.propose("shop_sql", rename("x"))
    eva = await server.person("eva", "dba").enrolls()
    assert refusal(await eva.signs_in()) == "sso_unconfirmed"
    assert await eva.logs_in_with_passkey() == "sso_required"
    early = await server.person("eva", "staff", "dba").enrolls()
    assert server.roles("eva") == {"use"}
    assert (await server.desk.asks("sso", "confirm", "eva", "0000")).error == "code_differs"
    assert (await server.run("sso", "confirm", "eva", eva.enrolled["code"])).document["removed_passkeys"] == 1

    late = await server.person("eva", "staff", "dba", "sales leads").enrolls()
    for device in (early, late):
        await device.signs_in()
        assert (await device.approves(status["command_id"]))["error"] == "bad_signature"
    assert server.team.names()[0] == "a"
    await server.run("sso", "confirm", "eva", late.enrolled["code"])
    assert (server.section("eva").intents, server.section("eva").use_systems) == (("shop",), ("*",))
    await late.approves(status["command_id"])
    await agent.ended(status)
    assert server.team.names()[0] == "x"
    await server.run("sso", "confirm", "eva", eva.enrolled["code"])
    assert server.section("eva").intents == ("crm", "shop")
    assert (await server.desk.asks("people", "set", "eva", "--no-use")).error == "sso_decides"
    changed = await server.run("people", "set", "eva", "--no-approve", as_json=False)
    assert "use agents on all systems." in changed.stdout
    assert server.roles("eva") == {"use"}


async def test_the_administrator_can_trust_the_provider_and_stop_again(server):
    await server.run("sso", "setup", "--trust-approvers")
    assert "code" not in (await server.person("eva", "staff", "dba").enrolls()).enrolled
    assert (server.roles("eva"), server.section("eva").intents) == ({"use", "approve"}, ("shop",))
    await server.run("sso", "setup", "--confirm-approvers")
    assert server.roles("eva") == {"use"}


async def test_groups_can_be_in_the_id_token_nested_or_a_single_value(server):
    eva = await server.person("eva", "staff").enrolls()
    server.provider.set_account("eva")
    for claim, sent in {
        "groups": {"groups": ["staff"]},
        "realm_access.roles": {"realm_access": {"roles": ["staff"]}},
        "example.org/groups": {"example.org/groups": ["staff"]},
        "hd": {"hd": "staff"},
    }.items():
        await server.run("sso", "setup", "--groups-claim", claim)
        assert refusal(await eva.signs_in()) == "sso_no_group"
        server.provider.set_faults(id_claims=sent)
        assert (await eva.signs_in()).status_code == 200


async def test_bad_setups_change_nothing_and_no_secret_leaves_its_file(server, tmp_path, caplog):
    caplog.set_level(logging.DEBUG)
    await server.approver("eva")
    before = server.desk.settings.read_text()
    for words, code in (
        (setup_command(server.provider, tmp_path, "wrong")[2:], "sso_provider_failed"),
        (("--secret-file", CLIENT_SECRET), "usage"),
        (("--use", "staff=nowhere"), "unknown_system"),
        (("--lapse-after", "5m"), "usage"),
        (("--drop-group", "nobody"), "usage"),
        ((server.provider.issuer + "/other",), "usage"),
    ):
        done = await server.desk.asks("sso", "setup", *words)
        assert done.error == code
        assert CLIENT_SECRET not in done.stdout + done.stderr
    assert server.desk.settings.read_text() == before
    assert await server.check()
    assert CLIENT_SECRET not in secret_redactor(load_config(server.desk.home))(CLIENT_SECRET)
    secrets = list(server.desk.home.glob("secrets/sso-*"))
    assert [file.stat().st_mode & 0o777 for file in secrets] == [0o600] * 2
    elsewhere = caplog.text + before + (server.desk.home / "sso-memberships.json").read_text()
    assert not any(file.read_text() in elsewhere for file in secrets)

    await server.run("sso", "off")
    assert not any(file.exists() for file in secrets)
    words = [*setup_command(server.provider, tmp_path), *GROUPS]
    words[2] += "/"
    assert (await server.run(*words)).document["issuer"] == server.provider.issuer


@pytest.mark.parametrize("needs_two", [False, True])
async def test_a_trusted_provider_makes_no_second_approver_of_a_name_from_the_console(server, needs_two):
    await server.run("sso", "setup", "--trust-approvers")
    if needs_two:
        await server.run("people", "two-approvers", "shop", "--deleted-rows", "0")
    olivia = await administrator(server.team, "olivia")
    eve = server.person("olivia-at-work", "staff", "dba")
    await eve.joins(await olivia.invites("eve", USER))
    await olivia.changes("confirm", "eve", {"code": eve.code})
    assert await eve.logs_in_with_passkey() is None
    await eve.signs_in((await eve.submit(await eve.get("/passkeys"), "/passkeys/link")).json()["go"])
    assert server.section("eve").sso is not None
    assert server.roles("eve") == ({"use"} if needs_two else {"use", "approve"})
    await server.run("sso", "confirm", "eve", eve.code)
    assert server.roles("eve") == {"use", "approve"}
