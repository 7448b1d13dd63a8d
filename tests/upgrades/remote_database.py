"""A release's home whose remote URL names no mode. `test_released_connections.py` runs this file."""

import tomllib

from tests.adapters.database.beds import PostgresqlBed
from tests.adapters.database.connection.remote_servers import (
    NOTES,
    Authority,
    inbox_items,
    read_note,
    remote_postgres,
    serve_postgres,
)
from tests.adapters.database.wrapping import change, target
from tests.testbeds.own_network import ADDRESS
from tests.upgrades.conftest import unpacked
from tests.upgrades.connector_history import undo_all, upgraded, wrapped_home


async def test_its_commands_and_rules_work_and_it_then_refuses_an_impostor(tmp_path):
    with remote_postgres() as server:
        serve_postgres(server, Authority().issue())
        shop = PostgresqlBed(server.url())
        shop.sql(NOTES)
        url = f"postgresql://{ADDRESS}:{server.port}/{shop.name}"
        old = wrapped_home(unpacked("d2c62a84"), tmp_path, "shop", "--database", target(shop, url))
        old.issue("--intent", "shop", "--allow-rules", "--uses", "50", "--open", "50")
        facts = ("--fact", "statements=insert", "--fact", "tables=note", "--any", "columns", "--fact", "rows=1..5")
        added = old.remit("rule", "add", "new", "--system", "shop.sql", "--count", "9", *facts)
        assert added.code == 0, added.stdout
        async with upgraded(old, {"waiting": ("shop_sql", change("UPDATE note SET body = 'new'"))}) as (agent, done):
            assert shop.sql("SELECT body FROM note") == [("new",)]
            await undo_all(agent, done)
            by_rule = await agent.propose("shop_sql", change("INSERT INTO note VALUES (2, 'by the rule')"))
            assert (await agent.settled(by_rule))["state"] == "SUCCESS"
        assert tomllib.loads((old.path / "remit.toml").read_text())["intent"]["shop"]["url"] == url
        assert inbox_items(old.path) == []
        serve_postgres(server, Authority().issue(), "password")
        assert await read_note(old.path) == "changed"
