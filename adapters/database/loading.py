"""Imports `implementation` on first use. A process that only lists or approves commands needs no SQL parser."""

from collections.abc import Awaitable, Callable
from importlib import import_module
from operator import attrgetter
from typing import Any


def load(name: str, module: str = "implementation") -> Any:
    """Return what a module of this package has under a dotted name."""
    # The implementation imports the declarations, so an import statement here would be a cycle.
    return attrgetter(name)(import_module(f"{__package__}.{module}"))


def deferred(name: str, module: str = "implementation") -> Callable[..., Awaitable[Any]]:
    """Return a function that runs the async function of that name."""

    async def run(*arguments: Any) -> Any:
        return await load(name, module)(*arguments)

    return run
