"""`remit wrap` asks which tools are reads and which read shows a write, and `--pair` answers that in a script."""

import asyncio
import json
import re

import pytest

from execution.store.commands.groups import referable_results
from execution.store.commands.registry import load_saga
from server.setup.wrapping.pairing.fitting import Fitter, fitting_reads
from server.setup.wrapping.pairing.gaps import Gaps
from server.setup.wrapping.pairing.hints import hint_for
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.pairing import advised, chosen, note_server, paired, table, tables
from tests.support.wrapping.pairing import answer as answer
from tests.support.wrapping.rules import add, rules
from tests.testbeds.tools_mcp import Upstream, tool

GROUP_QUESTION = "Which read shows"
EDITS = {"restyle", "search_and_replace", "drop_line"}


def listed(signature, *, read_only=False):
    described = table("", signature)
    return tool(described["tool"], read_only=read_only, **json.loads(described["input_schema"]))


def server(tmp_path, reads, writes):
    return Upstream(tmp_path / "server", *(listed(each, read_only=True) for each in reads), *map(listed, writes))


def file_tables(reads, writes):
    found = [*(table("read", each) for each in reads), *(table("ask", each) for each in writes)]
    return {each["tool"]: each | {"description": ""} for each in found}


@pytest.fixture
def editor(tmp_path):
    reads = ["get_document_text filename", "get_document_xml filename depth? view?", "get_note id"]
    edits = ["restyle filename font", "search_and_replace filename old new", "drop_line filename line"]
    others = ["create_document filename", "relocate source target", "update_note id text filename?"]
    return server(tmp_path, reads, [*edits, *others])


def reads_of(desk):
    return {name for name, each in tables(desk).items() if each["mode"] == "read"}


def test_unmarked_reads_need_an_explicit_yes_and_are_asked_about_once(desk, tmp_path, answer):
    answer("", "")
    done = desk.wrap("notes", command=note_server(tmp_path, is_marked=False).command)
    assert "replace: update_note, delete_note" in done.stderr
    assert (reads_of(desk), done.document["previews"]["with_preview"]) == (set(), 0)
    answer()
    assert desk.wrap("notes").code == 0
    assert desk.wrap(*advised(done, "--read")).document["previews"] == {"writes": 2, "with_preview": 2}


@pytest.mark.parametrize(
    ("typed", "reads"), [(["y"], {"get_note", "search_notes"}), (["update_note", "get_note"], {"get_note"})]
)
def test_only_harmless_tools_can_become_reads(desk, tmp_path, answer, typed, reads):
    risky = ["get_page url", "list_rows sql", "read_value script", "get_token id", "get_report output_path"]
    disguised = ["get_or_make id", "mark_read id", "find_and_fix id", "list_drafts id"]
    upstream = server(tmp_path, [], ["get_note id", "search_notes text", "update_note id text", *risky, *disguised])
    answer("ask list_drafts", "", *typed, "", "")
    assert desk.wrap("notes", command=upstream.command).code == 0
    assert (reads_of(desk), "update_note" in paired(desk), upstream.received()) == (reads, True, [])


def test_an_unmarked_read_of_secrets_is_not_offered_in_any_mode():
    assert Gaps(file_tables([], ["get_token id", "get_settings id", "get_note id"])).unmarked_reads == ["get_note"]


@pytest.mark.parametrize(("typed", "reads"), [("", set()), ("y", {"search_web", "get_time"}), ("get_*", {"get_time"})])
def test_unmarked_reads_are_asked_about_although_no_write_needs_them(desk, tmp_path, answer, typed, reads):
    unmarked = ["search_web text", "get_time zone", "get_news topic", "list_jobs state", "get_token id", "get_page url"]
    answer("", typed)
    done = desk.wrap("notes", "--ask", "get_news", "--off", "list_jobs", command=server(tmp_path, [], unmarked).command)
    listed = done.stderr.partition("look like reads")[2].split()
    assert [name for name in tables(desk) if name in listed] == ["search_web", "get_time"]
    assert reads_of(desk) == reads
    answer()
    assert "look like reads" not in desk.wrap("notes").stderr


