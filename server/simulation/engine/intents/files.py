"""A folder whose files an agent overwrites in a plan, while a person edits them too."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any, Final

from pydantic import BaseModel

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.read_back import DIFFERS, READ_BACK
from execution.core.calls.readings import CURRENT, Reading, Readings
from execution.core.plans.projection import active_projection
from execution.core.request import Prepared
from execution.intents.calls import _ActionCall, _sdk_call_bounds
from execution.intents.model import Check, Compensation, Rejected, Result, Step
from execution.intents.watch import AnyContext, InversePlan, UndoContext, WatchedIntent
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld

_NAME: Final = "files"
_GUARD: Final = "current_value_changed"


class _WriteArguments(BaseModel):
    name: str
    text: str


@dataclass(frozen=True, slots=True)
class FileWrite:
    """An effect of the call that writes `text`, or of its undo. `replaced` is what the file held."""

    text: str
    is_undo: bool
    replaced: str


class FileWorld(IntentWorld):
    """Every text is unique, so it names its call. The world is also the intent's `Watch` and `Inverse`."""

    name = "plans"
    guard, recovers, is_exact, system = _GUARD, True, True, _NAME

    def __init__(self, rng: Random) -> None:
        self.files = {name: f"old {name}" for name in "abc"}
        self.writes: list[FileWrite] = []
        self.proposals = [{"name": rng.choice("abc"), "text": f"call {n}"} for n in range(1, rng.randint(2, 5) + 1)]
        self._refused = {each["text"] for each in self.proposals if rng.random() < 0.15}
        self.calls = (Compensation(prepare=self._prepare_undo),)
        self.intent = WatchedIntent(
            _NAME,
            summary="Overwrite a file",
            arguments=_WriteArguments,
            key=("name", "text"),
            target="name",
            steps=[Step("call", self._write, lookup=self.read, max_run_s=10)],
            checks=[Check(_GUARD, self._read_current, until="call")],
            watch=self,
            inverse=self,
        )

    def _write(self, ctx: AnyContext) -> None:
        if ctx.args.text in self._refused:
            raise Rejected("disk_full")
        self.writes.append(FileWrite(ctx.args.text, is_undo=False, replaced=self.files[ctx.args.name]))
        self.files[ctx.args.name] = ctx.args.text

    async def _prepare_undo(self, ctx: AnyContext) -> Prepared:
        run, bounds = partial(self._write_back, ctx), _sdk_call_bounds(self.intent.all_steps[0])
        return _ActionCall(request_digest=f"undo {ctx.args.text}", bounds=bounds, ctx=ctx, run=run, has_lookup=True)

    async def _write_back(self, ctx: AnyContext) -> None:
        assert isinstance(ctx, UndoContext)
        self.writes.append(FileWrite(ctx.args.text, is_undo=True, replaced=self.files[ctx.args.name]))
        self.files[ctx.args.name] = ctx.before[CURRENT].value

    def _read_current(self, ctx: AnyContext) -> Result:
        name, found = ctx.args.name, Reading.of(self.files[ctx.args.name])
        if (projection := active_projection()) is not None:
            found = projection.expected((_NAME, ctx.place), name) or found
            projection.expect((_NAME, ctx.place), name, Reading.of(ctx.args.text, name))
        return Result(ctx.step, data=PreviewData(state_digest=found.digest, diff=f"+{ctx.args.text}").stored())

    async def read(self, ctx: AnyContext) -> Readings:
        return {CURRENT: Reading.of(self.files[ctx.args.name], ctx.args.name)}

    def shows_write(self, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        return bool(after[CURRENT].value == ctx.args.text)

    def sides(self, ctx: AnyContext, current: Reading) -> tuple[Any, Any]:
        return current.value, ctx.args.text

    def differences(self, ctx: AnyContext, before: Readings, after: Readings) -> Mapping[str, str]:
        return {} if self.shows_write(ctx, before, after) else {READ_BACK: DIFFERS}

    def plan(self, args: Any, before: Readings | None) -> InversePlan:
        return InversePlan(calls=(0,))

    def describe(self, index: int, ctx: AnyContext) -> tuple[str, Any]:
        return "write", ctx.args.name

    def shows_call(self, index: int, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        return after[CURRENT].digest == before[CURRENT].digest

    def has_effect(self, arguments: Mapping[str, Any], step: str) -> bool:
        """A call has its effect until it is undone."""
        own = [write for write in self.writes if write.text == arguments["text"]]
        return bool(own) and own[-1].is_undo == (step != "call")

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """No call overwrites a person's edit that the approver did not see. `PlanSchedule` checks the rest."""
        for write in self.writes:
            if not write.is_undo and write.replaced.startswith("unseen"):
                yield f"{write.text} overwrote {write.replaced}"
