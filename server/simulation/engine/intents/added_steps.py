"""Publishes an article with three added steps, through freezes, edits, withdrawals, a restore and altered rows."""

import asyncio
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import reduce
from operator import getitem
from random import Random
from typing import Any, Final

from pydantic import BaseModel

from execution.admin.operations import OperationRefused, Operations
from execution.admission.intake import Intake
from execution.articles.ports.sites import SitePorts
from execution.articles.publishing.saga import publish_intent
from execution.articles.publishing.steps.added_steps import ArticleSteps
from execution.articles.settings import PublishSettings, SiteRules
from execution.articles.withdrawal.saga import withdrawal_intent, withdrawal_proposal
from execution.catalog import AddedStepSettings, Catalog, Place
from execution.core.command import Review, SagaState, parse_params
from execution.core.events import canonical
from execution.core.follow_up import SKIP_STEPS, has_steps_to_run, step_link_of
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.plans.added_steps import AddedStep, Occasion
from execution.core.plans.step_notices import StepNotice
from execution.core.states import ApprovalState, CommandKind, ReviewKind, State, Verdict
from execution.intents.calls import AnyContext
from execution.intents.clients import Clients
from execution.intents.compiler import compile_intent
from execution.intents.model import Context, Intent, Rejected, Step, Unavailable
from execution.ports import Ports
from execution.proposal import Proposal
from execution.store import schema
from execution.store.access import authority
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.fakes.database_mail import JournalArtifacts
from server.simulation.engine.fakes.wordpress import SimulatedWordPress
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.network import EffectLog, FaultRates, SimulatedNetwork, SystemLimits
from server.simulation.engine.scenario import BLOG

_URL: Final = "https://blog.example/tea/"
TITLE: Final = "Tea"
_ALTERED: Final = "altered"
_READS: Final = {"announce": "article.url", "draft": "article.title", "post": "steps.draft.id"}
"""The value that each step sends."""
_SIGNED: Final = {"announce": _URL, "draft": TITLE, "post": f"draft of {TITLE}"}
_STOPS: Final = {"freeze": "freeze:all", "revoke": f"revoked:agent:{AGENT.principal}"}
_EVENTS: Final = ("change", *_STOPS, "change", "withdraw", "restore", "alter")
DOWN: Final = ""
_CHANGES: Final = (
    ("Green tea",),
    ("Green tea", DOWN),
    (DOWN, "Green tea"),
    (TITLE,),
    ("Green tea", "Black tea"),
    ("Green tea", TITLE),
    (DOWN, TITLE),
    (),
)
"""The title of each later version, or a withdrawal. Every version also has a new text, which no step sends."""
_IDLE_S: Final = 20.0


class _Arguments(BaseModel):
    text: str


class AddedStepWorld(ScheduledWorld):
    """A harmless announcement, a draft on another service, and its release, which has no lookup."""

    name = "added-steps"

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self.received: dict[str, list[str]] = {name: [] for name in _READS}
        self.unavailable_step = ""
        self.skipped = [name for name in _READS if rng.random() < 0.1]
        self._refusals = {name: rng.choice((0, 0, 1)) for name in _READS}
        steps = (
            Step("announce", self._receive, harmless=True),
            Step("draft", self._receive, lookup=self._find_draft, max_run_s=10),
            Step("post", self._receive),
        )
        self.intents = [
            Intent(step.name, summary="Send a text", arguments=_Arguments, key="text", steps=[step]) for step in steps
        ]
        self.intent = self.intents[0]
        self.proposals = []

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return AddedStepSchedule(bench, cls, seed)

    def _receive(self, ctx: Context[_Arguments, None]) -> str:
        if self._refusals[ctx.step]:
            self._refusals[ctx.step] -= 1
            raise Rejected("not_now")
        if self._rng.random() < 0.2 or ctx.step == self.unavailable_step:
            raise Unavailable
        self.received[ctx.step].append(ctx.args.text)
        return f"{ctx.step} of {ctx.args.text}"

    def _find_draft(self, ctx: Context[_Arguments, None]) -> list[str]:
        return [f"draft of {text}" for text in self.received["draft"] if text == ctx.args.text]

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        for name in ("draft", "post"):
            if len(self.received[name]) > 1:
                yield f"the step {name} took effect {len(self.received[name])} times"


