"""Today's code undoes the calls whose earlier values a release saved encrypted in the journal."""

import pytest

from tests.support.sampling import sampled
from tests.system.integration.plans.conftest import Notes
from tests.upgrades.connector_history import undo_all, upgraded, wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]
SECRET = "kx7Tq92mmV4zR8wLp3Nd"
ORIGINAL = {f"{name}.env": f"COLOR=red\nDB_PASSWORD={SECRET}\n" for name in ("done", "undoing", "waiting")}


@pytest.mark.parametrize("release", sampled(["5bc3106b"], full=["01bb27b3", "5bc3106b"]), indirect=True)
async def test_encrypted_saved_values_are_restored(release, tmp_path):
    notes = Notes(tmp_path / "notes")
    notes.folder.mkdir()
    calls = {}
    for name, text in ORIGINAL.items():
        (notes.folder / name).write_text(text)
        calls[name] = ("files_write_file", notes.write(name, "COLOR=blue\n")["arguments"])
    old = wrapped_home(release, tmp_path, "files", "--profile", "--", *notes.server)

    async with upgraded(old, calls) as (agent, finished):
        assert notes.files() == ORIGINAL | {"done.env": "COLOR=blue\n", "waiting.env": "COLOR=blue\n"}
        found = await agent.send("query_command_status", {"search": "WAITING.env"})
        assert len(found["commands"]) == 1
        await undo_all(agent, finished)
    assert notes.files() == ORIGINAL
    assert not [file for file in old.path.glob("remit.db*") if SECRET.lower().encode() in file.read_bytes().lower()]
