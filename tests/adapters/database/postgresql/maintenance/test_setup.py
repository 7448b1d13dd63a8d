"""Turning maintenance on and off, and what refusals say before and after."""

import psycopg
import pytest

from adapters.database.settings import Settings
from capabilities.issuer import RiskClass
from execution.intents.planning import policy_hash
from server.configuration.loader import load_config
from server.configuration.policy import risk_minimum_of
from server.intents.places import validated_places
from server.permissions.size_limits import ConfiguredSizeLimits
from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.postgresql.maintenance.shop import (
    ANALYZE,
    BY_EMAIL,
    HIDDEN,
    INDEX,
    SHOP,
    other_login,
    set_up,
)
from tests.adapters.database.wrapping import change, rows_as, section, traces, unwrap, wrap, wrapped
from tests.support.connectors import ConnectorAgent, connected, message

pytestmark = pytest.mark.services
JOBS = {
    "SELECT setval('orders_id_seq', 900)": ("--maintenance", "propose_shop_maintenance_move_sequences"),
    "SELECT pg_terminate_backend(0)": ("--maintenance", "propose_shop_maintenance_end_transaction"),
    "ANALYZE orders": ("--maintenance", "propose_shop_maintenance_analyze"),
    "VACUUM orders": ("--maintainer LOGIN", "propose_shop_maintainer_vacuum"),
    "CREATE INDEX ON orders (email)": ("--maintainer LOGIN", "propose_shop_maintainer_create_index"),
}


async def refusals(agent, sql):
    return [
        str(await agent.send("query_shop_sql", {"sql": sql})),
        message(await agent.propose("shop_sql", change(sql))),
    ]


def shops_policy(desk):
    return policy_hash(validated_places(load_config(desk.home), "shop", Settings)["default"])


async def test_a_refusal_names_the_command_and_then_the_tool(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg, *HIDDEN)
    async with connected(desk) as agent:
        for sql, (option, _) in JOBS.items():
            for said in await refusals(agent, sql):
                assert "`remit wrap shop --database" in said, said
                assert f"{option}`" in said
        for sql in ("ALTER TABLE orders ADD COLUMN gift boolean", "DROP INDEX orders_pkey"):
            for said in await refusals(agent, sql):
                assert "job of a migration" in said
        assert "remit wrap shop" in str(await agent.send("query_shop_sql", {"sql": "TABLE pg_stat_activity"}))
    await wrapped(desk, pg, "--maintainer", pg.owner)
    async with connected(desk) as agent:
        for sql, (_, tool) in JOBS.items():
            for said in await refusals(agent, f"{sql} "):
                assert tool in said, said
                assert "to a person" not in said
        looked = await agent.send("query_shop_sql", {"sql": "SELECT pid FROM pg_stat_activity"})
        assert "query_shop_maintenance_activity" in str(looked)


async def test_turning_it_on_changes_no_setting_approval_or_token(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg, *HIDDEN)
    async with connected(desk, "--allow-rules") as agent:
        waiting = await agent.propose("shop_sql", change("UPDATE orders SET state = 'paid' WHERE id = 1"))
    rule = ("--system", "shop.sql", "--count", "5", "--fact", "statements=update", "--fact", "tables=orders")
    added = await desk.asks("rule", "add", "states", *rule, "--fact", "columns=orders.note", "--fact", "rows=1..5")
    assert added.code == 0, added.stdout
    before = section(desk), shops_policy(desk)
    pg.sql("CREATE TABLE later (id integer)")  # another setup would record it, and so end the rules
    await wrapped(desk, pg, "--maintainer", pg.owner)
    assert (section(desk), shops_policy(desk)) == before
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
        by_rule = await agent.propose("shop_sql", change("UPDATE orders SET note = 'gift' WHERE id = 2"))
        assert by_rule["state"] == "SUCCESS", by_rule
        calls = {f"propose_{ANALYZE}": {"table": "orders"}, f"propose_{INDEX}": BY_EMAIL}
        for tool, arguments in (calls | {"query_shop_maintenance_activity": {}}).items():
            refused = await agent.send(tool, arguments)
            assert "command_id" not in refused
            assert "untrusted" not in refused
            assert refused["code"]


