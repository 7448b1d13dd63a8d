"""--read-only, --table and --until on the provider's groups."""

import pytest

from capabilities.access_limits import AccessLimits
from server.configuration.loader import load_config
from server.permissions.person_limits import limits_for_bots
from tests.server.operations.people.conftest import editing
from tests.server.sso.conftest import age_checks

pytestmark = pytest.mark.services


async def test_a_member_may_do_what_any_current_group_allows_within_their_own_limits(server):
    await server.run("sso", "group", "analysts", "--system", "shop", "--system", "crm", "--read-only")
    await server.run("sso", "group", "support", "--system", "shop", "--table", "customer", "--until", "7d")
    assert (await server.desk.asks("sso", "group", "typo", "--read-only")).error == "usage"
    members = {"eva": ["analysts"], "finn": ["analysts", "support"], "gus": ["support"], "hal": ["support", "staff"]}
    for name, groups in members.items():
        await server.person(name, *groups).enrolls()
    limits = {name: server.section(name).limits for name in members}
    assert [each.tables_of("shop") for each in limits.values()] == [(), ("customer",), ("customer",), None]
    assert [each.tables_of("crm") for each in limits.values()] == [(), (), (), None]
    assert [name for name, each in limits.items() if each.until_s] == ["gus"]

    await server.run("people", "set", "hal", "--read-only")
    with editing(server.desk) as settings:
        settings["sso"]["group"]["support"]["until"] = "2020-01-01T00:00:00Z"
    assert (server.roles("gus"), server.roles("finn")) == (set(), {"use"})
    await server.run("sso", "off")
    assert [server.section(name).read_only for name in ("eva", "finn", "hal")] == [True] * 3
    assert server.roles("gus") == set()


async def test_a_bot_outlasts_its_owners_lapsed_sign_on_but_not_their_withdrawal(server):
    await server.person("eva", "staff").enrolls()
    scope = ("--system", "shop", "--until", "7d", "--operator", "olivia")
    bot = (await server.run("bot", "add", "sync", "--owner", "eva", *scope)).document
    renewal = ("token", "issue", "--agent", bot["agent"], "--access", bot["decision_id"], "--operator", "olivia")
    age_checks(server.desk.home, 86_400)
    assert (server.roles("eva"), (await server.desk.asks(*renewal)).code) == (set(), 0)
    server.provider.delete_account("eva")
    await server.check()
    assert (await server.desk.asks(*renewal)).error == "decision_expired"


async def test_a_bot_keeps_the_limits_of_its_owners_groups_while_the_sign_on_has_lapsed(server):
    await server.run("sso", "group", "analysts", "--system", "shop", "--read-only")
    await server.person("eva", "analysts").enrolls()
    age_checks(server.desk.home, 86_400)
    config = load_config(server.desk.home)
    assert config.settings.operator["eva"].is_locked_out
    assert limits_for_bots(config.settings, config.home, "eva") == AccessLimits(writes=(), systems=("shop",))
