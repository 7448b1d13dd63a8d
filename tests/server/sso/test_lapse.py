"""Access follows the provider, and outlasts its outages."""

import pytest

from server.configuration.loader import load_config
from server.machine import SystemClock
from server.permissions.operators import ConfiguredOperators, approvers_of
from tests.server.operations.people.conftest import rename
from tests.server.sso.conftest import age_checks
from tests.support.access.code_flow import issuer
from tests.support.access.people import symptoms

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("sso-lapse")]
LAPSE_S = 12 * 3_600


async def connect_agent(flow, person):
    flow.operator = person
    await flow.register()
    places = flow.at.config.settings.places("shop")
    return await flow.exchange(await flow.code(**{f"shop/{places[0]}": "on"}))


@pytest.mark.parametrize("loses", ["account", "groups"])
async def test_the_next_check_ends_sessions_renewals_and_unused_approvals(server, loses):
    eva, agent = await server.approver("eva"), await server.team.agent("ben.codex")
    status = await agent.propose("shop_sql", rename("x"))
    await server.run("hold", status["command_id"], "--reason", "wait", "--operator", "olivia")
    assert "go" in await eva.approves(status["command_id"])
    async with issuer(server.desk) as flow:
        tokens = await connect_agent(flow, eva)
        if loses == "account":
            server.provider.delete_account("eva")
        else:
            server.provider.set_account("eva", "alumni")
        assert await server.check()
        assert (await flow.refresh(tokens))["error"] == "invalid_grant"
        assert "sso_access_withdrawn" in await symptoms(server)
        assert not await eva.has_session()
        assert await eva.logs_in_with_passkey() == "sso_required"
        await server.run("resume", status["command_id"], "--operator", "olivia")
        assert (await agent.ended(status, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
        assert server.team.names()[0] == "a"

        await server.person("eva", "staff").signs_in()
        assert "access_token" in await flow.refresh(tokens)
        assert server.roles("eva") == {"use"}


async def test_a_rule_stops_when_its_signer_leaves_the_group(server):
    await server.team.add_rule("ann", "by-ann")
    (server.desk.home / "operators/ann.pem").unlink()
    await server.person("u1", "staff", "dba").links("ann")
    agent = await server.team.agent("ben.codex")
    await agent.ended(await agent.propose("shop_sql", rename("x")))
    server.provider.set_account("u1", "staff")
    await server.check()
    waiting = await agent.propose("shop_sql", rename("y", 2))
    assert waiting["state"] == "AWAITING_APPROVAL"
    assert server.team.names() == ["x", "b", "c"]
    server.provider.set_account("u1", "dba")
    await server.check()
    agent = await server.team.agent("ben.cursor")
    await agent.ended(await agent.propose("shop_sql", rename("z", 3)))
    assert server.team.names()[2] == "z"


async def test_an_outage_signs_nobody_out(server):
    eva = await server.approver("eva")
    async with issuer(server.desk) as flow:
        tokens = await connect_agent(flow, eva)
        for path in ("/me", "/jwks", "/token", "/"):  # the first two fail after the refresh token was replaced
            server.provider.set_faults(down=path)
            assert not await server.check()
        tokens = await flow.refresh(tokens)
        assert await eva.logs_in_with_passkey() is None

        age_checks(server.desk.home, LAPSE_S)
        assert (await flow.refresh(tokens))["error"] == "temporarily_unavailable"
        assert {"sso_check_overdue", "sso_provider_failed"} <= await symptoms(server)
        server.provider.set_faults()
        assert await server.check()
        assert "access_token" in await flow.refresh(tokens)
    (server.desk.home / "secrets/sso-client.secret").write_text("expired")
    assert not await server.check()
    assert server.roles("eva") == {"use", "approve"}


async def test_without_refresh_tokens_time_alone_ends_access(server, monkeypatch):
    server.provider.set_faults(omit="refresh_token")
    await server.approver("eva")
    assert await symptoms(server) == {"sso_no_refresh_token", "sso_provider_responds"}
    approvers = ConfiguredOperators(load_config(server.desk.home), approvers_of)
    assert approvers.get("operator:eva")

    class LaterClock(SystemClock):
        def now_ms(self):
            return super().now_ms() + LAPSE_S * 1000

    monkeypatch.setattr("server.configuration.sso.access.SystemClock", LaterClock)
    assert not approvers.get("operator:eva")
    server.desk.settings.write_text("broken")
    assert not approvers.get("operator:eva")
    assert approvers.get("operator:ben")


async def test_damaged_records_and_turning_off_give_nobody_more_access(server):
    eva, finn = await server.approver("eva"), await server.approver("finn")
    server.provider.delete_account("finn")
    await server.check()
    file = server.desk.home / "sso-memberships.json"
    intact = file.read_text()
    file.write_text("{")
    assert (server.roles("eva"), server.roles("ben")) == (set(), {"approve"})
    assert "sso_records_unreadable" in await symptoms(server)
    file.write_text(intact)
    await server.run("sso", "off")
    assert not await eva.has_session()
    assert await eva.logs_in_with_passkey() is None
    assert (server.roles("eva"), server.section("eva").intents) == ({"use", "approve"}, ("shop",))
    assert await finn.logs_in_with_passkey() == "sso_required"