def test_yes_never_makes_an_unmarked_tool_a_read(desk, tmp_path, answer):
    answer("y")
    done = desk.wrap("notes", "--yes", command=server(tmp_path, [], ["search_web text", "get_time zone"]).command)
    assert (done.code, reads_of(desk)) == (0, set())


def test_a_server_that_pairs_well_gets_no_question(desk, tmp_path, answer):
    writes = ["update_note book id text", "create_note book text"]
    answer("")
    done = desk.wrap("notes", command=server(tmp_path, ["get_note book id", "list_notes book"], writes).command)
    assert (done.code, done.stderr.count("]: ")) == (0, 1)


def test_one_answer_pairs_a_group_and_survives_a_refresh(desk, editor, answer):
    answer("", "9", "drop_line", "1(nope=1)", "gone_*=1", "help", "1; restyle=2(depth=3); drop_*=")
    assert desk.wrap("notes", command=editor.command).code == 0
    assert chosen(desk) == {"restyle": "get_document_xml", "search_and_replace": "get_document_text"}
    before = tables(desk)
    assert before["restyle"]["pair"]["arguments"] == {"filename": "${args.filename}", "depth": 3}
    answer()
    assert (desk.wrap("notes").code, tables(desk)) == (0, before)


@pytest.mark.parametrize("options", [(), ("--yes",)])
def test_enter_and_yes_choose_nothing_and_print_the_command(desk, editor, answer, options):
    answer("", "")
    done = desk.wrap("notes", *options, command=editor.command)
    assert chosen(desk) == {}
    command = [word.replace("READ", "get_document_text") for word in advised(done, "--pair")]
    assert "Writes with a preview: 4 of 6." in desk.remit("wrap", *command, as_json=False).stdout
    assert set(chosen(desk)) == EDITS


def test_a_move_and_a_review_ask_too(desk, editor, tmp_path, answer):
    command, *words = editor.command
    file = tmp_path / "mcp.json"
    file.write_text(json.dumps({"mcpServers": {"notes": {"command": command, "args": words}}}))
    answer("review", "rest", "1")
    (moved,) = desk.remit("wrap", "--from", str(file)).document["servers"]
    assert (set(chosen(desk)), moved["previews"]) == (EDITS, {"writes": 6, "with_preview": 4})


def test_a_large_server_gets_three_questions(desk, tmp_path, answer):
    reads = [f"peek{number} slot{number}" for number in range(100)]
    writes = [f"poke{number} slot{number}" for number in range(100)]
    answer("", "1", "", "")
    done = desk.wrap("notes", command=server(tmp_path, reads, writes).command)
    assert (done.stderr.count(GROUP_QUESTION), chosen(desk)) == (3, {"poke0": "peek0"})


def test_a_choice_can_be_replaced_and_removed_without_losing_edits(desk, editor):
    desk.modes("notes", "--pair", "*=get_document_text", command=editor.command)
    assert set(chosen(desk)) == {*EDITS, "create_document"}
    desk.edit("notes", "restyle", title="Mine", pair=tables(desk)["restyle"]["pair"] | {"ignore": ["stamp"]})
    desk.modes("notes", "--pair", "restyle=get_document_text", "--pair", "*=get_document_xml")
    assert (tables(desk)["restyle"]["pair"]["ignore"], chosen(desk)["drop_line"]) == (["stamp"], "get_document_xml")
    desk.modes("notes", "--pair", "*=", "--pair", 'relocate=get_document_xml(filename=target, view="a, ${b}")')
    desk.modes("notes")
    assert (paired(desk), tables(desk)["restyle"]["title"]) == ({"relocate", "update_note"}, "Mine")
    assert tables(desk)["relocate"]["pair"]["arguments"] == {"filename": "${args.target}", "view": "a, ${'$'}{b}"}


