"""The fields of a check's result that the engine and the approval screens read, and their typed form."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from enum import StrEnum
from typing import Any, Final

PREFIX: Final = "remit_"
"""Starts the name of each of these fields. Screens do not list them among the values that a check has read."""
TITLE_FIELD: Final = "remit_title"
"""A title that depends on what the check has read."""
DIFF_FIELD: Final = "remit_diff"
"""The diff for the approver."""
FORMER_DIFF_FIELD: Final = "remit_former_diff"
"""The digest of the same diff as releases up to 0.7.0 drew it. An approval of that one also counts."""
ARTICLE_FIELD: Final = "remit_article"
"""The reference of the stored HTML that the check has read."""
DELETED_FIELD: Final = "remit_deleted"
"""A masked copy of the object that the call deletes, compressed."""
WARNING_FIELD: Final = "remit_warning"
"""What the write may destroy without showing or saving it. The approver sees it first, and no rule approves."""
DOUBT_FIELD: Final = "remit_doubt"
"""A warning that holds for every call on such an object. It is shown like the others, but rules still approve."""
WARNING_KIND_FIELD: Final = "remit_severity"
"""The `WarningKind` of the most serious part of that warning. Releases up to 0.9.0 did not store it."""
CAUTION_KIND_FIELD: Final = "remit_caution_kind"
"""The `RiskKind` of the cautions in the list of changes, unless it is the general one. Comparisons ignore it."""
FINDINGS_FIELD: Final = "remit_findings"
"""The findings of a connector's preview as JSON. They give its warning's sentences a kind. Comparisons ignore them."""
CHOICES_FIELD: Final = "remit_choices"
"""What the system changes by itself during an undo, and whether that is kept or put back, as JSON."""
LOST_TEXT_FIELD: Final = "remit_lost_text"
"""The texts of which the write removes much, as JSON: for each, where it is and how much it loses."""
CUT_OFF_FIELD: Final = "remit_cut_off"
"""Marks a write after which a text stops exactly where a read cuts it. No rule approves."""
OUTLOOK_FIELD: Final = "remit_undo"
"""An `UndoOutlook` as JSON, for the value that the check read."""
STATE_FIELD: Final = "remit_state"
"""The digest of the value that the write must find again. For a `watch` entry, the entry's name is appended."""
SOURCES_FIELD: Final = "remit_sources"
"""By `watch` entry, the digest of what a move takes away. Releases up to 0.14.0 did not store it."""
CONTEXT_FIELD: Final = "remit_state.context"
"""Identifies the call that last switched the MCP session to another connection. It is guarded like a state."""
NAMED_FIELD: Final = "remit_named"
"""Marks an object that the call names, such as a file, as opposed to one that an earlier result may identify."""
CHANGE_FIELD: Final = "remit_change"
"""The digest of an edit's changed lines. While it is the same, the rest of the value may change."""
PARTS_FIELD: Final = "remit_parts"
"""For an object without a name, short digests of its single values. They tell which values were added later."""
FOLLOWS_FIELD: Final = "remit_follows"
"""In a plan, marks a value that earlier calls may change. It is compared only before the first call."""
KEPT_FIELD: Final = "remit_kept"
"""Short digests of the fields that no earlier call of a plan should change. The call must find them at its turn."""
GUARD_FIELD: Final = "remit_guard"
"""The terms of a pair's guard, such as the fields that it leaves out."""
NAME_FIELD: Final = f"{STATE_FIELD}_name"
"""The digest of the name of a pair's object, which stands for its identity if it has no lasting ID."""
STEADY_FIELD: Final = "remit_steady"
"""The digest of an API's value without what changes by itself. While it is the same, the rest may change."""
RISKS_FIELD: Final = "remit_risks"
"""Short digests of what the result warns of. While it gains no other, the rest of the result may change."""
UNSEEN_FIELD: Final = "remit_unseen"
"""In a plan, marks a value that cannot be predicted. If the call would replace something, a person is asked again."""
ADVISORY_FIELD: Final = "remit_advisory"
"""Marks a diff of release 0.3.0 that is only shown, and that the write does not depend on."""
FACTS_FIELD: Final = "remit_facts"
"""The facts of a connector's preview as JSON, for approval rules."""
APPROVED_FIELD: Final = "remit_approved"
"""The state of a connector's preview as JSON. Its write is conditional on it."""
STARTUP_FIELD: Final = "remit_startup"
"""The `Startup` of a connector's preview as JSON."""
FORMER_STATE_FIELD: Final = "remit_former_state"
"""The same state as an earlier version of the connector computed it. An approval of that one also counts."""
STATE_PARTS_FIELD: Final = "remit_state_parts"
"""The same state as a mapping. A plan's provisional preview may have signed only some of its keys."""
BATCHES_FIELD: Final = "remit_batches"
"""Marks the preview of a write that is made in batches."""
CHANGES_FIELD: Final = "remit_changes"
"""A `ChangeList` as JSON. Its values are in the diff."""
ALL_CHANGES_FIELD: Final = "remit_all_changes"
"""Every change with its values, compressed, if the diff does not show them all."""
CHANGE_CONTEXT_FIELD: Final = "remit_change_context"
"""What helps an approver to recognize the changed objects, as JSON. Comparisons ignore it."""
MEMO_FIELD: Final = "remit_memo"
"""The memo of a connector's preview, compressed."""
FOOTPRINT_FIELD: Final = "remit_footprint"
"""The footprint of a connector's preview, as compressed digests."""
CUMULATIVE_FIELD: Final = "remit_cumulative"
"""The digests of the effects that add up if a connector's write is made again, joined by spaces."""
TIMEOUT_FIELD: Final = "remit_timeout_s"
"""The seconds that a connector's preview asked for its write, if they exceed the write's own timeout."""
DIFFERENCE_FIELD: Final = "remit_difference"
"""In a repeated preview of a connector, a sentence that says what has changed since the first."""
NEEDLESS_FIELD: Final = "remit_needless"
"""Why the call of a connector changes nothing. A plan that has only such calls is refused."""
VALUES_FIELD: Final = "remit_values"
"""The values that the write changes, as compressed digests. They explain a difference to the agent's later writes."""
RECORD_FIELD: Final = "remit_record"
"""`Replacements.record` as JSON. It has values of the changed objects."""
STALE_FIELD: Final = "remit_stale"
"""The warning that a value has changed, or may have, since the agent read it."""
HELD_AS_STALE_FIELD: Final = "remit_stale_held"
"""Marks such a write on a system that refuses stale writes. No rule approves."""
STALE_NOTE_FIELD: Final = "remit_stale_note"
"""The note that an object has changed since the agent read it, although the write replaces nothing of that."""
BASED_ON_FIELD: Final = "remit_based_on"
"""Marks a write that names its reads. It does not follow its agent's earlier calls."""
UNSHOWN_FIELD: Final = "remit_unshown"
"""For an added step, a clause on the loss or edit that its article's page did not show. A person is asked."""
LOCATION_CHECK: Final = "location_changed"
"""The check whose result has the `url` at which a wrapped call acts."""
_ANNOUNCES_LOSS: Final = re.compile("lost for good|Remit does not save")


