"""Finds a database's own implementation of a class that shared code declares."""

from abc import ABC
from functools import cache
from importlib import import_module
from typing import Final, Self, cast

KINDS: Final = ("postgresql", "mysql", "sqlite")
"""The databases' folders."""


class Part(ABC):  # noqa: B024 - its subclasses declare the abstract methods
    """Behaviour that differs between databases.

    Shared code declares a subclass, and `parts.py` in each database's folder names its implementation. That is
    imported on first use, so a home loads only the drivers that it needs.

    Example::

        clock = Clock.of(settings.kind)()
    """

    @classmethod
    def of(cls, kind: str) -> type[Self]:
        """Return the implementation in the folder `kind`."""
        return cast("type[Self]", _implementation(cls, kind))


@cache
def _implementation(part: type[Part], kind: str) -> type[Part]:
    # The databases' folders import the shared code, so an import statement here would be a cycle.
    implementation: type[Part] | None = import_module(f"{__package__}.{kind}.parts").implementation_of(part)
    if implementation is None:
        raise TypeError(f"{kind}/parts.py names no implementation of {part.__name__}.")
    return implementation
