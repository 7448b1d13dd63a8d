"""The profiles that consist of pairs, on imitated tools and responses.

test_atlassian.py and test_notion.py run the real servers, and test_github_profile.py imitates GitHub's.
"""

import json
import re
import tomllib
from pathlib import Path

import pytest
import tomlkit

from adapters.upstream.responses import CallResponse
from server.intents.declared.expressions import condition_holds
from server.intents.pairs.call import paired_call
from server.intents.pairs.matching import match_fields
from server.intents.pairs.responses import NotShown, find_object
from server.intents.profiles.applying import ServerOrigin, matching_profile, unfit_profiles, with_profile
from server.intents.profiles.arguments import pairs_of
from server.intents.profiles.files import known_profiles
from server.intents.wrapped.file import parse_wrapped_file

PROFILES = {profile.name: profile for profile in known_profiles()}
ISSUE = {"method": "update", "owner": "acme", "repo": "ops", "issue_number": 2}
FILE = {"owner": "acme", "repo": "ops", "branch": "main", "path": "a.md", "content": "New"}
RESOURCE = [{"type": "resource", "resource": {"text": "Old"}}]


def table_name(tool):
    return tool.lower().replace("-", "_")


def server_file(profile, also=(), without=()):
    """Return a file whose tools have the arguments that the profile uses, and whose writes have those in `also`."""
    writes = {}
    reads = {}
    for tool, keys in profile.tools.items():
        writes[tool] = {*re.findall(r"args\.(\w+)", json.dumps(keys)), *also}
        for pair in pairs_of(keys):
            writes[tool] |= {name.partition(".")[0] for name in pair.get("fields", ())}
            reads.setdefault(pair["read"], set()).update(pair["arguments"])
        for warning in (each for each in keys.get("warn", ()) if "tool" in each):
            reads.setdefault(warning["tool"], set()).update(warning["arguments"])
    tables = {
        table_name(tool): {
            "tool": tool,
            "description": tool,
            "mode": "read" if tool in reads else "ask",
            "input_schema": json.dumps({"type": "object", "properties": {name: {} for name in sorted(names)}}),
        }
        for tool, names in (writes | reads).items()
        if tool not in without
    }
    return tomlkit.dumps({"name": "work", "systems": {"work": {"command": ["server"]}}, "tools": tables})


def call_of(server, tool, arguments):
    text, _ = with_profile(server_file(PROFILES[server], also=arguments), PROFILES[server])
    tools = {each.name: each for each in parse_wrapped_file(text, server).tools}
    pairs = [pair for each in tools.values() for pair in each.pairs]
    assert all(tools[pair.read].is_read and not pair.confirmed for pair in pairs)
    return paired_call(tools[tool], arguments)


def response(body=None, text="", content=()):
    return CallResponse(text=text or json.dumps(body), body=body, content=content, is_error=False)


@pytest.mark.parametrize(
    ("server", "tool", "arguments", "read", "replaced"),
    [
        ("github", "issue_write", ISSUE | {"labels": ["ui"]}, {"number": 2, "title": "Login"}, []),
        (
            "atlassian",
            "jira_update_issue",
            {"issue_key": "OPS-2", "fields": '{"description": "New"}'},
            {"key": "OPS-2", "summary": "Login", "description": "Old"},
            "Old",
        ),
        (
            "atlassian",
            "confluence_update_page",
            {"page_id": "7", "content": "New"},
            {"metadata": {"id": "7", "title": "Login", "content": {"value": "Old"}}},
            "Old",
        ),
        (
            "notion",
            "api_patch_page",
            {"page_id": "7", "in_trash": True},
            {"object": "page", "in_trash": False, "properties": {"Task": {"title": [{"plain_text": "Login"}]}}},
            False,
        ),
    ],
)
def test_an_update_finds_its_object_and_what_it_replaces(server, tool, arguments, read, replaced):
    call = call_of(server, tool, arguments)
    found = find_object(call, response(read))
    assert "Login" in found.name
    assert [each.stored for each in match_fields(call, found.item).fields] == [replaced]


def test_a_file_from_another_branch_is_not_shown():
    call = call_of("github", "create_or_update_file", FILE)
    said = "successfully downloaded a file"
    assert find_object(call, response(text=said, content=RESOURCE)).item == "Old"
    with pytest.raises(NotShown):
        find_object(call, response(text=f"{said}, but 'main' was used instead", content=RESOURCE))


def test_documents_are_counted_with_the_filter_of_the_write():
    call = call_of("mongodb", "delete_many", {"database": "shop", "collection": "orders", "filter": {"paid": False}})
    assert call.read_arguments["query"] == {"paid": False}
    assert find_object(call, response({"count": 0})).item == 0
    assert find_object(call, response(text="Found 42 documents")).item == 42


def test_only_the_named_server_gets_part_of_a_profile():
    def origin(program):
        return ServerOrigin(command=[program], directory=Path(), env={})

    text = server_file(PROFILES["github"], without=("get_label", "delete_file"))
    match = matching_profile(text, known_profiles(), origin("github-mcp-server"))
    tables = tomllib.loads(with_profile(text, match.profile)[0])["tools"]
    assert ("pair" in tables["issue_write"], "pair" in tables["label_write"]) == (True, False)
    (note,) = unfit_profiles(text, known_profiles(), origin("github-mcp-server"))
    assert "get_label" in note
    assert matching_profile(text, known_profiles(), origin("another-server")) is None


def test_a_warning_whose_read_is_missing_is_shown_for_the_calls_that_need_it():
    profile = PROFILES["atlassian"]
    text, notes = with_profile(server_file(profile, without=("jira_search_fields",)), profile)
    table = tomllib.loads(text)["tools"]["jira_update_issue"]
    (warning,) = table["warn"]
    assert "pair" in table
    assert "tool" not in warning
    assert "jira_search_fields" in " ".join(notes)
    calls = [{"fields": json.dumps({name: "New"})} for name in ("summary", "customfield_10020")]
    assert [condition_holds(warning["when"], {"args": each}) for each in calls] == [False, True]
