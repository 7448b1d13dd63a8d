"""A chosen read gets the arguments that choose what its write reaches. Otherwise the page says that it lacks them."""

import json

import pytest

from server.setup.wrapping.pairing.fitting import Fitter
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.one_resource import page_of
from tests.support.wrapping.pairing import typed
from tests.testbeds.tools_mcp import Upstream, tool

DOUBT = "may not show what the write reaches"


def passed(read, write, *other_reads):
    tools = [typed("read", read), typed("ask", write), *(typed("read", each) for each in other_reads)]
    fit = Fitter({each["tool"]: each for each in tools}).fit(write.split()[0], read.split()[0])
    return " ".join(fit.pair()["arguments"])


@pytest.mark.parametrize(
    ("read", "write", "wanted"),
    [
        ("search_links words:[] deep?:! limit?", "delete_links words:[] deep?:! limit?", "words deep"),
        ("list_tasks project status? labels?:[]", "purge_tasks project status? labels?:[]", "project status labels"),
        ("get_documents box ids?:[] where?:{}", "delete_documents box ids:[]", "box ids"),
        ("get_documents box ids?:[] tags?:[]", "update_documents box ids:[] tags?:[]", "box ids"),
        ("list_tasks task_ids?:[] label_ids?:[]", "edit_tasks task_ids:[] label_ids?:[]", "task_ids"),
        ("find_rows table where?:{} done?:!", "update_rows table where:{} done?:!", "table where"),
        ("find_rows view_id filter?:{}", "update_view view_id filter?:{}", "view_id"),
        ("list_notes ids?:[] tags?:[]", "remove_tags ids:[] tags:[]", "ids"),
        ("list_tasks ids?:[] priority?", "update_tasks ids:[] priority?", "ids"),
        ("search_tasks words phase?:|", "update_tasks words phase?:| note?", "words"),
        ("search_tasks words priority?", "set_priority words priority", "words"),
        ("get_cells range sheet?", "update_sheet range sheet? values:[]", "range sheet"),
        ("get_note id force?:!", "delete_note id force?:!", "id"),
    ],
)
def test_a_read_gets_what_chooses_the_objects_and_no_new_value(read, write, wanted):
    assert passed(read, write) == wanted


def test_what_the_read_of_one_object_takes_too_is_a_scope():
    assert passed("list_tasks ids?:[] tag?", "update_tasks ids:[] tag? text", "get_task id tag?") == "ids tag"


async def page_for(desk, tmp_path, read, write, arguments, shown, choice=""):
    tools = [(typed("", read), True), (typed("", write), False)]
    listed = [tool(each["tool"], read_only=marked, **json.loads(each["input_schema"])) for each, marked in tools]
    upstream = Upstream(tmp_path / "server", *listed)
    upstream.answer_with(shown if isinstance(shown, str) else json.dumps(shown))
    name = write.split()[0]
    await desk.wrapped("notes", "--pair", f"{name}={read.split()[0]}{choice}", command=upstream.command)
    async with serving(desk) as agent:
        page, _ = await page_of(desk, await agent.propose(f"notes_{name}", arguments))
    return page


LINKS = "search_links words:[] deep?:!"
DEEP = {"words": ["ro"], "deep": True}
TASKS = [{"id": "1", "status": "open"}]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("read", "write", "arguments", "shown", "choice", "named"),
    [
        (LINKS, "delete_links words:[] deep?:!", DEEP, {"links": []}, "(deep=)", "deep"),  # as earlier releases wrote
        (LINKS, "delete_links words:[] deep?:!", DEEP, "No links found for ['ro']", "(deep=false)", "deep"),
        (LINKS, "delete_links words:[] deep?:!!", {"words": ["ro"]}, [], "", "deep"),
        (LINKS, "archive_links words:[] deep?:!", DEEP, [], "", "deep"),
        ("search_links words:[]", "delete_links words:[] deep?:!", DEEP, [], "", "deep"),
        ("search_links words:[]", "update_links words:[] deep?:! tag", DEEP | {"tag": "a"}, [], "", "deep"),
        ("get_box_info box_name", "edit_cards box_name ids:[]", {"box_name": "a", "ids": [1]}, {"size": 3}, "", "ids"),
        ("list_tasks owner?", "update_tasks owner? note?", {"owner": "ann"}, [], "", "owner"),
    ],
)
async def test_the_page_names_what_may_choose_other_objects(
    desk, tmp_path, read, write, arguments, shown, choice, named
):
    page = await page_for(desk, tmp_path, read, write, arguments, shown, choice)
    assert f"`{named}`" in page.partition(DOUBT)[2].partition(".")[0], page


@pytest.mark.slow
@pytest.mark.parametrize(
    ("read", "write", "arguments", "shown"),
    [
        (LINKS, "delete_links words:[] deep?:!", DEEP, []),
        ("search_links words:[]", "delete_links words:[] deep?:!", DEEP | {"deep": False}, []),
        ("get_task id status?", "fix id status", {"id": "1", "status": "done"}, "Task 1 is open"),
        ("get_note id", "fix id wording", {"id": "1", "wording": "New"}, {"content": "Old"}),
        ("get_limits", "fix seats", {"seats": "5"}, {"seats": "4"}),
        ("get_note path", "tag path action:|", {"path": "a", "action": "done"}, {"tags": []}),
        ("list_epics limit?", "fix epic text", {"epic": "KAN-1", "text": "New"}, [{"human_id": "KAN-1"}]),
        ("get_text filename", "restyle filename bold?:!", {"filename": "a", "bold": True}, "Dear Ann"),
        ("list_tasks ids?:[] status?", "update_tasks ids:[] status", {"ids": ["1"], "status": "done"}, TASKS),
        ("list_tasks status?", "fix id status", {"id": "1", "status": "done"}, TASKS),
    ],
)
async def test_a_page_that_shows_what_the_write_reaches_has_no_doubt(desk, tmp_path, read, write, arguments, shown):
    page = await page_for(desk, tmp_path, read, write, arguments, shown)
    assert ("This is the response of" in page, DOUBT in page) == (True, False), page


@pytest.mark.slow
async def test_a_deletion_by_search_shows_and_guards_its_matches(desk, tmp_path, api):
    links = ["europe", "frog", "tea"]
    fields = {"words": {"type": "array", "items": {"type": "string"}}, "deep": {"type": "boolean"}}
    owner = {"name": "user", "in": "path", "required": True, "schema": {"type": "string"}}
    query = [{"name": name, "in": "query", "schema": schema} for name, schema in fields.items()]
    body = {"content": {"application/json": {"schema": {"type": "object", "properties": fields}}}}
    operations = {
        "get": {"operationId": "search", "parameters": [owner, *query]},
        "delete": {"operationId": "forget", "parameters": [owner], "requestBody": body},
    }
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/{user}/search": operations}}))
    api.routes["GET /ann/search"] = lambda request: (200, [each for each in links if "ro" in each and request.query])
    api.routes["DELETE /ann/search"] = (200, {})
    await desk.wrapped("links", "--openapi", str(description), "--url", api.url, "--pair", "forget=search")

    async with serving(desk) as agent:
        waiting = await agent.propose("links_forget", {"user": "ann", "body": DEEP})
        page, _ = await page_of(desk, waiting)
        assert ("europe" in page, "frog" in page, DOUBT in page) == (True, True, False), page
        links.append("rome")
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"
    assert "deep" in api.sent("GET /ann/search")[0].query