class WarningKind(StrEnum):
    """How serious a warning is. Pages show a possible loss first. No rule approves a call with either kind."""

    LOSS = "loss"
    CAUTION = "caution"

    @staticmethod
    def from_wording(text: str) -> WarningKind:
        """Classify a warning that is only a text: that of a connector, an intent file or an earlier release."""
        return WarningKind.LOSS if _ANNOUNCES_LOSS.search(text) else WarningKind.CAUTION


def _stored_as(name: str) -> Any:
    return field(default=None, metadata={"name": name})


@dataclass(frozen=True, slots=True, kw_only=True)
class PreviewData:
    """What a check found. None means that the stored dictionary lacks the field.

    That dictionary is signed, so `PreviewData.of(data).stored()` is always equal to `data`.
    others: the remaining entries, such as the values that an intent has read and the states of `watch` entries.
    """

    # What the approver sees
    title: str | None = _stored_as(TITLE_FIELD)
    diff: str | None = _stored_as(DIFF_FIELD)
    article_ref: str | None = _stored_as(ARTICLE_FIELD)
    warning: str | None = _stored_as(WARNING_FIELD)
    warning_kind: str | None = _stored_as(WARNING_KIND_FIELD)
    doubt: str | None = _stored_as(DOUBT_FIELD)
    caution_kind: str | None = _stored_as(CAUTION_KIND_FIELD)
    findings_json: str | None = _stored_as(FINDINGS_FIELD)
    choices_json: str | None = _stored_as(CHOICES_FIELD)
    changes_json: str | None = _stored_as(CHANGES_FIELD)
    packed_changes: str | None = _stored_as(ALL_CHANGES_FIELD)
    change_context_json: str | None = _stored_as(CHANGE_CONTEXT_FIELD)
    packed_deleted_copy: str | None = _stored_as(DELETED_FIELD)
    outlook_json: str | None = _stored_as(OUTLOOK_FIELD)
    difference: str | None = _stored_as(DIFFERENCE_FIELD)
    lost_text_json: str | None = _stored_as(LOST_TEXT_FIELD)
    is_cut_off: bool | None = _stored_as(CUT_OFF_FIELD)

    # What the write must find again
    state_digest: str | None = _stored_as(STATE_FIELD)
    source_digests: Mapping[str, str] | None = _stored_as(SOURCES_FIELD)
    steady_digest: str | None = _stored_as(STEADY_FIELD)
    edit_digest: str | None = _stored_as(CHANGE_FIELD)
    part_digests: str | None = _stored_as(PARTS_FIELD)
    kept_digests: str | None = _stored_as(KEPT_FIELD)
    risk_digests: str | None = _stored_as(RISKS_FIELD)
    former_diff_digest: str | None = _stored_as(FORMER_DIFF_FIELD)
    context_switch_id: str | None = _stored_as(CONTEXT_FIELD)
    is_named: bool | None = _stored_as(NAMED_FIELD)
    is_advisory: bool | None = _stored_as(ADVISORY_FIELD)

    # From the comparison with the agent's reads
    packed_values: str | None = _stored_as(VALUES_FIELD)
    record_json: str | None = _stored_as(RECORD_FIELD)
    stale_warning: str | None = _stored_as(STALE_FIELD)
    is_held_as_stale: bool | None = _stored_as(HELD_AS_STALE_FIELD)
    stale_note: str | None = _stored_as(STALE_NOTE_FIELD)
    is_based_on_reads: bool | None = _stored_as(BASED_ON_FIELD)

    # In a plan
    follows_earlier_calls: bool | None = _stored_as(FOLLOWS_FIELD)
    is_unseen: bool | None = _stored_as(UNSEEN_FIELD)

    # In an added step
    unshown: str | None = _stored_as(UNSHOWN_FIELD)

    # From a pair
    guard_terms: Mapping[str, Any] | None = _stored_as(GUARD_FIELD)
    name_digest: str | None = _stored_as(NAME_FIELD)

    # From a connector
    facts_json: str | None = _stored_as(FACTS_FIELD)
    state_json: str | None = _stored_as(APPROVED_FIELD)
    former_state_json: str | None = _stored_as(FORMER_STATE_FIELD)
    state_parts_json: str | None = _stored_as(STATE_PARTS_FIELD)
    startup_json: str | None = _stored_as(STARTUP_FIELD)
    packed_memo: str | None = _stored_as(MEMO_FIELD)
    packed_footprint: str | None = _stored_as(FOOTPRINT_FIELD)
    cumulative_digests: str | None = _stored_as(CUMULATIVE_FIELD)
    timeout_s: int | None = _stored_as(TIMEOUT_FIELD)
    is_in_batches: bool | None = _stored_as(BATCHES_FIELD)
    why_needless: str | None = _stored_as(NEEDLESS_FIELD)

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

    @property
    def warns_of_loss(self) -> bool:
        """Whether the warning says that something may be lost for good."""
        if not self.warning:
            return False
        kind = self.warning_kind or WarningKind.from_wording(str(self.warning))
        return kind == WarningKind.LOSS

    def updated(self, other: PreviewData) -> PreviewData:
        """Return a copy with the fields that `other` has."""
        return PreviewData.of(self.stored() | other.stored())

    def with_warning(self, warning: str, kind: WarningKind | None = None) -> PreviewData:
        """Return a copy with the warning after those that it has. An empty text adds nothing.

        Without a kind, the warning is classified by its wording.
        """
        if not warning:
            return self
        kind = kind or WarningKind.from_wording(warning)
        text = f"{self.warning} {warning}" if self.warning else warning
        most_serious = WarningKind.LOSS if self.warns_of_loss else kind
        return replace(self, warning=text, warning_kind=most_serious.value)


_ATTRIBUTES: Final = {each.metadata["name"]: each.name for each in fields(PreviewData) if each.metadata}
