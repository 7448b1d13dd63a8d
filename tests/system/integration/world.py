"""A whole installation in one process: a real journal, the real engine and adapters, a sandbox whose effects count.

Nothing here sleeps to synchronise. `settle` drives a saga like a worker's sweep would, and moves the installation's
clock on to whatever is due next; the sandbox's own time goes on by itself. While a saga is driven, its status is read
all the time and compared with what is really there (`tests.system.integration.honesty`). The routine publication with
which most tests begin is compared only after each turn, because `test_identity.py` watches all of its commits.
"""

import asyncio
import base64
import contextlib
import hashlib
import itertools
import json
import shutil
import sqlite3
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from _remit.platform import seconds_since_boot
from adapters.github import ArchiveSettings as Place
from adapters.notify.mail import SmtpSecurity
from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.admission.repeat import build_repeat_proposal, operator_proposer
from execution.articles.hooks import STANDARD_HOOKS
from execution.articles.ports.sites import SitePorts
from execution.articles.publishing import saga as publish_article
from execution.articles.settings import PublishSettings, SiteRules
from execution.articles.status.reader import ArticleStatusReader
from execution.articles.withdrawal import saga as withdraw_article
from execution.articles.withdrawal.saga import withdrawal_proposal
from execution.bundled.provisioning import saga as provision_service
from execution.bundled.provisioning.plan import SERVICE, ProvisionSettings, ServiceRules
from execution.catalog import Catalog
from execution.core.command import Approval, Command, Review, SagaState
from execution.core.events import JournalEvent
from execution.core.quiescence import Bounds
from execution.core.retry import RetryPolicy
from execution.core.states import State, Verdict
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.engine.approval.reauthorization import authorization_texts, steps_left
from execution.engine.orchestrator import run_saga
from execution.engine.scheduling.throttle import Throttle, ThrottleRules
from execution.policy.signed_acts import REAUTHORIZE
from execution.ports import Ports
from execution.proposal import AcceptedProposal, CommandView, Proposal, Proposer
from execution.settings import EngineSettings
from execution.store.access import authority
from execution.store.batches.executors import ThreadExecutor
from execution.store.batches.jobs import StoreJob
from execution.store.commands import artifacts, journal, registry
from execution.store.incarnation import establish_identity
from execution.store.opening import open_store
from execution.store.writer import Store
from execution.text.images import IMAGE_BYTES_MAX
from execution.worker import Worker
from server.intents.ports import StoredArtifacts
from server.simulation.sandbox import cloudflare, github, healthchecks
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from server.simulation.sandbox.running import Sandbox, SandboxSettings
from tests.support.operators import Known, acting, ruled, signed
from tests.system.integration.honesty import Reality, check_honest, check_honest_service
from tests.system.integration.passage import Archive, Cache, Checks, Customers, Mail, Passage, Publications, Site

INSTALLATION: Final = "inst_01kb9zq3m4n5p6q7r8s9t0v1w2"
SERVICES: Final = ProvisionSettings(
    services={"broadband": ServiceRules(subject="Welcome, {customer}", text="Your {product} is ready ({application}).")}
)
ROUNDS_MAX: Final = 200
PATIENCE_S: Final = 120.0
"""`settle` jumps to whatever is due within this; what is due later is waited for by nobody."""
WAIT_MAX_S: Final = 60.0
STILL_S: Final = 60.0
"""How long the sandbox keeps a connection on which nothing is written, in its own time."""
POLL_S: Final = 0.005
PAUSE_S: Final = 0.2
"""How long a system that does not answer is left alone: somebody waits for it in real time."""
SETTINGS: Final = EngineSettings(
    lease_s=2.0,
    renew_s=0.5,
    sweep_s=0.05,
    relay_s=0.02,
    held_poll_s=0.2,
    lock_poll_s=0.2,
    looks=RetryPolicy(attempts_max=4, base_s=0.5, cap_s=2.0),
    observe_deadline_s=5.0,
    retry_window_s=10.0,
)


class MovableClock:
    """The machine's clocks, and how far a test has moved them on."""

    def __init__(self) -> None:
        self.ahead_s = 0.0

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000 + int(self.ahead_s * 1000)

    def awake_s(self) -> float:
        return time.monotonic() + self.ahead_s

    def boot_s(self) -> float:
        return seconds_since_boot() + self.ahead_s

    def move_on(self, seconds: float) -> None:
        self.ahead_s += seconds


