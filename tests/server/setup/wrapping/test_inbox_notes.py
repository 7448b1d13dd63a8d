"""The inbox finds the waiting proposals on one object with a single search for all of its rows."""

import pytest

from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.system.integration.plans.conftest import Notes

pytestmark = pytest.mark.services


async def test_only_proposals_on_the_same_file_name_each_other(desk, tmp_path):
    notes = Notes(tmp_path / "notes")
    notes.folder.mkdir()
    await desk.wrapped("files", "--profile", command=notes.server)
    writes = [notes.write(*each)["arguments"] for each in (("a.md", "one"), ("a.md", "two"), ("b.md", "one"))]
    async with desk.serving() as agent:
        ids = [(await agent.propose("files_write_file", each))["command_id"] for each in writes]
    async with operating(desk) as operator:
        inbox = text(await operator.get("/"))
    assert [inbox.count(f"({each})") for each in ids] == [1, 1, 0]
