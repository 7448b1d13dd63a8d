"""Gives a step's `run_if` its results, and keeps it from deciding on one that nobody knows."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from execution.intents.loops import UnknownResult, item_step, names_for_item
from execution.intents.model import Context, Intent, Result


class _KnownResults(Mapping[str, Result]):
    """A step that an operator ruled present has run but has no result. It must not pass for one that was skipped."""

    def __init__(self, results: Mapping[str, Result], unknown: frozenset[str]) -> None:
        self._results = results
        self._unknown = unknown

    def __getitem__(self, name: str) -> Result:
        # `get` and `in` come here too, and catch only KeyError.
        if name in self._unknown:
            raise UnknownResult(name)
        return self._results[name]

    def __iter__(self) -> Iterator[str]:
        return iter({*self._results, *self._unknown} if self._unknown else self._results)

    def __len__(self) -> int:
        return len(self._results) + len(self._unknown)


def condition_context(intent: Intent, ctx: Context[Any, Any], unknown: frozenset[str]) -> Context[Any, Any]:
    """Return a context in which reading the result of an `unknown` step raises UnknownResult."""
    step = item_step(intent, ctx.step)
    if step is not None:
        unknown |= {loop for loop, name in names_for_item(intent, step, ctx.args).items() if name in unknown}
    return replace(ctx, results=_KnownResults(ctx.results, unknown))