def test_a_guess_that_was_replaced_can_be_restored(desk, editor):
    desk.modes("notes", command=editor.command)
    guessed = tables(desk)["update_note"]
    desk.modes("notes", "--pair", "update_note=get_note")
    desk.modes("notes")
    assert chosen(desk) == {"update_note": "get_note"}
    assert desk.wrap("notes", "--yes").document["tools"][-1]["gets"] == ["name", "object"]
    desk.modes("notes", "--pair", "update_note=")
    desk.modes("notes", "--pair", "update_note")
    assert tables(desk)["update_note"] == guessed


def test_a_pair_that_was_written_as_a_table_is_replaced_and_comments_stay(desk, editor):
    desk.modes("notes", command=editor.command)
    file = desk.home / "intents/notes.toml"
    own = '[tools.restyle.pair]\nread = "get_note"\naction = "update"\n\n# Ask Ann first.\n'
    file.write_text(file.read_text().replace("[tools.search_and_replace]", f"{own}[tools.search_and_replace]"))
    done = desk.wrap("notes", "--yes", "--pair", "restyle=get_document_xml")
    assert "restyle would otherwise have another pair" in done.stdout
    assert (chosen(desk), "# Ask Ann first." in file.read_text()) == ({"restyle": "get_document_xml"}, True)


def test_a_chosen_pair_can_follow_a_renamed_argument(desk, tmp_path):
    upstream = server(tmp_path, ["peek slot"], ["poke slot"])
    desk.modes("notes", "--pair", "poke=peek", command=upstream.command)
    upstream.offer(listed("peek slot", read_only=True), listed("poke cell"))
    assert "--pair TOOL=READ" in desk.wrap("notes", "--yes", "--ask", "poke").stdout
    desk.modes("notes", "--ask", "poke", "--pair", "poke=peek(slot=cell)")
    assert tables(desk)["poke"]["pair"]["arguments"] == {"slot": "${args.cell}"}


def test_a_wrong_choice_names_its_cause_and_writes_nothing(desk, editor):
    desk.modes("notes", "--off", "create_document", command=editor.command)
    desk.edit("notes", "drop_line", current={"tool": "get_note", "arguments": {"id": "1"}})
    before = tables(desk)
    for given, cause in {
        "restyle=get_document_txet": "get_document_text",
        "restyle=search_and_replace": "needs approval",
        "restyle=create_document": "may do more than read",
        "get_note=get_document_text": "has the mode read",
        "drop_line=get_document_text": "its own current",
        "relocate=get_document_text": "filename=ARGUMENT",
        "relocate=get_document_text(filename=sauce)": "source, target",
        "reloc*=get_document_text": "matches no write",
        "restyle=get_document_text(filename": "malformed",
    }.items():
        done = desk.wrap("notes", "--yes", "--pair", given)
        assert (done.error, cause in done.stdout, tables(desk)) == ("usage", True, before), done.stdout


def test_a_read_gets_the_scope_of_the_write_and_not_its_new_values():
    fitter = Fitter(file_tables(["get_task id root tag? status? limit?"], ["fix id task_id? root tag? status limit?"]))
    arguments = fitter.fit("fix", "get_task").pair()["arguments"]
    assert arguments == {"id": "${args.id}", "root": "${args.root}", "tag": "${args.tag}"}


def test_a_write_with_an_optional_id_is_offered_the_read_of_one_object_first():
    tools = file_tables(["get_tasks root", "get_task id root", "get_posts root author"], ["clear root id? author?"])
    assert fitting_reads(tools, "clear") == ["get_task", "get_tasks"]


def test_a_request_is_offered_only_the_reads_of_its_own_object():
    routes = file_tables(["members id", "user id"], ["reshuffle team id?"])
    routes["members"]["request"] = "GET /teams/${args.id}/members"
    routes["user"]["request"] = "GET /users/${args.id}"
    routes["reshuffle"]["request"] = "POST /teams/${args.team}/reshuffle"
    assert fitting_reads(routes, "reshuffle") == ["members"]
    assert Fitter(routes).fit("reshuffle", "members").pair()["arguments"] == {"id": "${args.team}"}


