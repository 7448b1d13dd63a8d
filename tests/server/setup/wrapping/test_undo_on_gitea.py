"""Plans on the real Gitea, whose issues embed their milestone and change it. Effects are counted in Gitea."""

import pytest

from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.undo import is_refused_as_changed, promises
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]
BASE = "/api/v1/repos/acme/ops"
OPERATIONS = "issueCreateIssue,issueCreateMilestone,issueEditIssue,repoCreateBranch"


def call(tool, **arguments):
    return {"tool": f"propose_gitea_{tool}", "arguments": {"owner": "acme", "repo": "ops", **arguments}}


def release(name, last_assignee):
    def issue(number, assignee):
        body = {"title": f"{name}, task {number}", "milestone": 1, "assignees": [assignee]}
        return call("issue_create_issue", body=body) | {
            "use": [{"call": 1, "from": "/body/id", "into": "/body/milestone"}]
        }

    milestone = call("issue_create_milestone", body={"title": name})
    return [milestone, issue(1, "acme"), issue(2, "acme"), issue(3, last_assignee)]


async def run_plan(agent, calls):
    return await approved(agent, await agent.send("propose_plan", {"title": "Release", "calls": calls}))


async def test_a_milestone_with_three_issues_is_rolled_back_and_undone_completely(desk, monkeypatch):
    def stored(kind):
        return gitea.get(f"{BASE}/{kind}?state=all").json()

    with servers.gitea() as gitea:
        gitea.post("/api/v1/user/repos", json={"name": "ops", "auto_init": True})
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        source = ("gitea", "--openapi", f"{gitea.base_url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        await desk.wrapped(*source, "--operation", OPERATIONS, "--undo", "issue_*")
        async with serving(desk) as agent:
            failed = await run_plan(agent, release("1.0", "nobody"))
            assert promises(agent) == ["undoable"] * 4
            assert (failed["state"], failed["calls"]) == ("FAILED", {"UNDONE": "1-3", "FAILED": "4"})
            assert (stored("milestones"), stored("issues")) == ([], [])

            branch = call("repo_create_branch", body={"new_branch_name": "release"})
            done = await run_plan(agent, [*release("1.1", "acme"), branch])
            (milestone,) = stored("milestones")
            first = f"{BASE}/issues/{stored('issues')[-1]['number']}"
            comment = gitea.post(f"{first}/comments", json={"body": "Mine"}).json()
            assert is_refused_as_changed(await undo(agent, done))
            gitea.delete(f"{BASE}/issues/comments/{comment['id']}")
            added = gitea.post(f"{BASE}/issues", json={"title": "Mine", "milestone": milestone["id"]}).json()
            assert is_refused_as_changed(await undo(agent, done))
            assert len(stored("issues")) == 4
            gitea.delete(f"{BASE}/issues/{added['number']}")
            assert (await undo(agent, done))["state"] == "SUCCESS"
            titles = [each.title for each in agent.desk.shown.group.calls]
            assert [title.rpartition(" ")[0] for title in titles] == ["Delete issue"] * 3 + ["Delete milestone"]
            assert (stored("milestones"), stored("issues")) == ([], [])

            number = gitea.post(f"{BASE}/issues", json={"title": "Old"}).json()["number"]
            edits = [{"title": "New"}, {"due_date": "2030-01-01T00:00:00Z"}]
            await run_plan(agent, [call("issue_edit_issue", index=number, body=body) for body in edits])
            assert promises(agent) == ["undoable", "final"]

            ignored = await run_plan(agent, [call("issue_create_issue", body={"title": "Label", "labels": [999]})])
            assert (ignored["verified"], stored("issues")[0]["labels"]) == (False, [])
            assert ignored["untrusted"]["results"]["call_1"]["remit_stored"] == '{"labels": []}'
