"""An approval promises only what Remit has read, on the real filesystem, memory and Git servers."""

import json
import os
import re
import unicodedata

import pytest

from tests.server.setup.wrapping.profiled import git, new_repository
from tests.system.integration.plans.conftest import call, planning
from tests.testbeds.faulty_mcp import FaultyServer
from tests.testbeds.third_party.servers import installed, memory_server, older_server

pytestmark = [pytest.mark.slow, pytest.mark.services]

LATIN_1 = "café\n1\n2\n3\n4\n5\n6\nkey=1\n".encode("latin-1")
SECRET = "s3cr3t-Value-0123456789"
LOST = "May be lost for good"


def alone(planned):
    return planned["tool"].removeprefix("propose_"), planned["arguments"]


async def page(desk, status):
    assert status["state"] == "AWAITING_APPROVAL", status
    return (await desk.asks("approve", status["command_id"], "--show")).document


async def approved(agent, status):
    await agent.desk.approve(status)
    return await agent.settled(status)


def append(file, content):
    with file.open("ab") as opened:
        opened.write(content)


async def test_a_write_that_would_store_a_placeholder_is_refused_even_with_a_rule(desk, notes, monkeypatch):
    (notes.folder / "app.ini").write_bytes(LATIN_1)
    (notes.folder / "app.env").write_text(f"TOKEN={SECRET}\nPORT=1\n")
    monkeypatch.setenv("API_TOKEN", SECRET)
    await desk.wrapped("files", "--env", "API_TOKEN", command=notes.server)
    await desk.asks("rule", "add", "notes", "--intent", "files", "--under", str(notes.folder), "--count", "20")
    refused = {
        "text_not_utf8": [notes.edit("app.ini", "key=1", "key=2"), notes.write("app.ini", "caf\ufffd\nkey=2\n")],
        "mask_replaces_secret": [notes.write("app.env", "TOKEN=[redacted]\nPORT=2\n")],
    }
    async with planning(desk, "--allow-rules") as agent:
        for code, calls in refused.items():
            for each in calls:
                ended = await agent.propose(*alone(each))
                assert (ended["state"], ended["error_code"], ended["next_action"]) == ("FAILED", code, "fix_input")
                assert (await agent.plan(notes.write("a.md", "x"), each))["error_code"] == code
        for each in (notes.write("app.ini", "new"), notes.edit("app.env", "PORT=1", "PORT=2")):
            shown = await page(desk, await agent.propose(*alone(each)))
            assert (next(iter(shown["cautions"])), SECRET in json.dumps(shown)) == (LOST, False)
        assert (await agent.propose(*alone(notes.write("b.md", "It said [redacted]."))))["state"] == "SUCCESS"
    assert (notes.folder / "app.ini").read_bytes() == LATIN_1
    assert (notes.folder / "app.env").read_text() == f"TOKEN={SECRET}\nPORT=1\n"
    assert (notes.folder / "a.md").read_text() == "first\n"


async def test_a_file_that_cannot_be_read_exactly_is_not_shown_as_new_and_is_still_guarded(desk, notes):
    (large := notes.folder / "large.log").write_bytes(b"line\n" * 1_000_000)
    (latin := notes.folder / "app.ini").write_bytes(LATIN_1)
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        waiting = [await agent.propose(*alone(notes.write(file.name, "new"))) for file in (large, latin)]
        for status, reason in zip(waiting, ("too large", "not UTF-8"), strict=True):
            shown = await page(desk, status)
            assert (shown["diff"], reason in shown["cautions"][LOST][0]) == ([], True)
            assert "Overwrite" in status["say_to_user"]
        append(large, b"mine\n")
        latin.write_bytes(LATIN_1.replace(b"\xe9", b"\xe8"))
        assert [(await approved(agent, each))["error_code"] for each in waiting] == ["current_value_changed"] * 2

        shown = await page(desk, await agent.plan(notes.edit("large.log", "mine", "yours"), notes.move("gone", "x")))
        assert (shown["point_of_no_return"], shown["calls"][0]["diff"]) == (1, "")
    assert (large.read_bytes()[-5:], latin.read_bytes()[3]) == (b"mine\n", 0xE8)


