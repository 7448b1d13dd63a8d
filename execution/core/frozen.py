"""Fast construction and copying for the frozen dataclasses that the engine creates at every step.

The standard constructor of a frozen dataclass calls `object.__setattr__` once per field. These functions set the
instance's dictionary in one call instead, so the classes must not use slots or `__post_init__`.
"""

from collections.abc import Mapping
from dataclasses import MISSING, fields
from functools import update_wrapper
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

_SET: Final = object.__setattr__


def fast_init[T: "DataclassInstance"](cls: type[T]) -> type[T]:
    """Give a frozen, keyword-only dataclass an equivalent constructor that is several times faster."""
    declared, standard = fields(cls), cls.__init__
    if hasattr(cls, "__slots__") or hasattr(cls, "__post_init__") or not all(f.kw_only and f.init for f in declared):
        raise TypeError(f"{cls.__name__} must be keyword-only, without slots and without __post_init__")
    factories = {f.name: f.default_factory for f in declared if f.default_factory is not MISSING}
    values = {f.name: f.name for f in declared}
    values |= {name: f"_factories[{name!r}]() if {name} is _defaults[{name!r}] else {name}" for name in factories}
    items = ", ".join(f"{name!r}: {value}" for name, value in values.items())
    source = f"def __init__(self, *, {', '.join(values)}): _set(self, '__dict__', {{{items}}})"
    scope: dict[str, Any] = {"_set": _SET, "_factories": factories, "_defaults": standard.__kwdefaults__}
    exec(source, scope)  # noqa: S102 (built from field names, as in `dataclasses`)
    scope["__init__"].__kwdefaults__ = standard.__kwdefaults__
    cls.__init__ = update_wrapper(scope["__init__"], standard)  # type: ignore[method-assign]  # that is the purpose
    for name in (f.name for f in declared if callable(f.default)):
        delattr(cls, name)  # or the default would look like a method
    return cls


def fast_replace[T: "DataclassInstance"](row: T, changes: Mapping[str, Any]) -> T:
    """`dataclasses.replace` without running the constructor. Raises TypeError for an unknown field."""
    known = row.__dict__
    values = known.copy()
    values.update(changes)
    if len(values) != len(known):
        raise TypeError(f"not fields of {type(row).__name__}: {sorted(values.keys() - known.keys())}")
    new = object.__new__(type(row))
    _SET(new, "__dict__", values)
    return new
