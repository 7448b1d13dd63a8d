"""Loops and branches in a declaration: a step's `for_each`, and a `when` that reads results or the loop's item."""

from contextlib import suppress
from typing import Any

from execution.intents.loops import UnknownResult
from execution.intents.model import Context
from server.intents.declared.expressions import Expression, Scope
from server.intents.declared.models import arguments_scope, item_value
from server.intents.declared.schema import Declaration, StepTable


def loop_scope(declaration: Declaration, ctx: Context[Any, Any], step_results: Scope) -> Scope:
    """Return `results` with a list for each loop, and `each` if the running step is part of one."""
    results = dict(step_results)
    current_list = _list_of_running_step(declaration, ctx)
    for step in declaration.steps:
        if step.for_each is not None and step.for_each != current_list:
            with suppress(UnknownResult):  # like the unknown result of any other step, it then has no value
                results[step.name] = _loop_results(ctx, step.name)
    if current_list is None:
        return {"results": results}
    return {"results": results, "each": item_value(ctx.item)}


def step_runs(declaration: Declaration, step: StepTable, ctx: Context[Any, Any]) -> object:
    """Test a step's `when` when its turn comes. Anything but a boolean opens a review, as does an unknown result."""
    assert step.when is not None
    for term in Expression(step.when).terms():
        read = [reference for reference in term.references() if reference[0] == "results"]
        scope = {**arguments_scope(ctx.args), "each": item_value(ctx.item)}
        value = term.value({**scope, "results": {each[1]: _result(declaration, step, ctx, each[1]) for each in read}})
        if read and not isinstance(value, bool):
            return None  # comparing a missing field with a number gives null, which must not skip the step
        if not value:
            return False
    return True


def _result(declaration: Declaration, reader: StepTable, ctx: Context[Any, Any], name: str) -> object:
    source = next((step for step in declaration.steps if step.name == name), None)
    if source is not None and source.for_each not in (None, reader.for_each):
        return _loop_results(ctx, name)
    result = ctx.results.get(name)
    return None if result is None else dict(result.data)


def _loop_results(ctx: Context[Any, Any], loop: str) -> list[dict[str, Any]]:
    return [dict(result.data) for result in ctx.results_of(loop)]


def _list_of_running_step(declaration: Declaration, ctx: Context[Any, Any]) -> str | None:
    """Return the argument that the running step repeats for. Its name is the loop's, followed by the item's."""
    loop = ctx.step.rpartition("_")[0]
    if any(ctx.step in (step.name, f"undo_{step.name}") for step in declaration.steps):
        return None
    for step in declaration.steps:
        if step.for_each is not None and loop in (step.name, f"undo_{step.name}"):
            return step.for_each
    return None
