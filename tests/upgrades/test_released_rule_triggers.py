"""A rule of 0.14.0 for a database stays in force, with the tables that its triggers reach at the upgrade."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.migrating import running
from tests.adapters.database.triggers import trigger
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.support.database.rule_triggers import (
    STATUS_RULE,
    WALLETS,
    assert_waits_for,
    close_customer,
    wallet_trigger,
)
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("release", ["03cae0452"], indirect=True)
@pytest.mark.parametrize("is_down", [False, True])
async def test_the_rule_keeps_the_tables_of_the_upgrade(release, lite, tmp_path, is_down):
    lite.sql(WALLETS + wallet_trigger(lite))
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    assert old.remit(*STATUS_RULE).code == 0
    facts = ("--fact", "tables=log", "--any", "statements,columns,rows")
    assert old.remit("rule", "add", "log", "--system", "shop.sql", "--count", "9", *facts).code == 0

    desk = WrapDesk(old.path)
    checked = await desk.asks("upgrade", "--check")
    assert checked.code == 0
    assert checked.document["rules"] == [{"name": "status", "system": "shop", "trigger_tables": ["wallet"]}]

    if is_down:  # a worker then looks the tables up
        away = lite.path.rename(lite.path.with_suffix(".away"))
        assert (await desk.asks("migrate")).code == 0
        away.rename(lite.path)
        async with running(desk) as agent:
            await agent.follow()
    else:
        assert (await desk.asks("migrate")).code == 0

    lite.sql(trigger(lite, "purge", "AFTER UPDATE", "customer", "DELETE FROM log"))
    async with connected(desk, "--allow-rules") as agent:
        assert_waits_for(await close_customer(agent, 1), "log")
        lite.sql("DROP TRIGGER purge")
        assert (await close_customer(agent, 2))["state"] == "SUCCESS"
    rules = (await desk.asks("rule", "ls")).document["rules"]
    assert [rule["trigger_tables"] for rule in rules] == [{"default": ["wallet"]}, {"default": []}]
