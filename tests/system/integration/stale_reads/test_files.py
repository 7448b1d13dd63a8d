"""A file is protected however its path was spelled, and an edit needs the lines that its agent read."""

import pytest

from tests.support.connectors import call
from tests.support.stale_reads import files

pytestmark = [pytest.mark.slow, pytest.mark.services]

STALE = "changed_since_read"
SETTINGS = "name = shop\nlimit = 10\nburst = 100\n"
RAISED = SETTINGS.replace("limit = 10", "limit = 100")
SECRET = "url = postgres://app:Zk29xQ7pLm4v@db/x\n"
READ = ("read",)
LIMIT = ("write", "limit = 20", "limit = 10")
RENAME = ("write", "name = store", "name = shop")
REFUSED_EDITS = {
    "a longer value": [READ, ("edit", RAISED), LIMIT],
    "a comment": [READ, ("edit", SETTINGS.replace("limit", "# limit")), LIMIT],
    "another line matches now": [READ, ("edit", SETTINGS.replace("= 10\n", "= 15\n")), ("write", "= 20", "= 10")],
    "some lines were read": [("read", "read_text_file", {"head": 2}), ("edit", RAISED), LIMIT],
    "beside a mask": [("edit", SECRET + SETTINGS), READ, ("edit", SECRET + RAISED), LIMIT],
    "behind an own edit": [READ, ("edit", RAISED), RENAME, LIMIT],
    "on top of an own write": [("edit", "a\n"), READ, ("write", SETTINGS), ("edit", RAISED), LIMIT],
}
HARMLESS_EDITS = {
    "another line has changed": [READ, ("edit", RAISED), RENAME],
    "an own line": [READ, LIMIT, ("write", "limit = 30", "limit = 20")],
    "an own file": [("edit", "a\n"), READ, ("write", SETTINGS), LIMIT],
    "outside the lines that were read": [("read", "read_text_file", {"head": 1}), LIMIT],
    "an own line beside a mask": [("edit", SECRET + SETTINGS), READ, LIMIT, ("write", "limit = 30", "limit = 20")],
}


async def test_a_read_counts_under_any_spelling_of_its_path(desk, tmp_path):
    async with files(desk, tmp_path / "notes") as system:
        folder = system.store
        (folder / "link").symlink_to(folder)
        (folder / "old").mkdir()

        async def write_after_edit(name, written):
            (folder / name).write_text("theirs\n")
            return await system.agent.propose("files_write_file", {"path": written, "content": "mine\n"})

        for name, read, written in [
            ("1.txt", "1.txt", f"{folder}/1.txt"),
            ("2.txt", f"{folder}/2.txt", "./2.txt"),
            ("3.txt", f"{folder}/link/3.txt", f"{folder}/3.txt"),
        ]:
            await system.agent.read("files_read_text_file", path=read)
            assert (await write_after_edit(name, written)).get("error_code") == STALE, read
            assert (folder / name).read_text() == "theirs\n"
            await system.agent.read("files_read_multiple_files", paths=[read])
            assert (await write_after_edit(name, written))["state"] == "SUCCESS"

        await system.agent.read("files_read_text_file", path="4.txt")
        assert (await write_after_edit("old/4.txt", f"{folder}/old/4.txt"))["state"] == "SUCCESS"
        await system.agent.read("files_list_directory", path=".")
        assert (await write_after_edit("new.txt", f"{folder}/new.txt")).get("error_code") == STALE


async def test_an_edit_needs_its_whole_lines_as_they_were_read(desk, tmp_path):
    async with files(desk, tmp_path / "notes") as system:
        for number, (name, (*earlier, (_, *edit))) in enumerate(REFUSED_EDITS.items(), start=1):
            await system.play(number, [("edit", SETTINGS), *earlier])
            theirs = system.path(number).read_text()
            assert (await system.write(number, *edit)).get("error_code") == STALE, name
            assert system.path(number).read_text() == theirs
            await system.read(number)
            assert (await system.write(number, *edit)).get("error_code") is None, name
        for number, (name, steps) in enumerate(HARMLESS_EDITS.items(), start=10):
            assert (await system.play(number, [("edit", SETTINGS), *steps])).get("error_code") is None, name

        edits = [[{"oldText": old, "newText": new}] for _, new, old in (RENAME, LIMIT)]
        calls = [call("files_edit_file", path=str(system.path(20)), edits=each) for each in edits]
        await system.play(20, [("edit", SETTINGS), READ, ("edit", RAISED)])
        assert STALE in str(await system.agent.plan(*calls))
        await system.read(20)
        assert (await system.agent.run_plan(*calls))["state"] == "SUCCESS"
