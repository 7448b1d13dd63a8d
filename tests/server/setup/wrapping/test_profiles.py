"""The profiles of the reference filesystem, memory and Git servers, on those servers with default settings."""

import json
import os
import signal
import sys
import tomllib
from functools import partial

import pytest

from execution.intents.objects.watched_calls import WatchedBinding
from server.intents.declared.expressions import condition_holds
from server.intents.profiles.files import known_profiles
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import (
    FILES,
    answer_prompts,
    approved,
    edit,
    git,
    graph,
    losing,
    new_repository,
    serving,
    undo,
    until,
    write,
)
from tests.testbeds.third_party.servers import HERE, installed, memory_server

pytestmark = [pytest.mark.slow, pytest.mark.services]


@pytest.fixture
def notes(tmp_path):
    (folder := tmp_path / "notes").mkdir()
    return folder


@pytest.fixture
def relay(tmp_path_factory):
    return tmp_path_factory.mktemp("relay")


def tables(desk, name="files"):
    return tomllib.loads((desk.home / f"intents/{name}.toml").read_text())["tools"]


def test_the_table_of_a_profile_names_the_write_that_has_no_undo(desk, notes, monkeypatch):
    answer_prompts(monkeypatch, "y")
    done = desk.wrap("files", command=[FILES(), notes])
    assert "without undo: create_directory" in done.stderr


async def test_a_write_is_verified_by_one_read_has_a_diff_and_does_not_replace_a_later_edit(desk, notes, relay):
    file = notes / "budget.md"
    (relay / "stall").write_text("null")
    await desk.wrapped("files", command=[sys.executable, HERE / "stalling_relay.py", relay, FILES(), notes])
    async with serving(desk) as agent:
        done = await agent.run(*write(file, "Rent 219\nFood 80\n"))
        calls = [json.loads(line)[0] for line in (relay / "calls").read_text().splitlines()]
        before = ["read_text_file"] * 3  # for the diff, for a restore, and just before the write
        assert (done["verified"], calls) == (True, [*before, "write_file", "read_text_file"])

        proposed = await agent.propose(*write(file, "Rent 2190\nFood 80\n"))
        diff = (await desk.asks("approve", proposed["command_id"], "--show")).document["diff"]
        assert ("-Rent 219" in diff, "+Rent 2190" in diff, "Overwrite budget.md" in proposed["say_to_user"]) == (
            True,
        ) * 3
        assert "Create new.md" in (await agent.propose(*write(notes / "new.md", "x")))["say_to_user"]
        file.write_text("Rent 219\nFood 80\nMine\n")
        await agent.desk.approve(proposed)
        ended = await agent.settled(proposed)
    assert (ended["state"], ended["error_code"]) == ("FAILED", "current_value_changed")
    assert file.read_text() == "Rent 219\nFood 80\nMine\n"


async def test_calls_on_one_file_that_are_approved_together_all_succeed_in_order(desk, notes):
    (todo := notes / "todo.md").write_text("".join(f"[ ] {n}\n" for n in range(6)))
    (journal := notes / "journal.md").write_text("old\n")
    old, draft, final = notes / "old.md", notes / "draft.md", notes / "final.md"
    calls = [
        *(edit(todo, f"[ ] {n}", f"[x] {n}") for n in range(6)),
        write(draft, "one\n"),
        edit(draft, "one", "two"),
        write(draft, "three\n"),
        ("files_move_file", {"source": str(draft), "destination": str(final)}),
        ("files_move_file", {"source": str(journal), "destination": str(old)}),
        write(journal, "fresh\n"),
        write(old, "archived\n"),
    ]
    await desk.wrapped("files", command=[FILES(), notes])
    async with serving(desk) as agent:
        proposed = [await agent.propose(*call) for call in calls]
        for each in proposed:
            await agent.desk.approve(each)
        assert [(await agent.settled(each))["state"] for each in proposed] == ["SUCCESS"] * len(calls)

        first, second = [await agent.propose(*call) for call in (edit(final, "three", "four"), write(final, "five"))]
        final.write_text("three\nand a person's line\n")
        for each in (first, second):
            await agent.desk.approve(each)
        assert (await agent.settled(first))["error_code"] == "current_value_changed"
        held_or_stopped = await agent.settled(second)
        assert (await approved(agent, held_or_stopped))["error_code"] == "current_value_changed"
    assert {file.name: file.read_text() for file in notes.iterdir()} == {
        "todo.md": "".join(f"[x] {n}\n" for n in range(6)),
        "journal.md": "fresh\n",
        "old.md": "archived\n",
        "final.md": "three\nand a person's line\n",
    }


