"""Takes a digest of each part of each version of the publishing saga, which covers which function does what.

After adding a version or renaming a function: python -m tests.upgrades.pinned_publishing
"""

import dataclasses
import functools
import hashlib
import inspect
import json
import re
from enum import Enum
from pathlib import Path

from execution.articles.publishing import saga
from execution.core.definition import SagaDefinition
from tests.upgrades.definitions import WORDING

PINNED = Path(__file__).with_suffix(".json")
LEFT_OUT = WORDING | {"what", "parts", "ends"}
"""A gate may gain a finding code in `ends`. The comparison with the releases shows that none is lost."""


def describe(value):
    """Return one line. A function is described by its name and the values that it has captured."""
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, type):
        return value.__name__
    if isinstance(value, functools.partial):
        return describe(value.func) + describe([*value.args, *sorted(value.keywords.items())])
    if inspect.ismethod(value):
        return f"{describe(value.__self__)}.{value.__name__}"
    if inspect.isfunction(value):
        captured = [cell.cell_contents for cell in value.__closure__ or ()]
        return value.__qualname__.replace(".<locals>", "") + (describe(captured) if captured else "")
    if dataclasses.is_dataclass(value):
        return f"{type(value).__name__}({', '.join(settings(value))})"
    if isinstance(value, frozenset):
        return describe(sorted(map(str, value)))
    if isinstance(value, tuple | list):
        return f"[{', '.join(map(describe, value))}]"
    return repr(value)


def settings(value):
    """Yield the fields that affect execution and do not have their default."""
    for field in dataclasses.fields(value):
        own = getattr(value, field.name)
        if field.init and field.name not in LEFT_OUT and own != field.default:
            yield f"{field.name}={describe(own)}"


def digest(values):
    return hashlib.sha256(describe(values).encode()).hexdigest()[:12]


def digests():
    """Return the digests by version and part. Numbered parts, such as the uploads of images, share one."""
    found = {}
    for definition in vars(saga).values():
        if not isinstance(definition, SagaDefinition):
            continue
        groups = {"settings": [definition], "order": [part.name for part in definition.parts]}
        for part in definition.parts:
            groups.setdefault(re.sub(r"_[0-9]+$", "", part.name), []).append(part)
        found[str(definition.version)] = {name: digest(group) for name, group in groups.items()}
    return dict(sorted(found.items()))


if __name__ == "__main__":
    PINNED.write_text(json.dumps(digests(), indent=2) + "\n")
