"""The limits that a release gave to people and bots still hold, for its tokens and for new ones."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.support.operators import key_of
from tests.support.sampling import sampled
from tests.system.e2e.http_world import http_agent
from tests.system.e2e.world import Home
from tests.testbeds.bots import bot_token
from tests.testbeds.shared_server import SharedServer
from tests.upgrades.connector_history import wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]
TABLES = ("account", "fee")
PEOPLE = {"ann": ("--until", "60d"), "ben": ("--table", "fee"), "carla": ("--read-only",)}
BOTS = {
    "nightly": ("--owner", "ann", "--table", "account"),
    "report": ("--owner", "ann", "--read-only"),
    "bens": ("--owner", "ben"),
    "carlas": ("--owner", "carla"),
}
WRITABLE = {"nightly": ["account"], "report": [], "bens": ["fee"], "carlas": []}


def run(home, *words):
    done = home.remit(*words)
    assert done.code == 0, done.stdout + done.stderr
    return done.document


def listed_access(home):
    return run(home, "people", "ls")["people"] + run(home, "bot", "ls")["bots"]


async def waiting_changes(server, token, row):
    """Propose a change of each table, and return the IDs of those that reach an approver, by table."""
    waiting = {}
    async with http_agent(f"{server.url}/mcp", token) as agent:
        assert not (await agent.call("query_shop_sql", arguments={"sql": "SELECT id FROM fee"})).is_error
        for table in TABLES:
            result = await agent.call("propose_shop_sql", arguments=arguments(f"INSERT INTO {table} VALUES ({row})"))
            command_id = result.structured_content.get("command_id")
            if command_id and (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL":
                waiting[table] = command_id
    return waiting


@pytest.mark.parametrize("release", sampled(["5bc3106b"], full=["01bb27b3", "5bc3106b"]), indirect=True)
async def test_released_limits_of_people_and_bots_hold(release, lite, tmp_path):
    lite.sql("CREATE TABLE account (id integer PRIMARY KEY); CREATE TABLE fee (id integer PRIMARY KEY)")
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    new = Home(old.path)
    with (old.path / "remit.toml").open("a") as settings:
        for name in PEOPLE:
            settings.write(f'\n[operator.{name}]\nkey = "{key_of(name).public_key().encode()}"\nroles = ["use"]\n')
    server = SharedServer(old.path, tmp_path, {"PYTHONPATH": str(release), "PYTHONSAFEPATH": "1"})
    with server.proxying():
        try:
            server.start(*server.sharing_options)
            scope = ("--system", "shop", "--until", "30d")
            bots = {name: run(old, "bot", "add", name, *scope, *options) for name, options in BOTS.items()}
            for name, options in PEOPLE.items():
                run(old, "people", "set", name, *options)
            run(old, "people", "self-approval", "shop")  # olivia has signed the bots' access
            tokens = {name: bot_token(server, bot) for name, bot in bots.items()}
            waiting = (await waiting_changes(server, tokens["nightly"], 1))["account"]
            before = listed_access(old)

            del server.env["PYTHONPATH"]
            server.restart()
            for released, current in zip(before, listed_access(new), strict=True):
                assert released.items() <= current.items()
            assert new.approve(waiting).code == 0
            async with http_agent(f"{server.url}/mcp", tokens["nightly"]) as agent:
                assert (await agent.settled(waiting))["state"] == "SUCCESS"
            run(new, "bot", "renew", "nightly", "--until", "40d")
            renewed = {name: bot_token(server, bot) for name, bot in bots.items()}
            for row, (name, token) in enumerate([*tokens.items(), *renewed.items()], start=2):
                assert list(await waiting_changes(server, token, row)) == WRITABLE[name], name
        finally:
            server.stop()
    assert (lite.sql("SELECT id FROM account"), lite.sql("SELECT id FROM fee")) == ([(1,)], [])
    run(new, "verify")
