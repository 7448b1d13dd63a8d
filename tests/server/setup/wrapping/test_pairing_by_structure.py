"""What setup concludes from the schemas of a whole server, and what it says about the pairs."""

import json

import pytest

from server.setup.wrapping.pairing.guess import guess_pairs
from server.setup.wrapping.pairing.notes import abilities, mode_advice
from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.suggestions import suggest
from tests.support.wrapping.pairing import table

TEXT = {"type": "string"}
DATE = {"type": "string", "format": "date-time"}


def server(*tables):
    return {each["tool"]: {"description": "", **each} for each in tables}


def guessed(*tables):
    return {name: [pair.table() for pair in pairs] for name, pairs in guess_pairs(server(*tables)).items()}


def described(description, mode, signature, /, **properties):
    return table(mode, signature, **properties) | {"description": description}


def test_a_part_gets_the_read_that_describes_it_and_a_deletion_the_one_with_the_content():
    found = guessed(
        described("Describe a sheet, with its charts.", "read", "describe_sheet path sheet"),
        described("Read cells as rows.", "read", "read_range path sheet range?", mode={"enum": ["values", "formulas"]}),
        table("ask", "delete_chart path sheet name"),
        table("ask", "delete_rows path sheet start"),
        table("ask", "delete_sheet path sheet"),
        table("ask", "create_chart path sheet kind"),
    )
    assert {name: (pair["read"], pair["action"], pair["noun"]) for name, (pair,) in found.items()} == {
        "delete_chart": ("describe_sheet", "update", "sheet"),
        "delete_rows": ("read_range", "update", "sheet"),
        "delete_sheet": ("read_range", "delete", "sheet"),
    }
    assert found["delete_rows"][0]["arguments"]["mode"] == "formulas"


def test_a_tag_is_a_part_and_a_comment_or_an_object_with_its_own_read_is_not():
    writes = ["add_tag id tag", "remove_tag id tag", "add_comment card_id text", "delete_comment card_id comment_id"]
    found = guessed(
        table("read", "get_card id"),
        table("off", "get_checklist card_id checklist"),
        *(table("ask", each.replace(" id", " card_id")) for each in [*writes, "delete_checklist card_id checklist"]),
    )
    assert [name for name, (pair,) in found.items() if pair.get("part")] == ["add_tag", "remove_tag"]
    assert {pair["action"] for name, (pair,) in found.items() if "tag" not in name} == {"parent"}


def test_tools_that_are_named_after_their_product_take_the_noun_of_their_key():
    found = guessed(
        table("read", "acme_get task_id"),
        table("ask", "acme_stop task_id"),
        described("Add a note to a task.", "ask", "acme_annotate task_id annotation"),
    )
    assert [(pair["action"], pair["noun"]) for (pair,) in found.values()] == [("update", "task"), ("parent", "task")]


def test_the_options_of_a_deletion_are_listed_unless_they_may_widen_it():
    options = {"confirm": {"type": "boolean"}, "recursive": {"type": "boolean"}}
    found = guessed(table("read", "get_file path"), table("ask", "delete_file path commit_message", **options))
    assert found["delete_file"][0]["ignore"] == ["commit_message", "confirm"]


def test_a_list_is_read_as_widely_as_it_can_be_and_never_filtered_by_a_new_value():
    options = {"status": {"enum": ["OPEN", "ALL"]}, "limit": {"type": "integer", "maximum": 200}}
    found = guessed(
        table("read", "list_events calendar start end", start=DATE, end=DATE, **options),
        table("ask", "update_event uid calendar start? end? status?", start=DATE, end=DATE),
    )
    (pair,) = found["update_event"]
    window = {"start": "1970-01-01T00:00:00Z", "end": "2100-01-01T00:00:00Z"}
    assert pair["arguments"] == {"calendar": "${args.calendar}", **window, "status": "ALL", "limit": 200}
    assert pair["find"] == {"uid": "${args.uid}"}


def test_a_folder_and_a_title_make_a_path_and_a_scope_that_the_read_lacks_gets_no_pair():
    found = guessed(
        table("read", "read_note identifier", identifier=TEXT | {"description": "Its title or path."}),
        table("ask", "write_note title directory content workspace?", overwrite={"type": "boolean"}),
        table("ask", "delete_project name workspace?"),
    )
    (pair,) = found["write_note"]
    assert pair["arguments"] == {"identifier": "${args.directory}/${args.title}"}
    assert pair["when"] == "!args.workspace && args.overwrite"


@pytest.mark.parametrize(
    ("argument", "description", "expression"),
    [
        ("expected_checksum", "", "checksum"),
        ("expectedHeadSha", "", "head_sha || headSha || head.sha"),
        ("version", "The write fails if this does not match.", "version"),
        ("version", "The version of the package.", None),
        ("version", "Must match the current version plus one.", None),
        ("expected_replacements", "", None),
    ],
)
def test_only_a_precondition_becomes_a_condition(argument, description, expression):
    write = table("ask", "update_note id text", **{argument: {"description": description}})
    (pair,) = guessed(table("read", "get_note id"), write)["update_note"]
    assert pair.get("condition", {}).get(argument) == expression


