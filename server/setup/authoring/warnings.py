"""Finds valid declarations that are likely to behave differently from what their author expects."""

from collections.abc import Iterator

from adapters.upstream.calls import SCHEMA_CHANGED
from execution.intents.model import Effect, Intent, Step
from server.intents.declared.expressions import template_references
from server.intents.declared.operations import DeclaredOperation
from server.intents.wrapped.compiler import TURNED_OFF


def check_warnings(intent: Intent) -> Iterator[str]:
    """Warn about checks that the intent's own writes can make fail."""
    checks = [check for check in intent.checks if check.name not in (SCHEMA_CHANGED, TURNED_OFF)]
    for step in intent.all_steps:
        if checks and step.idempotent and step.lookup is None and not step.harmless:
            names = ", ".join(f'"{check.name}"' for check in checks)
            yield (
                f'If "{step.name}" changes what the check {names} reads, it cannot be resent after a lost response, '
                "and an operator must decide. Add a lookup to the step."
            )
        if intent.effects[step.name] is Effect.PIVOT:
            return
        checks = [check for check in checks if check.until != step.name]
        for check in checks:
            if check.name in _restored_results(step):
                yield (
                    f'The compensation of "{step.name}" restores a value that the check "{check.name}" read. If the '
                    f'step changes that value, the check fails and the command is undone. Set until = "{step.name}".'
                )


def tool_warnings(intent: Intent) -> Iterator[str]:
    """Warn about one tool of a wrapped server."""
    yield from check_warnings(intent)
    if intent.all_steps[-1].compensation:
        yield "The compensation of the last step never runs, because no later step can fail."


def _restored_results(step: Step) -> set[str]:
    """Return the names of the results that a declared compensation sends and its step does not."""
    operation = getattr(step.prepare, "__self__", None)
    if not isinstance(operation, DeclaredOperation) or operation.step.compensation is None:
        return set()
    restored = set(template_references(operation.step.compensation.templates())) - set(
        template_references(operation.step.templates())
    )
    return {name[1] for name in restored if name[0] == "results" and name[1:]}
