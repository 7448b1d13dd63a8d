"""Keeps the stored values of Secrets from agents, pages and the journal.

Nothing that a preview returns may depend on a stored value, or an agent could test guesses without an approval. So
a key that a write sets is always shown as changed, and the approval pins the Secret's version, not its values.
"""

import base64
from typing import Any, Final

from adapters.kubernetes.objects.fields import Object, dig
from remit import ErrorCode, Rejected

HIDDEN: Final = "(hidden)"
NEW_VALUE: Final = "(hidden, set by this call)"
ANNOTATION_CHARS_MAX: Final = 128


def without_values(secret: Object, sent: Any = None) -> Object:
    """Hide a Secret's values, and mark those that the manifest or patch `sent` sets."""
    written = _written(sent)
    values = _sent_values(sent)
    hidden = dict(secret)
    hidden.pop("stringData", None)
    keys = [*(secret.get("data") or ()), *(secret.get("stringData") or ())]
    if keys:
        hidden["data"] = {key: NEW_VALUE if key in values else HIDDEN for key in keys}
    if annotations := dig(secret, "metadata", "annotations"):
        supplied = dig(written, "metadata", "annotations") or {}
        shown = {
            key: (NEW_VALUE if key in supplied else HIDDEN) if _may_hold_values(str(text)) else text
            for key, text in annotations.items()
        }
        hidden["metadata"] = secret["metadata"] | {"annotations": shown}
    return hidden


def holds_values(secret: Object, sent: Any) -> bool:
    """Whether a stored Secret has the values and annotations that a manifest or patch sets."""
    annotations = _texts(dig(_written(sent), "metadata", "annotations"))
    has_annotations = annotations.items() <= _texts(dig(secret, "metadata", "annotations")).items()
    return has_annotations and _sent_values(sent).items() <= _texts(secret.get("data")).items()


def _sent_values(sent: Any) -> dict[str, Any]:
    """Return the values that a manifest or patch sets, in base64."""
    written = _written(sent)
    values = _texts(written.get("data"))
    for key, text in _texts(written.get("stringData")).items():
        values[key] = base64.b64encode(text.encode(errors="replace")).decode()
    return values


def check_write(sent: Any, live: Object | None, *, null_removes: bool) -> None:
    """Refuse a write that could reveal a stored value, or that would store the placeholder for one."""
    for operation in sent if isinstance(sent, list) else ():
        if operation.get("op") not in ("add", "replace", "remove") or not operation["path"].strip("/"):
            message = "A JSON patch of a Secret can only add, replace or remove fields. Other operations read values."
            raise Rejected("secret_value", message)
    written = _written(sent)
    sections = (written.get("data"), written.get("stringData"), dig(written, "metadata", "annotations"))
    for key, value in (item for section in sections if isinstance(section, dict) for item in section.items()):
        if not (isinstance(value, str) or (value is None and null_removes)):
            raise Rejected(ErrorCode.INVALID, f'The value of "{key}" in the Secret must be text. Put it in quotes.')
    masks = {HIDDEN, NEW_VALUE}
    masks |= {base64.b64encode(mask.encode()).decode() for mask in masks}
    for key, text in (item for section in sections for item in _texts(section).items()):
        if text in masks:
            message = f'"{key}" is set to the placeholder for a hidden value. Patch only the keys that change.'
            raise Rejected("secret_value", message)
    if dig(live, "immutable") and _sent_values(sent):
        raise Rejected(
            ErrorCode.INVALID, "The Secret is immutable. Delete it and create it again to change its values."
        )


def _may_hold_values(annotation: str) -> bool:
    """kubectl's last-applied-configuration is a copy of the Secret, and other tools keep copies too."""
    return "{" in annotation or len(annotation) > ANNOTATION_CHARS_MAX


def _texts(section: Any) -> dict[str, str]:
    return {key: text for key, text in section.items() if isinstance(text, str)} if isinstance(section, dict) else {}


def _written(sent: Any) -> Object:
    """Return the fields that a manifest or any type of patch sets."""
    if not isinstance(sent, list):
        return sent or {}
    written: Object = {}
    for operation in sent:
        *parents, last = (part.replace("~1", "/").replace("~0", "~") for part in operation["path"].split("/"))
        parent = written
        for key in parents[1:]:
            parent[key] = dict(parent[key]) if isinstance(parent.get(key), dict) else {}
            parent = parent[key]
        if operation.get("op") == "remove":
            parent.pop(last, None)
        else:
            parent[last] = operation.get("value")
    return written
