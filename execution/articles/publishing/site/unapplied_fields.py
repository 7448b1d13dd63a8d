"""Names the fields that an editor has saved in the draft of an existing post, and that the post will not get.

The draft of a new article becomes the post, so it keeps them: see `kept_settings`.
"""

import json
from collections.abc import Collection, Mapping
from typing import Any, Final

from execution.articles.ports.post_fields import FURTHER_FIELDS, META, field_hash
from execution.core.outcomes import Receipt

FURTHER_STAMPS: Final = "further_stamps"
"""A key in the `Receipt.data` of a draft. It holds the stamps of its further fields that are not empty, as JSON."""


def further_stamps(values: Mapping[str, Any], applied: Collection[str]) -> dict[str, str]:
    """Return the stamps of a draft's other fields."""
    stamps = {}
    for name, value in values.get(FURTHER_FIELDS, {}).items():
        if value and name not in applied:
            stamps[name] = field_hash(name, value)
    return stamps


def unapplied_fields(draft: Receipt, values: Mapping[str, Any], applied: Collection[str]) -> list[str]:
    """Name the other fields that have changed since Remit saved the draft."""
    if FURTHER_STAMPS not in draft.data:
        return []
    before = json.loads(str(draft.data[FURTHER_STAMPS]))
    after = further_stamps(values, applied)
    is_saved = values["version"] != draft.version
    names = []
    for name in values.get(FURTHER_FIELDS, {}):
        # Plugins change their meta fields at any time, which must not void an approval.
        if before.get(name) != after.get(name) and (is_saved or not name.startswith(META)):
            names.append(name)
    return sorted(names)
