"""Every link of the console leads to a page, whatever state a simulated run has left the journal in."""

import asyncio
import html
import json
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from urllib.parse import urldefrag, urljoin

import pytest
import tomlkit

from execution.articles.status.reader import ArticleStatusReader
from execution.catalog import Catalog
from execution.core.follow_up import step_link_of
from execution.core.plans.groups import link_of
from execution.store.approvals import pending
from execution.store.commands import registry
from execution.store.opening import open_store
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.machine import SystemClock
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.added_steps import AddedStepWorld
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.identities import SIM
from server.simulation.engine.intents.plans import PlanSchedule
from server.simulation.engine.run import Schedule
from server.simulation.engine.scenario import TENANT, mixed_scenario
from server.simulation.worlds.databases.agent_undo import AgentUndoWorld
from tests.server.console.visitor import Visitor, text
from tests.support.connectors import call
from tests.support.console.busy_home import LIMITED_APPROVER, busy_home
from tests.support.desk import furnish
from tests.support.sampling import sampled

pytestmark = pytest.mark.slow

PUBLIC_URL = "https://remit.example.org"
PAGES_MAX = 600
_LINK = re.compile(r'<(?:a|img|iframe)\b[^>]*? (?:href|src)="([^"]*)"')


@dataclass(frozen=True)
class Snapshot:
    """A journal in mid-run. `in_review` says what has an open review: a step, a call or another command."""

    journal: bytes
    now_ms: int
    catalog: Catalog
    in_review: frozenset[str]


class StoppedClock(SystemClock):
    def __init__(self, now_ms):
        super().__init__()
        self._now_ms = now_ms

    def now_ms(self):
        return self._now_ms


class Camera:
    """Copies a journal at its first request for approval, and at each new set of open reviews."""

    def __init__(self, bench, tenant, clock, catalog):
        self._bench = bench
        self._tenant = tenant
        self._clock = clock
        self._catalog = catalog
        self._snapshots = {}

    def run(self, schedule, observer):
        """Run the schedule, whose commits `observer` is told of, and add a copy of its last state."""
        record_commit = observer.written

        def after_commit(process, units):
            record_commit(process, units)
            reviews = self._open_reviews()
            key = frozenset(review.review_id for review in reviews)
            if key not in self._snapshots and (reviews or any(unit.new_approvals for unit in units)):
                self._snapshots[key] = self._take(reviews)

        observer.written = after_commit
        assert schedule.run().violations == ()
        return [*self._snapshots.values(), self._take(self._open_reviews())]

    def _open_reviews(self):
        found = self._bench.read(lambda conn: pending.sample_open_reviews(conn, self._tenant, 100))
        return [item.review for item in found.questions if item.review.root_id]

    def _take(self, reviews):
        roots = self._bench.read(lambda conn: [registry.find(conn, review.root_id) for review in reviews])
        return Snapshot(self._bench.backup(), self._clock.now_ms(), self._catalog, frozenset(map(_kind_of, roots)))


def intent_snapshots(make_schedule, seed):
    bench = SimulationDatabase()
    schedule = make_schedule(bench, seed)
    return Camera(bench, SIM, schedule._clock, schedule._catalog).run(schedule, schedule)


def article_snapshots(seed):
    bench = SimulationDatabase()
    schedule = Schedule(bench, mixed_scenario(seed))
    return Camera(bench, TENANT, schedule.clock, schedule.catalog).run(schedule, schedule.witness)


def _kind_of(root):
    return "step" if step_link_of(root) else "call" if link_of(root) else "command"


@asynccontextmanager
async def shared_home(tmp_path, tenant):
    """Only a shared server hides commands from an approver."""
    (tmp_path / "home").mkdir()
    desk = furnish(tmp_path / "home", installation="test", url="https://blog.example", smtp_port=25)
    settings = tomlkit.parse(desk.settings.read_text())
    settings["team"] = {"url": PUBLIC_URL}
    settings["operator"]["pat"] = {"key": desk.staffed("pat"), "roles": ["approve"], "systems": ["blog", "files"]}
    desk.settings.write_text(tomlkit.dumps(settings).replace('"acme"', f'"{tenant}"'))
    desk.create_journal()
    async with open_installation(load_config(desk.home)) as at:
        yield at


@asynccontextmanager
async def console_of(home, snapshot, path):
    path.write_bytes(snapshot.journal)
    store = open_store(path)
    clock = StoppedClock(snapshot.now_ms)
    status = ArticleStatusReader(store, snapshot.catalog, clock)
    try:
        yield console_app(replace(home, store=store, clock=clock, catalog=snapshot.catalog, status=status, wake=None))
    finally:
        await store.close()


async def follow_every_link(visitor):
    """Return the pages that the links lead to, and each link that fails with the page that has it."""
    sources = {"/": "the start"}
    waiting = ["/"]
    pages = {}
    dead = []
    while waiting:
        assert len(pages) < PAGES_MAX, "the links lead to ever new addresses"
        path = waiting.pop()
        page = pages[path] = await visitor.get(path)
        if page.status_code >= 400:
            dead.append(f"{page.status_code} for {path}, linked from {sources[path]}")
            continue
        links = [page.headers["location"]] if page.is_redirect else _LINK.findall(page.text)
        for link in links:
            target = urldefrag(urljoin(path, html.unescape(link))).url
            if target.startswith("/") and target not in sources:
                sources[target] = path
                waiting.append(target)
    return pages, dead


WORLDS = {
    "articles": (article_snapshots, TENANT, sampled((0, 1), full=range(40))),
    "added steps": (partial(intent_snapshots, AddedStepWorld.schedule), SIM, sampled((0, 4), full=range(28))),
    "plans": (partial(intent_snapshots, lambda bench, seed: PlanSchedule(bench, FileWorld, seed)), SIM, (1, 4)),
    "an agent's undo": (partial(intent_snapshots, AgentUndoWorld.schedule), SIM, sampled((0,), full=range(10))),
}
REVIEWED = {"articles": "command", "added steps": "step", "plans": "command"}


