"""--read-only, --table and --until, on people and on tokens."""

import contextlib
import sqlite3

import pytest

from server.configuration.loader import load_config
from server.console.app import console_app
from server.gateway.callers import TokenFile
from server.gateway.tools import IncomingToolCall
from server.permissions.operators import may_approve
from tests.server.console.visitor import Visitor, text
from tests.server.operations.people.conftest import URL, editing, rename, running_team
from tests.support.connectors import ConnectorAgent, call, message
from tests.support.overrides import last_values

READ = "query_shop_sql", {"arguments": {"sql": "SELECT count(*) FROM invoice"}}
SCHEMA = """
CREATE TABLE invoice (id INTEGER PRIMARY KEY, customer_id INTEGER REFERENCES customer ON DELETE CASCADE, total INTEGER);
CREATE TABLE ticket (id INTEGER PRIMARY KEY, title TEXT);
CREATE TRIGGER charge AFTER INSERT ON ticket BEGIN UPDATE invoice SET total = total + 1; END;
INSERT INTO invoice VALUES (1, 3, 10);
"""


def sql(statement):
    return {"statements": [{"sql": statement, "rows": 1}], "title": "A change"}


def in_shop(team, script):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        return db.execute(script).fetchall() if script.startswith("SELECT") else db.executescript(script)


@pytest.fixture
async def team(tmp_path):
    async with running_team(tmp_path) as running:
        in_shop(running, SCHEMA)
        yield running


async def limited_agent(team, name, *options):
    """Return an agent, its token's claims and the names of its tools."""
    file = team.desk.home / "tokens" / name
    scope = ("--agent", name, "--intent", "shop", "--operator", "olivia", "--uses", "50", "--open", "20")
    await team.run(*last_values("token", "issue", *scope, *options, "--out", str(file)))
    tools, caller = team.at.tools(), TokenFile(path=file, verifier=team.at.verifier(), clock=team.at.clock)

    async def send(tool, given):
        done = await tools.call(IncomingToolCall(name=tool, arguments=given, caller=caller, envelope=given))
        return done.result.model_dump(mode="json", exclude_none=True)

    return ConnectorAgent(team.desk, send, {}), caller().claims, {each.name for each in tools.texts_for(caller)}


def assert_refused(status, *words):
    assert (status["done"], status.get("error_code")) == (True, "outside_access"), status
    assert all(each in message(status) for each in words), status


async def test_a_read_only_token_reads_and_lists_no_tool_that_proposes(team):
    agent, claims, tools = await limited_agent(team, "analyst", "--read-only")
    assert "query_shop_sql" in tools
    assert not [name for name in tools if name.startswith("propose_")]
    assert "untrusted" in await agent.send(*READ)
    assert (await agent.send("propose_shop_sql", {"arguments": rename("x")}))["code"] == "intent_not_granted"
    _, renewed, _ = await limited_agent(team, "analyst", "--access", claims.dec)
    assert [str(detail.intent) for detail in renewed.details] == ["query"]


async def test_tables_limit_writes_with_their_cascades_triggers_and_plans_but_not_reads(team):
    agent, claims, _ = await limited_agent(team, "support", "--table", "customer", "--table", "shop:ticket")
    assert claims.details[0].constraints.tables == ("customer", "ticket")
    assert "untrusted" in await agent.send(*READ)
    other = sql("UPDATE invoice SET total = 0 WHERE id = 1")
    assert_refused(await agent.propose("shop_sql", other), "invoice")
    assert_refused(await agent.propose("shop_sql", sql("DELETE FROM customer WHERE id = 3")), "invoice")
    assert_refused(await agent.propose("shop_sql", sql("INSERT INTO ticket VALUES (1, 'a')")), "charge")
    plan = await agent.plan(call("shop_sql", **rename("x")), call("shop_sql", **other))
    assert_refused(plan, "invoice")
    assert (team.names(), in_shop(team, "SELECT total FROM invoice")) == (["a", "b", "c"], [(10,)])

    plan = await agent.plan(call("shop_sql", **rename("y")), call("shop_sql", **rename("z", 2)))
    assert await team.approve("ben", plan) is None
    assert (await agent.ended(plan))["state"] == "SUCCESS"
    undo = await agent.propose_undo(plan)
    assert await team.approve("ben", undo) is None
    assert (await agent.ended(undo))["state"] == "SUCCESS"
    assert team.names() == ["a", "b", "c"]


@pytest.mark.parametrize("narrowing", [("--read-only",), ("--table", "shop:invoice")])
async def test_narrowing_a_person_stops_their_tokens_undos_and_approved_commands(team, narrowing):
    agent = await team.agent("helper")
    done = await agent.propose("shop_sql", rename("w", 3))
    assert await team.approve("ben", done) is None
    assert (await agent.ended(done))["state"] == "SUCCESS"
    waiting = [await agent.propose("shop_sql", rename("x")), await agent.plan(call("shop_sql", **rename("y", 2)))]
    for status in waiting:
        await team.run("hold", status["command_id"], "--reason", "wait", "--operator", "olivia")
        assert await team.approve("ben", status) is None
    await team.run("people", "set", "dan", *narrowing)
    for status in waiting:
        await team.run("resume", status["command_id"], "--operator", "olivia")
        assert (await agent.ended(status))["state"] != "SUCCESS"
    assert_refused(await agent.ended(waiting[0]), "shop")
    undo = await agent.propose_undo(done)
    assert undo.get("code") == "intent_not_granted" or undo["error_code"] == "outside_access"
    assert (await agent.send("propose_crm_sql", {"arguments": rename("x")}))["code"] == "intent_not_granted"
    assert "untrusted" in await agent.send(*READ)
    assert team.names() == ["a", "b", "w"]

    await team.run("people", "set", "dan", "--no-read-only", "--all-tables")
    assert (await agent.propose("shop_sql", rename("again")))["state"] == "AWAITING_APPROVAL"


