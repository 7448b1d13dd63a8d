"""`remit wrap` pairs writes with reads, and leaves alone what a person or a profile has decided."""

import json

import pytest

from server.setup.wrapping.pairing.guess import guess_pairs
from server.setup.wrapping.pairing.notes import ability_lines
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import answer_prompts, approved, serving, undo
from tests.support.wrapping.pairing import describe_api, note_server, paired, remove_keys, table, tables
from tests.support.wrapping.rules import add, rules

PAIRS = [
    ("update_card card_id title?", "get_card id", "update id=card_id"),
    ("cardsEdit id title?", "cardsGet cardId", "update cardId=id"),
    ("edit_pr repo index title?", "get_pull_request_by_index repo pull_number", "update repo=repo pull_number=index"),
    ("wiki_update_page page_id title", "wiki_get_page page_id? title? fields?", "update page_id=page_id"),
    ("set_status task_id status", "get_task_details task_id", "update task_id=task_id"),
    ("set key value db?", "get key db?", "update key=key db=db"),
    ("delete_file path branch message", "get_file_contents path ref?", "delete path=path ref=branch"),
    ("add_comment card_id text", "get_card id", "parent id=card_id"),
    ("edit_card_comment card_id id text", "get_card id", "parent id=card_id"),
    ("remove_card_label card_id label", "get_card card_id", "part card_id=card_id"),
    ("delete_card card_id field?", "get_card card_id", "delete card_id=card_id"),
    ("append_note note_id text", "get_note note_id", "part note_id=note_id"),
    ("update_page_section page_id heading content", "get_page page_id", "part page_id=page_id"),
    ("update_page_section id heading content", "get_page id", "part id=id"),
    ("set_heading page_id text level", "get_page page_id", "part page_id=page_id"),
    ("edit_note id old_text new_text", "get_note id", "part id=id"),
    ("complete_task task_id", "get_task task_id", "part task_id=task_id"),
    ("write_range path sheet at rows", "read_range path sheet range?", "part path=path sheet=sheet"),
    ("clear_range path sheet range", "read_range path sheet range?", "part path=path sheet=sheet range=range"),
    ("remove_watcher card_id user", "get_card_watchers card_id", "part card_id=card_id"),
    ("copy_card card_id board", "get_card card_id", "parent card_id=card_id"),
    ("api_query_table table_id", "api_get_table table_id", "parent table_id=table_id"),
    ("update_note note_uid text", "get_note id", "update id=note_uid"),
    ("delete_note title", "read_note identifier", "delete identifier=title"),
    ("delete_sheet file sheet_name", "get_sheet file_path sheet", "delete file_path=file sheet=sheet_name"),
    ("delete_note title folder", "read_note identifier", ""),
    ("delete_card name", "get_card id", ""),
    ("update_label repo label_name color? state?", "list_labels repo state?", "update repo=repo name:label_name"),
    ("complete_todo uid calendar", "list_todos calendar", "part calendar=calendar uid:uid"),
    ("remove_todo_tag id tag", "list_todos", "part id:id"),
    ("update_todo_section id heading text", "list_todos", "part id:id"),
    ("edit_todo_comment id text", "list_todos", ""),
    ("delete_repo name", "list_starred_repos", ""),
    ("delete_comment id", "list_comments id", ""),
    ("delete_comment card_id comment_id", "list_comments", ""),
    ("create_label repo name", "list_labels repo", ""),
    ("edit_card_comment id text", "get_card id", ""),
    ("update_comment id text", "get_card id", ""),
    ("update_card card_number title", "get_card card_id", ""),
    ("delete_comment card_id comment_id", "get_comments card_id", "delete card_id=card_id comment_id:comment_id"),
    ("update_worklog card_id worklog_id hours", "get_worklog card_id", ""),
    ("update_rows table filter values", "get_rows table", ""),
    ("write_file path branch content", "read_file path", ""),
    ("erase_card text?", "get_card text?", ""),
    ("write_file path content", "get_file_info path", ""),
    ("create_card card_id title", "get_card card_id", ""),
    ("crm_update_user id name", "chat_get_user id", ""),
]


def pairs_of(write, read, **others):
    return [pair.table() for pair in guess_pairs({"write": write, "read": read, **others}).get("write", ())]


@pytest.mark.parametrize("other", ["add_page_section id heading", "move_block section_id"])
def test_a_bare_id_may_be_the_parts_if_another_tool_knows_that_part(other):
    write, read = table("ask", "update_page_section id heading content"), table("read", "get_page id")
    assert pairs_of(write, read)
    assert pairs_of(write, read, other=table("ask", other)) == []


