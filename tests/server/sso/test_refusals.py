"""Each provider has its own way of refusing an account, a client secret or a scope."""

import pytest

from server.configuration.loader import load_config
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import editing, rename
from tests.server.sso.conftest import GROUPS, age_checks, setup_command
from tests.support.access.people import symptoms
from tests.testbeds.third_party.identity_provider import CLIENT_SECRET

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("sso-refusals")]


def refusing(path, when, status, error=None):
    return {"path": path, "when": when, "status": status, "error": error}


async def test_a_refusal_of_one_account_pauses_it_until_the_provider_accepts_it_again(server):
    await server.person("eva", "staff").enrolls()
    await server.person("finn", "staff").enrolls()
    for status, error in (
        (400, "invalid_request"),  # Dex, for a revoked token
        (500, "invalid_request"),  # Dex, for a user who is gone
        (400, "admin_policy_enforced"),  # Google
        (401, "unauthorized"),
        (500, None),
    ):
        server.provider.delete_account("eva")
        server.provider.set_faults(refuse=refusing("/token", "account is gone", status, error))
        assert await server.check()
        assert (server.roles("eva"), server.roles("finn")) == (set(), {"use"}), (status, error)
        assert "sso_access_withdrawn" in await symptoms(server)
        server.provider.set_account("eva", "staff")
        assert await server.check()
        assert server.roles("eva") == {"use"}


async def test_a_refusal_at_userinfo_pauses_the_account(server):
    eva = await server.person("eva", "staff").enrolls()
    for status in (401, 403, 500):
        server.provider.set_faults(refuse=refusing("/me", "token is valid", status))
        assert await server.check()
        assert not server.roles("eva")
        assert await eva.logs_in_with_passkey() == "sso_required"
        server.provider.set_faults()
        assert await server.check()
        assert server.roles("eva") == {"use"}


async def test_a_failure_that_concerns_every_request_pauses_nobody(server):
    await server.person("eva", "staff").enrolls()
    server.provider.delete_account("eva")  # so that the refused requests do not use up her refresh token
    for status, error in ((500, None), (500, "server_error"), (403, None), (429, "too_many"), (400, "slow_down")):
        server.provider.set_faults(refuse=refusing("/token", "always", status, error))
        assert not await server.check(), (status, error)
    server.provider.set_account("eva", "staff")
    for path in ("/me", "/jwks"):
        server.provider.set_faults(refuse=refusing(path, "always", 500))
        assert not await server.check(), path
    assert server.roles("eva") == {"use"}


async def test_a_wrong_secret_that_is_reported_as_access_denied_withdraws_nobody(server, tmp_path):
    await server.person("eva", "staff").enrolls()
    server.provider.set_faults(refuse=refusing("/token", "secret is wrong", 401, "access_denied"))
    refused = await server.desk.asks(*setup_command(server.provider, tmp_path, "mistyped"))
    assert refused.error == "sso_provider_failed"
    (server.desk.home / "secrets/sso-client.secret").write_text("rotated")
    assert not await server.check()
    assert server.roles("eva") == {"use"}
    assert "sso_provider_failed" in await symptoms(server)
    await server.run(*setup_command(server.provider, tmp_path, CLIENT_SECRET))
    assert await server.check()
    assert await symptoms(server) == {"sso_provider_responds"}


async def test_a_listed_scope_that_the_client_may_not_use_is_left_out(server):
    await server.run("sso", "setup", "--groups-claim", "preferred_username", "--use", "eva")
    server.provider.set_faults(unassigned_scope="groups")
    await server.person("eva", "staff", preferred_username="eva").enrolls()
    assert server.roles("eva") == {"use"}
    assert await symptoms(server) == {"sso_provider_responds"}
    server.provider.set_faults(unassigned_scope="profile")
    assert "invalid_scope" in (await server.person("eva").signs_in()).text


async def test_the_approver_is_warned_that_the_proposer_was_withdrawn(server):
    agent = await server.team.agent("helper")
    (server.desk.home / "operators/dan.pem").unlink()
    await server.person("u1", "staff").links("dan")
    path = f"/approvals/{(await agent.propose('shop_sql', rename('x')))['command_id']}"
    ben = await server.team.console("ben")
    assert "no longer has access" not in text(await ben.get(path))
    server.provider.delete_account("u1")
    await server.check()
    for page in (path, "/"):
        assert "dan, who no longer has access, because the single sign-on provider" in text(await ben.get(page))


async def test_successful_checks_do_not_replace_a_weekly_sign_in(server):
    eva = await server.person("eva", "staff").enrolls()
    for expected in ({"use"}, set()):
        age_checks(server.desk.home, 4 * 86_400)
        assert await server.check()
        assert server.roles("eva") == expected
    assert await eva.logs_in_with_passkey() == "sso_required"
    assert "max_age=86400" in (await eva.get("/sso/start")).headers["location"]
    await eva.signs_in()
    assert server.roles("eva") == {"use"}

    with editing(server.desk) as settings:  # as an earlier release wrote it
        del settings["sso"]["sign_in_every_s"]
    await server.run("sso", "setup", "--use", "others")
    age_checks(server.desk.home, 30 * 86_400)
    assert await server.check()
    assert server.roles("eva") == {"use"}
    await server.run("sso", "setup", "--sign-in-every", "1d")
    assert not server.roles("eva")


async def test_setup_takes_the_issuers_trailing_slash_from_the_provider(server, tmp_path):
    await server.run("sso", "off")
    issuer = server.provider.issuer
    command = ("sso", "setup", f"{issuer}/.well-known/openid-configuration")
    command += (*setup_command(server.provider, tmp_path)[3:], *GROUPS)
    server.provider.set_faults(issuer="https://other.example")
    assert 'its issuer URL is "https://other.example"' in (await server.desk.asks(*command)).stderr
    server.provider.set_faults(issuer=f"{issuer}/")
    for _ in range(2):
        await server.run(*command)
        assert load_config(server.desk.home).settings.sso.issuer == f"{issuer}/"