async def test_exact_text_under_the_limit_is_undone(desk, notes):
    contents = {"table.csv": (b'"a","b",' * 11 + b"\r\n") * 10_000 + b"last\r\n", "marked.md": "last \ufffd\n".encode()}
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        for name, content in contents.items():
            (notes.folder / name).write_bytes(content)
            waiting = await agent.propose(*alone(notes.edit(name, "last", "final")))
            assert (await page(desk, waiting))["cautions"] == {}
            done = await approved(agent, waiting)
            assert (done["verified"], b"final" in (notes.folder / name).read_bytes()) == (True, True)
            undo = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
            assert ((await approved(agent, undo))["state"], (notes.folder / name).read_bytes()) == ("SUCCESS", content)


async def test_an_edit_changes_the_lines_of_its_diff_or_nothing(desk, notes):
    file, section = notes.folder / "app.ini", "[test]\nname=x\nport=1\ndebug=0\nlog=a\nsize=2\n\n"
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        file.write_text(section)
        edit = notes.edit("app.ini", "debug=0", "debug=1")
        planned = await agent.plan(edit, notes.write("b.md", "x"))
        file.write_text(both := section.replace("test", "prod") + section)  # even the context is the same
        assert ((await approved(agent, planned))["error_code"], file.read_text()) == ("changed_since_preview", both)

        file.write_text(section)
        own, single = [await agent.propose(*alone(each)) for each in (notes.write("app.ini", both), edit)]
        assert (await approved(agent, own))["state"] == "SUCCESS"
        assert ((await approved(agent, single))["error_code"], file.read_text()) == ("current_value_changed", both)

        file.write_text(section)
        elsewhere = await agent.propose(*alone(notes.edit("app.ini", "debug=0", "debug=2")))
        file.write_text(f"# mine\n{section}")
        assert (await approved(agent, elsewhere))["state"] == "SUCCESS"

        file.write_text("one two\n")
        words = [await agent.propose(*alone(notes.edit("app.ini", word, word.upper()))) for word in ("one", "two")]
        assert [(await approved(agent, each))["state"] for each in words] == ["SUCCESS"] * 2
    assert file.read_text() == "ONE TWO\n"


@pytest.mark.parametrize("release", ["newest", "2026.7.10"])
async def test_a_plan_follows_moved_folders_and_refuses_two_names_for_one_file(desk, notes, release):
    root = notes.folder
    (root / "p").mkdir()
    (root / "p/a.md").write_text("old\n  indented\n")
    (root / "p/latin.txt").write_bytes(LATIN_1)
    (root / "link.md").symlink_to("a.md")
    (root / "é.md").write_text("x")
    server = notes.server if release == "newest" else [older_server("filesystem", release), root]
    await desk.wrapped("files", "--profile", command=server)
    async with planning(desk) as agent:
        for first, path in ((notes.move("p", "q"), "q/a.md"), (notes.edit("p/a.md", "indented  ", "x"), "p/a.md")):
            waiting = await agent.plan(first, notes.write(path, "new\n"))
            assert "-old" in (await page(desk, waiting))["calls"][1]["diff"].split("\n")
            append(root / "p/a.md", b"mine\n")
            assert (await approved(agent, waiting))["error_code"] == "changed_since_preview"

        shown = await page(desk, await agent.plan(notes.move("p", "r"), notes.write("r/latin.txt", "x")))
        assert (shown["point_of_no_return"], "not UTF-8" in shown["calls"][1]["warnings"][0]) == (2, True)
        shown = await page(desk, await agent.plan(notes.move("link.md", "moved.md"), notes.move("gone", "x")))
        assert (shown["point_of_no_return"], str(root / "a.md") in shown["calls"][0]["warnings"][0]) == (1, True)

        from_home = f"~/{os.path.relpath(root, os.path.expanduser('~'))}/a.md"  # noqa: ASYNC240 - it reads no file
        decomposed = unicodedata.normalize("NFD", f"{root}/é.md")
        for name, other in (("a.md", "a.md"), ("a.md", from_home), ("a.md", f"{root}/link.md"), ("é.md", decomposed)):
            second = call("files_write_file", path=other, content="2")
            assert (await agent.plan(notes.write(name, "1"), second))["error_code"] == "two_names_for_one_object"
        inside = call("files_write_file", path="s/a.md", content="2")
        assert (await agent.plan(notes.move("p", "s"), inside))["error_code"] == "two_names_for_one_object"

        done = await agent.run_plan(notes.mkdir("new"), notes.write("new/n.md", "n"), notes.move("new", "newer"))
        undo = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        assert '"kind": "folder"' in json.dumps((await page(desk, undo))["calls"][0]["changes"])
    assert (done["state"], (root / "p/a.md").read_text()) == ("SUCCESS", "old\n  indented\nmine\nmine\n")