class CountedIds:
    """Fresh names in order; `origin` keeps those of several processes apart."""

    def __init__(self, origin: str = "0") -> None:
        self._origin = origin
        self._count = itertools.count(1)

    def new(self, prefix: str) -> str:
        return f"{prefix}_{self._origin}{next(self._count):025d}"


class NoArtifacts:
    """Stands in `Ports` until a process puts those of its own journal there."""

    async def get(self, ref: str) -> bytes:
        raise KeyError(ref)


class NotedExecutor(ThreadExecutor):
    """The writer thread, and an event for whoever wants to look after each commit."""

    def __init__(self) -> None:
        super().__init__()
        self.noticed = asyncio.Event()

    def submit(self, job: StoreJob) -> None:
        super().submit(job)
        if not job.reading:
            job.future.add_done_callback(lambda _: self.noticed.set())


class NoJitter:
    """Backoff without its random part: retries are due at once, unless a system asked for a pause."""

    def uniform(self) -> float:
        return 0.0


PROPOSER: Final = Proposer(
    principal="agent:writer",
    client_id="mcp-host:desk",
    tenant="acme",
    issuer="https://issuer.example",
    token_id="tok_1",
    key_id="acme-2026",
    decision_id="dec_1",
    chain=("agent:writer", "mcp-host:desk"),
)
CONTENT: Final = "# How to brew coffee\n\nUse fresh water."
ROUTINE_ARGUMENTS: Final = frozenset({"title", "slug", "notify", "content_format", "content_sha256"})


def proposal(
    *,
    content: str = CONTENT,
    article: str = "article-0028",
    version: int = 1,
    site: str = "blog",
    repeat_of: str | None = None,
    **arguments: Any,
) -> Proposal:
    """A proposal in the normal form that the gateway hands over."""
    digest = hashlib.sha256(content.encode()).hexdigest()
    meaning = {"title": "How to brew coffee", "content_format": "markdown", **arguments, "content_sha256": digest}
    return Proposal(
        intent="propose_publish",
        site=site,
        object_id=article,
        version=version,
        arguments=meaning,
        content=content.encode(),
        repeat_of=repeat_of,
    )


@dataclass
class Process:
    """What one process of the installation has: its own connection to the journal, its own engine."""

    store: Store
    worker: Worker
    intake: Intake
    operations: Operations
    status: ArticleStatusReader
    changed: bool


