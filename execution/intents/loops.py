"""Plans and runs a `Loop`, or a step with `for_each`, as ordinary steps.

A saga's steps are fixed, so it has one for each possible item, and a command plans those that its list needs. The
engine, the approval and an undo see nothing but these steps.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from pydantic import BaseModel

from execution.intents.model import Check, Context, Intent, Result, Step
from execution.proposal import IntakeRefused


class UnknownResult(LookupError):
    """An operator ruled a step present without a lookup, so nobody knows its result."""


def loop_of(step: Step) -> str | None:
    """Return the name that the author gave to the step's loop, or None if it is not part of one."""
    return step.name.rpartition("_")[0] if step.for_each else None


def _index_in(step: Step, count: int) -> int | None:
    """Return the index of the step's item in a list of that length, or None if such a list does not need the step."""
    suffix = step.name.rpartition("_")[2]
    number = count if suffix == "last" else int(suffix)
    return number - 1 if 1 <= number <= count else None


def steps_of_loop(intent: Intent, loop: str) -> list[Step]:
    """Return the steps for all possible items of a loop. The list is empty if the name is not a loop's."""
    return [step for step in intent.all_steps if loop_of(step) == loop]


def argument_name(intent: Intent, step: Step) -> str:
    """Return the name under which agents and approvers see the loop's list."""
    assert step.for_each is not None
    return intent.arguments.model_fields[step.for_each].alias or step.for_each


def _require_valid_list(intent: Intent, loop: Step, args: BaseModel) -> None:
    """Raise IntakeRefused unless the declared step can run for each item of a proposal's list."""
    field = argument_name(intent, loop)
    items = _items(loop, args)
    if not isinstance(items, list | tuple):  # a set has no order, so two workers could disagree about its first item
        detail = (
            f"`{field}` is not a list, so no step can run for each of its items. The intent's author must fix that."
        )
        raise IntakeRefused("invalid_arguments", field=field, detail=detail)
    if len(items) > (loop.max_items or 0):
        detail = f"`{field}` has {len(items)} items, and at most {loop.max_items} are allowed."
        raise IntakeRefused("invalid_arguments", field=field, detail=detail)
    pivot = intent.steps_up_to_pivot[-1]
    if not items and any(step.name == pivot for step in steps_of_loop(intent, loop.name)):
        raise IntakeRefused("invalid_arguments", field=field, detail=f"`{field}` needs at least one item.")


def plan_loop(intent: Intent, repeated: Sequence[Step], args: BaseModel) -> list[str]:
    """Return the names of a loop's steps for a proposal's items, in order. Raises IntakeRefused."""
    planned = {}
    for loop in repeated:
        _require_valid_list(intent, loop, args)
        count = len(_items(loop, args))
        for step in steps_of_loop(intent, loop.name):
            index = _index_in(step, count)
            if index is not None:
                # The step for the last item comes last, and replaces the numbered one.
                planned[loop.name, index] = step.name
    names = set(planned.values())
    return [step.name for step in intent.all_steps if step.name in names]


def signed_item(intent: Intent, step: Step, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return where the approver finds the step's item. The value stays in the arguments, which can be erased."""
    name = argument_name(intent, step)
    return {"argument": name, "index": _index_in(step, len(arguments[name]))}


def _results_of_loop(intent: Intent, results: Mapping[str, Result], unknown: frozenset[str], loop: str) -> list[Result]:
    """Return the results of the items that have run, in order. This is `Context.results_of`."""
    possible = steps_of_loop(intent, loop)
    if not possible:
        raise LookupError(f'"{loop}" is not a step with for_each')
    names = [step.name for step in possible]
    if not unknown.isdisjoint(names):
        raise UnknownResult(loop)  # a shorter list would pass for the whole
    return [results[name] for name in names if name in results]


def item_step(intent: Intent, name: str) -> Step | None:
    """Return the item's step that has this name, or whose compensation has it."""
    compensated = name.removeprefix("undo_")
    for step in intent.all_steps:
        if step.for_each and (step.name == name or (step.compensation and step.name == compensated)):
            return step
    return None


def has_loop_ended_check(intent: Intent, check: Check, ctx: Context[Any, Any]) -> bool:
    """Whether the check lasts until a repeated step, which has run for an item and may have made it false."""
    if check.until is None or item_step(intent, ctx.step) is None or not steps_of_loop(intent, check.until):
        return False
    try:
        return bool(ctx.results_of(check.until))
    except UnknownResult:
        return True


def names_for_item(intent: Intent, step: Step, args: BaseModel) -> dict[str, str]:
    """Map the name of each loop over the same list, and of its compensation, to its step for the same item."""
    count = len(_items(step, args))
    index = _index_in(step, count)
    names = {}
    for other in intent.all_steps:
        if other.for_each == step.for_each and _index_in(other, count) == index:
            loop = str(loop_of(other))
            names[loop] = other.name
            names[f"undo_{loop}"] = f"undo_{other.name}"
    return names


def with_loops(intent: Intent, ctx: Context[Any, Any], unknown: frozenset[str]) -> Context[Any, Any]:
    """Add `results_of`, and give an item's step its item. That step names results and keys as it would without a loop.

    `unknown` names the steps that have run, but whose results nobody knows.
    """
    ctx = replace(ctx, results_of=partial(_results_of_loop, intent, ctx.results, unknown))
    step = item_step(intent, ctx.step)
    if step is None:
        return ctx
    items = _items(step, ctx.args)
    index = _index_in(step, len(items))
    assert index is not None, "only planned steps run"
    names = names_for_item(intent, step, ctx.args)
    own_results = {loop: ctx.results[name] for loop, name in names.items() if name in ctx.results}
    return replace(
        ctx,
        item=items[index],
        results={**ctx.results, **own_results},
        key_of=lambda name: ctx.key_of(names.get(name, name)),
    )


def _items(step: Step, args: BaseModel) -> Any:
    assert step.for_each is not None
    items = getattr(args, step.for_each)
    return [] if items is None else items
