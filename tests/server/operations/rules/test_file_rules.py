"""A rule for a folder approves no more than its signer was shown, on the real filesystem server."""

import unicodedata

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import FILES, edit, move, write
from tests.support.wrapping.hour import allow_hour
from tests.support.wrapping.rules import DONE, WAITS, add, logged_in, rules, serving_like_up

pytestmark = pytest.mark.services
LINES = [f"total += price({number})\n" for number in range(900)]
LONG = "".join(LINES)
GUTTED = "".join(LINES[:7]) + "… rest of the file unchanged …\n"


@pytest.fixture
async def work(desk, tmp_path):
    (folder := tmp_path / "work").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    return folder


async def test_the_rule_for_an_hour_leaves_a_much_shorter_text_to_a_person(desk, work):
    for name in "abcdefg":
        (work / name).write_text(LONG)
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        first = await agent.propose(*write(work / "first", "text"))
        await allow_hour(visitor, first, work)
        await agent.settled(first)
        routine = [
            write(work / "a", LONG.replace("total += price", "amount -= costs")),
            edit(work / "b", "".join(LINES[100:160]), ""),
            write(work / "first", "x"),
        ]
        assert [(await agent.propose(*call))["state"] for call in routine] == [DONE] * 3

        shortening = [
            write(work / "c", GUTTED),
            write(work / "d", ""),
            write(work / "e", "".join(LINES[:690])),
            edit(work / "f", "".join(LINES[8:]), ""),
        ]
        for call in shortening:
            status = await agent.propose(*call)
            assert status["state"] == WAITS, call[1]["path"]
            assert "shorten" in status["approval"]["why_manual"]
        tool, arguments = write(work / "g", GUTTED)
        plan = {"title": "Tidy", "calls": [{"tool": f"propose_{tool}", "arguments": arguments}]}
        assert (await agent.settled(await agent.send("propose_plan", plan)))["state"] == WAITS
    assert {(work / name).read_text() for name in "cdefg"} == {LONG}
    (rule,) = await rules(desk)
    assert "lost_value" not in rule["risks"].get("files.write_file", ())


async def test_another_rule_approves_a_shorter_text_and_its_signer_is_told(desk, work):
    (work / "report").write_text(LONG)
    signed = await add(desk, "--system", "files", "--under", str(work))
    shortening = [name for name, kinds in signed.document["risks"].items() if "lost_value" in kinds]
    assert shortening == ["files.edit_file", "files.write_file"]
    async with desk.serving("--allow-rules") as agent:
        assert (await agent.propose(*write(work / "report", GUTTED)))["state"] == DONE


async def test_no_link_leads_a_call_out_of_the_folder(desk, work):
    drafts = work / "drafts"
    for folder in (drafts, work / "live"):
        folder.mkdir()
    prices = work / "live/prices.md"
    for file in (prices, drafts / ".env", drafts / "own.md"):
        file.write_text("old")
    links = {"prices.md": prices, "site": prices.parent, "settings": ".env", "alias.md": "own.md"}
    links[unicodedata.normalize("NFD", "café.md")] = prices
    for name, target in links.items():
        (drafts / name).symlink_to(target)
    assert (await add(desk, "--system", "files", "--under", str(drafts))).code == 0
    async with desk.serving("--allow-rules", "--open", "50") as agent:
        leaving = [
            write(drafts / "prices.md", "new"),
            write(drafts / "site/new.md", "new"),
            write(drafts / "settings", "new"),
            write(drafts / unicodedata.normalize("NFC", "café.md"), "new"),
            move(drafts / "own.md", drafts / "site/own.md"),
        ]
        for call in leaving:
            status = await agent.propose(*call)
            assert status["state"] == WAITS, call
            assert "symbolic link" in status["approval"]["why_manual"]
        assert (await agent.propose(*write(drafts / "alias.md", "new")))["state"] == DONE
    assert {each.name: each.read_text() for each in prices.parent.iterdir()} == {"prices.md": "old"}


async def test_a_rule_from_a_call_covers_no_other_arguments(desk, work):
    async with desk.serving("--allow-rules", "--repeat") as agent:
        first = await agent.propose(*write(work / "a", "text"))
        await desk.approve(first)
        await agent.settled(first)
        assert (await add(desk, "--from", first["command_id"])).code == 0
        for name, state in (("a", DONE), ("b", WAITS)):
            (work / "a").write_text("other")
            tool, arguments = write(work / name, "text")
            status = await agent.send(f"propose_{tool}", {"arguments": arguments, "request_id": name})
            assert (await agent.settled(status))["state"] == state
    assert not (work / "b").exists()
