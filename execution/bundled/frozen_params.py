"""Convert the parameters frozen at acceptance between a dataclass and JSON.

A new field needs a default that keeps the old behaviour, so that parameters frozen without it still load and keep their
hash.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import MISSING, fields
from typing import TYPE_CHECKING, Any

from execution.core.events import canonical

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


def frozen_json(frozen: DataclassInstance) -> dict[str, Any]:
    """Return the parameters as JSON values."""
    values: dict[str, Any] = json.loads(canonical(_field_values(frozen)))
    return values


def frozen_fields(of: type[DataclassInstance], params: Mapping[str, Any]) -> dict[str, Any]:
    """Read stored parameters. A field with a default may be missing if it was added after they were frozen."""
    return {field.name: params[field.name] for field in fields(of) if field.name in params or field.default is MISSING}


def params_digest(frozen: DataclassInstance) -> str:
    """Return the SHA-256 of frozen parameters.

    Fields at their default are omitted, so that adding one does not change hashes that were already approved.
    """
    defaults = {field.name: field.default for field in fields(frozen)}
    said = {name: value for name, value in _field_values(frozen).items() if value != defaults[name]}
    return hashlib.sha256(canonical(said).encode()).hexdigest()


def _field_values(frozen: DataclassInstance) -> dict[str, Any]:
    """Return the values by field name, uncopied and for reading only."""
    return {field.name: getattr(frozen, field.name) for field in fields(frozen)}
