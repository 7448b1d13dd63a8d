"""Warns the approver of a repeated preview about the values that someone has changed since the earlier one.

The new page shows those as the old values, so nothing else would say that the call was not made from them.
"""

from dataclasses import replace
from typing import Final

from execution.core.calls.attachments import opened_receipt, seal_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.command import StepContext
from execution.core.outcomes import Receipt
from execution.core.plans.same_finding import same_finding
from execution.core.stale_reads.comparison import is_unchanged
from execution.core.stale_reads.own_writes import VALUES_MAX, has_digest, key_of, unpack_changes
from execution.core.stale_reads.replacements import Replacements
from execution.text.plurals import list_first

_NAMED_MAX: Final = 5
_NEWER: Final = "Changed since the earlier preview: {names}. This call would overwrite someone's newer value."
_MAY_BE_NEWER: Final = "Values have changed since the earlier preview, so this call may overwrite someone's newer ones."


def with_newer_values(earlier: Receipt, result: Receipt, replacements: Replacements, context: StepContext) -> Receipt:
    """Add the warning to a check's result, unless the comparison with the agent's reads has given it one."""
    opened = opened_receipt(result)
    data = PreviewData.of(opened.data)
    if data.stale_warning:
        return result
    before = PreviewData.of(earlier.data)
    # The earlier warning stays, because the preview before that one is gone.
    warnings = [before.stale_warning] if before.is_held_as_stale else []
    warning = _warning(before.packed_values, replacements, has_changed=not same_finding(earlier, opened))
    if warning not in " ".join(filter(None, warnings)):
        warnings.append(warning)
    text = " ".join(filter(None, warnings))
    if not text:
        return result
    updated = replace(opened, data=replace(data, stale_warning=text, is_held_as_stale=True).stored())
    return seal_receipt(updated, context.params) if result.sealed else updated


def _warning(packed: str | None, replacements: Replacements, *, has_changed: bool) -> str:
    tested = set(replacements.tested)
    replaced = [each for each in replacements.values if each.how != "edits" or each in tested]
    if packed is None:
        return _MAY_BE_NEWER if has_changed and len(replaced) > VALUES_MAX else ""
    changes = unpack_changes(packed)
    newer = []
    for value in replaced:
        change = changes.get(key_of(value.object, value.field))
        if change is not None and not has_digest(value, change.before) and not is_unchanged(value):
            newer.append(value)
    names = list(dict.fromkeys(map(replacements.name, newer)))
    return _NEWER.format(names=list_first(names, _NAMED_MAX)) if names else ""
