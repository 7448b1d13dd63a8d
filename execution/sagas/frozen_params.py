"""Convert the parameters frozen at acceptance between a dataclass and JSON.

A new field needs a default that keeps the old behaviour, so that parameters frozen without it still load and keep their
hash.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import MISSING, fields
from typing import TYPE_CHECKING, Any

from execution.core.events import canonical

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


def frozen_json(frozen: DataclassInstance) -> dict[str, Any]:
    """As JSON values."""
    values: dict[str, Any] = json.loads(canonical(_values(frozen)))
    return values


def frozen_fields(of: type[DataclassInstance], params: Mapping[str, Any]) -> dict[str, Any]:
    """The fields of stored parameters. One with a default may be missing: they were frozen before it was there."""
    return {field.name: params[field.name] for field in fields(of) if field.name in params or field.default is MISSING}


def digest_of(frozen: DataclassInstance) -> str:
    """SHA-256 of frozen parameters. What stands at its default is left out, so that whoever adds a field with one does
    not change the hash of what was frozen before, and approved under it."""
    defaults = {field.name: field.default for field in fields(frozen)}
    said = {name: value for name, value in _values(frozen).items() if value != defaults[name]}
    return hashlib.sha256(canonical(said).encode()).hexdigest()


def _values(frozen: DataclassInstance) -> dict[str, Any]:
    """By field, and not copied: they are only read."""
    return {field.name: getattr(frozen, field.name) for field in fields(frozen)}
