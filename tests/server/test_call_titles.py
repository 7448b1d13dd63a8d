"""The titles of wrapped calls, and the arguments that must stay out of them."""

import pytest

from execution.intents.titles import tool_title
from execution.text.titles import shorten_title
from server.intents.wrapped.undeclared import split_undeclared

EDIT = {"type": "object", "properties": {"old": {}, "new": {}}}
SCHEMA = {
    "properties": {
        "path": {},
        "edits": {"anyOf": [{"type": "array", "items": {"$ref": "#/$defs/edit"}}, {"type": "null"}]},
        "fields": {"type": "object"},
        "labels": {"properties": {"a": {}}, "additionalProperties": {"type": "string"}},
    },
    "patternProperties": {"^x-": {}},
    "allOf": [{"properties": {"mode": {}}}, {"$ref": "#"}],
    "$defs": {"edit": EDIT},
}


@pytest.mark.parametrize(
    ("tool", "arguments", "title"),
    [
        ("write_file", {"content": "text", "path": "/home/ann/budget.md"}, "Write file: budget.md"),
        ("move_file", {"source": "/n/a.md", "destination": "/n/b.md"}, "Move file: a.md to b.md"),
        ("move_file", {"source": "/n/a.md", "destination": "/n/old/a.md"}, "Move file: a.md to old/a.md"),
        ("execute_sql", {"sql": "/* a/b */ drop table jars"}, "Execute sql: /* a/b */ drop table jars"),
        ("git_commit", {"repo_path": "/src/app", "message": "Fix the lid"}, "Git commit: Fix the lid"),
        ("create_entities", {"entities": [{"name": "Ann"}, {"name": "Bo"}]}, "Create entities: Ann, Bo"),
        ("navigate", {"url": "https://example.org/a/b"}, "Navigate: https://example.org/a/b"),
        ("announce", {"seconds": 5, "text": "Doors close"}, "Announce: Doors close"),
        ("update_epic", {"description": "Ship the lids", "epic": "lids"}, "Update epic: lids"),
        ("set_status", {"comment": "Looks fine", "ref": "JAR-4", "status": "done"}, "Set status: JAR-4"),
        ("add_note", {"note": "Check the lids", "board": "Jars"}, "Add note: Jars"),
        ("login", {"password": "hunter2", "text": "private"}, "Login"),
    ],
)
def test_a_title_names_the_tool_and_its_most_telling_argument(tool, arguments, title):
    assert tool_title(tool, arguments) == title


def test_a_title_names_the_file_rather_than_a_part_of_it():
    assert tool_title("write_data", {"sheet_name": "Sheet1", "filepath": "/srv/stock.xlsx"}) == "Write data: stock.xlsx"


def test_a_title_is_one_short_visible_line():
    assert shorten_title("Write\n\u202efile\x1b: a") == "Write file : a"
    assert len(long := shorten_title(f"start {'x' * 100_000} end")) == 100
    assert long.startswith("start")
    assert long.endswith("end")


def test_undeclared_arguments_are_found_at_any_depth():
    declared = {"path": "a", "mode": 1, "x-a": 1, "fields": {"any": 1}, "labels": {"b": "c"}, "edits": [{"old": "a"}]}
    given = declared | {"dryRun": True, "edits": [{"old": "a", "force": True}]}
    assert split_undeclared(SCHEMA, given) == (declared, ["edits.0.force", "dryRun"])


@pytest.mark.parametrize(
    ("schema", "paths"),
    [({"properties": {}}, ["a"]), ({"type": "object"}, []), ({"properties": {}, "additionalProperties": True}, [])],
)
def test_only_a_schema_that_lists_its_arguments_has_undeclared_ones(schema, paths):
    assert split_undeclared(schema, {"a": 1})[1] == paths
