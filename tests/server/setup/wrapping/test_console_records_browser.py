"""History and Systems in Chromium, on a phone and a desktop."""

from tests.server.setup.wrapping.console import operating
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page
from tests.support.wrapping.health import watching, wrap_troubled_servers
from tests.system.integration.plans import conftest as plans

pytestmark = BROWSER_MARKS
notes = plans.notes
FITS = "return document.documentElement.scrollWidth <= innerWidth"


async def test_history_and_systems_fit_and_are_accessible(desk, notes, window, authenticator, tmp_path, monkeypatch):
    monkeypatch.setattr("server.console.undo._PREVIEW_WAIT_S", 90)
    await desk.wrapped("files", command=notes.server)
    await wrap_troubled_servers(desk, tmp_path)
    async with operating(desk) as operator, watching(operator.at) as (watch, _):
        await watch.check()
    async with browsing(desk, window) as url, plans.planning(desk) as agent:
        await agent.run("files_move_file", notes.move("b.md", "missing/b.md")["arguments"])
        await agent.run_plan(notes.move("a.md", "c.md"), notes.edit("b.md", "second", "2nd"))
        for size in SIZES:
            await window.resize(*size)
            for name, path, selector in (("inbox", "", "#notices"), ("systems", "systems", ".server")):
                await window.open(f"{url}/{path}")
                await window.run("document.querySelector('#tools-crm')?.setAttribute('open', '')")
                await check_page(window, f"servers-{name}", selector)
                assert await window.run(FITS), (name, size)
            await window.open(f"{url}/history")
            await check_page(window, "history", ".jobs")
            assert await window.run(FITS), size
        assert "remit-zone=" in await window.run("return document.cookie")
        await window.press(".jobs button")
        await window.find(".decide")
