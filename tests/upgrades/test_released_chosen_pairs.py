"""Calls whose read an operator chose in a release's setup still run, and an edit of the object still stops them."""

import pytest

from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.testbeds.office_mcp import Office
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = pytest.mark.xdist_group(__name__)
PAIRS = ("--pair", "replace_paragraph=get_document_text", "--pair", "move_note=read_note(path=oldPath)")
NOTE = {"fm": {}, "content": "Old"}


def replace(which):
    return "office_replace_paragraph", {"filename": "a.docx", "which": which, "wording": "New"}


def move(name):
    return "office_move_note", {"oldPath": name, "newPath": f"old/{name}"}


CALLS = {
    "done paragraph": replace(0),
    "waiting paragraph": replace(1),
    "waiting move": move("jam.md"),
    "waiting and contested": move("tea.md"),
}


@pytest.mark.parametrize("release", ["22eabc42"], indirect=True)
async def test_released_calls_with_chosen_reads_finish_and_stay_guarded(release, tmp_path):
    office = Office(tmp_path / "office")
    office.folder.mkdir()
    office.store({"notes": {"jam.md": NOTE, "tea.md": NOTE}, "paragraphs": ["P0", "P1", "P2"]})
    old = wrapped_home(release, tmp_path, "office", *PAIRS, "--", *office.command)
    assert (old.path / "intents/office.toml").read_text().count("raw = true") == 2
    ids = await write_history(old, CALLS)
    theirs = NOTE | {"content": "Theirs"}
    office.set(notes={"jam.md": NOTE, "tea.md": theirs})

    desk = WrapDesk(old.path)
    assert (await desk.asks("upgrade", "--check")).code == 0
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        for name in list(CALLS)[1:]:
            waiting = await agent.propose(*CALLS[name])
            assert waiting["command_id"] == ids[name]
            ended = await agent.approve(waiting)
            assert (ended["state"] == "SUCCESS") != name.endswith("contested"), (name, ended)
        assert (await agent.run(*replace(2)))["state"] == "SUCCESS"
    assert office.state()["paragraphs"] == ["New"] * 3
    assert office.state()["notes"] == {"old/jam.md": NOTE, "tea.md": theirs}
    assert (await desk.asks("verify")).code == 0