async def test_the_logins_that_run_agents_text_cannot_call_the_functions(pg, desk):
    await set_up(desk, pg, maintainer=False)
    schema = section(desk)["marker_schema"]
    pg.sql(f"GRANT USAGE ON SCHEMA {schema} TO PUBLIC; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA {schema} TO PUBLIC")
    calls = ["sessions()", "statements()", "sequences(NULL)", "analyze('orders'::regclass)"]
    calls += ["move_sequence('orders_id_seq'::regclass, 1)", "end_transaction(0, now(), now())"]
    for login in ("reader", "writer"):
        for call in calls:
            assert rows_as(desk, pg, login, f"SELECT {schema}.remit_{call}") == "denied"

    password = (desk.home / "secrets/shop_maintenance.password").read_text().strip()
    with psycopg.connect(pg.url, user=f"{schema}_maintenance", password=password, autocommit=True) as own:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            own.execute("SELECT id FROM orders")
        calls = ["move_sequence('orders_id_seq'::regclass, 999999)", "move_sequence('vault_id_seq'::regclass, 5)"]
        for call in (*calls, "analyze('vault'::regclass)", "analyze('pg_class'::regclass)"):
            with pytest.raises(psycopg.Error) as raised:
                own.execute(f"SELECT {schema}.remit_{call}")
            assert raised.value.sqlstate == "RM001"


async def test_unwrapping_the_database_removes_maintenance_too(pg, desk):
    await set_up(desk, pg)
    await wrapped(desk, pg, "--maintenance")  # running it again is harmless
    await wrapped(desk, pg)
    await unwrap(desk, pg)
    assert traces(pg) == []
    assert not load_config(desk.home).settings.intent
    assert not list(desk.home.glob("secrets/shop*"))


async def test_maintenance_can_be_removed_by_itself(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    before = sorted(traces(pg))
    printed = await wrapped(desk, pg, "--maintenance", "--print-sql")
    assert sorted(traces(pg)) == before
    pg.sql("; ".join(printed["sql"]))
    assert sorted(traces(pg)) != before
    done = await desk.asks("unwrap", "shop_maintenance", "--yes")
    pg.sql("\n".join(line for line in done.document["cleanup"] if line.endswith(";")))
    assert sorted(traces(pg)) == before
    assert pg.sql("SELECT proname FROM pg_proc WHERE proname ~ '^remit_'") == [("remit_grant",)]
    assert list(load_config(desk.home).settings.intent) == ["shop"]


async def test_a_maintainer_needs_the_owners_rights(pg, desk, monkeypatch):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    before = sorted(traces(pg))
    login, _ = other_login(pg)
    monkeypatch.setenv("ITS_PASSWORD", OWNER_PASSWORD)
    assert (await wrap(desk, pg, "--maintainer", login)).error == "usage"
    assert (await wrap(desk, pg, "--maintainer", f"{section(desk)['writer']}=ITS_PASSWORD")).error == "usage"
    refused = await wrap(desk, pg, "--maintainer", f"{login}=ITS_PASSWORD")
    assert f"GRANT {pg.owner} TO" in refused.document["error"]["fix"]
    assert sorted(traces(pg)) == before
    pg.sql(f"GRANT {pg.owner} TO {login}", as_superuser=True)
    notes = (await wrapped(desk, pg, "--maintainer", f"{login}=ITS_PASSWORD"))["notes"]
    assert "has the owner's rights" in " ".join(notes)
    async with connected(desk) as agent:
        assert (await agent.run(INDEX, BY_EMAIL))["state"] == "SUCCESS"


async def test_only_postgresql_has_maintenance(lite, desk):
    lite.sql("CREATE TABLE job (id integer PRIMARY KEY)")
    assert (await wrap(desk, lite, "--maintenance")).error == "usage"
    assert section(desk) is None


async def test_what_restricts_the_database_restricts_its_maintenance(pg, desk):
    await set_up(desk, pg)
    desk.settings.write_text(f"{desk.settings.read_text()}\n[team.two_approvers.shop]\nirreversible = true\n")
    config = load_config(desk.home)
    both = {"shop_maintenance", "shop_maintainer"}
    risky = config.settings.intent | {
        "shop": config.settings.intent["shop"].model_copy(update={"risk": RiskClass.HIGH})
    }
    settings = config.settings.model_copy(update={"intent": risky})
    assert risk_minimum_of(settings, "default", "shop_maintenance").risk is RiskClass.HIGH
    assert ConfiguredSizeLimits(config).current()["shop"].site_intents == both


async def test_a_pooler_carries_maintenance_but_no_maintainer(pg, desk):
    pg.sql(SHOP)
    with pg.pooled() as url:
        await wrapped(desk, pg, "--maintenance", url=url)
        refused = await wrap(desk, pg, "--maintainer", pg.owner, url=url)
        assert "pooler" in refused.document["error"]["message"]
        async with connected(desk) as agent:
            assert (await agent.run(ANALYZE, {"table": "orders"}))["state"] == "SUCCESS"
