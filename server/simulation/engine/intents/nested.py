"""Random trees of nested sagas on a system that deduplicates nothing, so that every repeated write shows.

The writes are compared with those of a sequential interpreter of the same tree that knows nothing of crashes.
"""

import json
from collections.abc import Iterator, Sequence
from itertools import count
from random import Random
from typing import Any, Final, Literal

from pydantic import BaseModel

from execution.core.states import ReviewKind, State, Verdict
from execution.intents.model import Compensation, Context, Intent, Loop, Rejected, Saga, Step
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld

DEPTH_MAX: Final = 2
_POLICIES: Final[tuple[Literal["fail", "continue", "ask"], ...]] = ("fail", "continue", "ask")


class _JobArguments(BaseModel):
    job_id: str


class NestedWorld(IntentWorld):
    """One command, some of whose steps are always rejected."""

    name = "nested"

    def __init__(self, rng: Random) -> None:
        self._rng, self._numbers = rng, count()
        self._writes: list[str] = []
        steps: list[Step | Saga] = [self._random_step(), *(self._random_saga(1) for _ in range(rng.randint(1, 2)))]
        steps.append(Step("commit", **self._write_step_options()))
        self.intent = Intent("job", summary="Run a job", arguments=_JobArguments, key="job_id", steps=steps)
        self._rejected = {step.name for step in rng.sample(self.intent.all_steps[1:], rng.randint(1, 2))}
        self.proposals = [{"job_id": "job-1"}]

    def _write_step_options(self) -> dict[str, Any]:
        max_run_s = self._rng.choice((10, 10, 10, None))
        return {
            "action": self._record_step_write,
            "lookup": lambda ctx: ctx.step in self._writes,
            "max_run_s": max_run_s,
        }

    def _random_step(self) -> Step:
        return Step(
            f"step_{next(self._numbers)}",
            compensation=Compensation(**self._write_step_options()),
            on_rejected="review" if self._rng.random() < 0.2 else "compensate",
            **self._write_step_options(),
        )

    def _random_saga(self, depth: int) -> Saga:
        nests = [depth < DEPTH_MAX and self._rng.random() < 0.25 for _ in range(self._rng.randint(2, 3))]
        steps: list[Step | Saga] = [self._random_saga(depth + 1) if nest else self._random_step() for nest in nests]
        return Saga(f"saga_{next(self._numbers)}", steps, on_failure=self._rng.choice(_POLICIES))

    def _record_step_write(self, ctx: Context[_JobArguments, None]) -> None:
        if ctx.step in self._rejected or (ctx.step.startswith("undo_") and self._rng.random() < 0.05):
            raise Rejected
        self._writes.append(ctx.step)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        saga, writes = endings[0].saga, self._writes
        asked = [r for r in saga.reviews if r.kind is ReviewKind.NESTED_SAGA_FAILED]
        allowed = {json.loads(r.facts)["saga"] for r in asked if r.verdict == Verdict.CONTINUE}
        model = _ExpectedWrites(set(writes), allowed)
        succeeded = model.run(self.intent.steps)
        # A compensation that is in review does not hold up the others.
        reordered = any(
            saga.member(r.command_id).compensates or r.kind is ReviewKind.COMPENSATION_FAILED for r in saga.reviews
        )
        same = sorted(writes) == sorted(model.writes) if reordered else writes == model.writes
        if not same or succeeded != (saga.root.state is State.SUCCESS):
            yield f"the command is {saga.root.state} after {writes}; expected {model.writes}"
        fatal = saga.find_part(model.last_failed.upper())
        if saga.root.ending == "failed" and (fatal is None or fatal.error_code is None):
            yield f"the command failed after {writes}, although its nested sagas contained every failure"


class _ExpectedWrites:
    """Computes the correct writes, given which steps succeeded and which failed sagas the operator let pass."""

    def __init__(self, succeeding: set[str], allowed: set[str]) -> None:
        self._succeeding, self._allowed = succeeding, allowed
        self._done: list[str] = []
        self._abandoned = False
        self.writes: list[str] = []
        self.last_failed = ""

    def run(self, parts: Sequence[Step | Loop | Saga]) -> bool:
        before = len(self._done)
        if all(map(self._part_succeeds, parts)):
            return True
        while len(self._done) > before:
            self.writes.append(f"undo_{self._done.pop()}")
        return False

    def _part_succeeds(self, part: Step | Loop | Saga) -> bool:
        assert not isinstance(part, Loop), "these sagas have no loops"
        if isinstance(part, Saga):
            if self.run(part.steps):
                return True
            self._abandoned |= part.on_failure == "ask" and part.name not in self._allowed
            return part.on_failure != "fail" and not self._abandoned
        if part.name not in self._succeeding:
            self.last_failed = part.name
            return False
        self.writes.append(part.name)
        self._done.append(part.name)
        return True
