"""What a page and a status say about lists and maps that the server may merge."""

from collections.abc import Collection, Iterable
from typing import Any

from execution.core.calls.read_back import MERGED, NOTICE
from execution.intents.redaction import mask_secrets
from execution.text.plurals import plural
from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.members import has_kept_members, is_explained_by_merge, omissions
from server.intents.declared.schema import Declaration


def may_remove(label: str, stored: Any, sent: Any) -> str:
    """Return the caution for a value that looks like a patch, or an empty string."""
    count = sum(each.looks_like_patch for each in omissions(stored, sent))
    if not count:
        return ""
    members = f"{count:,} {plural('member', count)} of {listed([label])}"
    return f"it may remove {members} that it does not send, unless the server merges them"


def merge_result(labels: Iterable[str], secrets: Collection[str]) -> dict[str, str]:
    """Return the fields of a step's result for values that have kept other members."""
    names = mask_secrets(listed(labels), secrets)
    return {MERGED: names, NOTICE: f"The server kept the members of {names} that the call did not send."}


def patch_caution(declaration: Declaration, stored: Any, sent: Any) -> str:
    """Like `may_remove`, for the two values of a `current` read."""
    phrases = (may_remove(name, stored[name], sent[name]) for name in _patched_fields(declaration, stored, sent))
    return "; ".join(filter(None, phrases))


def merged_fields(declaration: Declaration, earlier: Any, sent: Any, now: Any) -> list[str]:
    """Return the fields of a `current` read that the server has evidently merged."""
    merged = []
    for name in _patched_fields(declaration, earlier, sent, now):
        has_kept = has_kept_members(omissions(earlier[name], sent[name]), omissions(now[name], sent[name]))
        if has_kept and is_explained_by_merge(earlier[name], sent[name], now[name]):
            merged.append(name)
    return merged


def _patched_fields(declaration: Declaration, *values: Any) -> list[str]:
    """Return the fields that all values have. An author who computes the result from `before` knows the server."""
    current = declaration.current
    is_patch = (declaration.steps[0].request or "").startswith("PATCH ")
    if not is_patch or current is None or current.proposes_from_state:
        return []
    if not all(isinstance(each, dict) for each in values):
        return []
    return sorted(set(values[0]).intersection(*values))