@pytest.mark.parametrize("world", WORLDS)
async def test_every_link_leads_to_a_page(tmp_path, world):
    """If a change to the engine shifts the schedules so that no review opens, choose other seeds."""
    take_snapshots, tenant, seeds = WORLDS[world]
    in_review = set()
    dead = []
    async with shared_home(tmp_path, tenant) as home:
        for seed in seeds:
            for number, snapshot in enumerate(await asyncio.to_thread(take_snapshots, seed)):
                in_review |= snapshot.in_review
                async with console_of(home, snapshot, tmp_path / f"{seed}-{number}.db") as console:
                    for name in ("olivia", "pat"):
                        visitor = Visitor(console, PUBLIC_URL)
                        assert (await visitor.logs_in(name)).status_code == 200
                        pages, failures = await follow_every_link(visitor)
                        dead += [f"seed {seed}, {name}: {each}" for each in failures]
                        assert name == "pat" or any(path.startswith("/commands/") for path in pages)
    assert not dead, "\n".join(dead)
    assert world not in REVIEWED or REVIEWED[world] in in_review


async def test_a_plan_on_two_systems_with_a_call_in_review(tmp_path):
    async with busy_home(tmp_path) as home:
        async with home.agent() as agent:
            statement = {"sql": "UPDATE customer SET credit = 5 WHERE id = 1", "rows": 1}
            credit = call("shop_sql", statements=[statement], title="Credit for Ann")
            plan = await agent.run_plan(credit, call("files_write_file", path="a.md", exit=True))
            await agent.ended(plan, or_state="NEEDS_REVIEW")
        settings = tomlkit.parse(home.desk.settings.read_text())
        settings["operator"][LIMITED_APPROVER]["intents"] = ["shop"]
        home.desk.settings.write_text(tomlkit.dumps(settings))
        plan_path = f"/commands/{plan['command_id']}"
        with home.shared():
            async with home.console() as administrator:
                pages, dead = await follow_every_link(administrator)
                assert dead == []
                (review_path,) = re.findall(r'href="(/reviews/\w+)"', pages[plan_path].text)
            async with home.console(LIMITED_APPROVER) as approver:
                pages, dead = await follow_every_link(approver)
                assert dead == []
                assert any("call 1 of a plan (outside your access)" in text(page) for page in pages.values())
                assert [(await approver.get(path)).status_code for path in (plan_path, review_path)] == [404, 404]


AWKWARD = """Zed's "Q&A" <b"""
_ESCAPED_TWICE = re.compile(r"&amp;(?:amp|lt|gt|quot|#\d+|#x[0-9a-f]+);")
_SOURCE = re.compile(r"<pre\b.*?</pre>|<summary>All signed fields.*?</dl>", re.DOTALL)


async def fill_with_awkward_texts(home):
    """Leave proposals of each kind waiting, done and rejected, with such a text wherever one can be given."""
    article = {"site": "blog", "version": 1, "title": AWKWARD, "content": "Beans.", "excerpt": AWKWARD}
    statement = {"sql": "UPDATE customer SET credit = 5 WHERE id = 1", "rows": 1}
    reason = ("--reason", AWKWARD, "--operator", "olivia")
    async with home.agent() as agent:
        articles = []
        for name in ("waits", "done", "rejected"):
            sent = await agent.send("propose_publish", {**article, "article_id": name, "slug": name, "tags": [AWKWARD]})
            articles.append(await agent.settled(sent))
        await home.desk.approve(articles[1])
        await agent.ended(articles[1])
        rejected = await home.desk.asks("reject", articles[2]["command_id"], "--because", "other", *reason)
        assert rejected.code == 0, rejected.stdout
        await agent.ended(articles[2])
        await agent.run("files_move_file", {"source": f"{AWKWARD}.md", "error": AWKWARD})
        await agent.propose("shop_sql", {"statements": [statement], "title": AWKWARD}, reason=AWKWARD)
        await agent.plan(call("shop_sql", statements=[statement], title=AWKWARD), title=AWKWARD)
    frozen = await home.desk.asks("freeze", "on", "--scope", "site:blog", *reason)
    assert frozen.code == 0, frozen.stdout


async def test_titles_and_names_read_as_written(tmp_path):
    async with busy_home(tmp_path) as home:
        await fill_with_awkward_texts(home)
        async with home.console() as administrator:
            pages, dead = await follow_every_link(administrator)
    assert dead == []
    garbled, showing = [], set()
    for path, page in pages.items():
        if not page.headers.get("content-type", "").startswith("text/html"):
            continue
        markup = _SOURCE.sub("", page.text)  # source and JSON show their own escapes
        garbled += [(path, markup[max(each.start() - 60, 0) : each.end()]) for each in _ESCAPED_TWICE.finditer(markup)]
        assert AWKWARD not in page.text, f"{path} does not escape it"
        # A status quotes a title within its sentence, and so gives the title's own quotes as single ones.
        markup = re.sub(r'<p class="lead">.*?</p>', lambda lead: lead[0].replace("&#39;Q&amp;A&#39;", '"Q&A"'), markup)
        for found in re.findall("Zed.{0,14}", html.unescape(markup)):
            showing.add(path.split("/")[1].partition("?")[0])
            if not found.startswith((AWKWARD, json.dumps(AWKWARD)[1:-1])):  # a call's arguments are shown as JSON
                garbled.append((path, found))
    assert garbled == []
    assert showing >= {"", "approvals", "commands", "history", "objects", "freezes", "acts", "agents", "previews"}
