"""The GitHub profile on an imitation that responds as release 1.10.1 of GitHub's server did."""

import json

import pytest

from tests.support.wrapping.vendors import working
from tests.testbeds.tools_mcp import Upstream, tool

REPOSITORY = {"owner": "acme", "repo": "ops"}
MISSING = (
    "Failed to get file contents. The path does not point to a file or directory, or the file does not exist in the "
    "repository."
)
SIMILAR = 'Resolved potential matches in the repository tree (resolved refs: {}, matching files: ["docs/a.md"]).'


def listed(name, arguments, **options):
    return tool(name, {each: {} for each in (*REPOSITORY, *arguments.split())}, **options)


async def wrapped(desk, tmp_path, merge_options=""):
    github = Upstream(
        tmp_path / "github-mcp-server",
        listed("issue_read", "method issue_number", read_only=True),
        listed("issue_write", "method issue_number title body type labels", required=["method"]),
        listed("pull_request_read", "method pullNumber", read_only=True),
        listed("merge_pull_request", f"pullNumber merge_method {merge_options}"),
        listed("get_file_contents", "path ref", read_only=True),
        listed("create_or_update_file", "path branch content message sha"),
    )
    await desk.wrapped("work", command=github.command)
    return github


def sent(github, name):
    return [call["arguments"] for call in github.received() if call["name"] == name]


async def test_replacing_a_body_warns_of_what_the_read_removes_and_adds(desk, tmp_path):
    github = await wrapped(desk, tmp_path)
    github.answer_with(json.dumps({"number": 2, "title": "Login", "body": "- [ ] Use `Array` &amp;&amp; test"}))
    issue = REPOSITORY | {"method": "update", "issue_number": 2}
    async with working(desk) as work:
        copied = await work.propose("issue_write", **issue, body="- [x] Use `Array` &amp;&amp; test")
        written = await work.propose("issue_write", **issue, body="New && short")
        labelled = await work.propose("issue_write", **issue, labels=["ui"])
    warnings = [("HTML comments" in each.page, "has escapes" in each.page) for each in (copied, written, labelled)]
    assert warnings == [(True, True), (True, False), (False, False)]


@pytest.mark.parametrize("condition", ["", "sha"])
async def test_a_merge_is_of_the_head_that_the_page_showed(desk, tmp_path, condition):
    github = await wrapped(desk, tmp_path, condition)

    def push(head):
        branches = {"head": {"ref": "fix-login", "sha": head}, "base": {"ref": "release", "sha": "b" * 40}}
        github.answer_with(json.dumps({"number": 3, "title": "Fix login", **branches}))

    merge = REPOSITORY | {"pullNumber": 3}
    async with working(desk) as work:
        push("a" * 40)
        proposal = await work.propose("merge_pull_request", **merge)
        assert all(each in proposal.page for each in ("fix-login", "release", "a" * 40))
        push("c" * 40)
        assert (await work.approve(proposal))["error_code"] == "current_value_changed"
        assert sent(github, "merge_pull_request") == []
        merge["merge_method"] = "squash"
        assert (await work.approve(await work.propose("merge_pull_request", **merge)))["state"] == "SUCCESS"
    assert sent(github, "merge_pull_request") == [merge | ({condition: "c" * 40} if condition else {})]


async def test_a_new_file_is_shown_as_new_under_its_path(desk, tmp_path):
    github = await wrapped(desk, tmp_path)
    cases = [
        (MISSING, {"path": "docs/new.md"}, True),
        (SIMILAR, {"path": "a.md"}, True),
        (SIMILAR, {"path": "docs/a.md"}, False),
        (MISSING, {"path": "docs/old.md", "sha": "d" * 40}, False),
        ("failed to resolve git reference: 502", {"path": "docs/b.md"}, False),
    ]
    async with working(desk) as work:
        for text, file, is_new in cases:
            github.answer_with(text, isError=text != SIMILAR)
            commit = {"branch": "main", "content": "Welcome", "message": "Add a page"}
            proposal = await work.propose("create_or_update_file", **REPOSITORY, **commit, **file)
            assert f"Write {file['path']} on main in acme/ops" in proposal.page
            assert ("no such file" in proposal.page, "could not read" in proposal.page) == (is_new, not is_new), file
