"""Lets an adapter reuse its reads between the checks of one run of a saga, or within one read of an agent.

A lookup decides whether a write is sent or has landed, and is judged by the time at which it began. So each lookup
starts without the objects that were read before it.
"""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Final


@dataclass(slots=True)
class ReadScope:
    """Adapters choose the keys and the values.

    objects: what was read since the latest lookup began.
    references: what no lookup judges, such as the ID that belongs to a name.
    """

    objects: dict[Hashable, Any] = field(default_factory=dict)
    references: dict[Hashable, Any] = field(default_factory=dict)


_SCOPE: Final = ContextVar[ReadScope | None]("read_scope", default=None)


def current_read_scope() -> ReadScope | None:
    """Return the scope, or None if nothing may be reused."""
    return _SCOPE.get()


@contextmanager
def reusing_reads() -> Iterator[None]:
    """Give the block, and the tasks that it starts, an empty scope."""
    outer = _SCOPE.get()
    _SCOPE.set(ReadScope())
    try:
        yield
    finally:
        _SCOPE.set(outer)


def forget_read_objects() -> None:
    """Make the following reads see the system as it is from now on."""
    if (scope := _SCOPE.get()) is not None:
        scope.objects.clear()