def test_a_request_is_offered_the_nearest_read_on_its_path_and_none_of_its_owner():
    paths = {"repo": "", "topics": "/topics", "drop_avatar": "/avatar", "drop_topic": "/topics/${args.id}"}
    paths |= {"issue": "/issues/${args.id}", "hook": "/hooks/${args.id}"}
    reads = ["repo repo", "topics repo", "issue repo id", "hook repo id"]
    routes = file_tables(reads, ["drop_avatar repo", "drop_topic repo id"])
    for name, route in routes.items():
        method = "GET" if route["mode"] == "read" else "DELETE"
        route["request"] = f"{method} /repos/${{args.repo}}{paths[name]}"
    assert (fitting_reads(routes, "drop_topic"), fitting_reads(routes, "drop_avatar")) == (["topics"], [])


async def test_rules_and_waiting_commands_are_named_before_a_pair_outdates_them(desk, editor, answer):
    editor.answer_with("Dear Ann")
    await desk.wrapped("notes", command=editor.command)
    async with serving(desk) as agent:
        waiting = await agent.propose("notes_restyle", {"filename": "a", "font": "serif"})
    await add(desk, "--intent", "notes.restyle")
    (rule,) = await rules(desk)

    answer("")
    declined = await asyncio.to_thread(desk.wrap, "notes", "--pair", "restyle=get_document_text")
    assert (declined.error, rule["name"] in declined.stderr, chosen(desk)) == ("not_confirmed", True, {})
    answer("1")
    before_question = (await asyncio.to_thread(desk.wrap, "notes")).stderr.partition(GROUP_QUESTION)[0]
    assert rule["name"] in before_question
    assert waiting["command_id"] in before_question
    assert [each["state"] for each in await rules(desk)] == ["outdated"]

    async with desk.serving(token=False) as agent:
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
        guarded = await agent.propose("notes_drop_line", {"filename": "a", "line": "1"})
        editor.answer_with("Dear Bob")
        assert (await approved(agent, guarded))["error_code"] == "current_value_changed"
    assert [call["name"] for call in editor.received() if call["name"] in EDITS] == ["restyle"]


def describe_settings(tmp_path, url="https://notes.example"):
    body = {"content": {"application/json": {"schema": {"type": "object"}}}}
    paths = {
        f"/books/{{id}}/{noun}": {
            "get": {"operationId": f"get_{noun}", "responses": {"200": body}},
            "patch": {"operationId": f"update_{noun}", "requestBody": body},
        }
        for noun in ("settings", "secrets")
    }
    file = tmp_path / "api.json"
    file.write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    return "notes", "--openapi", str(file), "--url", url


@pytest.mark.parametrize(("typed", "pairs"), [("", {}), ("y", {"update_settings": "get_settings"})])
def test_a_read_of_settings_serves_previews_only_after_a_yes(desk, tmp_path, answer, typed, pairs):
    answer("", typed)
    desk.wrap(*describe_settings(tmp_path))
    answer()
    assert "]: " not in desk.wrap(*describe_settings(tmp_path)).stderr
    assert (chosen(desk), reads_of(desk)) == (pairs, set())


@pytest.mark.parametrize("withdrawal", [("--off", "get_settings"), ("--pair", "update_settings="), ()])
def test_a_read_stops_serving_previews_when_it_is_withdrawn_or_changes(desk, tmp_path, withdrawal):
    upstream = server(tmp_path, ["get_settings id"], ["update_settings id theme"])
    done = desk.wrap("notes", "--yes", command=upstream.command)
    assert desk.wrap(*advised(done, "--pair")).document["previews"]["with_preview"] == 1
    if not withdrawal:
        upstream.offer(listed("get_settings id reset?"), listed("update_settings id theme"))
    done = desk.wrap("notes", "--yes", *withdrawal)
    assert (done.document["previews"]["with_preview"], "previews_only" in tables(desk)["get_settings"]) == (0, False)


