"""Setup promises only the previews that calls get, and its questions say what each choice means."""

import json
import re

import pytest

from server.cli.main import run
from server.setup.wrapping.pairing.conditions import preview_condition
from tests.support.desk import _captured, _text
from tests.support.wrapping.pairing import advised, chosen, tables, typed
from tests.support.wrapping.pairing import answer as answer
from tests.testbeds.tools_mcp import Upstream, tool


def server(tmp_path, reads, writes, *, is_marked=True, **descriptions):
    tools = []
    for signature in (*reads, *writes):
        described = typed("", signature)
        name = described["tool"]
        listed = tool(name, read_only=is_marked and signature in reads, **json.loads(described["input_schema"]))
        tools.append(listed | {"description": descriptions.get(name, listed["description"])})
    return Upstream(tmp_path / "server", *tools).command


def setup_text(desk, *options, command):
    with _captured() as (out, err):
        code = run(["wrap", "notes", *options, "--home", str(desk.home), "--", *command])
        text = " ".join(f"{_text(err)} {_text(out)}".split())
    assert code == 0, text
    return text


@pytest.mark.parametrize("options", [(), ("--pair", "delete_cell=read_notebook")])
def test_setup_names_the_argument_without_which_a_call_has_no_preview(desk, tmp_path, options):
    writes = ["delete_cell cells:[] notebook_name?", "rename_notebook notebook_name title"]
    command = server(tmp_path, ["read_notebook notebook_name"], writes, read_notebook="Read the cells.")
    text = setup_text(desk, "--yes", *options, command=command)
    assert "delete_cell has a preview only if the call gives notebook_name." in text
    assert "Writes with a preview: 2 of 2 (1 only for some calls)." in text


@pytest.mark.parametrize(
    ("conditions", "words"),
    [
        ([None], ""),
        (["!args.dry_run"], ""),
        (["args.id != `null` && !args.append", "args.id != `null`"], "the call gives id"),
        (["args.id != `null` && !args.branch"], "the call gives id and omits branch"),
        (["args.op == 'set'", "args.op == 'drop'"], ""),
        (["args.op == 'set'"], 'the call has op = "set"'),
        (["length(args.id) > `2`"], "the call meets `length(args.id) > `2``"),
    ],
)
def test_the_condition_of_a_preview_is_put_into_words(conditions, words):
    schema = {"properties": {"id": {}, "op": {"enum": ["set", "drop"]}}, "required": ["op"]}
    pairs = [{"read": "get", "action": "update"} | ({"when": each} if each else {}) for each in conditions]
    write = {"mode": "ask", "input_schema": json.dumps(schema), "pair": pairs}
    assert preview_condition(write, {"get": typed("read", "get")}) == words


def test_the_table_and_the_last_line_count_the_same_previews(desk, tmp_path, answer):
    answer("")
    writes = ["update_note id text", "delete_note id", "archive_note id"]
    text = setup_text(desk, command=server(tmp_path, ["get_note id"], writes))
    assert "3 with a preview (2 of them with a diff)" in text
    assert "Writes with a preview: 3 of 3." in text


def test_each_offered_read_says_what_follows_and_how_to_pass_an_argument(desk, tmp_path, answer):
    reads = ["get_box_info box_name", "get_cards box_name ids?:[] where?:{}", "list_cards box_name owner?"]
    answer("", '3(owner="ann")')
    text = setup_text(desk, command=server(tmp_path, reads, ["update_cards box_name ids:[] texts:[]"]))
    _, by_ids, of_box, whole_list = re.split(r" \d (?=\w+\()", text.partition("No preview yet")[2])
    assert by_ids.startswith("get_cards(box_name, ids)")
    assert ("may not show" in by_ids, "more than" in by_ids) == (False, False)
    assert "not given the write's ids. If a call uses that, its page says that it may not show" in of_box
    assert "an edit of any of that stops the write" in whole_list
    assert "3(owner=VALUE)" in whole_list
    assert tables(desk)["update_cards"]["pair"]["arguments"]["owner"] == "ann"


def test_an_offered_read_names_the_only_write_whose_argument_it_lacks(desk, tmp_path, answer):
    answer("", "")
    command = server(tmp_path, ["peek slot"], ["set_font slot font", "drop_mark slot orphans?:!"])
    assert "not given the orphans of drop_mark." in setup_text(desk, command=command)


def test_only_updates_and_deletions_are_said_to_replace_something(desk, tmp_path, answer):
    writes = [
        "update_story story text",
        "peek_story story limit?",
        "flip_story_state story",
        "comment_on_story story body",
    ]
    answer("", "y", "1; flip_story_state=")
    command = server(tmp_path, ["get_story story"], writes, is_marked=False, comment_on_story="Post a comment.")
    text = setup_text(desk, command=command)
    assert "these writes replace: update_story." in text
    assert "cannot tell whether these change existing data: peek_story, flip_story_state." in text
    assert "No preview yet for flip_story_state." in text, text
    assert ('"1; flip_story_state="' in text, "replace nothing: comment_on_story" in text) == (True, True)


def test_a_description_that_also_names_a_change_is_no_reason_to_leave_a_write_out(desk, tmp_path, answer):
    answer("", "1")
    command = server(tmp_path, ["peek slot"], ["poke slot"], poke="Create a value, or replace the existing one.")
    setup_text(desk, command=command)
    assert chosen(desk) == {"poke": "peek"}


EPICS = (["list_epics workspace", "list_stories workspace"], ["update_epic epic description?"])


def test_setup_asks_about_an_update_whose_only_read_needs_another_argument(desk, tmp_path, answer):
    answer("", "y", "1", '1(workspace="KAN")')
    text = setup_text(desk, command=server(tmp_path, *EPICS, is_marked=False))
    assert "needs workspace, which the write does not have" in text
    assert tables(desk)["update_epic"]["pair"]["arguments"] == {"workspace": "KAN"}


def test_a_script_is_given_the_command_for_such_an_update(desk, tmp_path):
    done = desk.wrap("notes", "--yes", command=server(tmp_path, *EPICS))
    assert desk.wrap(*advised(done, "--pair")).code == 0
    assert chosen(desk) == {"update_epic": "list_epics"}


def test_an_update_is_asked_about_however_many_others_have_a_preview(desk, tmp_path, answer):
    nouns = [f"{letter}ote" for letter in "bcdfgjkmnp"]
    reads = [*(f"get_{noun} {noun}_id" for noun in nouns), "peek slot"]
    writes = [*(f"delete_{noun} {noun}_id" for noun in nouns), "update_epic slot text"]
    answer("", "1")
    setup_text(desk, command=server(tmp_path, reads, writes))
    assert chosen(desk) == {"update_epic": "peek"}


def test_setup_names_the_updates_that_no_read_fits(desk, tmp_path):
    writes = ["update_epic epic text", "create_epic text", "delete_user id"]
    text = setup_text(desk, "--yes", command=server(tmp_path, ["get_user id"], writes))
    assert "no read for update_epic. " in text
    assert "overwrite a colleague's edit" in text


def test_a_read_that_is_not_told_which_object_is_meant_promises_nothing(desk, tmp_path):
    reads = ["read_cell cell_index? cell_id? notebook_name?"]
    command = server(tmp_path, reads, ["move_cell source_index? target_index? notebook_name?"])
    assert "Writes with a preview: 0 of 1." in setup_text(desk, "--yes", command=command)
