"""A page without a preview has the command that gives its tool one."""

import html
import json
import re
import shlex

import pytest
import tomlkit

from server.setup.wrapping.pairing.hints import hint_for
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import terminal_page
from tests.support.wrapping.pairing import table

pytestmark = pytest.mark.slow
ARGUMENTS = {"filename": "a.docx", "which": 0}


def command_on(page):
    found = re.search("<pre>(remit wrap .*)</pre>", page.text)
    return found and html.unescape(found[1])


async def test_the_command_on_the_page_gives_later_calls_a_preview(desk, office):
    await desk.wrapped("office", "--pair", "delete_paragraph=")
    calls = [{"tool": "propose_office_delete_paragraph", "arguments": ARGUMENTS | {"which": each}} for each in (1, 2)]
    async with serving(desk) as agent, operating(desk) as operator:
        single = await agent.propose("office_delete_paragraph", ARGUMENTS)
        plan = await agent.settled(await agent.send("propose_plan", {"title": "Shorten", "calls": calls}))
        command = command_on(await operator.proposal(single))
        assert command_on(await operator.proposal(plan)) == command
        for status in (single, plan):
            assert (await terminal_page(desk, status)).count(command) == 1
            signed = (await desk.asks("approve", status["command_id"], "--show")).document
            assert "--pair" not in json.dumps([status, signed])

        file = desk.home / "intents/office.toml"
        text = file.read_text()
        file.write_text(f"{text}\n[")
        assert (await operator.proposal(single)).status_code == 200
        file.write_text(text)

    assert (await desk.asks(*shlex.split(command)[1:], "--yes")).code == 0
    async with serving(desk) as agent:
        page = await terminal_page(desk, await agent.propose("office_delete_paragraph", ARGUMENTS | {"which": 3}))
        assert ("response of `get_document_text`" in page, "--pair" in page) == (True, False)
        assert (await approved(agent, single))["state"] == "SUCCESS"


async def test_a_guessed_pair_gets_a_hint_only_if_its_read_has_failed(desk, office):
    async with serving(desk) as agent:
        pages = [await terminal_page(desk, await agent.propose("office_remove_task", {"id": each})) for each in "19"]
    assert ["--pair remove_task=get_task" in page for page in pages] == [False, True]


async def test_the_hint_says_when_a_read_would_then_run_without_approval(desk, office):
    await desk.wrapped("office", "--pair", "delete_paragraph=")
    desk.edit("office", "get_document_text", mode="ask", read_only_hint=False)
    desk.edit("office", "replace_paragraph", pair=False)
    text = (desk.home / "intents/office.toml").read_text()
    hint = hint_for(text, "delete_paragraph", read_has_failed=False)
    assert hint.command == "remit wrap office --read get_document_text --pair delete_paragraph=get_document_text"
    assert "without approval" in hint.remark
    assert hint_for(text, "replace_paragraph", read_has_failed=False) is None


async def test_the_hint_does_not_replace_a_pair_that_remit_would_find(desk, office):
    file = tomlkit.parse((desk.home / "intents/office.toml").read_text())
    file["tools"]["read_note"].update(mode="ask", read_only_hint=False)
    for key in ("pair", "pair_hash"):
        del file["tools"]["write_note"][key]
    hint = hint_for(tomlkit.dumps(file), "write_note", read_has_failed=False)
    assert hint.command == "remit wrap office --read read_note"


def hint_among(reads, write):
    tables = [table("ask", write), *(table("read", each) for each in reads)]
    file = {"name": "dns", "tools": {each["tool"]: each | {"description": ""} for each in tables}}
    return hint_for(tomlkit.dumps(file), tables[0]["tool"], read_has_failed=False)


def test_a_creation_gets_no_hint():
    assert hint_among(["get_stats server_id"], "create_zone server_id name") is None


@pytest.mark.parametrize(
    ("reads", "chosen"),
    [
        (["get_stats server_id"], "READ"),
        (["get_config server_id", "get_server server_id"], "READ"),
        (["get_server server_id", "get_zone server_id zone_id"], "READ"),
        (["get_stats server_id", "get_cache_size server_id"], "get_cache_size"),
    ],
)
def test_a_read_that_only_shares_the_owner_is_not_put_into_the_command(reads, chosen):
    assert hint_among(reads, "clear_cache server_id domain").command == f"remit wrap dns --pair clear_cache={chosen}"