@dataclass
class World:
    """One installation. `store`, `intake` … are those of its first process."""

    path: Path
    sandbox: Sandbox
    passage: Passage
    clock: MovableClock
    ports: Ports
    publish: PublishSettings
    settings: EngineSettings
    first: Process
    changes: NotedExecutor
    table: sqlite3.Connection
    customers: sqlite3.Connection
    opened: list[Process] = field(default_factory=list)
    watched: set[str] = field(default_factory=set)
    observed: int = 0

    @property
    def store(self) -> Store:
        return self.first.store

    @property
    def operations(self) -> Operations:
        return self.first.operations

    @property
    def database(self) -> Path:
        return self.path / "remit.db"

    # -- proposing and driving ------------------------------------------------------------------------------------

    async def propose(self, offered: Proposal | None = None, proposer: Proposer = PROPOSER) -> AcceptedProposal:
        return await self.first.intake.propose(offered or proposal(), proposer)

    async def accepted(self, offered: Proposal | None = None, proposer: Proposer = PROPOSER) -> str:
        """The id of the command that this proposal becomes."""
        return (await self.propose(offered, proposer)).command_id

    async def turn(self, command_id: str, process: Process | None = None) -> None:
        """Drive it as far as it goes now."""
        with self.watching(command_id):
            await run_saga((process or self.first).worker.env, command_id)
        await self.check(command_id)

    async def settle(self, command_id: str, process: Process | None = None) -> CommandView:
        """Drive it until nothing is due within the installation's patience."""
        status = self._hot_status(self.first.status._catalog)
        for _ in range(ROUNDS_MAX):
            await self.turn(command_id, process)
            root = await self.store.hot(lambda conn: registry.find(conn, registry.find(conn, command_id).root_id))
            due, now = root.next_check_at_ms, self.clock.now_ms()
            if due is None or due - now > PATIENCE_S * 1000:
                return await status.view(command_id)
            if due > now:
                self.clock.move_on((due - now + 1) / 1000)
        raise AssertionError(f"{command_id} never comes to rest")

    async def until_approval(self, offered: Proposal | None = None, proposer: Proposer = PROPOSER) -> str:
        """The id of a command that waits for its approval."""
        command_id = await self.accepted(offered, proposer)
        with self.unwatched(command_id, when=self.is_routine(offered)):
            view = await self.settle(command_id)
        assert view.state == "AWAITING_APPROVAL", view
        return command_id

    async def repeated(self, command_id: str, operator: str = "operator:olivia") -> str:
        """The id of an operator's repetition of that command."""
        catalog = self.first.worker.env.catalog
        saga = await self.saga(command_id)
        now_ms = self.clock.now_ms()
        again = build_repeat_proposal(saga, catalog, operator=operator, reason="once more", now_ms=now_ms)
        return await self.accepted(*again)

    async def withdrawal(self, command_id: str, operator: str = "operator:olivia", **proposer: Any) -> str:
        """The id of an operator's withdrawal of what that command published."""
        now_ms = self.clock.now_ms()
        by = operator_proposer(
            operator, tenant="acme", principal=operator, decision_id="dec_down", now_ms=now_ms, **proposer
        )
        return await self.accepted(withdrawal_proposal(await self.saga(command_id), reason="a wrong name"), by)

    async def approve(self, command_id: str, operator: str = "operator:olivia") -> Approval:
        _, approval = await self.operations.pending(command_id)
        return await self.operations.approve(
            command_id,
            content_hash=approval.content_hash,
            operator=operator,
            signature=signed(approval, operator),
            approvers=Known(),
        )

    async def published(self, offered: Proposal | None = None, proposer: Proposer = PROPOSER) -> str:
        """The id of a command that ran to its end."""
        routine = self.is_routine(offered)
        command_id = await self.until_approval(offered, proposer)
        await self.approve(command_id)
        with self.unwatched(command_id, when=routine):
            view = await self.settle(command_id)
        assert (view.state, view.done, view.live) == ("SUCCESS", True, True), view
        return command_id

    async def rule(self, command_id: str, verdict: Verdict, reason: str = "looked it up") -> CommandView:
        """Request a ruling on the only open review, and drive on."""
        review = await self.review(command_id)
        await self.operations.request_ruling(
            review.review_id, **ruled(review, verdict, "olivia", reason, self.clock.now_ms())
        )
        return await self.settle(command_id)

    # -- what the journal says --------------------------------------------------------------------------------------

    async def saga(self, command_id: str) -> SagaState:
        found = await self.first.status.saga(command_id)
        assert found is not None
        return found

    async def view(self, command_id: str) -> CommandView:
        found = await self.first.status.view(command_id)
        assert found is not None
        return found

    async def step(self, command_id: str, name: str) -> Command:
        saga = await self.saga(command_id)
        return next(row for row in saga.members if row.command_type == name)

    async def review(self, command_id: str) -> Review:
        (found,) = [review for review in (await self.saga(command_id)).reviews if review.closed_at_ms is None]
        return found

    async def events(self, root_id: str) -> tuple[JournalEvent, ...]:
        """What its journal holds, in the order of the commits."""
        return await self.store.read(lambda conn: journal.saga_chain(conn, root_id))

    async def facts(self, command_id: str) -> list[str]:
        """The types of its journal's events, in order."""
        return [str(event.type) for event in await self.events(command_id)]

    async def restrict(self, scope: str) -> None:
        """From a connection of its own, as another process would."""
        async with self.another() as other:
            await other.store.transact(
                lambda conn: authority.restrict(conn, scope, reason="test", by="olivia", now_ms=self.clock.now_ms())
            )

    async def lift(self, scope: str) -> None:
        async with self.another() as other:
            await other.store.transact(lambda conn: authority.lift(conn, scope))

    async def reauthorize(
        self, command_id: str, name: str = "olivia", lasting_s: int = 3600, *, in_window: bool = False
    ) -> tuple[str, ...]:
        """That operator's word for each step that is left, under what is configured now; for which ones."""
        saga, catalog = await self.saga(command_id), self.first.worker.env.catalog
        steps = steps_left(saga, catalog.definition(saga.root.command_type, saga.root.definition_version))
        now_ms = self.clock.now_ms()
        terms: dict[str, Any] = {
            "until_ms": now_ms + lasting_s * 1000,
            "policy_hash": catalog.policy_hash(saga.root),
            "reason": "looked at it",
        }
        sign = acting(name, REAUTHORIZE, now_ms)
        given = [
            sign(command_id, **each) for each in authorization_texts(saga.root, steps, in_window=in_window, **terms)
        ]
        await self.operations.reauthorize(command_id, operator=f"operator:{name}", given=given, **terms)
        return steps

    async def stored(self, content: bytes) -> str:
        """The reference under which a person stores an image."""
        now_ms = self.clock.now_ms()
        put = partial(artifacts.put, content=content, media_type="image/png", now_ms=now_ms, bytes_max=IMAGE_BYTES_MAX)
        return "artifact://sha256/" + await self.store.transact(put)

    # -- what is really there -----------------------------------------------------------------------------------------

    def store_copied_to(self, file: Path) -> None:
        """A backup of the journal as it is now, with what stands beside it."""
        with contextlib.closing(sqlite3.connect(self.database)) as conn:
            conn.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        for beside in ("", ".incarnation"):
            shutil.copy(f"{self.database}{beside}", f"{file}{beside}")

    def reality(self) -> Reality:
        return Reality.of(self.sandbox.effects(), self.rows())

    def rows(self) -> list[dict[str, Any]]:
        """The customer's table of publications."""
        return [dict(row) for row in self.table.execute("SELECT * FROM remit_publications ORDER BY version")]

    def services(self, table: str) -> list[dict[str, Any]]:
        """The rows of one of the service's tables."""
        return [dict(row) for row in self.customers.execute(f"SELECT * FROM {table}")]

    def entitled(self, saga: SagaState) -> bool:
        """Whether that command has let its customer in."""
        rows = self.services("remit_entitlements")
        return [r["status"] for r in rows if r["command_id"] == saga.root.command_id] == ["active"]

    def arm(self, match: str, kind: FaultKind, **more: Any) -> None:
        self.sandbox.faults.arm(ArmedFault(match=match, kind=kind, **more))

    async def struck(self, kind: FaultKind) -> None:
        assert await self.sandbox.faults.wait_until_fired(kind.value, WAIT_MAX_S)

    async def edit(self, post_id: int, **fields: Any) -> None:
        """A person edits a post in the site itself."""
        await person(self.sandbox.url, post_id, fields)

    # -- honesty ------------------------------------------------------------------------------------------------------

    async def check(self, command_id: str) -> CommandView:
        """Compare what is told with what is there: what it denies must not have been there before it was asked, and
        what it claims must still be there afterwards."""
        status = self._hot_status(self.first.worker.env.catalog)
        before = self.reality()
        saga = await status.saga(command_id)
        if saga.root.object_kind == SERVICE:
            was = self.entitled(saga)
            view = await status.view(command_id)
            check_honest_service(view, before=was, after=self.entitled(saga))
            return view
        view = await status.view(command_id)
        check_honest(view, saga, before, self.reality())
        self.observed += 1
        return view

    def _hot_status(self, catalog: Catalog) -> ArticleStatusReader:
        """`hot` switches threads once per read, and `read` once per query."""
        return ArticleStatusReader(SimpleNamespace(read=self.store.hot), catalog, self.clock)

    def is_routine(self, offered: Proposal | None) -> bool:
        """Whether this is a plain first version, with no fault or hook to disturb it."""
        offered, passage = offered or proposal(), self.passage
        hooks = (passage.before_fence, passage.before_send, passage.after_send)
        return (
            (offered.intent, offered.version, offered.repeat_of) == ("propose_publish", 1, None)
            and offered.arguments.keys() <= ROUTINE_ARGUMENTS
            and not any((*hooks, *self.sandbox.faults.to_json().values()))
        )

    @contextlib.contextmanager
    def unwatched(self, command_id: str, *, when: bool = True) -> Iterator[None]:
        """Check only after each turn. This is for preparations that another test watches."""
        added = {command_id} - self.watched if when else set()
        self.watched |= added
        try:
            yield
        finally:
            self.watched -= added

    @contextlib.contextmanager
    def watching(self, command_id: str) -> Iterator[None]:
        """Check after each commit, and when an effect is there but not yet recorded, while the block runs."""
        if command_id in self.watched:
            yield
            return
        self.watched.add(command_id)
        self.passage.observers[command_id] = lambda: self.check(command_id)
        task = asyncio.create_task(self._watch(command_id), name="honesty")
        try:
            yield
        finally:
            self.watched.discard(command_id)
            del self.passage.observers[command_id]
            task.cancel()
        if task.done() and not task.cancelled() and (error := task.exception()) is not None:
            raise error

    async def _watch(self, command_id: str) -> None:
        while True:
            await self.changes.noticed.wait()
            self.changes.noticed.clear()
            await self.check(command_id)

    # -- processes ----------------------------------------------------------------------------------------------------

    @contextlib.asynccontextmanager
    async def another(self, origin: str = "b", database: Path | None = None, **changed: Any) -> AsyncIterator[Process]:
        """Another process of the same installation; `changed` are fields of its engine's settings."""
        made = await open_process(self, f"{origin}{len(self.opened)}", database, **changed)
        self.opened.append(made)
        try:
            yield made
        finally:
            await made.store.close()


