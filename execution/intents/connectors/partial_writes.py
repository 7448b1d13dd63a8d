"""The result of a connector's write that took effect in part, and the call that completes it."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any, Final

from execution.core.calls.read_back import PARTIAL, UNFINISHED
from execution.core.outcomes import FailureClass, Receipt, Unprepared
from execution.intents.calls import AnyContext
from execution.intents.model import Function, Result

_REFUSALS: Final = (FailureClass.BUSINESS, FailureClass.PERMANENT, FailureClass.CONFLICT)


def partial_receipt(result: Result, missing: str) -> Receipt:
    """Return the receipt that stands until the write is completed. The status then says what is `missing`."""
    return replace(result, data={**result.data, PARTIAL: True, UNFINISHED: str(missing)}).receipt()


def as_completed(result: Result) -> Result:
    """Return a partial write's result without the note of what was missing."""
    return replace(result, data={key: value for key, value in result.data.items() if key not in (PARTIAL, UNFINISHED)})


async def run_completion(
    complete: Function, call_user_code: Callable[[str, Function, AnyContext], Awaitable[Any]], call: AnyContext
) -> Result:
    """Run `complete`, and return the write's result. The write stands even if the system refuses the rest."""
    result = call.results[call.step]
    try:
        await call_user_code("completion", complete, call)
    except Unprepared as error:
        if error.failure not in _REFUSALS:
            raise
        return result
    return as_completed(result)
