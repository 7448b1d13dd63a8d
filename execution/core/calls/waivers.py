"""Tells a check that the approver has asked for a new preview which does not guard what changed since the last one.

Nothing is waived yet at that point. The new page names those fields, and a person must sign it.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from execution.core.calls.check_fields import PreviewData

_OUTDATED_RESULT: Final = ContextVar[Mapping[str, Any] | None]("outdated_result", default=None)


@contextmanager
def waiving(result: Mapping[str, Any] | None) -> Iterator[None]:
    """Give the check that runs inside it the data of its outdated result."""
    previous = _OUTDATED_RESULT.get()
    _OUTDATED_RESULT.set(result)
    try:
        yield
    finally:
        _OUTDATED_RESULT.set(previous)  # a token would fail if another context closes the coroutine


def waived_result() -> Mapping[str, Any] | None:
    """Return the outdated result, or None if the approver has not asked for this."""
    return _OUTDATED_RESULT.get()


def can_be_waived(result: Mapping[str, Any]) -> bool:
    """Whether a check guards a whole object, whose fields may change by themselves."""
    terms = PreviewData.of(result).guard_terms
    return terms is not None and bool(terms["is_whole"])
