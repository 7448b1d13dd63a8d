"""The data of a check's result as one typed value. `check_fields` says what each field means.

The stored dictionary is signed, so `PreviewData.of(data).stored()` is always equal to `data`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, Final

from execution.core._calls import check_fields as names


def _stored_as(name: str) -> Any:
    return field(default=None, metadata={"name": name})


@dataclass(frozen=True, slots=True, kw_only=True)
class PreviewData:
    """What a check found. None means that the stored dictionary lacks the field.

    others: the remaining entries, such as the values that an intent has read and the states of `watch` entries.
    """

    # What the approver sees
    title: str | None = _stored_as(names.TITLE_FIELD)
    diff: str | None = _stored_as(names.DIFF_FIELD)
    warning: str | None = _stored_as(names.WARNING_FIELD)
    changes_json: str | None = _stored_as(names.CHANGES_FIELD)
    packed_changes: str | None = _stored_as(names.ALL_CHANGES_FIELD)
    packed_deleted_copy: str | None = _stored_as(names.DELETED_FIELD)
    outlook_json: str | None = _stored_as(names.OUTLOOK_FIELD)
    difference: str | None = _stored_as(names.DIFFERENCE_FIELD)

    # What the write must find again
    state_digest: str | None = _stored_as(names.STATE_FIELD)
    steady_digest: str | None = _stored_as(names.STEADY_FIELD)
    edit_digest: str | None = _stored_as(names.CHANGE_FIELD)
    part_digests: str | None = _stored_as(names.PARTS_FIELD)
    kept_digests: str | None = _stored_as(names.KEPT_FIELD)
    former_diff_digest: str | None = _stored_as(names.FORMER_DIFF_FIELD)
    context_switch_id: str | None = _stored_as(names.CONTEXT_FIELD)
    is_named: bool | None = _stored_as(names.NAMED_FIELD)
    is_advisory: bool | None = _stored_as(names.ADVISORY_FIELD)

    # In a plan
    follows_earlier_calls: bool | None = _stored_as(names.FOLLOWS_FIELD)
    is_unseen: bool | None = _stored_as(names.UNSEEN_FIELD)

    # From a pair
    guard_terms: Mapping[str, Any] | None = _stored_as(names.GUARD_FIELD)
    name_digest: str | None = _stored_as(names.NAME_FIELD)

    # From a connector
    facts_json: str | None = _stored_as(names.FACTS_FIELD)
    state_json: str | None = _stored_as(names.APPROVED_FIELD)
    former_state_json: str | None = _stored_as(names.FORMER_STATE_FIELD)
    state_parts_json: str | None = _stored_as(names.STATE_PARTS_FIELD)
    startup_json: str | None = _stored_as(names.STARTUP_FIELD)
    packed_memo: str | None = _stored_as(names.MEMO_FIELD)
    timeout_s: int | None = _stored_as(names.TIMEOUT_FIELD)
    is_in_batches: bool | None = _stored_as(names.BATCHES_FIELD)

    others: Mapping[str, Any] = field(default_factory=dict)

    @staticmethod
    def of(data: Mapping[str, Any]) -> PreviewData:
        """Parse a stored dictionary."""
        known = {}
        others = {}
        for name, value in data.items():
            if name in _ATTRIBUTES and value is not None:
                known[_ATTRIBUTES[name]] = value
            else:
                others[name] = value
        return PreviewData(**known, others=others)

    def stored(self) -> dict[str, Any]:
        """Return the dictionary that is stored and signed."""
        data = dict(self.others)
        for name, attribute in _ATTRIBUTES.items():
            value = getattr(self, attribute)
            if value is not None:
                data[name] = value
        return data

    @property
    def outlook(self) -> dict[str, str]:
        """The `kind` and `note` of the undo's outlook. It is empty if the check did not judge the undo."""
        return dict(json.loads(self.outlook_json or "{}"))

    @property
    def is_final(self) -> bool:
        """Whether the check found that the call cannot be undone."""
        return self.outlook.get("kind") == "final"

    def with_warning(self, warning: str) -> PreviewData:
        """Return a copy with the warning after those that it has."""
        return replace(self, warning=f"{self.warning or ''} {warning}".lstrip())


_ATTRIBUTES: Final = {each.metadata["name"]: each.name for each in fields(PreviewData) if each.metadata}