@pytest.mark.parametrize(("write", "read", "expected"), PAIRS)
def test_a_write_gets_only_the_read_of_its_object_or_its_parent(write, read, expected):
    words = []
    for pair in pairs_of(table("ask", write), table("read", read)):
        words.append("part" if pair.get("part") else pair["action"])
        words += [f"{name}={text[7:-1]}" for name, text in pair.get("arguments", {}).items()]
        words += [f"{name}:{text[7:-1]}" for name, text in pair.get("find", {}).items()]
    assert " ".join(words) == expected
    assert pairs_of(table("ask", write), table("ask", read)) == []


def test_an_argument_that_chooses_the_action_becomes_a_condition():
    write = table("ask", "card_write method id? text?", method={"enum": ["create", "update", "delete", "it's"]})
    read = table("read", "card_read method id", method={"enum": ["get_comments", "get"]}, id={"type": "integer"})
    update, delete = pairs_of(write, read)
    assert update["arguments"] == {"method": "get", "id": "${to_number(args.id)}"}
    assert (delete["action"], delete["when"]) == ("delete", "args.method == 'delete' && args.id != `null`")
    write = table("ask", "write_card id text", mode={"enum": ["append", "replace"], "default": "append"})
    replacing, appending = pairs_of(write, read)
    assert (replacing["when"], "part" in replacing, appending["part"]) == ("args.mode == 'replace'", False, True)


@pytest.mark.parametrize("schema", ["", "[]", '{"properties": 1}', '{"properties": {"id": {"$ref": 1}, "$": true}}'])
def test_a_malformed_schema_gives_no_pair(schema):
    assert pairs_of(table("ask", "update_card") | {"input_schema": schema}, table("read", "get_card id")) == []


def test_setup_says_which_mode_is_missing_and_then_what_each_tool_gets(desk, tmp_path):
    done = desk.wrap("notes", "--yes", command=note_server(tmp_path, is_marked=False).command)
    assert ("--read get_note" in str(done.document["notes"]), paired(desk)) == (True, set())
    assert "pair_needs_read" in desk.remit("doctor", "--offline").stdout
    done = desk.wrap("notes", "--yes", "--read", "get_note")
    gets = [" ".join(each["gets"]) for each in done.document["tools"]]
    assert gets == ["", "name diff recovery undo", "name diff copy"]
    assert [each["uncertain"] for each in done.document["tools"]] == [[], ["recovery", "undo"], []]
    desk.modes("notes", "--off", "get_note")
    assert paired(desk) == set()


def test_a_move_from_a_client_pairs_too(desk, tmp_path):
    command, *words = note_server(tmp_path).command
    (file := tmp_path / "mcp.json").write_text(
        json.dumps({"mcpServers": {"notes": {"command": command, "args": words}}})
    )
    done = desk.remit("wrap", "--from", str(file), "--yes", as_json=False)
    assert ("update_note (recovery and undo only if" in done.stdout, paired(desk)) == (
        True,
        {"update_note", "delete_note"},
    ), done.stdout


def test_an_edited_or_removed_pair_stays_so_and_a_profile_replaces_a_guess(desk, tmp_path, monkeypatch):
    answer_prompts(monkeypatch, "\n")
    assert "update_note (recovery and undo only if" in desk.wrap("notes", command=note_server(tmp_path).command).stderr
    own = tables(desk)["update_note"]["pair"] | {"noun": "memo"}
    remove_keys(desk, "pair")
    desk.edit("notes", "update_note", pair=own)
    desk.modes("notes")
    assert paired(desk) == {"update_note"}
    desk.modes("notes", "--pair", "*")
    assert paired(desk) == {"update_note", "delete_note"}

    (desk.home / "profiles").mkdir()
    current = 'current = { tool = "get_note", arguments = { id = "${args.id}" } }'
    (desk.home / "profiles/notes.toml").write_text(f'packages = ["tools_mcp"]\n[tools.delete_note]\n{current}\n')
    desk.modes("notes", "--profile")
    assert ("current" in tables(desk)["delete_note"], paired(desk)) == (True, {"update_note"})
    assert tables(desk)["update_note"]["pair"] == own