async def test_an_ordinary_error_is_a_definite_failure_with_the_servers_message(desk, notes):
    (file := notes / "a.md").write_text("a")
    (other := notes / "b.md").write_text("b")
    calls = {
        "ENOENT": write(notes / "missing/x.md", "x"),
        "Access denied": write(notes.parent / "outside.md", "x"),
        "EISDIR": write(notes, "x"),
        "Could not find": edit(file, "z", "y"),
        "already exists": ("files_move_file", {"source": str(file), "destination": str(other)}),
        "no such file": ("files_move_file", {"source": str(notes / "gone"), "destination": str(notes / "c")}),
        "EEXIST": ("files_create_directory", {"path": str(file)}),
    }
    await desk.wrapped("files", command=[FILES(), notes])
    async with serving(desk) as agent:
        for message, call in calls.items():
            ended = await agent.run(*call)
            assert (ended["state"], message in json.dumps(ended["untrusted"])) == ("FAILED", True), ended
    assert sorted(each.read_text() for each in notes.iterdir()) == ["a", "b"]


async def test_lost_responses_are_resolved_without_a_review_and_can_be_undone(desk, notes, relay):
    (file := notes / "app.ini").write_bytes(b"workers = 2\r\n")
    command = [FILES(), notes]
    for tool in ("edit_file", "write_file", "move_file", "create_directory"):
        command = losing(relay, tool, *command)
    await desk.wrapped("files", command=command)
    async with serving(desk) as agent:
        edited = await agent.run(*edit(file, "2", "22"))
        assert (edited["state"], file.read_bytes()) == ("SUCCESS", b"workers = 22\n")
        assert ((await undo(agent, edited))["state"], file.read_bytes()) == ("SUCCESS", b"workers = 2\r\n")
        made = await agent.run("files_create_directory", {"path": str(notes / "old")})
        moved = await agent.run("files_move_file", {"source": str(file), "destination": str(notes / "old/app.ini")})
        assert (made["state"], moved["state"]) == ("SUCCESS", "SUCCESS")
    assert len((relay / "calls").read_text().splitlines()) == 4


async def test_an_operator_can_rule_on_a_lost_write_whose_file_was_changed_meanwhile(desk, notes, relay):
    (file := notes / "a.md").write_text("old")
    (relay / "stall").write_text(json.dumps(["write_file", write(file, "new")[1]]))
    await desk.wrapped("files", command=[sys.executable, HERE / "stalling_relay.py", relay, FILES(), notes])
    async with serving(desk) as agent:
        await agent.desk.approve(lost := await agent.propose(*write(file, "new")))
        await until((relay / "stalled").exists)
        file.write_text("new, and a person's words")
        os.kill(int((relay / "stalled").read_text()), signal.SIGKILL)
        await agent.settled(lost)
        (review,) = (await agent.desk.at.status.view(lost["command_id"])).reviews
        key = ("--operator-key", str(next(desk.home.glob("operators/*.pem"))))
        await desk.asks("review", "rule", review.review_id, "present", "--reason", "It is there.", *key)
        ended = await agent.send("query_command_status", {"command_id": lost["command_id"], "until": "done"})
        assert (ended["state"], (await undo(agent, ended))["code"]) == ("SUCCESS", "not_undoable")
    assert file.read_text() == "new, and a person's words"


