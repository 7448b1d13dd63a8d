"""Draws a saga, and what goes wrong in its run, from a seed."""

import random
from dataclasses import dataclass, field, replace
from string import ascii_lowercase

ITEMS_MAX = 3
SKIPPED_ITEM = 2
FAULTS = ("lose_request", "lose_response", "lose_response", "crash_before", "crash_after", "refuse", "refuse", "busy")


@dataclass
class StepShape:
    """How an author has written one step, and how its system behaves."""

    name: str
    has_compensation: bool = False
    is_harmless: bool = False
    lookup: str | None = None
    """What it returns for a match: "true", "object" or "list"."""
    returns: str = "id"
    """What the action returns: "id", "object", "nothing", "other_field" or "response"."""
    refuses_by: str = "raising"
    """Or "returning" the exception, or a "response" with HTTP 402."""
    is_idempotent: bool = False
    is_bounded: bool = False
    is_job: bool = False
    on_rejected: str = "compensate"
    undoes_by: str = "key"
    """Or by the "id" in the step's result."""
    has_undo_lookup: bool = False
    finds_cancelled: bool = False
    when: str | None = None
    """The argument that decides whether it runs."""
    is_when_async: bool = False
    is_loop: bool = False
    run_if: bool | None = None
    """What its condition on results decides. In a loop, False skips only the second item."""
    reads: str | None = None
    """The earlier step whose result that condition reads."""


@dataclass
class NestedShape:
    name: str
    parts: list
    on_failure: str
    when: str | None = None
    is_when_async: bool = False


@dataclass
class LoopShape:
    """Several steps that all run for one item before the next."""

    parts: list
    when = None


@dataclass
class Fault:
    kind: str
    write: str
    times: int = 1


@dataclass
class Shape:
    """A saga, and what happens to it.

    Attributes:
        cancel_at: The number of waits and reviews before the cancellation.
        hold_at: The write during which an operator pauses the command.
        stop_chance: How likely an operator is to stop the command where that is offered.
        pivot_lands: When a pivot that was given up lands after all: before a "ruling", during a "rollback", or once
            the command has "ended".
        reverses_step: Whether someone reverses a finished step while a review is open.
        is_exclusive: Whether the intent locks its target. Another command then competes for it.
    """

    parts: list
    items: int = 1
    faults: list[Fault] = field(default_factory=list)
    undo_faults: list[Fault] = field(default_factory=list)
    cancel_at: int | None = None
    hold_at: str | None = None
    stop_chance: float = 0.0
    pivot_lands: str | None = None
    reverses_step: bool = False
    is_exclusive: bool = False

    @property
    def steps(self):
        """Every step, with one for each item of a loop."""
        return list(self._expand(self.parts, only_planned=False))

    @property
    def pivot(self):
        final = [step for step in self.steps if not (step.has_compensation or step.is_harmless)]
        return final[0] if final else self.steps[-1]

    @property
    def planned(self):
        """The steps whose conditions hold."""
        return [step for step in self._expand(self.parts, only_planned=True) if step.run_if is not False]

    def _expand(self, parts, *, only_planned):
        for part in parts:
            if only_planned and part.when == "no":
                continue
            if isinstance(part, NestedShape):
                yield from self._expand(part.parts, only_planned=only_planned)
            elif isinstance(part, LoopShape):
                for steps_of_item in zip(*map(self._items_of, part.parts), strict=True):
                    yield from steps_of_item
            else:
                yield from self._items_of(part)

    def _items_of(self, step):
        if not step.is_loop:
            return [step]
        items = []
        for number in range(1, self.items + 1):
            run_if = step.run_if if number == SKIPPED_ITEM else None
            items.append(replace(step, name=f"{step.name}_{number}", run_if=run_if))
        declared = list(walk(self.parts))
        if step is declared[-1] and all(each.has_compensation or each.is_harmless for each in declared):
            items[-1].name = f"{step.name}_last"
        return items

    def step_of(self, write):
        return next(step for step in self.steps if step.name == write.removeprefix("undo_"))


def walk(parts):
    for part in parts:
        if isinstance(part, StepShape):
            yield part
        else:
            yield from walk(part.parts)


def draw_shape(seed):
    rng = random.Random(seed)
    names = (f"step_{first}{second}" for first in "ab" for second in ascii_lowercase)
    parts = [_draw_preparation(rng, names, depth=0) for _ in range(rng.randint(0, 3))]
    ending = rng.choice(("final", "final", "final", "final", "compensable", "compensable", "harmless"))
    role = {"has_compensation": ending == "compensable", "is_harmless": ending == "harmless"}
    if ending != "harmless" and rng.random() < 0.15:
        parts.append(_draw_loop(rng, names, **role))
        pivot = parts[-1].parts[0 if ending == "final" else -1]
    else:
        pivot = _draw_step(rng, next(names), **role)
        parts.append(pivot)
    if ending == "final":
        parts += [_draw_later_part(rng, names) for _ in range(rng.randint(0, 2))]
    _draw_flow(rng, parts, pivot)
    shape = Shape(parts, items=rng.randint(1 if pivot.is_loop else 0, ITEMS_MAX))
    shape.faults = _draw_faults(rng, shape)
    undoable = [f"undo_{step.name}" for step in shape.planned if step.has_compensation]
    if undoable and rng.random() < 0.7:
        shape.undo_faults = [_draw_fault(rng, undoable, kinds=(*FAULTS, "refuse", "refuse"))]
    _draw_people(rng, shape)
    return shape


