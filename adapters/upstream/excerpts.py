"""Selects the part of a JSON response that explains a failure. The engine redacts and shortens it.

Errors often come with a whole object attached, such as a payment and its client secret. That part is left out.
"""

import json
import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

_EXPLAINS: Final = re.compile(
    r".*(error|message|reason|detail).*|(err_?)?(msg|code)|errno|cause|param|title|status|state", re.I
)
_MEMBERS_MAX: Final = 50
_DEPTH_MAX: Final = 4


def explanation_in(body: object) -> str:
    """Return the explanatory fields as `name: value`, or an empty string if there are none."""
    return "; ".join(islice(_explanatory_fields(body, 0), _MEMBERS_MAX))


def _explanatory_fields(value: object, depth: int) -> Iterator[str]:
    for name, member in value.items() if isinstance(value, dict) and depth < _DEPTH_MAX else ():
        if isinstance(member, dict) and name == "data":  # GraphQL
            for payload in member.values():
                yield from _explanatory_fields(payload, depth + 1)
        elif isinstance(member, dict) and name == "error" and "message" in member:
            yield from _explanatory_fields(member, depth + 1)
        elif member and _EXPLAINS.fullmatch(name[:64]):
            yield f"{name}: {member if isinstance(member, str) else json.dumps(member, ensure_ascii=False)}"
