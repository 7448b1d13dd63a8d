"""The same call again: a retry is a duplicate, and a return to an earlier value is a new proposal."""

import contextlib

import pytest

from tests.server.setup.wrapping.connected import ended
from tests.server.setup.wrapping.profiled import git, new_repository, serving, undo, write
from tests.system.integration.plans.conftest import Planner, call
from tests.testbeds.third_party import servers
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = [pytest.mark.slow, pytest.mark.services]


@contextlib.asynccontextmanager
async def planning(desk, *options):
    async with serving(desk, *options) as agent:
        yield Planner(agent.desk, agent.send, agent.tools)


def outcome(status):
    return status.get("state"), status.get("deduplicated"), status.get("next_action")


RETRY = ("SUCCESS", True, "stop")
NEEDS_ATTENTION = ("SUCCESS", True, "fix_input")


async def test_on_off_on_runs_and_retries_do_not(desk, notes):
    await desk.wrapped("files", command=notes.server)
    flag = notes.folder / "flag"
    on, off = write(flag, "on"), write(flag, "off")
    async with planning(desk) as agent:
        first = await agent.run(*on)
        retried = await agent.propose(*on)
        assert (outcome(retried), retried["command_id"], retried["live"]) == (RETRY, first["command_id"], True)
        await agent.run(*off)
        assert (first["live"], (await agent.settled(first))["live"]) == (True, False)

        third = await agent.propose(*on)
        assert (await agent.propose(*on))["command_id"] == third["command_id"] != first["command_id"]
        await agent.desk.approve(third)
        await ended(desk, third)
        assert flag.read_text() == "on"

        flag.write_bytes("café".encode("latin-1"))
        late = await agent.propose(*on)  # its result was never delivered, so this may be a retry
        assert (outcome(late), late["command_id"]) == (NEEDS_ATTENTION, third["command_id"])
        assert "no longer in effect" in late["say_to_user"]
        flag.write_text("by hand")
        fourth = await agent.run(*on)
        assert (fourth["live"], flag.read_text()) == (True, "on")

        await undo(agent, fourth)
        withdrawn = await agent.propose(*on)
        await undo(agent, withdrawn)
        assert ((await agent.run(*on))["state"], flag.read_text()) == ("SUCCESS", "on")


async def test_an_older_file_keeps_its_duplicates_until_it_is_wrapped_again(desk, notes):
    await desk.wrapped("files", command=notes.server)
    file = desk.home / "intents/files.toml"
    file.write_text(file.read_text().replace("repeat_when_changed = true\n", ""))
    on = write(notes.folder / "flag", "on")
    async with planning(desk) as agent:
        await agent.run(*on)
        await agent.run(*write(notes.folder / "flag", "off"))
        assert outcome(await agent.propose(*on)) == RETRY
    await desk.wrapped("files")
    async with planning(desk) as agent:
        assert outcome(await agent.propose(*on)) == NEEDS_ATTENTION
        await agent.run(*on)
    assert notes.files()["flag"] == "on"


async def test_a_rule_approves_the_return_only_with_repeats(desk, notes):
    await desk.wrapped("files", command=notes.server)
    on, off = (write(notes.folder / "flag", value) for value in ("on", "off"))

    async def add_rule(name, *options):
        done = await desk.asks("rule", "add", name, "--intent", "files.write_file", "--count", "9", *options)
        assert done.code == 0, done.stdout

    async with planning(desk, "--allow-rules") as agent:
        await add_rule("writes")
        assert [(await agent.propose(*each))["state"] for each in (on, off)] == ["SUCCESS"] * 2
        await agent.run(*on)
        await add_rule("repeats", "--repeats")
        assert (await agent.propose(*off))["approval"]["rule"] == "repeats"
    assert notes.files()["flag"] == "off"


async def test_plans_and_their_calls_run_again_once_they_no_longer_show(desk, notes):
    await desk.wrapped("files", command=notes.server)
    on = (notes.write("a.md", "draft"), notes.write("a.md", "on"), notes.write("b.md", "on"))
    async with planning(desk) as agent:
        failed = await agent.run_plan(notes.write("a.md", "single"), notes.write("no/such/folder.md", ""))
        assert failed["calls"]["UNDONE"] == "1"
        assert (await agent.run(*write(notes.folder / "a.md", "single")))["state"] == "SUCCESS"

        first = await agent.run_plan(*on)
        assert (first["live"], first["untrusted"]["results"]["call_3"]["title"]) == (True, "Overwrite b.md")
        assert outcome(await agent.plan(*on)) == RETRY
        assert (await agent.plan(on[2], notes.write("c.md", "")))["code"] == "call_already_made"
        await agent.run(*write(notes.folder / "b.md", "off"))
        assert not (await agent.settled(first))["live"]

        await undo(agent, await agent.plan(*on))
        again = await agent.plan(*on)
        assert (await agent.plan(*on))["command_id"] == again["command_id"] != first["command_id"]
        await agent.desk.approve(again)
        assert (await agent.settled(again))["state"] == "SUCCESS"
        toggle = await agent.run_plan(notes.write("b.md", "off"), on[2])
        assert (toggle["state"], notes.files()) == ("SUCCESS", {"a.md": "on", "b.md": "on"})
        titles = [each["title"] for each in (await undo(agent, toggle))["untrusted"]["results"].values()]
        assert titles == ["Revert the changes to b.md"] * 2


