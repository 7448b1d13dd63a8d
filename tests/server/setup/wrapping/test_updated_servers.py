"""Previews, lookups and earlier undos follow a compatible update of their server, and no other."""

import contextlib
import copy
import tomllib

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.declared.schemas.changes import keeps_arguments, keeps_results
from server.intents.ports import worker_systems
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.testbeds.flags_mcp import DIFF_AND_UNDO, TEXT, Flags, record

NUMBER = {"type": "number"}
TREE = record(name=TEXT, children={"type": "array", "items": {"$ref": "#"}})


@pytest.fixture
def flags(tmp_path):
    flags = Flags(tmp_path / "flags")
    flags.install()
    return flags


async def wrap(desk, flags, *, is_pinned):
    """A profile pins each call to a digest. Keys that a person writes usually have none."""
    await desk.wrapped("flags", command=flags.command)
    tables = tomllib.loads((desk.home / "intents/flags.toml").read_text())["tools"]
    keys = copy.deepcopy(DIFF_AND_UNDO)
    if is_pinned:
        for call in (keys["current"], *keys["undo"]):
            call["schema"] = tables[call["tool"]]["schema"]
    desk.edit("flags", "set_flag", **keys)


async def changed_tools(desk):
    async with open_installation(load_config(desk.home)) as at, contextlib.aclosing(worker_systems(at)) as outside:
        return (await outside.ports.intents["propose_flags"].examine("default", contact=True)).tools


async def set_flag(agent, value):
    return await approved(agent, await agent.propose("flags_set_flag", {"name": "beta", "value": value}))


@pytest.mark.parametrize("is_pinned", [True, False])
async def test_new_options_and_a_first_output_schema_stop_nothing(desk, flags, is_pinned):
    await wrap(desk, flags, is_pinned=is_pinned)
    async with serving(desk) as agent:
        first = await set_flag(agent, "a")
        flags.add_option("comment")
        with flags.update() as tools:
            tools["get_flag"]["outputSchema"] = record(flag=record(value=TEXT))
        flags.lose_next_response()
        second = await set_flag(agent, "b")
        assert second["state"] == "SUCCESS", second
        assert (await undo(agent, second))["state"] == "SUCCESS"
    assert await changed_tools(desk) == ()

    # After a review, the first write's schemas are only in the history.
    await desk.wrapped("flags", "--ask", "set_flag", "--ask", "delete_flag", "--read", "get_flag")
    async with desk.serving(token=False) as agent:
        undone = await undo(agent, first)
        assert undone.get("state") == "SUCCESS", str(undone)
    assert [value for _, value in flags.writes()] == ["a", "b", "a", None]


async def test_an_update_that_would_mislead_a_preview_or_break_an_undo_stops_the_write(desk, flags):
    with flags.update() as tools:
        tools["get_flag"]["outputSchema"] = record(value=TEXT)
    await wrap(desk, flags, is_pinned=True)
    flags.add_option("comment")
    assert await changed_tools(desk) == (), "the digest shows that the output is unchanged"
    with flags.update() as tools:
        tools["get_flag"]["outputSchema"]["properties"]["owner"] = TEXT
    async with serving(desk) as agent:
        first = await set_flag(agent, "a")
        with flags.update() as tools:
            tools["delete_flag"]["inputSchema"]["required"].append("comment")
        assert (await set_flag(agent, "b"))["error_code"] == "tool_schema_changed"
        flags.install()
        with flags.update() as tools:
            tools["get_flag"]["outputSchema"] = record(flag=record(value=TEXT))
        assert (await set_flag(agent, "c"))["error_code"] == "tool_schema_changed"
        assert (await undo(agent, first))["error_code"] == "tool_schema_changed"
    assert await changed_tools(desk) == ("set_flag",)
    assert flags.writes() == [("beta", "a")]


@pytest.mark.parametrize(
    ("reviewed", "current", "is_kept"),
    [
        (record(a=TEXT), record(a=TEXT, b=TEXT), True),
        (record(a=TEXT), record(a={"$ref": "#/$defs/text"}) | {"$defs": {"text": TEXT}}, True),
        (TREE, TREE | {"additionalProperties": False}, True),
        (record(a=TEXT), record(a=NUMBER), False),
        (record(a=TEXT), record(a={"anyOf": [TEXT, {"type": "null"}]}), False),
        (record(a=TEXT), record(a=TEXT) | {"required": []}, False),
        (record(a={"enum": ["on"]}), record(a={"enum": ["ON"]}), False),
        (record(a={"items": record(b=TEXT)}), record(a={"items": record(c=TEXT)}), False),
        (record(a=TEXT), None, False),
        (record(a=TEXT), {"$ref": "#"}, False),
        (record(a=TEXT), {"properties": 7}, False),
    ],
)
def test_an_output_may_only_gain_fields(reviewed, current, is_kept):
    assert keeps_results(reviewed, current) == is_kept


@pytest.mark.parametrize(
    ("current", "names", "is_kept"),
    [
        (record(a={"type": ["string", "null"]}, b=TEXT) | {"required": []}, None, True),
        (record(a=TEXT, b=TEXT), ["a", "b"], True),
        (record(a=TEXT, b=TEXT), ["a"], False),
        (record(a=TEXT, b=TEXT), None, False),
        (record(a=TEXT, b=NUMBER) | {"required": ["a"]}, ["a"], True),
        (record(a=NUMBER, b=TEXT) | {"required": ["a"]}, ["a"], False),
        (record(a=TEXT, b=TEXT, c=record(d=TEXT)) | {"required": ["a"]}, None, True),
        (record(a=TEXT, b=TEXT, force={"default": True}) | {"required": ["a"]}, ["a"], False),
    ],
)
def test_a_call_is_judged_by_the_arguments_that_it_passes(current, names, is_kept):
    assert keeps_arguments(record(a=TEXT, b=TEXT) | {"required": ["a"]}, current, names) == is_kept


@pytest.mark.parametrize(
    ("reviewed", "current", "is_kept"),
    [
        ("status,summary,labels", "labels,status,summary", True),
        (["status", "summary"], ["summary", "status"], True),
        ("status,summary", "status,summary,labels", False),
        ("status,summary", ["summary", "status"], False),
        ("640,480", "480,640", False),
        ([640, 480], [480, 640], False),
        (["a", "b", "a"], ["a", "a", "b"], False),
        ("keep it, delete the rest", "delete the rest, keep it", False),
    ],
)
def test_a_default_may_list_its_names_in_another_order(reviewed, current, is_kept):
    assert keeps_arguments(record(a={"default": reviewed}), record(a={"default": current}), None) == is_kept


async def test_a_schema_in_another_order_stops_no_call_and_needs_no_review(desk, flags):
    def offer(*names):
        with flags.update() as tools:
            for tool in tools.values():
                options = {"show": {"default": ",".join(names)}, "sort": {"enum": list(names)}}
                tool["inputSchema"]["properties"] |= options

    offer("name", "value")
    await wrap(desk, flags, is_pinned=True)
    file = desk.home / "intents/flags.toml"
    reviewed = file.read_text()
    offer("value", "name")
    async with serving(desk) as agent:
        assert (await set_flag(agent, "a"))["state"] == "SUCCESS"
    assert await changed_tools(desk) == ()
    await desk.wrapped("flags")
    assert file.read_text() == reviewed
    offer("value", "owner")
    assert set((await desk.wrapped("flags")).values()) == {"off"}
