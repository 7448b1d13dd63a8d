"""A support bundle has the titles, arguments and diffs of calls and plans only on request."""

import pytest

from tests.server.setup.wrapping.profiled import FILES, approved, plan, serving, write
from tests.support.diagnostics import read

pytestmark = pytest.mark.services


@pytest.mark.parametrize("erasable", ["true", "false"])
async def test_a_bundle_has_the_content_of_a_call_or_plan_only_on_request(desk, tmp_path, erasable):
    (folder := tmp_path / "notes").mkdir()
    (note := folder / "canary-name.md").write_text("canary-old\n")
    await desk.wrapped("files", "--profile", command=[FILES(), folder])
    file = desk.home / "intents/files.toml"
    assert "erasable = true" in file.read_text()
    file.write_text(file.read_text().replace("erasable = true", f"erasable = {erasable}"))
    async with serving(desk) as agent:
        call = await approved(agent, await agent.propose(*write(note, "canary-new\n")))
        job = await plan(agent, "canary-title", [write(note, "canary-later\n")])
    for number, status in enumerate((call, job)):
        assert status["state"] == "SUCCESS"
        for options in ((), ("--with-content",)):
            bundle = tmp_path / f"{number}-{len(options)}.tgz"
            assert (await desk.asks("status", status["command_id"], "--bundle", str(bundle), *options)).code == 0
            found = [name for name, text in read(bundle).items() if "canary" in text]
            assert bool(found) == bool(options), found
