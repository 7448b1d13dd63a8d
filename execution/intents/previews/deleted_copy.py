"""Makes the copy of a deleted object that its page offers. Only a worker knows the secrets, so it masks them here."""

import json
from collections.abc import Collection
from typing import Any

from execution.core.calls.deleted_copies import pack_copy
from execution.intents.model import Context
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.encoded_text import from_base64, to_base64


def deleted_copy(ctx: Context[Any, Any], value: object) -> dict[str, str]:
    """Return the field for a check's result. There is none for an object that does not exist."""
    if value is None:
        return {}
    secrets = secrets_of(ctx.settings)
    if isinstance(value, str):
        return pack_copy(_mask_encoded(mask_secrets(value, secrets), secrets))
    # The whole document is masked at once, because a field's name can be what marks a secret.
    masked = mask_secrets(json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False, default=str), secrets)
    try:
        return pack_copy(_mask_encoded(json.loads(masked), secrets))
    except ValueError, RecursionError:  # the text was withheld, or a mask has cut through the JSON
        return {}


def _mask_encoded(value: Any, secrets: Collection[str]) -> Any:
    if isinstance(value, dict):
        return {name: _mask_encoded(member, secrets) for name, member in value.items()}
    if isinstance(value, list):
        return [_mask_encoded(member, secrets) for member in value]
    text = from_base64(value) if isinstance(value, str) else None
    if not text:
        return value
    masked = mask_secrets(text, secrets)
    return value if masked == text else to_base64(masked)