async def decided(world: World, **changed: Any) -> authority.StoredDecision:
    """The decision behind PROPOSER's token, on record."""
    now_ms = world.clock.now_ms()
    record: dict[str, Any] = {
        "decision_id": PROPOSER.decision_id,
        "tenant": PROPOSER.tenant,
        "opened_by": "operator:olivia",
        "intents": '["publish"]',
        "resources": '["command/by-agent/writer","site/blog/*"]',
        "evidence": "[]",
        "risk_class": "medium",
        "policy_hash": "",
        "outcome": "approved",
        "opened_at_ms": now_ms,
        "valid_until_ms": now_ms + 3_600_000,
        "tokens_max": 10,
        "uses_max": 10,
    }
    decision = authority.StoredDecision(**{**record, **changed})
    await world.store.transact(lambda conn: authority.open_decision(conn, decision))
    return decision


async def open_process(world: World, origin: str, database: Path | None = None, **changed: Any) -> Process:
    settings = replace(world.settings, **changed)
    return await _process(
        database or world.database, world.clock, world.ports, world.publish, settings, CountedIds(origin), origin
    )


async def _process(
    database: Path,
    clock: MovableClock,
    ports: Ports,
    publish: PublishSettings,
    settings: EngineSettings,
    ids: CountedIds,
    owner: str,
    executor: ThreadExecutor | None = None,
) -> Process:
    store = open_store(database, executor=executor)
    identity = await establish_identity(
        store, installation=INSTALLATION, incarnation=ids.new("inc"), now_ms=clock.now_ms()
    )
    if identity.changed:
        await mark_all_outcomes_unknown(store, clock, ids, identity.incarnation)
    publishing = [publish_article.publish_intent(publish), withdraw_article.withdrawal_intent(publish)]
    catalog = Catalog([*publishing, provision_service.provisioning_intent(SERVICES)])
    own = replace(ports, artifacts=StoredArtifacts(store))
    worker = Worker(
        hooks=STANDARD_HOOKS,
        store=store,
        catalog=catalog,
        ports=own,
        clock=clock,
        ids=ids,
        chance=NoJitter(),
        settings=settings,
        pace=Throttle(clock, common=ThrottleRules(pause_s=PAUSE_S, pause_max_s=PAUSE_S)),
        owner=owner,
        installation=identity.installation,
        incarnation=identity.incarnation,
        approvers=Known(),
        operators=Known(),
    )
    return Process(
        store=store,
        worker=worker,
        intake=Intake(store, catalog, clock, ids, settings, wake=worker.wake),
        operations=Operations(store, clock, wake=worker.wake),
        status=ArticleStatusReader(store, catalog, clock),
        changed=identity.changed,
    )