async def test_a_dry_run_has_no_effect_on_its_plan(desk, notes):
    (notes.folder / "app.ini").write_bytes(LATIN_1)
    (notes.folder / "empty.md").touch()
    dry_runs = [notes.edit("app.ini", "key=1", "key=2"), notes.edit("empty.md", "", "previewed")]
    for each in dry_runs:
        each["arguments"]["dryRun"] = True
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        waiting = await agent.plan(*dry_runs, notes.write("empty.md", "real"), notes.move("gone", "x"))
        shown = await page(desk, waiting)
        assert (shown["point_of_no_return"], "previewed" in shown["calls"][2]["diff"]) == (None, False)
        assert "will not exist" in json.dumps(shown["calls"][3]["changes"])
        ended = await approved(agent, waiting)
    assert (ended["state"], ended["calls"]["FAILED"]) == ("FAILED", "4")
    assert [(notes.folder / name).read_bytes() for name in ("app.ini", "empty.md")] == [LATIN_1, b""]


async def test_the_memory_server_deletes_only_what_was_shown_and_says_what_it_ignored(desk, tmp_path):
    def remember(name, *facts):
        return call("memory_create_entities", entities=[{"name": name, "entityType": "x", "observations": [*facts]}])

    file = tmp_path / "graph.jsonl"
    await desk.wrapped("memory", command=memory_server(file))
    async with planning(desk) as agent:
        await agent.run(*alone(remember("K", "old")))
        ignored = await agent.run(*alone(remember("K", "new")))
        assert (ignored["verified"], "nothing had changed" in ignored["say_to_user"]) == (False, True)
        assert "new" in ignored["untrusted"]["results"]["call"]["remit_not_stored"]
        planned = await agent.run_plan(remember("L"), remember("K", "newer"))
        assert "Call 2 ran, but" in planned["say_to_user"]

        fact = {"observations": [{"entityName": "K", "contents": ["own"]}]}
        own = await agent.propose("memory_add_observations", fact)
        forget = await agent.propose("memory_delete_entities", {"entityNames": ["K"]})
        assert (await approved(agent, own))["state"] == "SUCCESS"
        file.write_text(file.read_text().replace('"old"', '"old","mine"'))
        assert ((await approved(agent, forget))["error_code"], "mine" in file.read_text()) == (
            "current_value_changed",
            True,
        )
        assert (await agent.run_plan(remember("M", "x"), call("memory_delete_entities", entityNames=["M"])))[
            "state"
        ] == "SUCCESS"


