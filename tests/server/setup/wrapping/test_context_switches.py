"""A call never runs on another connection, context or project than the one that it was proposed for."""

import tomllib

import pytest
import tomlkit

from server.configuration.loader import load_config
from server.doctor.wrapped_servers import check_server_file
from server.intents.declared.systems import SystemConnection
from server.intents.wrapped import compiler
from server.intents.wrapped.session_guard import session_state
from tests.server.setup.wrapping.profiled import approved, plan, serving
from tests.testbeds.tools_mcp import Upstream, tool

SWITCHES = "connect switch-connection atlas-connect-cluster use_database setActiveProject kubectl_use_context"
READS = "list_connections get_current_context test_connection select_rows get_project can_connect"
DESCRIBED_SWITCHES = {
    "use_notebook": "Use a notebook and activate it for following cell operations.",
    "use_ledger": "",
    "unuse_notebook": "Unuse from a specific notebook and release its resources.",
    "switchBoard": "Work on another board.",
    "vault_switch": "Switch vaults.",
    "select_page": "Select a page as a context for future tool calls.",
    "choose_deck": "Choose the deck to work on.",
    "open_drawing": "Open a drawing. Subsequent commands apply to it.",
    "new_canvas": "Creates a canvas and makes it the active one.",
    "connect_notebook": "Connects to a notebook at a path.",
    "set_active_sheet": "",
    "focus": "Set the current scene.",
}
DESCRIBED_OTHERS = {
    "select_option": "Select an option in a dropdown on the current page.",
    "browser_select_option": "Changes the current selection of a dropdown.",
    "use_template": "Use a template to create a page.",
    "use_coupon": "Redeem a coupon.",
    "switch_light": "Switch a light on or off.",
    "create_switch": "Adds a network switch.",
    "connect_nodes": "Connect two nodes with an edge.",
    "activate_user": "Set the status of a user to active.",
    "set_status": "Set the current user's status. Supports the following operations: set and clear.",
    "set_default_branch": "Set the default branch of a repository.",
    "get_active_sheet": "Returns the sheet that subsequent calls use.",
    "delete_cell": "Delete a cell from the currently activated notebook.",
    "upload_file": "Upload a file, and return an ID for subsequent calls.",
}


@pytest.fixture
def server(tmp_path):
    return Upstream(tmp_path / "server", tool("connect", read_only=True), tool("delete-many"))


def called(server):
    return [f"{call['name']} {call['arguments']['text']}" for call in server.received()]


async def ended(agent, status):
    for _ in range(9):
        status = await agent.send("query_command_status", {"command_id": status["command_id"], "wait_seconds": 5})
        if status["done"]:
            break
    return status["state"], "switched" in status["say_to_user"]


def test_a_switch_is_not_suggested_as_a_read(desk, server):
    described = tool("contexts", read_only=True) | {"description": "List, get, or set the current context."}
    server.offer(described, *(tool(name, read_only=True) for name in f"{SWITCHES} {READS}".split()))
    modes = desk.modes("mongo", command=server.command)
    assert {name for name, mode in modes.items() if mode == "read"} == set(READS.split())


@pytest.mark.parametrize("mode", ["ask", "read"])
async def test_a_switch_ends_the_calls_and_plans_that_wait_for_its_server(desk, server, mode):
    await desk.wrapped("mongo", f"--{mode}", "connect", command=server.command)
    await desk.wrapped("other", command=server.command)
    named = [each.detail for each in check_server_file(load_config(desk.home), "mongo")]
    assert ["connect" in detail for detail in named] == ([True] if mode == "read" else [])
    async with serving(desk) as agent:
        alone = await agent.propose("mongo_delete_many", {"text": "old"})
        calls = [{"tool": "propose_mongo_delete_many", "arguments": {"text": "planned"}}]
        planned = await agent.send("propose_plan", {"title": "Clean up", "calls": calls})
        elsewhere = await agent.propose("other_delete_many", {"text": "elsewhere"})
        if mode == "read":
            await agent.read("mongo_connect", text="production")
        else:
            await agent.run("mongo_connect", {"text": "production"})
        assert [await ended(agent, each) for each in (alone, planned)] == [("FAILED", True)] * 2
        await approved(agent, elsewhere)
        await agent.run("mongo_delete_many", {"text": "old"}, repeat_of=alone["command_id"])
    assert called(server) == ["connect production", "delete-many elsewhere", "delete-many old"]


async def test_a_plan_may_switch_and_a_restart_that_loses_the_switch_stops_what_waits(desk, server):
    await desk.wrapped("mongo", "--ask", "connect", command=server.command)
    async with serving(desk) as agent:
        for name in "ab":
            calls = [("mongo_connect", {"text": name}), ("mongo_delete_many", {"text": name})]
            assert (await plan(agent, "Clean up", calls))["state"] == "SUCCESS"
        alone = await agent.propose("mongo_delete_many", {"text": "alone"})
        calls = [{"tool": "propose_mongo_delete_many", "arguments": {"text": "planned"}}]
        planned = await agent.settled(await agent.send("propose_plan", {"title": "Clean up", "calls": calls}))
    async with serving(desk) as agent:
        assert await ended(agent, await approved(agent, alone)) == ("FAILED", True)
        assert agent.desk.shown.missing_diff_note()
        assert (await approved(agent, planned))["state"] == "FAILED"
    assert called(server) == ["connect a", "delete-many a", "connect b", "delete-many b"]


