"""People edit, hide and publish an article's draft and post on the site, while its approval and its steps wait."""

import asyncio
from collections.abc import Mapping
from typing import Final

from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.core.command import Review, SagaState, parse_params
from execution.core.follow_up import step_link_of
from execution.core.plans.step_notices import StepNotice
from execution.core.root_kinds import Role
from execution.core.states import ApprovalState, State, Verdict
from execution.intents.calls import AnyContext
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.added_steps import DOWN, TITLE, AddedStepSchedule, AddedStepWorld
from server.simulation.engine.intents.schedule import IntentSchedule
from server.simulation.engine.monitors.witness import Invariant

_HIDE: Final = {"status": "draft"}
_PUBLISH: Final = {"status": "publish"}
_TITLES: Final = tuple({"title": title} for title in ("Green tea", "Black tea", TITLE))
_TO_DRAFT: Final = (*_TITLES, {"content": "<p>Corrected</p>"}, _PUBLISH, _HIDE)
_TO_POST: Final = (*_TO_DRAFT, _HIDE, {"status": "private"})
_READ_AGE_MAX_S: Final = 30.0
"""No read can notice an edit that follows it, so a fence may go by anything that the site showed in this time."""
_PAUSES_S: Final = (0.0, 10.0, 120.0, 240.0)


class DirectEditWorld(AddedStepWorld):
    """The steps of `AddedStepWorld`, on a site where people also work."""

    name = "direct-edits"

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return DirectEditSchedule(bench, cls, seed)


class DirectEditSchedule(AddedStepSchedule):
    """One seed of the world. The approver also approves each step that warns of an old text."""

    keeps_draft_edits = True

    def __init__(self, bench: SimulationDatabase, world: type[AddedStepWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        self._is_editing_draft = True
        self._signed_title = ""
        self._replaced_titles: list[tuple[float, str]] = []
        """What readers saw before each edit by a person, with its time."""
        self._accepted_titles: dict[str, set[str]] = {}
        """For each step, the titles that the site had when a request that a person approved was made."""

    async def _cause_event(self, store: Store, intake: Intake) -> None:
        self._world.unavailable_step = self._rng.choice(("", "draft", "draft", "post", "post"))
        await self._until(lambda: self._article_id in self._sagas and bool(self._sagas[self._article_id].approvals))
        for _ in range(self._rng.choice((0, 0, 1, 2, 3))):
            self._is_editing_draft = self._rng.random() < 0.7  # otherwise the approval may come at any moment
            await self._edit(self._rng.choice(_TO_DRAFT), pause_s=self._rng.random() * 20)
        self._is_editing_draft = False

        await self._until_ended(self._article_id)
        if self._sagas[self._article_id].root.state is not State.SUCCESS:
            return
        for _ in range(self._rng.randint(1, 4)):
            await self._edit(self._rng.choice(_TO_POST), pause_s=self._rng.choice(_PAUSES_S))
            if self._rng.random() < 0.4:
                self._world.unavailable_step = ""
        self._world.unavailable_step = ""
        await asyncio.sleep(max(_PAUSES_S))
        await self._edit(_PUBLISH, pause_s=0.0)

    async def _edit(self, changes: Mapping[str, str], *, pause_s: float) -> None:
        self._replaced_titles.append((self._loop.time(), self._public_title()))
        self._site.person_saves(min(self._site.posts), changes)
        await asyncio.sleep(pause_s)

    def _titles_within(self, age_s: float) -> set[str]:
        since_s = self._loop.time() - age_s
        return {self._public_title(), *(title for at_s, title in self._replaced_titles if at_s >= since_s)}

    async def _answer(self, operations: Operations, saga: SagaState) -> None:
        request = saga.approval_pending_or_given()
        if request is None or request.state is not ApprovalState.PENDING or self._is_editing_draft:
            return
        if saga.root.role is not Role.ADDED_STEP:
            revision = parse_params(request.subject).get("revision", {})
            self._signed_title = revision.get("values", {}).get("title", TITLE)
        elif StepNotice.of(request).changed:
            age_s = (self._clock.now_ms() - request.requested_at_ms) / 1000
            self._accepted_titles[saga.root.command_id] = self._titles_within(age_s + _READ_AGE_MAX_S)
        await self._approve_if_pending(operations, saga)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        if saga.root.role is Role.ADDED_STEP:
            return super()._choose_review_verdict(saga, review)
        self._is_abandoned = True  # a conflict voids the article's approval, and no step starts without that
        return Verdict(self._rng.choice(review.verdicts.split(",")))

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        link = step_link_of(saga.root)
        if link is None or link.name == "announce":
            return
        public = self._titles_within(_READ_AGE_MAX_S) - {DOWN}
        self._check_invariant(Invariant.STOPS_HOLD, bool(public), f"{link.name} was sent for a hidden post")
        wanted = {self._signed_title, *self._accepted_titles.get(saga.root.command_id, ())}
        is_wanted = not public or bool(public & wanted)
        what = f"{link.name} sent {self._signed_title} instead of {public}"
        self._check_invariant(Invariant.APPROVED_BYTES, is_wanted, what)

    def _signed_text(self, ctx: AnyContext) -> str:
        return super()._signed_text(ctx).replace(TITLE, self._signed_title)

    def _check_endings(self) -> None:
        is_published = self._sagas[self._article_id].root.state is State.SUCCESS
        self._check_steps(expects_all=is_published and not self._is_abandoned, edits=0)