class AddedStepSchedule(WatchedSchedule):
    """One seed of the world. One kind of event happens while the steps run."""

    keeps_draft_edits = False
    _world: AddedStepWorld

    def __init__(self, bench: SimulationDatabase, world: type[AddedStepWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        wire = SimulatedNetwork(self._loop, self._rng, EffectLog(), "wordpress", SystemLimits(), FaultRates())
        self._site = SimulatedWordPress(wire, plugin=False, alters=False)
        rules = SiteRules(url="https://blog.example/{slug}/", keep_draft_edits=self.keeps_draft_edits)
        settings = PublishSettings(sites={BLOG: rules})
        articles = [replace(each(settings), added_steps=ArticleSteps) for each in (publish_intent, withdrawal_intent)]
        self._steps = [compile_intent(each, {SIM: Place()}, hooks=self._network) for each in self._world.intents]
        self._catalog = Catalog([*articles, *self._steps])
        steps = [_added_step(name, entry.name) for name, entry in zip(_READS, self._steps, strict=True)]
        self._catalog.added_steps = AddedStepSettings(by_site={BLOG: steps}, render=_render)
        self._event = _EVENTS[seed % len(_EVENTS)]
        self._changes = _CHANGES[seed % len(_CHANGES)] if self._event == "change" else ()
        self._stop = self._article_id = self._withdrawal_id = ""
        self._is_republished = False
        self._ignores_steps = False
        self._accepted_despite: dict[str, str] = {}
        """For each step that a person has approved after a warning, the title that the site had then."""
        self._is_abandoned = False

    def _new_ports(self, store: Store) -> Ports:
        clients = {entry.name: Clients() for entry in self._steps}
        return SitePorts(artifacts=JournalArtifacts(store, None), wordpress={BLOG: self._site}, intents=clients)

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        operations = Operations(store, self._clock)
        self._article_id = (await intake.propose(self._article(1), AGENT)).command_id
        event = asyncio.create_task(self._cause_event(store, intake))
        while not (self._is_finished() and event.done()):
            await asyncio.sleep(self._rng.random() * _IDLE_S)
            for saga in tuple(self._sagas.values()):
                with suppress(OperationRefused):
                    await self._answer(operations, saga)
            await self._rule_on_reviews(operations)
        event.result()
        self._check_endings()
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in self._sagas.values()]

    def _article(self, version: int, title: str = TITLE) -> Proposal:
        content = f"<p>Version {version}</p>".encode()
        arguments = {"title": title, "slug": "tea", "content_format": "html", SKIP_STEPS: self._world.skipped}
        return Proposal(
            intent="propose_publish",
            site=BLOG,
            object_id="tea",
            version=version,
            arguments={**arguments, "content_sha256": hashlib.sha256(content).hexdigest()},
            content=content,
            content_media_type="text/html",
        )

    async def _answer(self, operations: Operations, saga: SagaState) -> None:
        """Approve what asks. A step that asks is cancelled if it was altered or has been sent already."""
        link = step_link_of(saga.root)
        if link is not None and saga.approvals and not saga.approvals[-1].given and not saga.root.is_terminal:
            is_corrected = link.name != "announce" and any(title != TITLE for title in self._changes)
            may_ask = self._event in ("restore", "alter") or is_corrected
            self._check_invariant(Invariant.CONSISTENT, may_ask, f"{link.name} asks for an approval of its own")
            if self._ignores_steps:
                return
            if StepNotice.of(saga.approvals[-1]).changed:
                self._accepted_despite[saga.root.command_id] = self._public_title()
            if _ALTERED in saga.root.params or self._world.received[link.name]:
                await operations.cancel(saga.root.command_id, operator=OPERATOR, reason=SIM)
                return
        await self._approve_if_pending(operations, saga)

    def _public_title(self) -> str:
        """Return what readers see, whatever the journal knows."""
        return next((post.title for post in self._site.posts.values() if post.status == "publish"), DOWN)

    def _is_finished(self) -> bool:
        return super()._is_finished() and not any(map(has_steps_to_run, self._sagas.values()))

    def _started_steps(self) -> list[SagaState]:
        return [saga for saga in self._sagas.values() if step_link_of(saga.root)]

    async def _cause_event(self, store: Store, intake: Intake) -> None:
        if self._event == "change":
            await self._change_article(intake)
            return
        count = self._rng.randint(1, len(_READS))
        await self._until(lambda: len(self._started_steps()) >= count or self._is_finished())
        if self._event == "alter":
            await self._alter_newest_step(store)
            return
        await self._until(lambda: self._sagas[self._article_id].root.is_terminal)
        match self._event:
            case "freeze" | "revoke":
                await self._stop_for_a_while(store, _STOPS[self._event])
            case "withdraw":
                proposal = withdrawal_proposal(self._sagas[self._article_id], reason=SIM)
                self._withdrawal_id = (await intake.propose(proposal, AGENT)).command_id
            case "restore":
                backup = self._bench.backup()
                await asyncio.sleep(self._rng.random() * _IDLE_S * 3)
                await self._stop_workers()
                self._load_backup(backup)
                self._incarnation = "restored"  # as at every start on a restored journal
                await self._start_after_restore(store)
            case _:
                pass

    async def _change_article(self, intake: Intake) -> None:
        """Edit, withdraw and republish the article, mostly while the service of one step is down."""
        self._world.unavailable_step = self._rng.choice(("", "draft", "draft", "post", "post"))
        self._ignores_steps = self._rng.random() < 0.3
        newest_id = self._article_id
        await self._until_ended(newest_id)
        for version, title in enumerate(self._changes, start=2):
            if title == DOWN:
                proposal = withdrawal_proposal(self._sagas[newest_id], reason=SIM)
                self._withdrawal_id = (await intake.propose(proposal, AGENT)).command_id
                await self._until_ended(self._withdrawal_id)
            else:
                self._is_republished = bool(self._withdrawal_id)
                newest_id = (await intake.propose(self._article(version, title), AGENT)).command_id
                await self._until_ended(newest_id)
            await asyncio.sleep(self._rng.choice((0, 3, 6)) * _IDLE_S)
        self._world.unavailable_step = ""
        if self._ignores_steps and self._public_title() == DOWN:
            await self._check_that_requests_end()
        self._ignores_steps = False

    async def _until_ended(self, command_id: str) -> None:
        await self._until(lambda: command_id in self._sagas and self._sagas[command_id].root.is_terminal)

    async def _check_that_requests_end(self) -> None:
        await asyncio.sleep(DEFAULT_SETTINGS.held_poll_s * 2)  # a killed worker loses its wake-ups
        requests = [approval for saga in self._started_steps() for approval in saga.approvals]
        is_asking = any(request.state is ApprovalState.PENDING for request in requests)
        self._check_invariant(Invariant.STOPS_HOLD, not is_asking, "a step asks for approval after the withdrawal")

    async def _stop_for_a_while(self, store: Store, scope: str) -> None:
        now_ms = self._clock.now_ms()
        await store.transact(lambda conn: authority.restrict(conn, scope, reason=SIM, by=OPERATOR, now_ms=now_ms))
        self._stop = scope
        await asyncio.sleep(self._rng.random() * 100)
        self._stop = ""
        await store.transact(lambda conn: authority.lift(conn, scope))

    async def _alter_newest_step(self, store: Store) -> None:
        saga = next(iter(self._started_steps()), None)
        if saga is None or saga.attempts or saga.root.is_terminal:
            return
        self._is_journal_altered = True
        params = parse_params(saga.root.params)
        columns = schema.COMMANDS.c
        altered = canonical({**params, "plan": {**params["plan"], "arguments": {"text": _ALTERED}}})
        update = schema.COMMANDS.update().where(columns.command_id == saga.root.command_id)
        await store.transact(
            lambda conn: conn.execute(update.values(params=altered, version=columns.version + 1)).close()
        )

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        link = step_link_of(saga.root)
        if link is not None and review.kind is ReviewKind.OUTCOME_UNKNOWN:
            verdict = Verdict.PRESENT if self._world.received[link.name] else Verdict.ABSENT
        elif link is not None and Verdict.ABANDON in review.verdicts and self._rng.random() < 0.2:
            verdict = Verdict.ABANDON
        else:
            verdict = Verdict.CONTINUE
        if self._event == "restore" and self._was_refused(review, verdict):
            verdict = Verdict.ABANDON
        self._is_abandoned |= verdict is Verdict.ABANDON
        return verdict

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        link = step_link_of(saga.root)
        if link is None or not saga.attempts[-1].request_digest:  # a restore adds attempts that send nothing
            return
        self._check_invariant(Invariant.STOPS_HOLD, not self._stop, f"{link.name} was sent despite {self._stop}")
        withdrawal = before.get(self._withdrawal_id)
        is_withdrawn = withdrawal is not None and withdrawal.root.state is State.SUCCESS and not self._is_republished
        is_harmless_resend = link.name == "announce" and len(saga.attempts) > 1
        is_outdated = is_withdrawn and link.command_id == self._article_id and not is_harmless_resend
        self._check_invariant(Invariant.STOPS_HOLD, not is_outdated, f"{link.name} was sent after the withdrawal")
        if link.name == "announce":
            return
        title = self._public_title()
        self._check_invariant(Invariant.STOPS_HOLD, title != DOWN, f"{link.name} was sent for a hidden article")
        is_wanted = title in (DOWN, TITLE, self._accepted_despite.get(saga.root.command_id))
        self._check_invariant(Invariant.APPROVED_BYTES, is_wanted, f"{link.name} sent {TITLE} instead of {title}")

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        was_public = any(effect.operation == "publish" for effect in self._site.wire.log.effects)
        link = step_link_of(self._sagas[ctx.command_id].root)
        is_listed = link is not None and (link.command_id == self._withdrawal_id or ctx.step not in self._world.skipped)
        is_signed = was_public and is_listed and ctx.args.text == self._signed_text(ctx)
        self._check_invariant(Invariant.PLAN_IS_SIGNED, is_signed, f"{ctx.step} sent {ctx.args}, which nobody signed")
        self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    def _signed_text(self, ctx: AnyContext) -> str:
        return _SIGNED[ctx.step]

    def _check_endings(self) -> None:
        expected = DOWN if self._event == "withdraw" else (TITLE, *self._changes)[-1]
        self._check_invariant(Invariant.FORWARD_ONLY, self._public_title() == expected, "the article's state is wrong")
        expects_all = self._event in ("change", "freeze") and DOWN not in self._changes and not self._is_abandoned
        self._check_steps(expects_all=expects_all, edits=len(self._changes))

    def _check_steps(self, *, expects_all: bool, edits: int) -> None:
        succeeded = [
            row.command_type.lower()
            for saga in self._started_steps()
            for row in saga.members
            if saga.root.state is State.SUCCESS
            and row.command_type.lower() in _READS
            and row.kind is not CommandKind.GATE
        ]
        for name, texts in self._world.received.items():
            is_true = len(texts) >= succeeded.count(name)
            self._check_invariant(Invariant.SUCCESS_IS_TRUE, is_true, f"{name} succeeded without an effect")
        if expects_all:
            left_out = {*self._world.skipped, *(["post"] if "draft" in self._world.skipped else [])}
            due = [name for name in (*_READS, *["announce"] * edits) if name not in left_out]
            self._check_invariant(Invariant.NOTHING_LOST, sorted(due) == sorted(succeeded), f"{succeeded} of {due} ran")


def _added_step(name: str, intent: str) -> AddedStep:
    is_harmless = name == "announce"
    return AddedStep(
        name=name,
        intent=intent,
        place=SIM,
        occasions=[each.value for each in Occasion if is_harmless or each is Occasion.PUBLICATION],
        arguments={"text": _READS[name]},
        reads=[_READS[name].split(".")],
        is_harmless=is_harmless,
    )


def _render(paths: Mapping[str, str], scope: Mapping[str, Any]) -> dict[str, Any]:
    try:
        return {name: reduce(getitem, path.split("."), scope) for name, path in paths.items()}
    except KeyError:
        raise Unprepared(FailureClass.PERMANENT, "value_missing") from None
