"""Erasable commands whose steps and compensations start jobs that stay pending for a while and may then fail."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, Final

from pydantic import BaseModel

from execution.core.outcomes import Failed, Pending
from execution.intents.model import Compensation, Context, InProgress, Intent, Step
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld

_FAILURE_RATE: Final = 0.25


class _ExportArguments(BaseModel):
    export_id: str


_Context = Context[_ExportArguments, None]


@dataclass(slots=True)
class _FakeJob:
    polls_left: int
    fails: bool


class JobWorld(IntentWorld):
    """The system lists failed jobs beside their retries. Only the first step's requests are deduplicated."""

    name = "jobs"

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._jobs = defaultdict[tuple[str, str], list[_FakeJob]](list)
        self._reserved: set[str] = set()
        release = Compensation(lambda ctx: self._reserved.discard(ctx.args.export_id), probe=self._random_health_check)
        lifetime_s = rng.choice((30.0, 86_400.0))
        steps = [
            Step("reserve", self._reserve_export, idempotent=True, key_lifetime_s=lifetime_s, compensation=release),
            Step("stage", compensation=Compensation(**self._job_step_options()), **self._job_step_options()),
            Step("run", on_rejected="review" if rng.random() < 0.5 else "compensate", **self._job_step_options()),
            Step("index", **self._job_step_options()),
        ]
        self.intent = Intent(
            "export", summary="Run an export", arguments=_ExportArguments, key="export_id", steps=steps, erasable=True
        )
        self.proposals = [{"export_id": "export-1"}, {"export_id": "export-2"}]

    def _job_step_options(self) -> dict[str, Any]:
        return {"action": self._start_job, "lookup": self._find_job, "max_run_s": self._rng.choice((10, 10, None))}

    def _random_health_check(self, ctx: _Context) -> bool:
        return self._rng.random() < 0.7

    def _reserve_export(self, ctx: _Context) -> None:
        if ctx.args.export_id in self._reserved and self._rng.random() < 0.6:
            raise InProgress
        self._reserved.add(ctx.args.export_id)

    def _start_job(self, ctx: _Context) -> int:
        jobs = self._jobs[ctx.args.export_id, ctx.step]
        jobs.append(_FakeJob(polls_left=self._rng.choice((0, 2, 20)), fails=self._rng.random() < _FAILURE_RATE))
        return len(jobs)

    def _find_job(self, ctx: _Context) -> list[object]:
        found: list[object] = []
        for number, job in enumerate(self._jobs[ctx.args.export_id, ctx.step], start=1):
            job.polls_left = max(0, job.polls_left - 1)
            found.append(Pending() if job.polls_left else Failed(message="No space") if job.fails else number)
        return found

    def has_effect(self, arguments: Mapping[str, Any], step: str) -> bool | None:
        jobs = self._jobs.get((arguments["export_id"], step))
        return None if jobs is None else any(not job.fails for job in jobs)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        for ending in endings:
            name = ending.arguments["export_id"]
            jobs = {step: self._jobs[name, step] for step in ("stage", "undo_stage", "run", "index")}
            done = [sum(not job.fails for job in each) for each in jobs.values()]
            allowed = [[1, 0, 1, 1]] if ending.state == "SUCCESS" else [[0, 0, 0, 0], [1, 1, 0, 0]]
            if done not in allowed or any(job.polls_left for each in jobs.values() for job in each):
                yield f"{name} is {ending.state} with the jobs {jobs}"
            if (name in self._reserved) != (ending.state == "SUCCESS"):
                yield f"{name} is {ending.state}, which its reservation contradicts"
