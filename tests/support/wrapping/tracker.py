"""A wrapped issue tracker whose three writes are paired, and its calls."""

import json

import pytest

from tests.testbeds.tracker_mcp import Tracker

ISSUE = {"title": "Login fails", "state": "open", "body": "Steps\nto repeat", "milestone_id": 1}
ISSUE |= {"labels": ["bug", "docs"], "comments": []}
PAIR = {"read": "get_issue", "noun": "issue", "arguments": {"issue_number": "${args.issue_number}"}}


@pytest.fixture
async def tracker(desk, tmp_path):
    server = Tracker(tmp_path / "tracker")
    server.folder.mkdir()
    server.store({"issues": dict.fromkeys("12345", ISSUE)})
    await desk.wrapped("bugs", command=server.command)
    for tool, action in {"update_issue": "update", "delete_issue": "delete", "add_comment": "parent"}.items():
        desk.edit("bugs", tool, pair=PAIR | {"action": action})
    return server


def update(number, **values):
    return "bugs_update_issue", {"issue_number": number, **values}


def delete(number):
    return "bugs_delete_issue", {"issue_number": number}


def comment(number):
    return "bugs_add_comment", {"issue_number": number, "body": "Bye"}


def page(agent):
    return json.dumps(agent.desk.shown.subject["facts"], ensure_ascii=False)
