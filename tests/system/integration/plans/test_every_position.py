"""Refusals, lost responses and kill -9 at each position of a five-call plan and its undo, on Gitea and WordPress."""

import contextlib
from functools import partial

import httpx
import pytest

from tests.support.desk import furnish
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import paragraph, plugin, swap
from tests.system.integration.plans.conftest import call
from tests.system.integration.plans.positions import check_every_position, staged
from tests.testbeds.fault_proxy import fault_proxy_before
from tests.testbeds.third_party import servers

pytestmark = [pytest.mark.slow, pytest.mark.services]
OPERATIONS = "issueCreateLabel,issueCreateMilestone,issueCreateIssue,issueEditIssue"
CREATIONS = {"label": ("labels", "name"), "milestone": ("milestones", "title"), "issue": ("issues", "title")}
REFUSE = """
    $refusal = new WP_Error('rest_invalid_param', 'Locked.', ['status' => 400]);
    add_filter('rest_request_before_callbacks', fn($response, $handler, $request) =>
        $request->get_method() == 'POST' && $request->get_route() == '/wp/v2/%s' ? $refusal : $response, 10, 3);
"""


class Release:
    """Three creations and two edits of one issue, in a new repository."""

    @classmethod
    async def create(cls, gitea):
        job = cls()
        job.gitea, job.name = gitea, fresh_name()
        job.before = {"labels": [], "milestones": [], "issues": [("Crash", "open")]}
        job.after = {
            "labels": ["bug"],
            "milestones": ["1.0"],
            "issues": [("Notes", "open"), ("Crash at start", "closed")],
        }
        job.base = f"/api/v1/repos/acme/{job.name}"
        job.writes = tuple(f"{method} {job.base}/" for method in ("POST", "PATCH", "DELETE"))
        gitea.post("/api/v1/user/repos", json={"name": job.name})
        gitea.post(f"{job.base}/issues", json={"title": "Crash"})
        return job

    @contextlib.asynccontextmanager
    async def arguments(self, failing=None):
        def issue(tool, body, **more):
            return call(f"gitea_issue_{tool}", owner="acme", repo=self.name, body=body, **more)

        calls = [
            issue("create_label", {"name": "bug", "color": "#00aabb"}),
            issue("edit_issue", {"title": "Crash (confirmed)"}, index=1),
            issue("create_milestone", {"title": "1.0"}),
            issue("create_issue", {"title": "Notes"}),
            issue("edit_issue", {"title": "Crash at start", "state": "closed"}, index=1),
        ]
        if failing:
            calls[failing - 1] = issue("create_label", {"name": "late", "color": "no color"})
        yield "propose_plan", {"title": "Prepare the release", "calls": calls}

    def undo(self, command_id):
        return "propose_undo", {"command_id": command_id}

    async def state(self):
        labels, milestones, issues = (self.gitea.get(f"{self.base}/{kind}?state=all").json() for kind in self.before)
        return {
            "labels": [each["name"] for each in labels],
            "milestones": [each["title"] for each in milestones],
            "issues": [(each["title"], each["state"]) for each in issues],
        }


async def test_gitea(desk, monkeypatch):
    with servers.gitea() as gitea, fault_proxy_before(str(gitea.base_url)) as proxy:
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        source = ("--openapi", f"{proxy.url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        await desk.wrapped("gitea", *source, "--operation", OPERATIONS, "--undo", "issue_*")
        for tool, (kind, field) in CREATIONS.items():
            request = f"GET /repos/${{args.owner}}/${{args.repo}}/{kind}?page=${{page}}"
            lookup = {"request": request, "items": "body", "match": f"item.{field} == args.body.{field}"}
            desk.edit("gitea", f"issue_create_{tool}", lookup=lookup, lag_s=0)
        async with staged(desk, proxy, "--intent", "gitea") as stage:
            new_job = partial(Release.create, gitea)
            await check_every_position(stage, new_job, stage.losing_responses, stage.killing_the_worker)
    assert (await desk.asks("review", "ls")).document["reviews"] == []


class NewHours:
    """One replacement in two synced patterns, a category, a page and a post. The quick edits come first."""

    OBJECTS = (
        ("blocks", "pattern:"),
        ("categories", "category:"),
        ("blocks", "pattern:"),
        ("pages", ""),
        ("posts", ""),
    )
    before, after = ((["March"] * 5, []), (["April"] * 5, []))

    @classmethod
    async def create(cls, stage, wordpress, person):
        job = cls()
        job.stage, job.wordpress, job.person, job.name = stage, wordpress, person, fresh_name()
        job.paths, job.references = [], []
        for base, prefix in cls.OBJECTS:
            text = f"Open in March. {job.name}"
            post = {"title": fresh_name(), "status": "publish", "content": paragraph(text)}
            fields = {"name": fresh_name(), "description": text} if base == "categories" else post
            made = (await person.post(base, json=fields)).raise_for_status().json()
            job.paths.append(f"{base}/{made['id']}")
            job.references.append(f"{prefix}{made['id']}")
        job.writes = ("POST /wp-json/batch/v1", *(f"POST /wp-json/wp/v2/{path}" for path in job.paths))
        return job

    @contextlib.asynccontextmanager
    async def arguments(self, failing=None):
        read = [await self.stage.call("query_command_status", {"post": each}) for each in self.references]
        first, *more = (each["edit"]["arguments"] | swap("March", "April") for each in read)
        with plugin(self.wordpress, REFUSE % self.paths[failing - 1] if failing else ""):
            yield "propose_publish", first | {"more_edits": more}

    def undo(self, command_id):
        return "propose_publish", {"undo": command_id}

    async def state(self):
        """Return the month in each object, and the drafts that are left over."""
        found = [(await self.person.get(f"{path}?context=edit")).json() for path in self.paths]
        texts = [each["content"]["raw"] if "content" in each else paragraph(each["description"]) for each in found]
        months = {paragraph(f"Open in {month}. {self.name}"): month for month in ("March", "April")}
        drafts = [
            (await self.person.get(f"{base}?status=draft&search={self.name}")).json() for base in ("posts", "pages")
        ]
        return [months.get(text, text) for text in texts], [draft["id"] for each in drafts for draft in each]


async def test_wordpress(tmp_path, wordpress, wordpress_proxy):
    user, password = wordpress.users["editor"].login, wordpress.users["editor"].application_password
    desk = furnish(tmp_path, installation="test", url=wordpress_proxy.url, smtp_port=1, user=user)
    desk.settings.write_text(desk.settings.read_text().partition("[site.shop]")[0])
    desk.rewrite("[site.blog]", "[site.blog]\nstale_s = 0\nclock_s = 0")
    (tmp_path / "secrets/blog.password").write_text(password)
    desk.create_journal()
    options = {"base_url": f"{wordpress.url}/wp-json/wp/v2/", "timeout": 60, "trust_env": False}
    async with (
        httpx.AsyncClient(auth=(user, password), **options) as person,
        staged(desk, wordpress_proxy, "--site", "blog") as stage,
    ):
        new_job = partial(NewHours.create, stage, wordpress, person)
        await check_every_position(stage, new_job, stage.killing_the_worker, stage.losing_responses)
    assert (await desk.asks("review", "ls")).document["reviews"] == []
