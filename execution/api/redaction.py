"""Keeps an intent's configured secrets out of its results and error codes. APIs echo them in links and errors."""

from __future__ import annotations

import json
import logging
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final, TypeVar, cast
from urllib.parse import unquote

from execution.api.model import secret_fields
from execution.api.user_code import UserCodeError, guarded
from execution.core.outcomes import Receipt, Unprepared

T = TypeVar("T")
REDACTED: Final = "code_redacted"
_LOG: Final = logging.getLogger("remit.intents")
_SECRET_LENGTH_MIN: Final = 8  # a shorter one occurs in ordinary values by chance


def secrets_of(settings: Any) -> list[str]:
    """Return the current values of the `Secret` fields of a settings model."""
    values = []
    for name in secret_fields(type(settings) if hasattr(type(settings), "model_fields") else None):
        with suppress(UserCodeError, Unprepared), guarded(f"reading {name}"):  # an unreadable secret was not sent
            if (secret := getattr(settings, name)) is not None:
                values.append(secret.get())
    return values


def reveals(value: object, secrets: Collection[str]) -> bool:
    """Whether a value contains a secret, ignoring case and URL encoding."""
    text = json.dumps(value, default=str).lower()
    spellings = (json.dumps(secret)[1:-1].lower() for secret in secrets if len(secret) >= _SECRET_LENGTH_MIN)
    return any(secret in text or secret in unquote(text) for secret in spellings)


def safe_fields(fields: Mapping[str, T], secrets: Collection[str]) -> dict[str, T]:
    """Return the result fields that contain no secret."""
    kept = {name: value for name, value in fields.items() if not reveals([name, value], secrets)}
    for name in fields.keys() - kept.keys():
        shown = "*" if reveals(name, secrets) else name
        _LOG.warning("result.%s is not stored because it contains one of the intent's secrets", shown)
    return kept


def redact(outcome: T, secrets: Collection[str], fallback_id: str) -> T:
    """Remove secrets from a receipt, or from the outcome of a write or lookup. The kind of outcome never changes."""
    if not secrets:
        return outcome
    found: Any = outcome
    if isinstance(outcome, Receipt):
        kept = safe_fields({"id": outcome.resource_id, "url": outcome.reference, "version": outcome.version}, secrets)
        found = Receipt(
            resource_id=kept.get("id", fallback_id),
            reference=kept.get("url", ""),
            version=kept.get("version", ""),
            data=safe_fields(outcome.data, secrets),
        )
    if getattr(found, "receipt", None):
        found = replace(found, receipt=redact(found.receipt, secrets, fallback_id))
    if reveals(getattr(found, "code", ""), secrets):
        found = replace(found, code=REDACTED)
    return cast("T", found)
