"""A job on the real filesystem, Git and Playwright servers takes one decision for each, and the rest still asks."""

from dataclasses import dataclass
from pathlib import Path

import pytest

from server.configuration.loader import load_config
from tests.server.setup.wrapping.profiled import FILES, edit, git, move, new_repository, write
from tests.support.wrapping.hour import allow_hour, hour_dialog
from tests.support.wrapping.rules import DONE, WAITS, logged_in, rules, serving_like_up
from tests.testbeds.third_party.clicked_site import clicked_site, playwright_command
from tests.testbeds.third_party.servers import installed

pytestmark = pytest.mark.services
CLICK = "web_browser_click", {"target": "#del"}


@dataclass
class Job:
    project: Path
    site: object
    other_site: object

    def git(self, tool, **arguments):
        return f"git_{tool}", {"repo_path": str(self.project), **arguments}

    def parts(self):
        """Return 21 writes, in parts that an agent might send as plans."""
        source = self.project / "src"
        reload = navigate(f"{self.site.url}/staging?tab=1#top")
        return [
            [
                ("files_create_directory", {"path": str(source)}),
                write(source / "app.js", "let count = 0;\n"),
                write(self.project / "NOTES.md", "Draft\n"),
                self.git("create_branch", branch_name="counter"),
                self.git("checkout", branch_name="counter"),
            ],
            [reload, CLICK, ("web_browser_press_key", {"key": "Tab"})],
            [
                edit(source / "app.js", "0", "1"),
                edit(self.project / "app.ini", "2", "4"),
                self.git("add", files=["app.ini", "src/app.js"]),
                self.git("commit", message="Add a counter"),
            ],
            [reload, CLICK, ("web_browser_press_key", {"key": "Tab"})],
            [
                move(self.project / "NOTES.md", source / "README.md"),
                write(source / "style.css", "body { margin: 0; }\n"),
                self.git("add", files=["."]),
                self.git("commit", message="Move the notes"),
            ],
            [("web_browser_resize", {"width": 400, "height": 600}), ("web_browser_close", {})],
        ]

    def check_done(self):
        assert git(self.project, "log", "--format=%s", "counter") == ["Move the notes", "Add a counter", "Start"]
        assert git(self.project, "ls-files") == ["app.ini", "src/README.md", "src/app.js", "src/style.css"]
        assert git(self.project, "status", "--short") == []
        assert self.site.clicks == ["/staging"] * 2


def navigate(url):
    return "web_browser_navigate", {"url": url}


@pytest.fixture
async def job(desk, tmp_path):
    (work := tmp_path / "work").mkdir()
    project = new_repository(work / "project")
    await desk.wrapped("files", command=[FILES(), work])
    await desk.wrapped("git", command=[installed("mcp-server-git", "mcp-server-git")])
    await desk.wrapped("web", command=playwright_command(work))
    with clicked_site() as site, clicked_site() as other_site:
        yield Job(project, site, other_site)


async def finish(agent, visitor, job, status):
    """Allow an hour if the proposal asks. Return the number of decisions."""
    status = await agent.settled(status)
    decisions = 0
    if status["state"] == WAITS:
        has_folder = "<select" in await hour_dialog(visitor, status)
        await allow_hour(visitor, status, job.project if has_folder else None)
        decisions = 1
        status = await agent.settled(status)
    assert status["state"] == DONE, status
    return decisions


def as_plan(calls):
    return {"title": "Part", "calls": [{"tool": f"propose_{tool}", "arguments": values} for tool, values in calls]}


async def test_call_by_call_it_takes_three_decisions_and_the_rest_still_asks(desk, job):
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        decisions = 0
        for call in (call for part in job.parts() for call in part):
            decisions += await finish(agent, visitor, job, await agent.propose(*call))
        assert decisions == 3
        job.check_done()

        assert (await agent.propose(*navigate(job.site.url)))["state"] == DONE
        other_repository = new_repository(job.project.parent / "other")
        console = f"http://127.0.0.1:{load_config(desk.home).settings.console.port}/"
        asking = [
            ("web_browser_evaluate", {"function": "() => count()"}),
            ("web_browser_run_code_unsafe", {"code": "async (page) => page.title()"}),
            ("web_browser_file_upload", {"paths": [str(job.project / "app.ini")]}),
            ("web_browser_tabs", {"action": "new", "url": job.other_site.url}),
            ("web_browser_tabs", {"action": "select", "index": 0}),  # it names no site
            navigate("javascript:count()"),
            navigate(console),
            write(job.project.parent / "outside.txt", "text"),
            move(job.project / "app.ini", job.project.parent / "app.ini"),
            write(job.project / ".env", "KEY=1"),
            write(job.project / "src/app.js", "let count = 0;\n"),  # a repeat, which would discard the edit
            write(job.project / ".git/hooks/pre-commit", "true"),
            ("git_create_branch", {"repo_path": str(other_repository), "branch_name": "x"}),
        ]
        for call in asking:
            status = await agent.propose(*call)
            assert status["state"] == WAITS, call
            if call == navigate(console):
                assert await hour_dialog(visitor, status) == ""
            await desk.asks("cancel", status["command_id"])

        leaving = await agent.propose(*navigate(job.other_site.url))
        assert leaving["state"] == WAITS
        await desk.approve(leaving)
        assert (await agent.settled(leaving))["state"] == DONE
        assert (await agent.propose(*CLICK))["state"] == WAITS
    async with desk.serving("--agent", "other", "--allow-rules") as other:
        assert (await other.propose(*write(job.project / "by-other.md", "text")))["state"] == WAITS
    assert (job.site.clicks, job.other_site.clicks) == (["/staging"] * 2, [])
    assert git(job.project, "status", "--short") == []
    assert sorted(rule["intent"] for rule in await rules(desk)) == ["files", "git", "web"]


async def test_in_plans_it_takes_two_decisions(desk, job):
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        decisions = 0
        for part in job.parts():
            decisions += await finish(agent, visitor, job, await agent.send("propose_plan", as_plan(part)))
        assert decisions == 2
        job.check_done()

        for calls in ([write(job.project / ".env", "KEY=1")], [navigate(job.other_site.url), CLICK]):
            plan = as_plan([write(job.project / "first.md", str(calls)), *calls])
            assert (await agent.settled(await agent.send("propose_plan", plan)))["state"] == WAITS
    assert git(job.project, "status", "--short") == []
    assert job.other_site.clicks == []