async def test_every_change_of_the_memory_graph_is_undone_without_touching_the_rest(desk, tmp_path):
    def entity(name, *facts):
        return {"name": name, "entityType": "person", "observations": list(facts)}

    def knows(first, second):
        return {"from": first, "to": second, "relationType": "knows"}

    calls = [
        ("create_entities", {"entities": [entity("Ann", "ignored"), entity("Cy", "new", "a guest")]}),
        ("create_relations", {"relations": [knows("Ann", "Bo"), knows("Bo", "Nobody")]}),
        ("add_observations", {"observations": [{"entityName": "Ann", "contents": ["tea", "chess"]}]}),
        ("delete_observations", {"deletions": [{"entityName": "Ann", "observations": ["jazz", "never said"]}]}),
        ("delete_relations", {"relations": [knows("Ann", "Bo"), knows("Bo", "Ann")]}),
        ("delete_entities", {"entityNames": ["Ann", "Nobody"]}),
    ]
    file = tmp_path / "graph.jsonl"
    lines = [{"type": "entity", **entity("Ann", "tea", "jazz")}, {"type": "entity", **entity("Bo")}]
    lines += [{"type": "relation", **knows("Ann", "Bo")}, {"type": "relation", **knows("Bo", "Cy")}]
    file.write_text("\n".join(map(json.dumps, lines)))
    start = graph(file)
    await desk.wrapped("memory", command=memory_server(file))
    async with serving(desk) as agent:
        for tool, arguments in calls:
            done = await agent.run(f"memory_{tool}", arguments)
            is_all_stored = tool != "create_entities"  # Ann exists, so the server ignores her new fact
            assert (done["state"], done["verified"], graph(file) != start) == ("SUCCESS", is_all_stored, True), tool
            undone = await undo(agent, done)
            assert (undone["state"], undone["verified"], graph(file)) == ("SUCCESS", True, start), tool
        failed = await agent.run(
            "memory_add_observations", {"observations": [{"entityName": "Zed", "contents": ["x"]}]}
        )
        assert failed["state"] == "FAILED"

        created = await agent.run("memory_create_entities", {"entities": [entity("Di")]})
        await agent.run("memory_create_relations", {"relations": [knows("Ann", "Di")]})
        assert (await undo(agent, created))["error_code"] == "changed_since"

        waiting = await agent.propose("memory_create_entities", {"entities": [entity("Ed")]})
        screen = await desk.asks("approve", waiting["command_id"], "--show", as_json=False)
        assert "can be undone on request" in " ".join(screen.stdout.split())
        async with operating(desk) as operator:
            page = (await operator.proposal(waiting)).text
        assert ("can be undone on request" in page, "point of no return" in page) == (True, False)


async def test_git_staging_and_switching_are_undone_and_a_lost_commit_is_found(desk, tmp_path, relay):
    repository = new_repository(tmp_path / "app")
    at, branch = {"repo_path": str(repository)}, git(repository, "branch", "--show-current")
    (repository / "app.ini").write_text("workers = 8\n")
    (repository / "new.txt").write_text("new\n")
    await desk.wrapped("git", command=losing(relay, "git_commit", installed("mcp-server-git", "mcp-server-git")))
    async with serving(desk) as agent:
        first = await agent.run("git_add", at | {"files": ["app.ini"]})
        assert ((await undo(agent, first))["state"], git(repository, "diff", "--cached")) == ("SUCCESS", [])
        await agent.run("git_add", at | {"files": ["new.txt"]})
        second = await agent.run("git_add", at | {"files": ["."]})
        assert (await undo(agent, second))["code"] == "not_undoable"
        commit = await agent.run("git_commit", at | {"message": "More workers\n\nFor the sale."})
        assert (commit["state"], (await undo(agent, commit))["code"]) == ("SUCCESS", "not_undoable")

        assert (await agent.run("git_checkout", at | {"branch_name": "topic"}))["state"] == "FAILED"
        assert (await agent.run("git_create_branch", at | {"branch_name": "other"}))["verified"]
        switched = await agent.run("git_checkout", at | {"branch_name": "other"})
        assert (await undo(agent, switched))["state"] == "SUCCESS"
    assert git(repository, "branch", "--show-current") == branch
    assert git(repository, "log", "--format=%s") == ["More workers", "Start"]


async def test_an_undo_keeps_what_was_staged_before_remit_verified_or_recovered_a_write(
    desk, tmp_path, relay, monkeypatch
):
    async def stage_first(*arguments):
        git(answered, "add", "mine.txt")
        return await verify(*arguments)

    answered, lost, verify = new_repository(tmp_path / "one"), new_repository(tmp_path / "two"), WatchedBinding._verify
    for repository in (answered, lost):
        (repository / "app.ini").write_text("workers = 8\n")
        (repository / "mine.txt").write_text("mine\n")
    monkeypatch.setattr(WatchedBinding, "_verify", stage_first)
    (relay / "stall").write_text(json.dumps(["git_add", call := {"repo_path": str(lost), "files": ["app.ini"]}]))
    server = installed("mcp-server-git", "mcp-server-git")
    await desk.wrapped("git", command=[sys.executable, HERE / "stalling_relay.py", relay, server])
    async with serving(desk) as agent:
        done = await agent.run("git_add", call | {"repo_path": str(answered)})
        assert (await undo(agent, done))["error_code"] == "changed_since"

        await agent.desk.approve(proposed := await agent.propose("git_add", call))
        await until((relay / "stalled").exists)
        git(lost, "add", "mine.txt")
        os.kill(int((relay / "stalled").read_text()), signal.SIGKILL)
        done = await agent.settled(proposed)
        assert (done["state"], (await undo(agent, done))["code"]) == ("SUCCESS", "not_undoable")
    assert [git(each, "diff", "--cached", "--name-only") for each in (answered, lost)] == [["app.ini", "mine.txt"]] * 2