@pytest.mark.parametrize(
    ("name", "properties", "mode"),
    [
        ("get_pipeline", {"pipeline_id": TEXT}, "read"),
        ("get_pipeline", {"pipelineName": TEXT}, "read"),
        ("get_host", {"host_id": TEXT, "include_url": {"anyOf": [{"type": "boolean"}, {"type": "null"}]}}, "read"),
        ("get_rates", {"currency_code": TEXT}, "read"),
        ("search_notes", {"query": TEXT, "valid": {"description": "A PostgreSQL-style range."}}, "read"),
        ("search_rows", {"query": {"description": "A SQL statement."}}, "ask"),
        ("query", {"query": TEXT, "database": {"description": "A MySQL database."}}, "ask"),
        ("aggregate", {"pipeline": {"type": "array"}}, "ask"),
        ("evaluate", {"python_code": TEXT}, "ask"),
        ("get_status", {"host_name": TEXT}, "ask"),
        ("get_page", {"page_id": {"type": "string", "format": "uri"}}, "ask"),
        ("list_events", {"calendarUrl": TEXT}, "ask"),
    ],
)
def test_a_read_asks_only_if_an_argument_can_hold_code_or_a_url(name, properties, mode):
    schema = {"properties": properties}
    tool = SourceTool(name=name, description="", input_schema=schema, call={"tool": name}, read_only=True)
    assert suggest(tool).mode == mode


def test_setup_says_which_pair_a_read_that_takes_a_url_costs():
    tables = server(table("ask", "list_todos calendarUrl"), table("ask", "delete_todo uid calendarUrl"))
    ((problem, fix),) = mode_advice("calendar", tables)
    assert ("delete_todo" in problem, "takes a URL" in fix, "--read list_todos" in fix) == (True, True, True)


@pytest.mark.parametrize(
    ("signature", "keys", "expected"),
    [
        ("edit name text", {}, "name diff recovery undo"),
        ("edit name text", {"part": True}, "name object"),
        ("edit name text", {"undo": [{"refuse": "No."}]}, "name diff recovery"),
        ("edit name text", {"undo": [{"when": "args.text", "refuse": "No."}]}, "name diff recovery undo"),
        ("edit name text?", {"converted": ["text"]}, "name diff"),
        ("edit name text title?", {"loses": {"text": "macros"}}, "name diff recovery"),
        ("edit name text? title?", {"converted": ["text"]}, "name diff recovery undo"),
        ("edit name text sha", {}, "name diff recovery"),
        ("rename name new_name", {}, "name diff recovery"),
        ("rename id new_name", {"arguments": {"id": "${args.id}"}}, "name diff recovery undo"),
    ],
)
def test_an_undo_that_is_always_refused_is_not_listed(signature, keys, expected):
    pair = {"read": "get", "action": "update", "arguments": {"name": "${args.name}"}} | keys
    assert " ".join(abilities(table("ask", signature) | {"pair": pair})) == expected


def route(mode, request, description="", **keys):
    names = [piece.partition("}")[0] for piece in request.split("{")[1:]]
    schema = {"properties": dict.fromkeys(names, TEXT) | ({"body": {}} if request.startswith("PA") else {})}
    request = request.replace("{", "${args.")
    return {"mode": mode, "request": request, "description": description, "input_schema": json.dumps(schema), **keys}


@pytest.mark.parametrize(
    ("write", "description", "expected"),
    [
        ("PATCH /jobs/{id}/schedules/{schedule_id}", "Update a schedule", ("list", "update", "find")),
        ("DELETE /jobs/{id}/schedules/{schedule_id}", "Delete a schedule", ("list", "delete", "find")),
        ("DELETE /jobs/{id}/schedules/{cron}", "Delete a schedule", ("list", "update", "part")),
        ("DELETE /jobs/{id}/schedules/{schedule_id}", "Disable a schedule", ("list", "update", "part")),
        ("DELETE /jobs/{id}/schedules", "Delete all schedules", ("list", "delete")),
        ("POST /jobs/{id}/pause", "Pause a job", ("job", "update", "part")),
        ("PATCH /jobs/{id}/labels", "Update job labels", ("job", "update", "part")),
        ("POST /jobs/{id}/alerting", "Enable alerting for a job", ("job", "parent")),
        ("POST /jobs/{id}/copy", "Copy a job", ("job", "parent")),
        ("POST /jobs/{id}/schedules", "Create a schedule", ("job", "parent")),
    ],
)
def test_a_request_gets_the_list_above_it_or_the_object_that_it_acts_on(write, description, expected):
    tables = {
        "job": route("read", "GET /jobs/{id}"),
        "list": route("read", "GET /jobs/{id}/schedules"),
        "write": route("ask", write, description),
    }
    pair = guess_pairs(tables)["write"][0].table()
    assert (pair["read"], pair["action"], *(pair.keys() & {"find", "part"})) == expected


def test_a_required_confirmation_does_not_make_a_deletion_one_of_a_part():
    found = guessed(table("read", "read_note path"), table("ask", "delete_note path confirmPath"))
    (pair,) = found["delete_note"]
    assert (pair["action"], pair["ignore"]) == ("delete", ["confirmPath"])
