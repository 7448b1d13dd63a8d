"""A harmless call whose effect no undo removes says so wherever it can be approved."""

import pytest

from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import FILES, serving

pytestmark = [pytest.mark.slow, pytest.mark.services]


async def test_every_entrance_says_that_a_new_folder_stays(desk, tmp_path):
    (folder := tmp_path / "notes").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    async with serving(desk) as agent, operating(desk) as operator:
        waiting = await agent.propose("files_create_directory", {"path": str(folder / "new")})
        inbox = await operator.get("/")
        shown = {"page": text(await operator.proposal(waiting)), "inbox": text(inbox)}
        for name, chosen in {"terminal": waiting["command_id"], "many": "--many"}.items():
            shown[name] = " ".join((await desk.asks("approve", chosen, "--show", as_json=False)).stdout.split())
    assert [name for name, output in shown.items() if "Remit cannot undo this" not in output] == []
    assert f'name="approve-{waiting["command_id"]}"' in inbox.text
    assert "flag state bad" not in inbox.text