async def test_git_stages_and_commits_again_after_new_edits(desk, notes, tmp_path):
    notes.folder = repository = new_repository(tmp_path / "app")
    await desk.wrapped("files", command=notes.server)
    await desk.wrapped("git", command=[servers.installed("mcp-server-git", "mcp-server-git")])
    at = {"repo_path": str(repository)}
    add = ("git_add", at | {"files": ["."]})
    async with planning(desk) as agent:
        for workers in "34":
            (repository / "app.ini").write_text(f"workers = {workers}\n")
            await agent.run(*add)
            assert outcome(await agent.propose(*add)) == RETRY
            assert git(repository, "show", ":app.ini") == [f"workers = {workers}"]
        for workers in "56":
            job = (notes.write("app.ini", workers), call(add[0], **add[1]), call("git_commit", **at, message="Tune"))
            assert (await agent.run_plan(*job))["state"] == "SUCCESS"
            assert outcome(await agent.plan(*job)) == RETRY
    assert git(repository, "log", "--format=%s") == ["Tune", "Tune", "Start"]
    assert git(repository, "show", "HEAD:app.ini") == ["6"]


async def test_an_api_returns_to_an_earlier_value_and_creates_nothing_twice(desk, monkeypatch):
    with servers.gitea() as gitea:
        gitea.post("/api/v1/user/repos", json={"name": "ops"})
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        source = ("gitea", "--openapi", f"{gitea.base_url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        operations = ("--operation", "issueCreateIssue,issueEditIssue")
        await desk.wrapped(*source, *operations, "--undo", "issue_create_issue")
        at, issues = {"owner": "acme", "repo": "ops"}, "/api/v1/repos/acme/ops/issues"
        create = ("gitea_issue_create_issue", at | {"body": {"title": "Bug"}})
        close, reopen = (
            ("gitea_issue_edit_issue", at | {"index": 1, "body": {"state": state}}) for state in ("closed", "open")
        )
        async with planning(desk) as agent:
            for each in (create, close, reopen, close):
                await agent.run(*each)
            assert [outcome(await agent.propose(*each)) for each in (create, close)] == [RETRY] * 2
            assert [each["state"] for each in gitea.get(issues, params={"state": "all"}).json()] == ["closed"]
            gitea.patch(f"{issues}/1", json={"state": "open"})
            assert (await agent.propose(*close))["state"] == "AWAITING_APPROVAL"


async def test_a_forgotten_entity_is_remembered_again_and_other_entities_are_unrelated(desk, tmp_path):
    await desk.wrapped("memory", command=servers.memory_server(graph := tmp_path / "graph.jsonl"))
    remember = ("memory_create_entities", {"entities": [{"name": "Ada", "entityType": "person", "observations": []}]})
    async with planning(desk) as agent:
        await agent.run(*remember)
        assert outcome(await agent.propose(*remember)) == RETRY
        await agent.propose("memory_delete_entities", {"entityNames": ["Bob"]})
        forget = await agent.propose("memory_delete_entities", {"entityNames": ["Ada"]})
        assert "warnings" not in forget
        await agent.desk.approve(forget)
        await agent.settled(forget)
        await agent.run(*remember)
    assert "Ada" in graph.read_text()


async def test_a_tool_with_only_a_current_read_returns_to_an_earlier_value(desk, notes):
    await desk.wrapped("files", "--no-profile", command=notes.server)
    current = {"tool": "read_text_file", "arguments": {"path": "${args.path}"}, "proposed": "args.content"}
    desk.edit("files", "write_file", current=current | {"value": "text"})
    five, two = (write(notes.folder / "a.md", replicas) for replicas in "52")
    async with planning(desk) as agent:
        for each in (five, two, five):
            await agent.run(*each)
        assert outcome(await agent.propose(*five)) == RETRY
    assert notes.files()["a.md"] == "5"


async def test_without_a_read_a_repeated_call_is_not_a_bare_success(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("scale", {"replicas": {}}))
    await desk.wrapped("cluster", command=upstream.command)
    five, two = (("cluster_scale", {"replicas": number}) for number in (5, 2))
    async with planning(desk) as agent:
        await agent.desk.approve(first := await agent.propose(*five))
        await ended(desk, first)
        assert outcome(await agent.propose(*five)) == RETRY
        await agent.run(*two)
        third = await agent.propose(*five)
        assert (outcome(third), first["command_id"] in third["to_repeat"]) == (NEEDS_ATTENTION, True)
        await agent.run(*five, repeat_of=first["command_id"])
    assert [each["arguments"]["replicas"] for each in upstream.received()] == [5, 2, 5]


async def test_waiting_writes_of_one_object_tell_the_agent_and_the_approver(desk, notes):
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        first = await agent.propose(*write(notes.folder / "a.md", "# Start"))
        unrelated = await agent.propose(*write(notes.folder / "b.md", "# Start"))
        second = await agent.plan(notes.edit("a.md", "first", "Home"))
        assert "warnings" not in unrelated
        for own, other in ((first, second), (second, first)):
            assert other["command_id"] in (await agent.settled(own))["warnings"][0]
            shown = await desk.asks("approve", own["command_id"], "--show", as_json=False)
            assert other["command_id"] in shown.stdout
        await undo(agent, first)
        assert "warnings" not in await agent.settled(second)
