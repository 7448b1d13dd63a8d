"""What the Git profile promises and undoes, on the real server. Results are judged by Git."""

import json
import subprocess

import pytest

from server.intents.declared.expressions import evaluate
from tests.server.setup.wrapping.profiled import FILES, git, move, new_repository, plan, serving, undo, write
from tests.support.wrapping.undo import promises
from tests.testbeds.third_party.servers import installed

pytestmark = [pytest.mark.slow, pytest.mark.services]


@pytest.fixture
async def folder(desk, tmp_path):
    (folder := tmp_path / "repositories").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    await desk.wrapped("git", command=[installed("mcp-server-git", "mcp-server-git")])
    return folder


def on(repository, tool, **arguments):
    return f"git_{tool}", {"repo_path": str(repository), **arguments}


def failing(repository):
    return move(repository / "missing", repository / "elsewhere")


def status(repository):
    return git(repository, "status", "--porcelain")


def start_conflict(repository):
    git(repository, "branch", "other")
    for workers in (3, 4):
        (repository / "app.ini").write_text(f"workers = {workers}\n")
        git(repository, "commit", "-qam", str(workers))
        git(repository, "checkout", "-q", "other" if workers == 3 else "-")
    assert subprocess.run(["git", "-C", repository, "merge", "other"], capture_output=True, check=False).returncode


async def test_staging_is_final_where_unstaging_would_lose_something_or_a_commit_follows(desk, folder):
    async with serving(desk) as agent:
        start_conflict(merging := new_repository(folder / "merging"))
        calls = [write(merging / "app.ini", "workers = 5\n"), on(merging, "add", files=["app.ini"]), failing(merging)]
        stopped = await plan(agent, "Resolve", calls)
        assert (promises(agent)[:2], stopped["state"]) == (["undoable", "final"], "PARTLY_DONE")
        assert git(merging, "show", ":app.ini") == ["workers = 5"]

        two = new_repository(folder / "two")
        for name in "ab":
            (two / name).write_text(name)
        await plan(agent, "Two", [on(two, "add", files=["a"]), on(two, "add", files=["b"]), failing(two)])
        assert promises(agent)[:2] == ["undoable", "final"]

        intended = new_repository(folder / "intended")
        for name in "ab":
            (intended / name).write_text(name)
        git(intended, "add", "-N", "a")
        done = await plan(agent, "One", [on(intended, "add", files=["b"])])
        assert (promises(agent), (await undo(agent, done))["code"]) == (["final"], "not_undoable")
        assert status(intended) == [" A a", "A  b"]

        committed = new_repository(folder / "app")
        calls = [
            write(committed / "app.ini", "workers = 8\n"),
            on(committed, "add", files=["app.ini"]),
            on(committed, "commit", message="More workers"),
        ]
        refused = await undo(agent, await plan(agent, "Commit", calls))
        assert (refused["code"], status(committed)) == ("not_undoable", [])
        assert 'Call 3 (Commit "More workers" in app) cannot be undone, and it prevents' in refused["fix"]


async def test_a_plan_with_a_switch_and_staging_is_rolled_back_after_an_ordinary_error(desk, folder):
    repository = new_repository(folder / "app")
    branch = git(repository, "branch", "--show-current")
    git(repository, "branch", "dev")
    (repository / "a").write_text("a")
    start = [on(repository, "checkout", branch_name="dev"), on(repository, "add", files=["a"])]
    async with serving(desk) as agent:
        for name in ("my feature", "dev/next"):
            failed = await plan(agent, name, [*start, on(repository, "create_branch", branch_name=name)])
            assert (failed["state"], failed["calls"]) == ("FAILED", {"UNDONE": "1-2", "FAILED": "3"})
        assert (await undo(agent, await plan(agent, "Both", start)))["state"] == "SUCCESS"
    assert (git(repository, "branch", "--show-current"), status(repository)) == (branch, ["?? a"])


async def test_staging_is_undone_whatever_an_external_diff_program_prints(desk, folder):
    async with serving(desk) as agent:
        for program in ("echo", "true"):
            repository = new_repository(folder / program)
            git(repository, "config", "diff.external", program)
            (repository / "app.ini").write_text("workers = 8\n")
            (repository / "mine").write_text("mine")
            done = await agent.run(*on(repository, "add", files=["app.ini"]))
            git(repository, "add", "-N", "mine")
            assert "changed_since" in json.dumps(await undo(agent, done))
            git(repository, "rm", "-q", "--cached", "mine")
            assert ((await undo(agent, done))["state"], status(repository)) == ("SUCCESS", [" M app.ini", "?? mine"])

            git(repository, "add", "mine")
            second = await agent.run(*on(repository, "add", files=["."]))
            assert (await undo(agent, second))["code"] == "not_undoable"


def test_the_status_is_understood_in_color_and_not_in_the_short_format(tmp_path):
    def read(function, *options):
        text = "\n".join(["Repository status:", *git(repository, *options, "status")])
        return evaluate(f"{function}(text)", {"text": text})

    start_conflict(repository := new_repository(tmp_path / "app"))
    for options in ((), ("-c", "color.status=always"), ("-c", "advice.statusHints=false")):
        index = read("git_index", *options)
        assert (index["is_understood"], len(index["unmerged"]), index["staged"]) == (True, 1, [])
    assert not read("git_index", "-c", "status.short=true")["is_understood"]
    git(repository, "add", "app.ini")
    assert read("git_head")["is_busy"]
    git(repository, "commit", "-qm", "Merge")
    assert read("git_head") == {"name": git(repository, "branch", "--show-current")[0], "is_busy": False}


async def test_the_undo_of_staging_leaves_what_a_person_stages_while_it_waits(desk, folder):
    repository = new_repository(folder / "app")
    for name in ("theirs", "mine"):
        (repository / name).write_text(name)
    async with serving(desk) as agent:
        done = await agent.run(*on(repository, "add", files=["theirs"]))
        waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        git(repository, "add", "mine")
        await agent.desk.approve(waiting)
        assert (await agent.settled(waiting))["state"] == "FAILED"
    assert status(repository) == ["A  mine", "A  theirs"]