async def test_an_operator_can_say_that_a_tool_switches_nothing(desk, server):
    await desk.wrapped("mongo", "--read", "connect", command=server.command)
    desk.edit("mongo", "connect", switches_context=False)
    assert list(check_server_file(load_config(desk.home), "mongo")) == []
    async with serving(desk) as agent:
        waiting = await agent.propose("mongo_delete_many", {"text": "old"})
        await agent.read("mongo_connect", text="same")
        assert (await approved(agent, waiting))["state"] == "SUCCESS"


def marked(desk, name):
    tables = tomllib.loads((desk.home / f"intents/{name}.toml").read_text())["tools"]
    return {table["tool"] for table in tables.values() if table.get("switches_context")}


def test_setup_shows_and_marks_the_switches_that_a_verb_or_a_description_reveals(desk, server):
    described = DESCRIBED_SWITCHES | DESCRIBED_OTHERS
    server.offer(*(tool(name, read_only=True) | {"description": text} for name, text in described.items()))
    done = desk.wrap("lab", "--yes", command=server.command).document
    assert marked(desk, "lab") == set(DESCRIBED_SWITCHES)
    assert {each["name"]: each["mode"] for each in done["tools"]}["use_notebook"] == "ask"
    (note,) = (note for note in done["notes"] if "switches_context" in note)
    assert "use_notebook" in note
    assert "select_option" not in note


@pytest.fixture
def notebooks(server):
    switch = tool("use_notebook") | {"description": DESCRIBED_SWITCHES["use_notebook"]}
    server.offer(switch, tool("delete_cell"), tool("select_option"), tool("get_crash", {"exit": {}}, read_only=True))
    return server


async def test_a_call_does_not_follow_a_switch_or_a_restart_to_another_notebook(desk, notebooks):
    await desk.wrapped("lab", command=notebooks.command)
    async with serving(desk) as agent:
        await agent.run("lab_use_notebook", {"text": "sales"})
        kept = await agent.propose("lab_delete_cell", {"text": "kept"})
        await agent.run("lab_select_option", {"text": "red"})
        assert (await approved(agent, kept))["state"] == "SUCCESS"

        switched = await agent.propose("lab_delete_cell", {"text": "switched"})
        await agent.run("lab_use_notebook", {"text": "costs"})
        assert await ended(agent, switched) == ("FAILED", True)

        restarted = await agent.propose("lab_delete_cell", {"text": "restarted"})
        await agent.read("lab_get_crash", exit=True)
        assert await ended(agent, await approved(agent, restarted)) == ("FAILED", True)
    assert [call["arguments"]["text"] for call in notebooks.received() if call["name"] == "delete_cell"] == ["kept"]


async def test_a_restart_just_before_the_request_is_built_stops_the_call(desk, notebooks, monkeypatch):
    await desk.wrapped("lab", command=notebooks.command)
    prepare = SystemConnection.prepare

    async def prepare_after_restart(connection, call, *others):
        if call.tool == "delete_cell":
            connection.mcp_upstream().connection.disconnect()
        return await prepare(connection, call, *others)

    monkeypatch.setattr(SystemConnection, "prepare", prepare_after_restart)
    async with serving(desk) as agent:
        await agent.run("lab_use_notebook", {"text": "sales"})
        assert await ended(agent, await agent.run("lab_delete_cell", {"text": "old"})) == ("FAILED", True)
    assert called(notebooks) == ["use_notebook sales"]


async def test_a_plan_stops_if_a_restart_has_lost_its_own_switch(desk, notebooks):
    await desk.wrapped("lab", command=notebooks.command)
    async with serving(desk) as agent:
        connections = []
        prepare = SystemConnection.prepare

        async def remember(connection, *others):
            connections.append(connection.mcp_upstream().connection)
            return await prepare(connection, *others)

        async def restart_after_the_switch(*arguments):
            if called(notebooks):
                connections[0].disconnect()
            return await session_state(*arguments)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(SystemConnection, "prepare", remember)
            patch.setattr(compiler, "session_state", restart_after_the_switch)
            calls = [("lab_use_notebook", {"text": "sales"}), ("lab_delete_cell", {"text": "old"})]
            assert await ended(agent, await plan(agent, "Clean up", calls)) == ("PARTLY_DONE", True)
    assert called(notebooks) == ["use_notebook sales"]


async def test_an_existing_file_keeps_its_result_and_doctor_names_the_candidate(desk, notebooks):
    await desk.wrapped("lab", command=notebooks.command)
    file = desk.home / "intents/lab.toml"
    document = tomlkit.parse(file.read_text())
    document["tools"]["use_notebook"].pop("switches_context", None)
    file.write_text(tomlkit.dumps(document))
    async with serving(desk) as agent:
        waiting = await agent.propose("lab_delete_cell", {"text": "old"})
        await agent.run("lab_use_notebook", {"text": "costs"})
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    (symptom,) = check_server_file(load_config(desk.home), "lab")
    assert (symptom.code, "use_notebook" in symptom.detail) == ("switch_not_marked", True)

    await desk.wrapped("lab")
    assert marked(desk, "lab") == {"use_notebook"}
    desk.edit("lab", "use_notebook", switches_context=False)
    await desk.wrapped("lab")
    assert marked(desk, "lab") == set()
    assert list(check_server_file(load_config(desk.home), "lab")) == []
