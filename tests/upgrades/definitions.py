"""Prints the saga definitions of whichever Remit is on PYTHONPATH, as JSON.

Usage: python definitions.py [HOME]. Without a home, these are the built-in ones.
"""

import dataclasses
import json
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from execution.core.definition import SagaDefinition

MODULES = (
    "execution.articles.publishing.saga",
    "execution.articles.withdrawal.saga",
    "execution.bundled.provisioning.saga",
)
RELEASED_MODULES = (
    "execution.sagas.publish_article",
    "execution.sagas.withdraw_article",
    "execution.sagas.provision_service",
)
"""These names work in every release up to 0.13.0."""
WORDING = {"summary", "manual", "compensable_while", "covers", "authority", "cache_bypass"}


def settings(value, path):
    """Yield each setting that affects execution, by its path. Of a function, only its presence is compared."""
    if dataclasses.is_dataclass(value):
        for field in dataclasses.fields(value):
            if field.name not in WORDING:
                yield from settings(getattr(value, field.name), f"{path}.{field.name}")
    elif isinstance(value, frozenset):  # a gate's finding codes: a new kind of finding may add one
        yield from ((f"{path}.{code}", True) for code in value)
    else:
        yield path, "function" if callable(value) else value


def built_in():
    for module in map(import_module, RELEASED_MODULES if find_spec("execution.sagas") else MODULES):
        yield from (each for each in vars(module).values() if isinstance(each, SagaDefinition))


def compiled_from(home):
    from server.configuration.loader import load_config
    from server.intents.registry import build_catalog

    catalog = build_catalog(load_config(home))
    return [catalog.find(*key) for key in catalog.known_definitions]


def definitions(sagas):
    found = {}
    for saga in sagas:
        name = f"{saga.name} v{saga.version}"
        found[name] = [part.name for part in saga.parts]
        for part in saga.parts:
            found.update(settings(part, f"{name} {part.name}"))
    return found


if __name__ == "__main__":
    print(json.dumps(definitions(compiled_from(Path(sys.argv[1])) if sys.argv[1:] else built_in())))