@contextlib.asynccontextmanager
async def world_at(
    path: Path,
    *,
    bounds: Bounds | None = None,
    mail_bounds: Bounds | None = None,
    settings: EngineSettings = SETTINGS,
    plugin: bool = False,
    purge: tuple[str, ...] = (),
    **publish: Any,
) -> AsyncIterator[World]:
    """An installation in that folder, until the block ends. `publish` are fields of its publishing settings.

    plugin: the site has ours. purge: what the cache in front of it is to forget.
    """
    sandbox = Sandbox(path / "sandbox.db", time.time, SandboxSettings(plugin=plugin, incomplete_s=STILL_S))
    await sandbox.start()
    declared = sandbox.settings.bounds()
    passage = Passage()
    site = Site(sandbox.url, "editor1", "sandbox-editor1", bounds or declared, plugin=plugin, passage=passage)
    place = Place(owner=github.OWNER, repo=github.REPO)
    archive = Archive(f"{sandbox.url}/github", github.TOKEN, place, declared, passage=passage)
    cache = Cache(cloudflare.ZONE, cloudflare.TOKEN, declared, url=f"{sandbox.url}/cloudflare", passage=passage)
    checks = Checks(f"{sandbox.url}/healthchecks", healthchecks.API_KEY, declared, passage=passage)
    publications = Publications(f"sqlite:///{path}/publications.db", passage=passage)
    publications.create_table()
    services = Customers(f"sqlite:///{path}/services.db", passage=passage)
    services.create_table()
    mail = Mail(
        "127.0.0.1",
        sandbox.smtp_port,
        "remit@remit.invalid",
        bounds=mail_bounds or declared,
        security=SmtpSecurity.NONE,
        passage=passage,
    )
    clock = MovableClock()
    rules = PublishSettings(
        sites={
            "blog": SiteRules(system=sandbox.url, url=sandbox.url + "/{slug}/", purge=purge),
            "shop": SiteRules(system=sandbox.url),
        },
        lists={"team": ("team@remit.invalid",), "board": ("board@remit.invalid",)},
        publications=True,
        mail=True,
        **publish,
    )
    ports = SitePorts(
        artifacts=NoArtifacts(),
        wordpress={"blog": site, "shop": site},
        media={"blog": site.media, "shop": site.media},
        caches={"blog": cache},
        repository=archive,
        monitoring=checks,
        publications=publications,
        mail=mail,
        recipients=rules.lists,
        services={"broadband": services},
    )
    changes = NotedExecutor()
    process = await _process(path / "remit.db", clock, ports, rules, settings, CountedIds(), "worker-1", changes)
    table, customers = (sqlite3.connect(path / f"{of}.db", isolation_level=None) for of in ("publications", "services"))
    table.row_factory = customers.row_factory = sqlite3.Row
    world = World(
        path=path,
        sandbox=sandbox,
        passage=passage,
        clock=clock,
        ports=ports,
        publish=rules,
        settings=settings,
        first=process,
        changes=changes,
        table=table,
        customers=customers,
    )
    try:
        yield world
    finally:
        table.close()
        customers.close()
        await process.store.close()
        for adapter in (site, archive, cache, checks, publications, services):
            await adapter.aclose()
        await sandbox.stop()


