"""Limits a system's messages and outputs in size and removes credentials from them, before they are stored."""

import json
import re
from collections.abc import Collection
from dataclasses import replace
from typing import Any, Final, cast

from execution.core.calls.media import MEDIA_BYTES_MAX, Block, ToolOutput, join_media, split_media
from execution.core.calls.refusals import ATTACHMENT_MASK
from execution.core.outcomes import ExplainedOutcome
from execution.intents.redaction import contains_secret, mask_secrets, without_credentials
from execution.ports.reads import RESULT_BYTES_MAX

MESSAGE_CHARS_MAX: Final = 1_000
OUTPUT_BYTES_MAX: Final = 64 * 1024
_DEPTH_MAX: Final = 64
"""An output with more levels is kept as text, because JSON libraries limit the depth."""
_MARGIN_CHARS: Final = 16_384
"""Text is masked this far beyond its limit, so that the cut cannot leave the first half of a secret."""


def excerpt(message: object, secrets: Collection[str]) -> str:
    """Return the start of a message as one line without secrets."""
    text = " ".join(_mask_and_truncate(str(message or "").strip(), MESSAGE_CHARS_MAX, secrets).split())
    return text if len(text) <= MESSAGE_CHARS_MAX else f"{text[: MESSAGE_CHARS_MAX - 1]}…"


def safe_code(code: object, secrets: Collection[str]) -> str:
    """Return a system's error code, or an empty string if it is free text or contains a secret."""
    text = str(code or "")
    return text.lower() if re.fullmatch(r"[\w.-]{1,64}", text, re.ASCII) and not contains_secret(text, secrets) else ""


def truncate_outcome[T](outcome: T, secrets: Collection[str]) -> T:
    """Make the message and the output of a write's or lookup's outcome safe to store."""
    found: Any = outcome
    if isinstance(found, ExplainedOutcome) and (found.message or found.system_code):
        code = safe_code(found.system_code, secrets)
        found = replace(found, message=excerpt(found.message, secrets), system_code=code)
        found = replace(found, for_operator=excerpt(found.for_operator, secrets))
    if (receipt := getattr(found, "receipt", None)) and receipt.output is not None:
        bound = _bounded_tool_output if isinstance(receipt.output, ToolOutput) else _bounded_output
        found = replace(found, receipt=replace(receipt, output=bound(receipt.output, secrets)))
    return cast("T", found)


def safe_media(media: list[Block], secrets: Collection[str]) -> list[Block]:
    """Replace with a note each attachment that contains a secret or exceeds what is left of the size limit."""
    room, kept = MEDIA_BYTES_MAX, list[Block]()
    for original in media:
        is_text = "text" in original.get("resource", ())  # a mask in binary data would corrupt it
        block = without_credentials(original, secrets) if is_text else original
        text = json.dumps(block, ensure_ascii=False).encode(errors="replace")
        if len(text) > room:
            kept.append({"type": "text", "text": f"[withheld: attachments exceed {MEDIA_BYTES_MAX} bytes]"})
        elif contains_secret(block, secrets):
            kept.append({"type": "text", "text": ATTACHMENT_MASK})
        else:
            kept.append(json.loads(text))
            room -= len(text)
    return kept


def _bounded_tool_output(value: object, secrets: Collection[str]) -> object:
    result, media = split_media(value)
    kept = _bounded_output(result, secrets, RESULT_BYTES_MAX)
    return join_media(kept, safe_media(media, secrets)) if isinstance(kept, dict) and "content" in kept else kept


def _bounded_output(value: object, secrets: Collection[str], bytes_max: int = OUTPUT_BYTES_MAX) -> object:
    """The write has succeeded by now, so an unusable output must not raise."""
    try:
        whole = json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=str)
    except ValueError, TypeError, RecursionError:
        return "[not stored: the output is not JSON]"
    text, size = _mask_and_truncate(whole, bytes_max, secrets), len(whole.encode(errors="replace"))
    if size > bytes_max:
        return {"truncated": True, "bytes": size, "start": text.encode()[:OUTPUT_BYTES_MAX].decode(errors="ignore")}
    try:
        parsed = json.loads(text, parse_constant=str)
    except ValueError, RecursionError:
        return text
    return text if _exceeds_depth(parsed, _DEPTH_MAX) else parsed


def _exceeds_depth(value: object, levels: int) -> bool:
    children = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return any(levels == 0 or _exceeds_depth(child, levels - 1) for child in children)


def _mask_and_truncate(text: str, chars_max: int, secrets: Collection[str]) -> str:
    return mask_secrets(text[: chars_max + _MARGIN_CHARS].encode(errors="replace").decode(), secrets)
