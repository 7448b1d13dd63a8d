"""Prints the Python names of whichever Remit is on PYTHONPATH, with their parameters, as JSON.

Usage: python python_interface.py TARGET... A target is a module with `__all__`, or one definition.
"""

import enum
import inspect
import json
import sys
from pkgutil import resolve_name

PACKAGES = ("remit", "_remit", "server", "capabilities", "execution", "adapters")


def parameters(value):
    """Map each parameter to its position, which is None if it is keyword-only, and to whether it is required."""
    if not callable(value) or isinstance(value, enum.EnumType):
        return {}
    try:
        found = inspect.signature(value).parameters.values()
    except ValueError:  # an exception that has no constructor of its own
        return {}
    return {
        one.name: {"position": None if one.kind is one.KEYWORD_ONLY else index, "required": one.default is one.empty}
        for index, one in enumerate(found)
        if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD) and not one.name.startswith("_")
    }


def members(cls):
    for base in cls.__mro__:
        if base.__module__.partition(".")[0] in PACKAGES:
            yield from (name for name in {*vars(base), *inspect.get_annotations(base)} if not name.startswith("_"))


def is_rendered(member):
    """Sphinx leaves out a method or a property that has no docstring."""
    return bool(inspect.getdoc(member)) or not (inspect.isroutine(member) or isinstance(member, property))


def definitions(target):
    try:
        value = resolve_name(target)
    except ImportError, AttributeError:
        return {}
    if not inspect.ismodule(value):
        return {target: value}
    return {f"{target}.{name}": getattr(value, name) for name in value.__all__}


def interface(targets):
    found = {}
    for target in targets:
        for name, value in definitions(target).items():
            found[name] = {"parameters": parameters(value), "rendered": True}
            for each in members(value) if inspect.isclass(value) else ():
                member = getattr(value, each, None)
                found[f"{name}.{each}"] = {"parameters": parameters(member), "rendered": is_rendered(member)}
    return found


if __name__ == "__main__":
    print(json.dumps(interface(sys.argv[1:])))
