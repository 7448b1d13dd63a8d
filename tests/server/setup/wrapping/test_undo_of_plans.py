"""The undo of a plan either finishes or writes nothing, and a plan promises only the rollback that it can make."""

import pytest

from tests.server.setup.wrapping.profiled import FILES, approved, graph, move, plan, serving, undo, write
from tests.support.wrapping.undo import contents, is_refused_as_changed, promises
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]


@pytest.fixture
async def notes(desk, tmp_path):
    (folder := tmp_path / "notes").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    return folder


async def test_an_edit_of_any_file_or_a_missing_folder_refuses_the_whole_undo(desk, notes):
    for folder in ("x", "y", "p"):
        (notes / folder).mkdir()
        (notes / folder / "index.md").write_text("old")
    (notes / "inbox").mkdir()
    (notes / "inbox/a.md").write_text("a")
    start = contents(notes)
    calls = [
        move(notes / "inbox/a.md", notes / "a.md"),
        *(write(notes / folder / "index.md", "new") for folder in ("x", "y", "p")),
        move(notes / "p", notes / "q"),
        move(notes / "q", notes / "y/r"),
    ]
    async with serving(desk) as agent:
        done = await plan(agent, "Indexes", calls)
        for edited in (notes / "x/index.md", notes / "y/r/index.md"):
            edited.write_text("mine")
            before = contents(notes)
            assert is_refused_as_changed(await undo(agent, done))
            assert contents(notes) == before
            edited.write_text("new")

        (notes / "inbox").rmdir()  # a.md cannot move back
        before = contents(notes)
        assert is_refused_as_changed(await undo(agent, done))
        assert contents(notes) == before
        (notes / "inbox").mkdir()

        waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        (notes / "x/index.md").write_text("mine")
        assert is_refused_as_changed(await approved(agent, waiting))
        (notes / "x/index.md").write_text("new")
        assert (await undo(agent, done))["state"] == "SUCCESS"
    assert contents(notes) == start


@pytest.mark.parametrize("created", ["logs", "logs/2026/"])
async def test_a_new_folder_in_the_place_of_a_moved_one_is_the_point_of_no_return(desk, notes, created):
    (notes / "logs").mkdir()
    (notes / "logs/a.log").write_text("a")
    calls = [
        ("files_create_directory", {"path": str(notes / "archive")}),
        move(notes / "logs", notes / "archive/logs"),
        ("files_create_directory", {"path": f"{notes}/{created}"}),
    ]
    async with serving(desk) as agent:
        done = await plan(agent, "Rotate", calls)
        assert (done["state"], promises(agent)) == ("SUCCESS", ["stays", "undoable", "final"])
        refused = await undo(agent, done)
    assert refused["code"] == "not_undoable"
    assert "prevents the undo of call 2" in refused["fix"]
    assert contents(notes) == {"archive/logs/a.log": b"a"}


async def test_the_changes_of_later_calls_are_told_from_a_persons_edit(desk, tmp_path):
    def create(name):
        return "memory_create_entities", {"entities": [{"name": name, "entityType": "person", "observations": []}]}

    file = tmp_path / "memory.jsonl"
    await desk.wrapped("memory", command=servers.memory_server(file))
    calls = [
        create("Ann"),
        create("Bo"),
        ("memory_add_observations", {"observations": [{"entityName": "Ann", "contents": ["tea"]}]}),
        ("memory_create_relations", {"relations": [{"from": "Ann", "to": "Bo", "relationType": "knows"}]}),
    ]
    async with serving(desk) as agent:
        done = await plan(agent, "People", calls)
        left = file.read_text()
        file.write_text(edited := left.replace('["tea"]', '["tea","chess"]'))
        assert is_refused_as_changed(await undo(agent, done))
        assert file.read_text() == edited != left
        file.write_text(left)
        assert (await undo(agent, done))["state"] == "SUCCESS"
    assert graph(file) == []