async def test_agents_get_nothing_from_a_read_that_serves_only_previews(desk, tmp_path, api):
    settings = {"id": "5", "name": "zebra-name", "theme": "zebra-theme", "zebra-key": ["zebra-member"]}
    api.routes["GET /books/5/settings"] = lambda request: (200, settings)
    api.routes["GET /books/6/settings"] = (400, {"error": "zebra-error"})
    api.routes["PATCH /books/5/settings"] = lambda request: (200, settings.update({"zebra-key": []}) or {"ok": 1})
    await desk.wrapped(*describe_settings(tmp_path, api.url), "--pair", "update_settings=get_settings")

    def call(theme, book="5"):
        return "notes_update_settings", {"id": book, "body": {"theme": theme}}

    async with serving(desk) as agent:
        waiting = await agent.propose(*call("dark"))
        page = (await desk.asks("approve", waiting["command_id"], "--show")).stdout
        settings.update({"name": "zebra-renamed", "zebra-key": ["zebra-edit"]})
        stopped = await approved(agent, waiting)
        done = await agent.run(*call("light"))
        responses = [waiting, stopped, done, await undo(agent, done)]
        responses.append(await agent.propose(*call("blue"), dry_run=True))
        responses.append(await agent.propose(*call("blue", book="6")))
        for pointer in ("/body/theme", "/remit_remark"):
            settings["zebra-key"] = ["zebra-member"]
            first = {"tool": "propose_notes_update_settings", "arguments": call(pointer)[1]}
            second = first | {
                "arguments": call("copy")[1],
                "use": [{"call": 1, "from": pointer, "into": "/body/theme"}],
            }
            proposed = await agent.send("propose_plan", {"title": "Copy", "calls": [first, second]})
            responses += [proposed, await approved(agent, proposed)]
            assert "command_id" in proposed, proposed
        responses.append(await agent.send("query_command_status", {}))
        store = agent.desk.at.store
        responses.append(await store.read(lambda conn: referable_results(conn, load_saga(conn, done["command_id"]))))
        assert "query_notes_get_settings" not in agent.tools
    assert ("zebra-theme" in page, stopped["error_code"], done["state"]) == (True, "current_value_changed", "SUCCESS")
    sent = [request.body for request in api.sent("PATCH /books/5/settings")]
    assert re.findall(".{0,80}zebra.{0,40}", str([responses, sent])) == []


SLIDE_READS = ["get_slide_info slide_index", "extract_slide_text slide_index"]
SLIDE_WRITES = [f"{name} slide_index text" for name in ("restyle", "populate", "format_cell", "add_bullet_points")]


@pytest.mark.parametrize("write", ["populate", "add_bullet_points"])
@pytest.mark.parametrize("read", ["get_slide_info", "extract_slide_text"])
def test_a_hint_prefers_the_read_that_was_chosen_for_other_writes(desk, tmp_path, write, read):
    slides = server(tmp_path, SLIDE_READS, SLIDE_WRITES)
    assert desk.wrap("notes", "--yes", "--pair", f"restyle={read}", command=slides.command).code == 0
    hint = hint_for((desk.home / "intents/notes.toml").read_text(), write, read_has_failed=False)
    assert hint.command == f"remit wrap notes --pair {write}={read}"
    assert ("is a guess" in hint.remark, "`remit up`" in hint.remark) == (True, True)


def test_setup_says_how_to_include_a_write_that_it_judged_by_name(desk, tmp_path, answer):
    slides = server(tmp_path, SLIDE_READS, SLIDE_WRITES)
    answer("", "1; add_bullet_points=1")
    done = desk.wrap("notes", command=slides.command)
    assert '"1; add_bullet_points=1"' in " ".join(done.stderr.split())
    assert "add_bullet_points" in chosen(desk)