async def test_a_write_after_a_switch_of_branch_is_shown_at_its_turn(desk, notes):
    repository = new_repository(notes.folder / "app")
    start = git(repository, "branch", "--show-current")[0]
    git(repository, "checkout", "-qb", "dev")
    (repository / "app.ini").write_text("workers = 9\n")
    git(repository, "commit", "-qam", "Dev")
    git(repository, "checkout", "-q", start)
    at = {"repo_path": str(repository)}
    await desk.wrapped("files", command=notes.server)
    await desk.wrapped("git", command=[installed("mcp-server-git", "mcp-server-git")])
    async with planning(desk) as agent:
        waiting = await agent.plan(call("git_checkout", **at, branch_name="dev"), notes.write("app/app.ini", "x\n"))
        assert (await page(desk, waiting))["calls"][1]["diff"] == ""
        await desk.approve(waiting)
        paused = await agent.ended(waiting, or_state="AWAITING_APPROVAL")
        call_id = re.search(r"call 2 \((cmd_\w+)\)", paused["say_to_user"])[1]
        asking = {"state": paused["state"], "command_id": call_id}
        assert "-workers = 9" in (await page(desk, asking))["diff"]
        await desk.approve(asking)
        assert ((await agent.ended(paused))["state"], (repository / "app.ini").read_text()) == ("SUCCESS", "x\n")

        branch = [call(tool, **at, branch_name="topic") for tool in ("git_create_branch", "git_checkout")]
        assert (await agent.run_plan(*branch, notes.write("app/app.ini", "y\n")))["state"] == "SUCCESS"


async def test_a_plan_whose_edit_cannot_apply_is_refused_before_anyone_is_asked(desk, notes):
    await desk.wrapped("files", command=notes.server)
    first = notes.edit("a.md", "first", "1st")
    async with planning(desk) as agent:
        for calls, position in (
            ([first, notes.edit("a.md", "first", "one"), notes.edit("b.md", "second", "2nd")], "2"),
            ([notes.edit("b.md", "absent", "x"), first], "1"),
            ([notes.move("a.md", "c.md"), first], "2"),
        ):
            status = await agent.plan(*calls)
            assert (status["error_code"], status["calls"]["FAILED"]) == ("text_to_replace_not_found", position)
            assert (status["next_action"], status["approval"]["state"]) == ("fix_input", "NOT_REQUESTED")
        waiting = await agent.plan(first, notes.edit("a.md", "1st", "one"), notes.edit("b.md", "second", "2nd"))
        assert "If approved: 2 files edited. All can be undone." in waiting["say_to_user"]
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert notes.files() == {"a.md": "one\n", "b.md": "2nd\n"}


async def test_an_edit_that_an_unknown_call_may_prepare_is_shown_with_a_caution(desk, notes, tmp_path):
    await desk.wrapped("files", command=notes.server)
    await desk.wrapped("shell", command=FaultyServer(tmp_path / "server").command)
    async with planning(desk) as agent:
        waiting = await agent.plan(call("shell_save"), notes.edit("a.md", "generated", "x"))
        assert "fails unless" in json.dumps((await page(desk, waiting))["calls"][1]["changes"])
        single = await agent.propose(*alone(notes.edit("b.md", "absent", "x")))
        assert "fails unless" in json.dumps(await page(desk, single)).lower()


async def test_the_status_of_an_undone_new_file_names_the_hidden_copy(desk, notes):
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        failed = await agent.run_plan(notes.write("new.md", "text"), notes.move("gone", "x"))
        assert ("Call 1 was undone" in failed["say_to_user"], "'.undone-'" in failed["say_to_user"]) == (True, True)
        done = await approved(agent, await agent.propose(*alone(notes.write("other.md", "text"))))
        await approved(agent, await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]})))
        assert "'.undone-'" in str(await agent.send("query_command_status", {"command_id": done["command_id"]}))
    assert len(list(notes.folder.glob(".*.undone-*"))) == 2


async def test_a_line_break_in_a_files_name_adds_no_line_to_a_plans_screen(desk, notes):
    await desk.wrapped("files", command=notes.server)
    async with planning(desk) as agent:
        waiting = await agent.plan(notes.write("x\nFORGED line.md", "text"), notes.move("a.md", "y\nFORGED too.md"))
        for options in ((), ("--full",)):
            screen = (await desk.asks("approve", waiting["command_id"], "--show", *options, as_json=False)).stdout
            assert "FORGED" in screen
            assert not [line for line in screen.splitlines() if line.lstrip().startswith("FORGED")]
