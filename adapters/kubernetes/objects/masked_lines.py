"""Puts the stored secrets back into a ConfigMap's file that an agent has read with masks and then edited.

A line with a mask must be unchanged, so a secret cannot be moved to another setting or brought into the open.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Any

from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.passwords import field_name, mask_text
from remit import CREDENTIAL_MASK, Rejected, find_secrets


def with_stored_secrets(sent: Any, stored: Object | None) -> Any:
    """Return a ConfigMap's manifest or patch with the secrets of its `data`. Masks elsewhere stay. Raises Rejected."""
    if not stored or (stored.get("apiVersion"), stored.get("kind")) != ("v1", "ConfigMap"):
        return sent
    data = stored.get("data") or {}
    if isinstance(sent, list):
        return [_restored_operation(each, data) for each in sent]
    if isinstance(sent.get("data"), dict):
        return sent | {"data": _restored_data(sent["data"], data)}
    return sent


def _restored_operation(operation: Object, data: Object) -> Object:
    path = str(operation.get("path"))
    value = operation.get("value")
    if path == "/data" and isinstance(value, dict):
        return operation | {"value": _restored_data(value, data)}
    if path.startswith("/data/") and isinstance(value, str):
        key = path.removeprefix("/data/")
        return operation | {"value": _restored_data({key: value}, data)[key]}
    return operation


def _restored_data(sent: Object, data: Object) -> Object:
    restored = dict(sent)
    for key, text in sent.items():
        if key in data and isinstance(text, str) and CREDENTIAL_MASK in text:
            secrets = _secrets_for(key, text, data[key], field_name(data, key, "data"))
            # Another key can name this one, and the write may replace or remove that key.
            for result in (data | sent, sent):
                restored[key] = _filled(key, text, secrets, field_name(result, key, "data"))
    return restored


def _secrets_for(key: str, text: str, stored: str, name: str) -> list[str]:
    """Return the stored secret for each mask in the text."""
    if CREDENTIAL_MASK in stored:
        raise _refusal(key, "the stored text has the mask itself")
    remaining = iter(stored[start:end] for start, end in find_secrets(stored, name=name or "text"))
    old_lines = mask_text(stored, name).splitlines()
    new_lines = text.splitlines()
    by_line = defaultdict(list)
    for line in old_lines:
        by_line[line].append(tuple(next(remaining) for _ in range(line.count(CREDENTIAL_MASK))))
    for line, count in Counter(line for line in new_lines if CREDENTIAL_MASK in line).items():
        if count > len(by_line[line]):
            raise _refusal(key, "a line with the mask is new or changed")
        if len(set(by_line[line])) > 1 and (count < len(by_line[line]) or _has_moved(line, old_lines, new_lines)):
            raise _refusal(key, "equal lines stand for different secrets, and some were moved or removed")
    return [secret for line in new_lines if CREDENTIAL_MASK in line for secret in by_line[line].pop(0)]


def _has_moved(line: str, old_lines: Sequence[str], new_lines: Sequence[str]) -> bool:
    """Whether another line, such as the heading of a section, is now between other copies of this one."""
    old = _copies_before(line, old_lines)
    new = _copies_before(line, new_lines)
    return any(old[each] != new[each] for each in old.keys() & new.keys())


def _copies_before(line: str, lines: Sequence[str]) -> dict[str, int]:
    """For each line that occurs once, count the copies of `line` before it."""
    counts = Counter(lines)
    found = {}
    copies = 0
    for each in lines:
        copies += each == line
        if counts[each] == 1:
            found[each] = copies
    return found


def _filled(key: str, text: str, secrets: Sequence[str], name: str) -> str:
    filled, *rest = text.split(CREDENTIAL_MASK)
    places = []
    for secret, following in zip(secrets, rest, strict=True):
        places.append((len(filled), len(filled) + len(secret)))
        filled += secret + following
    masked = find_secrets(filled, name=name or "text")
    if not all(any(first <= start and end <= last for first, last in masked) for start, end in places):
        raise _refusal(key, "a secret would no longer be recognized after the edit")
    return filled


def _refusal(key: str, reason: str) -> Rejected:
    return Rejected(
        "masked_value",
        f'Remit cannot keep the masked values of "{key}", because {reason}. Leave the lines with {CREDENTIAL_MASK} '
        "as they are and where they are, or ask the user for their values.",
    )