def _draw_people(rng, shape):
    """Draw what operators and others do while the command runs."""
    if rng.random() < 0.15:
        shape.cancel_at = rng.randint(0, 3)
    if rng.random() < 0.25:
        shape.hold_at = rng.choice(shape.planned).name
    shape.stop_chance = rng.choice((0.0, 0.3, 0.8))
    shape.reverses_step = rng.random() < 0.3
    shape.is_exclusive = rng.random() < 0.2
    if shape.reverses_step:  # this opens a review if the step follows the pivot, or asks for one
        shape.faults.append(Fault("refuse", shape.planned[-1].name))


def _draw_loop(rng, names, **role):
    steps = [_draw_step(rng, next(names), **role) for _ in range(2)]
    return LoopShape([replace(step, is_loop=True) for step in steps])


def _draw_later_part(rng, names):
    if rng.random() < 0.1:
        return _draw_loop(rng, names)
    return _with_condition(rng, _draw_step(rng, next(names)))


def _draw_flow(rng, parts, pivot):
    """Make some steps loops, and let some depend on the result of an earlier step that always runs."""
    earlier = None
    for step in walk(parts):
        step.is_loop = step.is_loop or rng.random() < 0.15
        if step is not pivot and rng.random() < 0.25:
            step.run_if = rng.random() < 0.5
            step.reads = earlier
        always_runs = step in parts and step.when is None and step.run_if is None and not step.is_loop
        if always_runs:
            earlier = step.name


def _draw_preparation(rng, names, depth):
    if depth < 2 and rng.random() < 0.2:
        name = next(names).replace("step", "part")
        parts = [_draw_preparation(rng, names, depth + 1) for _ in range(rng.randint(1, 2))]
        return _with_condition(rng, NestedShape(name, parts, rng.choice(("fail", "continue", "continue", "ask"))))
    if rng.random() < 0.07:
        return _draw_loop(rng, names, has_compensation=True)
    is_harmless = depth == 0 and rng.random() < 0.1
    step = _draw_step(rng, next(names), has_compensation=not is_harmless, is_harmless=is_harmless)
    return _with_condition(rng, step)


def _with_condition(rng, part):
    part.when = rng.choice((None, None, None, "yes", "no"))
    part.is_when_async = rng.random() < 0.3
    return part


def _draw_step(rng, name, **role):
    step = StepShape(
        name,
        **role,
        lookup=rng.choice((None, None, "true", "true", "object", "list")),
        returns=rng.choice(("id", "object", "nothing", "other_field", "response")),
        refuses_by=rng.choice(("raising", "raising", "raising", "returning", "response")),
        is_idempotent=rng.random() < 0.2,
        is_bounded=rng.random() < 0.7,
        on_rejected=rng.choice(("compensate", "compensate", "review")),
        has_undo_lookup=rng.random() < 0.7,
    )
    step.is_job = step.lookup is not None and rng.random() < 0.15
    step.finds_cancelled = step.has_undo_lookup and rng.random() < 0.3
    # Without both lookups, nothing can tell a wrong ID from an object that is gone.
    if step.lookup and step.has_undo_lookup and rng.random() < 0.6:
        step.undoes_by = "id"
    return step


def _draw_faults(rng, shape):
    """A compensation runs only after a refusal, so many runs have one besides their two faults."""
    writes = [step.name for step in shape.planned] + [shape.pivot.name]
    rollbacks = [f"undo_{step.name}" for step in shape.planned if step.has_compensation and step != shape.pivot]
    nested = {step.name for part in shape.parts if isinstance(part, NestedShape) for step in walk(part.parts)}
    nested_writes = [name for name in writes if name[: len("step_aa")] in nested]
    faults = []
    if rng.random() < 0.3:
        faults.append(Fault("refuse", shape.pivot.name, times=100))
        writes += rollbacks
        if shape.pivot.lookup and rollbacks and rng.random() < 0.7:
            shape.pivot_lands = rng.choice(("ruling", "ruling", "rollback"))
            faults.append(_draw_fault(rng, rollbacks, kinds=("refuse", "refuse", "lose_request", "lose_response")))
    elif shape.pivot.lookup and not shape.pivot.is_bounded and rng.random() < 0.5:
        faults.append(Fault("lose_request", shape.pivot.name))
        shape.pivot_lands = "ended"
    if nested_writes and rng.random() < 0.7:
        faults.append(Fault("refuse", rng.choice(nested_writes), times=100))
    return faults + [_draw_fault(rng, writes) for _ in range(rng.choice((0, 1, 2, 2, 2)))]


def _draw_fault(rng, writes, kinds=FAULTS):
    kind = rng.choice(kinds)
    return Fault(kind, rng.choice(writes), times=rng.choice((1, 100)) if kind == "refuse" else 1)
