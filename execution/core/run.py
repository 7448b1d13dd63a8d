"""Tells one run of a saga from the next. A run ends whenever the saga has to wait, for example for a person."""

from contextvars import ContextVar
from typing import Final

_RUN: Final = ContextVar[object]("run", default=None)


def begin_run() -> None:
    """Start a new run in this task."""
    _RUN.set(object())


def current_run() -> object:
    """Return a value that identifies this task's run, or None outside a saga."""
    return _RUN.get()