async def person(url: str, post_id: int | None, fields: dict[str, Any] | None, method: str = "POST") -> None:
    """An administrator saves a post in the browser, makes one or throws one away: a request Remit knows nothing of."""
    host, port = url.removeprefix("http://").split(":")
    body = b"" if fields is None else json.dumps(fields).encode()
    login = base64.b64encode(b"admin:sandbox-admin").decode()
    place = "" if post_id is None else f"/{post_id}"
    head = (
        f"{method} /wp-json/wp/v2/posts{place} HTTP/1.1\r\nHost: {host}:{port}\r\nAuthorization: Basic {login}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    )
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(head.encode() + body)
    await writer.drain()
    status = await reader.readline()
    writer.close()
    with contextlib.suppress(ConnectionResetError):
        await writer.wait_closed()
    assert b" 200 " in status or b" 201 " in status, status


async def eventually(condition: Callable[[], Awaitable[bool]], what: str) -> None:
    """Bounded waiting for what another task or process does."""
    for _ in range(int(WAIT_MAX_S / POLL_S)):
        if await condition():
            return
        await asyncio.sleep(POLL_S)
    raise AssertionError(f"not in time: {what}")


__all__ = ["CONTENT", "PROPOSER", "MovableClock", "Process", "State", "World", "eventually", "proposal", "world_at"]