def matches(tool, args, before, after):
    (table,) = (profile.tools[tool] for profile in known_profiles() if tool in profile.tools)
    return condition_holds(table["lookup"]["match"], {"args": args, "before": before, "after": after})


def test_a_lookup_does_not_take_a_later_change_for_part_of_the_write():
    def state(*entities, relations=()):
        return {"graph": {"entities": list(entities), "relations": list(relations)}}

    ann = {"name": "Ann", "entityType": "person", "observations": ["tea", "jazz"]}
    created = partial(matches, "create_entities", {"entities": [ann]}, state())
    assert created(state(ann | {"observations": ["jazz", "tea"]}))
    assert not created(state(ann | {"observations": ["chess", "jazz", "tea"]}))
    assert not created(state(ann | {"observations": ["tea"]}))
    assert not created(state(ann | {"entityType": "author"}))
    assert not created(state(ann, relations=[{"from": "Bo", "to": "Ann", "relationType": "knows"}]))
    previewed = partial(matches, "edit_file", {"dryRun": True, "edits": [{"oldText": "a", "newText": "b"}]}, "a")
    assert [previewed(after) for after in ("a", "b", "mine")] == [True, False, False]


@pytest.mark.parametrize(
    ("files", "is_found"),
    [
        (["app.ini"], False),
        (["mine.txt", "app.ini"], False),
        (["doc"], False),
        (["./mine.txt", "/repo/docs", "文.md", "*.md", "old.txt"], True),
    ],
)
def test_a_colleagues_staged_file_is_not_taken_for_a_lost_git_add(files, is_found):
    staged = ["new file:   mine.txt", "renamed:    old.txt -> docs/new.txt", r'modified:   "\346\226\207.md"']
    before = {"staged": None, "index": {"staged": []}}
    after = {"staged": "diff --git", "index": {"staged": staged}}
    assert matches("git_add", {"repo_path": "/repo", "files": files}, before, after) is is_found


def test_an_existing_file_is_offered_the_profile_and_keeps_the_operators_edits(desk, notes, monkeypatch):
    desk.modes("files", "--no-profile", command=[FILES(), notes])
    plain = tables(desk)
    assert "remit wrap files --profile" in " ".join(desk.wrap("files", "--yes").document["notes"])
    assert (tables(desk), "profile_available" in desk.remit("doctor", "--offline").stdout) == (plain, True)

    desk.edit("files", "edit_file", rejected="is_error")
    answer_prompts(monkeypatch, "\n")
    assert "edit_file keeps your own keys" in " ".join(desk.wrap("files").document["notes"])
    assert ("undo" in tables(desk)["write_file"], "undo" in tables(desk)["edit_file"]) == (True, False)

    desk.edit("files", "write_file", title="Save ${args.path}")
    desk.modes("files", "--off", "move_file")
    written = tables(desk)["write_file"]
    assert (written["title"], [each.get("tool") for each in written["undo"]]) == (
        "Save ${args.path}",
        ["write_file", None],
    )
    desk.modes("files", "--off", "read_text_file")
    assert tables(desk)["write_file"].keys().isdisjoint({"current", "lookup", "undo"})
    desk.modes("files", "--no-profile", "--ask", "move_file", "--read", "read_text_file")
    assert tables(desk)["write_file"] == plain["write_file"] | {"title": "Save ${args.path}"}


def test_a_server_that_only_has_the_same_tools_needs_a_confirmation(desk, notes, tmp_path):
    (fork := tmp_path / "fork").write_text(f'#!/bin/sh\nexec "{FILES()}" "$@"\n')
    fork.chmod(0o755)
    assert "may behave differently" in " ".join(desk.wrap("files", "--yes", command=[fork, notes]).document["notes"])
    assert "current" not in tables(desk)["write_file"]
    desk.modes("files", "--profile")
    assert "current" in tables(desk)["write_file"]
