"""The tools of a wrapped server, from the agent's call to the requests that the server receives."""

import json

import pytest
from jsonschema import Draft202012Validator

from execution.store.commands import due_work, registry
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from tests.server.setup.wrapping.conftest import output
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
NODE = {"type": "object", "properties": {"next": {"$ref": "#/$defs/node"}, "size": {"type": "integer", "default": 1}}}
FREE_FORM = {
    "fields": {"type": "object", "additionalProperties": True},
    "id": {"type": ["string", "integer"]},
    "tree": {"$ref": "#/$defs/node"},
}
VALUES = {
    "fields": {"none": None, "": "", "big": 2**53 + 1, "list": [1.5, None, {}], "text": "${secrets.x} \0 é\r\n"},
    "id": 7,
    "tree": {"next": {"next": {}}},
}


@pytest.fixture
def upstream(desk, tmp_path):
    server = Upstream(tmp_path / "server", tool("save"), tool("drop"), tool("look", read_only=True))
    desk.modes("notes", command=server.command)
    return server


def names(upstream):
    return [call["name"] for call in upstream.received()]


async def test_a_hundred_tools_share_one_token_and_one_process(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", *(tool(f"t{index}", read_only=index < 20) for index in range(100)))
    await desk.wrapped("many", command=upstream.command)
    (upstream.folder / "requests").unlink()
    async with desk.serving() as agent:
        assert len(agent.tools) == 103
        for index in range(3):
            assert (await agent.read(f"many_t{index}"))["untrusted"] == {"text": "{}"}
        assert len(upstream.received("tools/list")) == 2  # one listing, in two pages
        assert [(await agent.run(name, {}))["state"] for name in ("many_t20", "many_t99")] == ["SUCCESS"] * 2
    assert (names(upstream), len(upstream.received("initialize"))) == (["t0", "t1", "t2", "t20", "t99"], 1)


async def test_arguments_and_results_pass_unchanged(desk, tmp_path):
    properties = FREE_FORM | {"word": {"pattern": r"^\p{L}+$"}}
    upstream = Upstream(tmp_path / "server", tool("save", properties, **{"$defs": {"node": NODE}}))
    await desk.wrapped("notes", command=upstream.command)
    values, wrong = VALUES | {"place": None, "preview": "", "revision": "[1]", "word": "é"}, {"tree": {"next": 1}}
    async with desk.serving() as agent:
        listed = Draft202012Validator(agent.tools["propose_notes_save"].input_schema)
        assert [listed.is_valid({"arguments": each}) for each in (VALUES, wrong)] == [True, False]
        assert "`tree.next`" in (await agent.propose("notes_save", wrong))["fix"]
        assert (await agent.send("propose_notes_save", {"id": 7}))["field"] == "arguments"
        assert (await agent.propose("notes_save", values, preview=True))["steps"]
        assert json.loads(output(await agent.run("notes_save", values))["text"]) == values
        assert (await agent.propose("notes_save", json.dumps(values, sort_keys=True)))["deduplicated"]
    assert [call["arguments"] for call in upstream.received()] == [values]


async def test_a_declared_intent_takes_free_form_arguments(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("save", FREE_FORM, required=["fields"], **{"$defs": {"node": NODE}}))
    await desk.asks("init")
    assert (await desk.asks("intent", "new", "save", "--mcp", " ".join(upstream.command), "--enable")).code == 0
    async with desk.serving() as agent:
        assert (await agent.send("propose_save", {"request_id": "a", **VALUES, "id": []}))["field"] == "id"
        await desk.approve(
            status := await agent.settled(await agent.send("propose_save", {"request_id": "a", **VALUES}))
        )
        assert (await agent.settled(status))["state"] == "SUCCESS"
    assert [call["arguments"] for call in upstream.received()] == [VALUES]


async def test_a_tool_error_reaches_the_agent_and_is_not_called_a_failure(desk, upstream):
    async with desk.serving("--open", "1") as agent:
        status = await agent.run("notes_save", {"error": "disk full"})
        assert (status["state"], status["next_action"], status["done"]) == ("TOOL_ERROR", "fix_input", True)
        assert (status["live"], status["answers"]["executed"]) == (False, "unknown")
        assert output(status) == {"is_error": True, "text": "disk full"}
        assert (await agent.propose("notes_save", {"error": "disk full"}))["state"] == "TOOL_ERROR"
        assert names(upstream) == ["save"]
        assert (await agent.run("notes_save", {"text": "less"}))["state"] == "SUCCESS"
        await agent.run("notes_save", {"error": "disk full"}, repeat_of=status["command_id"])
    assert names(upstream) == ["save"] * 3
    assert "TOOL_ERROR" in (await desk.asks("ls", as_json=False)).stdout
    assert "disk full" in (await desk.asks("why", status["command_id"], as_json=False)).stdout


def test_an_operator_previews_one_tool(desk, upstream, tmp_path):
    (file := tmp_path / "call.json").write_text('{"arguments": {"text": "a"}}')
    assert desk.remit("preview", "propose", "notes.save", str(file)).document["steps"]
    assert desk.remit("preview", "propose", "notes", str(file)).document["error"]["fix"] == "Tools: save, drop."


async def test_up_adds_a_later_server_only_to_a_decision_that_is_still_open(desk, upstream):
    async def chosen(**options):
        async with open_installation(load_config(desk.home)) as at:
            renewal = TokenRenewal(
                who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900, **options
            )
            await renewal.choose_decision(None, new=False, days=30)
            await renewal.check()
            return renewal.decision

    first = await chosen(read_scopes=())
    await desk.wrapped("second", command=upstream.command)
    second = await chosen()
    assert [str(each.intent) for each in second.permissions] == ["notes", "second"]
    assert (second.valid_until_s, second.reads) == (first.valid_until_s, ("second/default/default",))
    assert (await desk.asks("access", "close", second.dec)).code == 0
    await desk.wrapped("third", command=upstream.command)
    assert await chosen() is None


async def test_declared_rules_decide_what_an_error_means(desk, upstream):
    desk.edit("notes", "save", rejected="text == 'invalid'", unknown="text == 'timeout'")
    async with desk.serving() as agent:
        assert (await agent.run("notes_save", {"error": "invalid"}))["state"] == "FAILED"
        assert (await agent.run("notes_save", {"error": "timeout"}))["state"] == "NEEDS_REVIEW"


async def test_a_business_key_succeeds_once_and_a_later_step_is_compensated(desk, upstream):
    confirm = {"name": "confirm", "tool": "look", "arguments": {"error": "no"}, "rejected": "is_error"}
    desk.edit("notes", "save", compensation={"tool": "drop", "arguments": "${args}"}, steps=[confirm])
    desk.edit("notes", "drop", key="text")
    async with desk.serving() as agent:
        assert (await agent.run("notes_save", {"text": "a"}))["state"] == "COMPENSATED"
        assert (await agent.run("notes_drop", {"text": "a", "why": "old"}))["state"] == "SUCCESS"
        assert (await agent.propose("notes_drop", {"text": "a", "why": "stale"}))["code"] == "idempotency_conflict"
    assert names(upstream) == ["save", "look", "drop", "drop"]


async def test_a_rule_covers_one_tool_and_survives_edits_of_the_others(desk, upstream):
    rule = ("rule", "add", "saves", "--count", "9", "--intent")
    assert "notes.save" in (await desk.asks(*rule, "notes.sav")).document["error"]["fix"]
    assert (await desk.asks(*rule, "notes.save", "--where", "txt=a")).error == "usage"
    assert (await desk.asks(*rule, "notes.save", "--where", "text=a")).code == 0
    desk.edit("notes", "drop", description="Edited.")
    async with desk.serving("--allow-rules") as agent:
        calls = (("notes_save", "a"), ("notes_save", "b"), ("notes_drop", "a"))
        states = [(await agent.propose(name, {"text": text}))["state"] for name, text in calls]
    assert (states, names(upstream)) == (["SUCCESS", "AWAITING_APPROVAL", "AWAITING_APPROVAL"], ["save"])
    desk.edit("notes", "save", timeout_s=5)
    assert (await desk.asks("rule", "ls")).document["rules"][0]["state"] == "outdated"


async def test_a_rule_approves_only_within_its_signers_current_limits(desk, upstream):
    rule = ("rule", "add", "saves", "--count", "9", "--intent", "notes.save")
    desk.rewrite('key = "ed25519:', 'intents = ["notes.drop"]\nkey = "ed25519:')
    assert (await desk.asks(*rule)).error == "outside_limits"
    desk.rewrite('intents = ["notes.drop"]', 'intents = ["notes"]')
    assert (await desk.asks(*rule)).code == 0
    async with desk.serving("--allow-rules") as agent:
        assert (await agent.propose("notes_save", {"text": "a"}))["state"] == "SUCCESS"
        desk.rewrite('intents = ["notes"]', 'intents = ["notes.drop"]')
        assert (await agent.propose("notes_save", {"text": "b"}))["state"] == "AWAITING_APPROVAL"
        assert (await agent.run("notes_drop", {"text": "a"}))["state"] == "SUCCESS"
    assert names(upstream) == ["save", "drop"]


async def test_waiting_commands_survive_an_edit_but_not_turning_their_tool_off(desk, upstream):
    async with desk.serving() as agent:
        save, drop = [await agent.propose(name, {"text": "a"}) for name in ("notes_save", "notes_drop")]
    desk.edit("notes", "save", arguments={"text": "fixed"})
    desk.edit("notes", "drop", mode="off")
    for status in (save, drop):
        await desk.approve(status)
    async with desk.serving() as agent:
        assert "propose_notes_drop" not in agent.tools
        assert (await agent.settled(save))["state"] == "SUCCESS"
        assert (await agent.settled(drop))["error_code"] == "tool_turned_off"
    assert [(call["name"], call["arguments"]) for call in upstream.received()] == [("save", {"text": "a"})]


async def test_a_tool_that_the_server_changed_is_not_called(desk, upstream):
    upstream.offer(tool("save", {"other": {}}), tool("look"), tool("new", read_only=True))
    async with desk.serving() as agent:
        assert (await agent.propose("notes_save", {}))["error_code"] == "tool_schema_changed"
        assert (await agent.read("notes_look"))["code"] == "tool_schema_changed"
        assert (await agent.read("notes_new"))["code"] == "unknown_tool"
    assert names(upstream) == []


async def test_a_token_gets_only_the_tools_of_its_place(desk, upstream):
    places = '[intent.notes.all]\n[intent.notes.few]\ntools = ["save", "look"]\n'
    desk.settings.write_text(desk.settings.read_text() + places)
    async with desk.serving("--place", "few", "--no-reads") as agent:
        assert set(agent.tools) == {"propose_notes_save", "propose_plan", "propose_undo", "query_command_status"}
        assert (await agent.propose("notes_drop", {}, place="few"))["code"] == "unknown_place"
        assert (await agent.propose("notes_drop", {}))["code"] == "resource_not_granted"
        assert (await agent.send("query_notes_look", {"place": "few"}))["code"] == "read_not_granted"
    assert names(upstream) == []


async def test_a_server_with_only_reads_is_started_again_after_it_exits(desk, upstream):
    await desk.wrapped("notes", "--off", "save,drop")
    async with desk.serving() as agent:
        assert set(agent.tools) == {"query_notes_look", "query_command_status"}
        assert (await agent.read("notes_look", exit=True))["retryable"]
        assert (await agent.read("notes_look", error="missing"))["untrusted"] == {"is_error": True, "text": "missing"}


async def test_the_journal_can_be_swept_for_thousands_of_tool_versions(desk, upstream):
    async with desk.serving() as agent:
        status = await agent.propose("notes_save", {})
    async with open_installation(load_config(desk.home)) as at:
        others = {("OTHER.TOOL", version) for version in range(2000)}
        due = await at.store.read(
            lambda conn: due_work.due_page(conn, due_work.START, 2**62, 9, others | at.catalog.known_definitions)
        )
        assert [each.root_id for each in due] == [status["command_id"]]
        assert len(await at.store.read(lambda conn: registry.active_roots_by_definition(conn, but=others))) == 1
