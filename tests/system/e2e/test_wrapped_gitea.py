"""The real Gitea, wrapped from the description that it serves. Effects are counted in Gitea."""

import base64
import contextlib
import re
import signal
import time

import pytest

from tests.repo.tree import text
from tests.support.examples import COMMAND_MAX_S, Deployment
from tests.support.services import wait_until
from tests.system.e2e.world import REMIT, Home, answer, environment
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]
BASE, REPOSITORY = "/api/v1/repos/acme/ops", {"owner": "acme", "repo": "ops"}
OPERATIONS = "issueCreate*,issueEditIssue,issueEditMilestone,repoCreateFile,repoGetRawFile"
BINARY = bytes(range(256))


class Wrapped(Deployment):
    async def propose(self, tool, arguments, **options):
        given = {"arguments": REPOSITORY | arguments, "wait_seconds": 0, **options}
        return answer(await self.agent.call(f"propose_gitea_{tool}", **given))

    async def write(self, tool, arguments, until="SUCCESS", **options):
        return await self.approve((await self.propose(tool, arguments, **options))["command_id"], until)

    async def approve(self, command, until="SUCCESS"):
        await self.reach(command, "AWAITING_APPROVAL")
        self.shown = (await self.desk.asks("approve", command, "--show")).document
        key = ("--operator-key", str(Home(self.desk.home).operator_key))
        await self.desk.asks("approve", command, "--hash", self.shown["content_hash"], *key)
        return await self.reach(command, until)

    async def reach(self, command, state):
        deadline = time.monotonic() + COMMAND_MAX_S
        while True:
            if self.worker is None or self.worker.poll() == -signal.SIGKILL:
                words = [*REMIT, "worker", "--home", self.desk.home]
                self.worker = self.stack.enter_context(servers.running(words, env=environment()))
            status = answer(await self.agent.call("query_command_status", command_id=command, wait_seconds=1))
            if status["state"] == state:
                return status
            assert not status["done"], status
            assert time.monotonic() < deadline, status


@pytest.fixture
def remit(tmp_path, monkeypatch):
    with contextlib.ExitStack() as stack:
        made = Wrapped(tmp_path, stack)
        made.gitea = stack.enter_context(servers.gitea())
        made.gitea.post("/api/v1/user/repos", json={"name": "ops", "auto_init": True})
        made.proxy = made.proxy_to(made.gitea)
        monkeypatch.setenv("GITEA_TOKEN", made.gitea.headers["Authorization"].split()[1])
        options = ("--openapi", f"{made.proxy.url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN", "--yes")
        done = made.desk.remit("wrap", "gitea", *options, "--operation", OPERATIONS)
        assert done.code == 0, done.stdout
        documented = re.search(r"\[tools.issue_create_label\]\n[^`]*", text("docs/guides/openapi.md"))[0]
        file = tmp_path / "intents/gitea.toml"
        file.write_text(file.read_text().replace("[tools.issue_create_label]\n", documented))
        yield made


async def test_gitea_is_read_and_changed_and_no_fault_repeats_an_effect(remit):
    gitea = remit.gitea
    async with remit.serving("gitea"):
        created = await remit.write("issue_create_issue", {"body": {"title": "Café ${key}"}})
        issue = {"index": created["untrusted"]["results"]["call"]["output"]["body"]["number"]}
        close = issue | {"body": {"state": "closed"}}
        await remit.write("issue_edit_issue", close)
        assert {'-  "state": "open"', '+  "state": "closed"'} <= set(remit.shown["diff"])

        attachment = {"filename": "dump.zip", "base64": base64.b64encode(BINARY).decode()}
        await remit.write("issue_create_issue_attachment", issue | {"body": {"attachment": attachment}})
        stored = gitea.get(f"{BASE}/issues/1").json()
        assert (stored["title"], stored["state"]) == ("Café ${key}", "closed")
        assert gitea.get(stored["assets"][0]["browser_download_url"]).content == BINARY

        path = {"filepath": "docs/run book.md"}
        await remit.write("repo_create_file", path | {"body": {"content": base64.b64encode(b"Restart it.").decode()}})
        refused = await remit.write("repo_create_file", path | {"body": {"content": "eA=="}}, until="FAILED")
        assert "already exists" in str(refused["untrusted"])
        read = answer(await remit.agent.call("query_gitea_repo_get_raw_file", arguments=REPOSITORY | path))
        assert read["untrusted"]["text"] == "Restart it."

        for kind in ("lost", "killed"):
            remit.faults(remit.proxy, kind, f"POST {BASE}/labels", f"POST {BASE}/issues/1/comments")
            assert (await remit.write("issue_create_label", {"body": {"name": kind, "color": "#00aabb"}}))["verified"]
            comment = issue | {"body": {"body": kind}}
            unknown = await remit.write("issue_create_comment", comment, until="NEEDS_REVIEW")
            assert (await remit.propose("issue_create_comment", comment))["command_id"] == unknown["command_id"]
    assert remit.kills == 2
    # The review opens when the killed worker's lease expires, whether or not Gitea has answered its request by then.
    wait_until(lambda: remit.proxy.landed(f"POST {BASE}/issues/1/comments") >= 2, timeout_s=COMMAND_MAX_S)
    assert sorted(each["name"] for each in gitea.get(f"{BASE}/labels").json()) == ["killed", "lost"]
    assert [each["body"] for each in gitea.get(f"{BASE}/issues/1/comments").json()] == ["lost", "killed"]


async def test_a_plan_survives_faults_and_comments_on_the_issue_that_it_created(remit):
    def call(tool, arguments, **more):
        return {"tool": f"propose_gitea_{tool}", "arguments": REPOSITORY | arguments, **more}

    number = [{"call": 3, "from": "/body/number", "into": "/index"}]
    calls = [
        *(call("issue_create_label", {"body": {"name": name, "color": "#00aabb"}}) for name in ("lost", "killed")),
        call("issue_create_issue", {"body": {"title": "Outage"}}),
        call("issue_create_comment", {"index": 99, "body": {"body": "Resolved."}}, use=number),
        call("issue_edit_issue", {"index": 99, "body": {"state": "closed"}}, use=number),
        call("issue_edit_issue", {"index": 1, "body": {"title": "Outage (resolved)"}}),  # absent at the preview
        call("issue_edit_milestone", {"id": "1", "body": {"description": "Soon"}}),
        *(call("issue_edit_milestone", {"id": "1", "body": {"title": title}}) for title in ("1.1", "1.2")),
    ]
    remit.gitea.post(f"{BASE}/milestones", json={"title": "1.0"})
    async with remit.serving("gitea"):
        for kind in ("lost", "killed"):
            remit.faults(remit.proxy, kind, f"POST {BASE}/labels")
        plan = answer(await remit.agent.call("propose_plan", title="Record the outage", calls=calls, wait_seconds=0))
        assert (await remit.approve(plan["command_id"]))["calls"] == {"DONE": "1-9"}
    assert [each["title"] for each in remit.gitea.get(f"{BASE}/milestones").json()] == ["1.2"]
    assert (remit.kills, sorted(each["name"] for each in remit.gitea.get(f"{BASE}/labels").json())) == (
        1,
        ["killed", "lost"],
    )
    assert [(each["state"], each["comments"]) for each in remit.gitea.get(f"{BASE}/issues?state=all").json()] == [
        ("closed", 1)
    ]
