"""Finds a database's own implementation of a class that shared code declares."""

from __future__ import annotations

import inspect
from abc import ABC
from functools import cache
from importlib import import_module
from typing import ClassVar, Final, Self, cast

KINDS: Final = ("postgresql", "mysql", "sqlite")
"""The databases' folders."""


class Part(ABC):
    """Behaviour that differs between databases.

    Shared code declares a subclass and sets `module`. Each database's folder has a module of that name, which defines
    one implementation. That module is imported on first use, so a home loads only the drivers that it needs.

    Example::

        class Counters(Part):
            module = "counters"

        counters = Counters.of(settings.kind)()
    """

    module: ClassVar[str]

    @classmethod
    def of(cls, kind: str) -> type[Self]:
        """Return the implementation in the folder `kind`."""
        return cast("type[Self]", _implementation(cls, f"{__package__}.{kind}.{cls.module}"))


@cache
def _implementation(declared: type, module: str) -> type:
    classes = inspect.getmembers(import_module(module), inspect.isclass)
    found = [each for _, each in classes if each.__module__ == module and issubclass(each, declared)]
    if len(found) != 1:
        raise TypeError(f"{module} must define one subclass of {declared.__name__}, but defines {len(found)}.")
    return found[0]
