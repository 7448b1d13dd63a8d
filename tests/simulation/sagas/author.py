"""Writes a shape as an intent, with the mock system that it changes."""

from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import httpx
from pydantic import BaseModel

import remit
from tests.simulation.sagas.shapes import ITEMS_MAX, SKIPPED_ITEM, LoopShape, NestedShape

JOB_POLLS = 3
RIVAL = "rival"


class Arguments(BaseModel):
    order_id: str = "o1"
    service: str = "shop"
    yes: bool = True
    no: bool = False
    lines: list[int]


@dataclass
class Record:
    id: str
    step: str
    key: str
    is_cancelled: bool = False
    polls_left: int = 0
    is_unseen: bool = False
    """It has landed late, and no lookup has returned it yet, so Remit cannot know of it."""


@dataclass
class System:
    """`requests` has every write that arrived, and `applied` those that changed something.

    `keys` has the key of each step that was looked up. `on_write` is awaited after each effect, with its name.
    """

    records: list[Record] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    applied: list[str] = field(default_factory=list)
    refusals: Counter = field(default_factory=Counter)
    busy: Counter = field(default_factory=Counter)
    keys: dict[str, str] = field(default_factory=dict)
    on_write: Callable[[str], Awaitable[None]] | None = None

    @property
    def standing(self):
        return {record.step for record in self.records if not record.is_cancelled and not record.is_unseen}

    @property
    def cancelled(self):
        return {record.step for record in self.records if record.is_cancelled}

    def land_late(self, step):
        """Apply a request that Remit has given up."""
        self.records.append(Record(f"r{len(self.records) + 1}", step, self.keys[step], is_unseen=True))
        self.applied.append(step)

    def reverse_by_hand(self, step):
        for record in self.records:
            if record.step == step:
                record.is_cancelled = True

    async def apply(self, write):
        self.applied.append(write)
        if self.on_write is not None:
            await self.on_write(write)

    def accepts(self, write):
        self.requests.append(write)
        if self.busy[write]:
            self.busy[write] -= 1
            raise remit.Unavailable
        if self.refusals[write]:
            self.refusals[write] -= 1
            return False
        return True


def write_intent(shape):
    steps = [_write_part(part) for part in shape.parts]
    lock = {"target": "service", "exclusive": True} if shape.is_exclusive else {}
    return remit.Intent("order", summary="Place an order", arguments=Arguments, key="order_id", steps=steps, **lock)


def _system_of(ctx):
    """The client maps each order to the records of its own, so that a rival's do not mix with them."""
    return ctx.client[ctx.args.order_id]


def _write_part(part):
    if isinstance(part, NestedShape):
        steps = [_write_part(each) for each in part.parts]
        return remit.Saga(part.name, steps, on_failure=part.on_failure, when=_write_condition(part))
    if isinstance(part, LoopShape):
        return remit.Loop([_write_step(each) for each in part.parts], for_each="lines", max_items=ITEMS_MAX)
    if part.is_loop:
        return _write_step(part, for_each="lines", max_items=ITEMS_MAX)
    return _write_step(part)


def _write_step(part, **loop):
    code = _StepCode(part)
    max_run_s = 5 if part.is_bounded else None
    undo_lookup = code.is_cancelled if part.has_undo_lookup else None
    compensation = remit.Compensation(code.cancel, lookup=undo_lookup, max_run_s=max_run_s)
    return remit.Step(
        part.name,
        code.create,
        lookup=code.find if part.lookup else None,
        compensation=compensation if part.has_compensation else None,
        harmless=part.is_harmless,
        idempotent=part.is_idempotent,
        max_run_s=max_run_s,
        on_rejected=part.on_rejected,
        when=_write_condition(part),
        run_if=None if part.run_if is None else code.should_run,
        **loop,
    )


def _write_condition(part):
    def holds(args):
        return getattr(args, part.when)

    async def holds_async(args):
        return holds(args)

    if part.when is None:
        return None
    return holds_async if part.is_when_async else holds


class _StepCode:
    def __init__(self, shape):
        self._shape = shape

    async def should_run(self, ctx):
        shape = self._shape
        if shape.reads is not None and not ctx.results[shape.reads].id:
            raise ValueError("a result always has an ID")
        return shape.run_if or (shape.is_loop and ctx.item != SKIPPED_ITEM)

    async def create(self, ctx):
        shape, system = self._shape, _system_of(ctx)
        earlier = [record for record in system.records if record.key == ctx.key]
        if earlier and (shape.is_idempotent or shape.is_harmless):
            system.requests.append(ctx.step)
            return self._response(earlier[0])
        if not system.accepts(ctx.step):
            return self._refusal()
        record = Record(f"r{len(system.records) + 1}", ctx.step, ctx.key, polls_left=JOB_POLLS * shape.is_job)
        system.records.append(record)
        await system.apply(ctx.step)
        return self._response(record)

    async def find(self, ctx):
        _system_of(ctx).keys[ctx.step] = ctx.key
        found = [record for record in _system_of(ctx).records if record.key == ctx.key]
        if not self._shape.finds_cancelled:
            found = [record for record in found if not record.is_cancelled]
        if not found:
            return None
        found[0].is_unseen = False
        if found[0].polls_left:
            found[0].polls_left -= 1
            return remit.Pending()
        return {"true": True, "object": found[0], "list": found}[self._shape.lookup]

    async def cancel(self, ctx):
        if not _system_of(ctx).accepts(ctx.step):
            return self._refusal()
        targets = self._standing_targets(ctx)
        for record in targets:
            record.is_cancelled = True
            await _system_of(ctx).apply(ctx.step)
        return httpx.Response(204 if targets else 404)

    async def is_cancelled(self, ctx):
        return not self._standing_targets(ctx)

    def _standing_targets(self, ctx):
        name = ctx.step.removeprefix("undo_")
        standing = [record for record in _system_of(ctx).records if not record.is_cancelled]
        if self._shape.undoes_by == "id":
            return [record for record in standing if record.id == ctx.results[name].id]
        return [record for record in standing if record.key == ctx.key_of(name)]

    def _response(self, record):
        return {
            "id": record.id,
            "object": record,
            "nothing": None,
            "other_field": {"booking_id": record.id, "status": 402},
            "response": httpx.Response(201),
        }[self._shape.returns]

    def _refusal(self):
        if self._shape.refuses_by == "response":
            return httpx.Response(402)
        if self._shape.refuses_by == "returning":
            return remit.Rejected("declined")
        raise remit.Rejected("declined")