async def test_after_the_end_date_a_person_neither_reads_nor_writes_nor_approves(team):
    await team.run("people", "set", "ann", "--until", "1h")
    agent, claims, _ = await limited_agent(team, "nightly")
    assert claims.details[0].constraints.effect_not_after_s <= claims.iat + 3_600
    own, other = await agent.propose("shop_sql", rename("x")), await team.agent("helper")
    colleagues = await other.propose("shop_sql", rename("y", 2))
    with editing(team.desk) as settings:
        settings["operator"]["ann"]["until"] = "2020-01-01T00:00:00Z"
    assert (await agent.send(*READ))["code"] == "expired"
    assert await team.approve("ann", colleagues) == "role_missing"
    renewal = ("token", "issue", "--agent", "nightly", "--access", claims.dec, "--operator", "olivia")
    assert (await team.desk.asks(*renewal)).error == "decision_expired"
    assert (await Visitor(console_app(team.at), URL).logs_in("ann")).json()["error"] == "access_ended"
    page = text(await (await team.console("ben")).proposal(own))
    assert ("The access of ann has ended" in page, "remit reauthorize" in page) == (True, False)
    assert "access of ann has ended" in (await team.desk.asks("why", own["command_id"])).document["next"]
    assert "Ask ben." in text(await (await team.console("dan")).proposal(colleagues))
    assert await team.approve("ben", own) is None
    assert (await team.run("people", "ls")).document["people"][0]["state"] == "ended"
    await team.desk.asks("watch", own["command_id"])
    assert (await team.at.status.view(own["command_id"])).error_code == "outside_access"
    assert team.names() == ["a", "b", "c"]

    await team.run("people", "set", "ann", "--until", "never")
    assert "untrusted" in await agent.send(*READ)


async def test_the_list_of_access_names_each_agent_and_says_which_is_read_only(team):
    ids = {}
    for name, options in {"analyst": ("--read-only",), "editor": ()}.items():
        _, claims, _ = await limited_agent(team, name, *options)
        ids[name] = claims.dec
    lines = (await team.run("access", "ls", as_json=False)).stdout.splitlines()
    rows = {name: line for line in lines for name in ids if line.split()[:2] == [ids[name], name]}
    assert {name: "read-only" in row for name, row in rows.items()} == {"analyst": True, "editor": False}
    assert "read-only" in (await team.run("access", "show", ids["analyst"], as_json=False)).stdout


async def test_a_tokens_end_date_bounds_its_decision_its_lifetime_and_its_commands(team):
    _, claims, _ = await limited_agent(team, "short", "--until", "5m")
    decision = (await team.run("access", "show", claims.dec)).document
    assert claims.exp == claims.details[0].constraints.effect_not_after_s <= claims.iat + 300
    assert f"limit:until:{claims.exp}" in decision["resources"]


async def test_an_invitation_carries_its_limits_and_bad_ones_are_explained(team):
    invite = ("people", "invite", "eve", "--system", "shop")
    (row,) = (await team.run(*invite, "--table", "customer", "--until", "7d")).document["invitations"]
    assert (row["roles"], row["systems"], row["intents"]) == (["use"], ["shop"], ["shop"])
    assert (row["tables"], bool(row["until"])) == (["shop:customer"], True)
    for words in (
        (*invite, "--until", "2020-01-01"),
        (*invite, "--until", "2030-02-30"),
        (*invite, "--until", "soon"),
        (*invite, "--table", "a", "--read-only"),
        (*invite, "--table", "crm:customer"),
        (*invite, "--table", "a,b"),
        (*invite, "--table", ""),
        ("people", "invite", "eve", "--table", "customer"),
    ):
        assert (await team.desk.asks(*words)).error == "usage", words
    assert (await team.desk.asks("people", "set", "olivia", "--until", "7d")).error == "operator_needed"


async def test_the_systems_key_limits_approvals_like_the_earlier_keys(team):
    await team.run("people", "set", "ben", "--system", "crm")
    assert 'systems = ["crm"]' in team.desk.settings.read_text()
    settings = load_config(team.desk.home).settings
    for name in ("ben", "carla"):
        assert [may_approve(settings, name, f"{each}.sql", "default") for each in ("shop", "crm")] == [False, True]


@pytest.mark.parametrize("as_plan", [False, True])
async def test_only_the_agent_is_told_not_to_look_for_a_workaround(team, as_plan):
    agent, _, _ = await limited_agent(team, "clerk", "--table", "invoice")
    if as_plan:
        status = await agent.plan(call("shop_sql", **rename("x")), call("shop_sql", **rename("y", 2)))
    else:
        status = await agent.propose("shop_sql", rename("x"))
    assert "do not look for a workaround" in str(status)

    command_id = status["command_id"]
    screens = [text(await (await team.console("olivia")).get(f"/commands/{command_id}"))]
    screens += [(await team.desk.asks(verb, command_id, as_json=False)).stdout for verb in ("status", "why")]
    assert "would change customer" in screens[0]
    for screen in screens:
        assert "workaround" not in screen