async def test_wrapping_again_keeps_modes_rules_and_waiting_commands(desk, tmp_path):
    upstream = note_server(tmp_path)
    modes = await desk.wrapped("notes", command=upstream.command)
    remove_keys(desk, "pair", "pair_hash")
    async with serving(desk) as agent:
        waiting = await agent.propose("notes_delete_note", {"id": 1})
    assert (await add(desk, "--intent", "notes.update_note")).code == 0
    assert "pairs_available" in (await desk.asks("doctor", "--offline")).stdout

    assert (await desk.wrapped("notes"), paired(desk)) == (modes, {"delete_note"})
    assert [rule["state"] for rule in await rules(desk)] == ["active"]
    async with desk.serving(token=False) as agent:
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert [call["name"] for call in upstream.received()] == ["delete_note"]

    await desk.wrapped("notes", "--pair", "update_note")
    assert [rule["state"] for rule in await rules(desk)] == ["outdated"]
    assert "pairs_available" not in (await desk.asks("doctor", "--offline")).stdout


def test_yes_alone_does_not_end_a_rule_by_updating_a_profile(desk, tmp_path):
    desk.modes("notes", command=note_server(tmp_path).command)
    (desk.home / "profiles").mkdir()
    profile = desk.home / "profiles/notes.toml"
    profile.write_text('packages = ["tools_mcp"]\n[tools.delete_note]\ntitle = "Drop"\nrejected = "is_error"\n')
    desk.modes("notes", "--profile")
    assert desk.remit("rule", "add", "all", "--count", "1", "--system", "notes").code == 0
    before = tables(desk)
    profile.write_text(profile.read_text().replace("Drop", "Discard"))
    desk.modes("notes")
    assert tables(desk) == before
    desk.modes("notes", "--profile")
    assert (tables(desk)["delete_note"]["title"], "delete_note" in paired(desk)) == ("Discard", True)


def test_pairs_replace_an_apis_generated_reads_but_not_an_edited_one(desk, tmp_path):
    desk.modes(*describe_api(tmp_path), "--operation", "p*_note,delete_note,untag")
    remove_keys(desk, "pair", "pair_hash")
    request = tables(desk)["put_note"]["request"]
    current = {"request": request.replace("PUT", "GET"), "proposed": "args.body"}
    refusal = {"when": "before == `null`", "refuse": "The object did not exist before."}
    desk.edit("notes", "put_note", current=current, undo=[refusal, {"request": request, "json": "${before}"}])
    own = current | {"partial": True, "unordered": True}
    desk.edit("notes", "patch_note", current=own)
    desk.modes(*describe_api(tmp_path), "--operation", "get_note", "--read", "get_note")
    found = tables(desk)
    assert paired(desk) == {"put_note", "delete_note", "untag"}
    assert [each["current"] for each in found.values() if "current" in each] == [own]
    assert (found["put_note"]["pair"]["confirmed"], "undo" in found["put_note"]) == (True, False)
    assert found["untag"]["pair"]["arguments"] == {"id": "${args.note}"}


async def test_an_undo_is_confirmed_by_name_alone_and_keeps_a_trailing_slash(desk, tmp_path, api):
    def delete(request):
        del api.routes["GET /notes/5/"]
        return 204, ""

    await desk.wrapped(*describe_api(tmp_path, api.url))
    (tmp_path / "api.json").unlink()
    await desk.wrapped("notes", "--undo", "create_note,patch_note")
    assert tables(desk)["patch_note"]["pair"]["confirmed"]
    assert {"read": "get_note", "action": "update"}.items() <= tables(desk)["set_text"]["pair"].items()
    note = (200, {"id": 5, "text": "Tea"})
    api.routes |= {"POST /notes/": note, "GET /notes/5/": note, "DELETE /notes/5/": delete}
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run("notes_create_note", {"body": {"text": "Tea"}}))
    assert (undone["state"], len(api.sent("DELETE /notes/5/"))) == ("SUCCESS", 1)


def test_the_help_groups_the_options_by_kind_of_system(desk):
    sections = desk.remit("wrap", "--help", as_json=False).stdout.split("\n\n")
    (database,) = (each for each in sections if "\n  --database " in each)
    assert ("--mask" in database, "--namespace" in database, "--openapi" in database) == (True, False, False)


@pytest.mark.parametrize(("action", "is_conditional"), [("update", True), ("delete", False), ("parent", False)])
def test_the_listing_says_that_undo_depends_on_the_result_of_the_read(action, is_conditional):
    write = table("ask", "write id text") | {"pair": {"action": action}}
    (line,) = ability_lines({"write": write})
    assert ("name, diff: write (recovery and undo only if the read returns" in line) == is_conditional
    assert ("undo" in line) == is_conditional
