"""Custom fields that the site changes or drops when it saves them. Sending them again would not help."""

import json
from dataclasses import replace

from execution.articles.ports.custom_fields import added_field_label
from execution.articles.ports.post_fields import ALTERED, META
from execution.core.definition import CheckFinding
from execution.core.outcomes import LookupResult, Present, Receipt


def without_futile_repair(seen: LookupResult, draft: Receipt | None) -> LookupResult:
    """Let the draft's step end. The gate reads the draft itself, and stops the proposal before its approval."""
    if draft is None or not isinstance(seen, Present):
        return seen
    if not seen.mendable or _altered_names(draft).isdisjoint(seen.difference):
        return seen
    receipt = replace(seen.receipt, data={**seen.receipt.data, ALTERED: draft.data[ALTERED]})
    return replace(seen, receipt=receipt, complete=True, mendable=False)


def unstored_finding(name: str, draft: Receipt) -> CheckFinding:
    """Report a field that the draft does not have as it was proposed."""
    if name not in _altered_names(draft):
        return CheckFinding(code="not_stored", where=name)
    label = added_field_label(name) or f"custom field {name.removeprefix(META)}"
    detail = (
        f"The site changed or dropped the value of the {label} when it saved draft {draft.resource_id}. "
        "Send the value in the form that the site stores, or leave the field out."
    )
    return CheckFinding(code="not_stored", where=name, detail=detail)


def _altered_names(draft: Receipt) -> set[str]:
    return set(json.loads(str(draft.data.get(ALTERED, "[]"))))
