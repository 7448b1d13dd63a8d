"""What an editor changed in an article's waiting draft, as its approval request records it."""

import json
from collections.abc import Iterable, Mapping
from html import unescape
from typing import Any, Final

from execution.core.command import SagaState

REVISED: Final = "draft_edited"
"""The reason recorded when such a change voids an approval."""
SCHEDULE: Final = "schedule"
"""Among a revision's changed fields: the draft was given a future date, which the publication discards."""
REWRITTEN: Final = "rewritten"
"""A key of a revision: the texts that are signed without the block editor's rewriting, which the draft has."""
UNAPPLIED: Final = "unapplied"
"""A key of a revision: the fields that were changed in the draft, but are not written to the post."""
KEPT: Final = "kept"
"""A key of a revision: the settings that a new post keeps from its draft, in words. Remit does not write them."""
TAG_IDS: Final = "tag_ids"
"""A key of a revision that changes the tags: the ID of each, by its name."""
BY_UPKEEP: Final = "by_upkeep"
"""A key of a revision: those of its changed fields that only Remit's merges and deletions of terms have changed."""
TERM_REMOVALS: Final = "term_removals"
"""A key of a revision: those merges and deletions, oldest first, with the term's `term_id`, `name` and `heir`."""
_NOT_CORRECTIONS: Final = ("status", "slug", "protected", SCHEDULE)
"""A draft's own visibility. Publishing it in WordPress changes these, and corrects nothing."""
_TEXTS: Final = frozenset({"title", "content", "excerpt"})
_PROPOSAL_NAMES: Final = {"featured_media": "featured_image", "meta.footnotes": "footnotes"}


def latest_revision(saga: SagaState) -> Mapping[str, Any]:
    """Return the `revision` of an article's latest approval request. It is empty if nobody changed the draft."""
    if not saga.kind.writes_article or not saga.approvals:
        return {}
    return _revision_in(saga.approvals[-1].subject)


def is_asked_again_for_upkeep(saga: SagaState, approval_id: str) -> bool:
    """Whether Remit has merged, deleted or restored one of the article's terms since that request."""
    earlier = next(_revision_in(each.subject) for each in saga.approvals if each.approval_id == approval_id)
    return earlier.get(TERM_REMOVALS) != latest_revision(saga).get(TERM_REMOVALS)


def _revision_in(subject: str) -> Mapping[str, Any]:
    if '"revision"' not in subject:  # lists call this for every row, and few articles have one
        return {}
    try:
        return dict(json.loads(subject).get("revision", {}))
    except ValueError, AttributeError, TypeError:  # a status must stay readable if the stored request was altered
        return {}


def fields_changed_by_people(revision: Mapping[str, Any]) -> list[str]:
    """Name the fields of the post that were changed in the draft itself."""
    return [name for name in revision.get("changed", ()) if name not in revision.get(BY_UPKEEP, ())]


def is_upkeep_only(revision: Mapping[str, Any]) -> bool:
    """Whether the draft differs from the proposal, but has none of an editor's work."""
    return BY_UPKEEP in revision and not fields_changed_by_people(revision) and not revision.keys() & {UNAPPLIED, KEPT}


def upkeep_notes(revision: Mapping[str, Any]) -> list[str]:
    """Say what Remit's merges and deletions of terms have done to the article since it was proposed."""
    notes = []
    for each in revision.get(TERM_REMOVALS, ()):
        term = f'the {"tag" if each["field"] == "tags" else "category"} "{each["name"]}"'
        if each["is_merge"]:
            notes.append(f'Remit has merged {term} into "{each["heir"]}" since this was proposed.')
        else:
            default = f', so the article got "{each["heir"]}"' if each["heir"] else ""
            notes.append(f"Remit has deleted {term} since this was proposed{default}.")
    return notes


def with_terms_after_upkeep(values: Mapping[str, Any], revision: Mapping[str, Any]) -> dict[str, Any]:
    """Apply Remit's merges and deletions to the proposed terms, so that the editor's changes are what remains."""
    proposed = dict(values)
    for removal in revision.get(TERM_REMOVALS, ()):
        names = proposed.get(removal["field"]) or ()
        kept = [name for name in names if name.rpartition(">")[2].strip().casefold() != removal["name"].casefold()]
        if len(kept) < len(names):
            proposed[removal["field"]] = list(dict.fromkeys(filter(None, (*kept, removal["heir"]))))
    return proposed


def corrected_fields(revision: Mapping[str, Any]) -> tuple[str, ...]:
    """Name the fields that the editor changed, as a proposal names them."""
    changed = (name for name in fields_changed_by_people(revision) if name not in _NOT_CORRECTIONS)
    return tuple(_PROPOSAL_NAMES.get(name, name) for name in changed)


def as_of_the_proposal(texts: Iterable[str], revision: Mapping[str, Any]) -> list[str]:
    """Mark a proposal's warnings and notes once an editor has changed its text, because they may no longer hold."""
    is_corrected = not _TEXTS.isdisjoint(revision.get("changed", ()))
    return [f"Before the correction: {text}" if is_corrected else text for text in texts]


def corrected_title(saga: SagaState) -> str:
    """Return the title that an editor gave the article, or an empty string."""
    title = latest_revision(saga).get("values", {}).get("title", "")
    return " ".join(unescape(title).split())


def is_idle_save(revision: Mapping[str, Any]) -> bool:
    """Whether the draft was saved, and differs from the proposal only in the block editor's rewriting."""
    return bool(revision) and not revision.get("changed") and UNAPPLIED not in revision
