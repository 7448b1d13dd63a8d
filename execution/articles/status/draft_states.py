"""What people are told about the state of an article's draft in WordPress, and what they can do about it.

The console's pages, the inbox, the terminal and the statuses all take their words from here.
"""

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from urllib.parse import urlencode

from execution.articles.status.kept_drafts import is_preview_draft, public_draft_url, public_duplicate
from execution.core.command import SagaState, parse_params
from execution.core.draft_state import ADMIN_URL, SCHEDULED_POST, DraftLookup, DraftState
from execution.core.editor_changes import latest_revision
from execution.core.states import Phase
from execution.proposal import StatusMessage
from execution.text.phrases import Link, Quotation, join_phrases, phrase, timestamp

_LABELS: Final = {
    DraftState.DRAFT: "unsaved changes",  # the only reason to speak of a draft in this state
    DraftState.PENDING: "pending review",
    DraftState.SCHEDULED: "scheduled in WordPress",
    DraftState.PRIVATE: "private in WordPress",
    DraftState.PUBLISHED: "published in WordPress",
    DraftState.TRASHED: "draft in the trash",
    DraftState.DELETED: "draft deleted",
    DraftState.OTHER: "no longer a draft",
}
_HEADINGS: Final = {
    DraftState.DRAFT: "The draft has unsaved changes",
    DraftState.PENDING: "The draft is marked as pending review",
    DraftState.SCHEDULED: "The draft is scheduled in WordPress",
    DraftState.PRIVATE: "The draft was made private",
    DraftState.PUBLISHED: "The draft is already public",
    DraftState.TRASHED: "The draft is in the trash",
    DraftState.DELETED: "The draft was deleted",
    DraftState.OTHER: "The draft has another status in WordPress",
}
DUPLICATE_HEADING: Final = "A duplicate is public"
_SET_BACK: Final = "To go on in Remit, first set its status back to Draft in WordPress."


@dataclass(frozen=True, slots=True, kw_only=True)
class DraftNotice:
    """A draft that is not as Remit left it.

    label: a few words for a list. text: what follows from the state, and what the reader can do.
    url: where to do that in WordPress, or an empty string. is_risk: the approver must not overlook it.
    """

    state: DraftState
    label: str
    heading: str
    text: str
    url: str
    is_risk: bool
    blocks_approval: bool
    is_futile: bool = False
    """An approval would be accepted, but nothing would be written."""

    @property
    def text_with_url(self) -> str:
        """The text for a terminal, which has no separate link."""
        return f"{self.text} {self.url}".rstrip()


def draft_notice(saga: SagaState, found: DraftLookup | None) -> DraftNotice | None:
    """Describe the draft of a proposal that still waits. `found` is the latest lookup, if it was not ordinary."""
    if saga.root.ending or saga.root.phase is not Phase.PRE_PIVOT:
        return None
    if found is None and "public_at" in latest_revision(saga):  # the lookup has expired, and the request still knows
        found = DraftLookup(state=DraftState.PUBLISHED)
    if found is None:
        return None
    if found.has_changed_post and found.state in (DraftState.DRAFT, DraftState.PENDING):
        return _changed_post_notice(found)
    # Unsaved work matters more than a status that changes nothing.
    state = DraftState.DRAFT if found.has_unsaved_work and found.state is DraftState.PENDING else found.state
    is_duplicate = state is DraftState.PUBLISHED and is_preview_draft(saga)
    advice = _SET_BACK if found.blocks_approval and state not in (DraftState.TRASHED, DraftState.DELETED) else ""
    return DraftNotice(
        state=state,
        label=_LABELS[state],
        heading=DUPLICATE_HEADING if is_duplicate else _HEADINGS[state],
        text=join_phrases((_describe_state(saga, found), advice, _describe_unsaved_work(found))),
        url=_url_in_wordpress(saga, found),
        is_risk=state is not DraftState.PENDING,
        blocks_approval=found.blocks_approval,
    )


def _changed_post_notice(found: DraftLookup) -> DraftNotice:
    return DraftNotice(
        state=found.state,
        label="out of date",
        heading="The post has changed since this was proposed",
        text="Remit does not overwrite that, so this edit would not be applied. Request changes to get a new one "
        "from the agent, or reject it.",
        url="",
        is_risk=True,
        blocks_approval=False,
        is_futile=True,
    )


def _describe_state(saga: SagaState, found: DraftLookup) -> str:
    match found.state:
        case DraftState.PENDING:
            return "That changes nothing in Remit, and readers cannot see it."
        case DraftState.SCHEDULED:
            return phrase(
                "WordPress will publish {what} at {time}, even if it is rejected here.",
                what="it as a duplicate of the article" if is_preview_draft(saga) else "it",
                time=timestamp(_milliseconds(found.scheduled_at)),
            )
        case DraftState.PRIVATE:
            return "Only the site's editors and administrators can read it."
        case DraftState.PUBLISHED:
            return public_duplicate(saga) or _describe_publication(saga, found)
        case DraftState.TRASHED:
            return "To go on in Remit, first restore it in WordPress. If it is not wanted, reject the proposal."
        case DraftState.DELETED:
            return "It cannot be restored. Request changes to get a new version from the agent, or reject the proposal."
        case DraftState.OTHER:
            return "A plugin has given it a status that Remit does not know."
        case DraftState.DRAFT:
            return ""


def _describe_publication(saga: SagaState, found: DraftLookup) -> str:
    url = public_draft_url(saga)
    fact = "Someone published it in WordPress, so readers can see it"
    return join_phrases(
        (
            phrase("{fact} at {url}.", fact=fact, url=Link(url)) if url else f"{fact}.",
            "" if found.blocks_approval else "Approving moves it to the proposed URL.",
            "Rejecting does not take it down: for that, set its status back to Draft in WordPress.",
        )
    )


def _describe_unsaved_work(found: DraftLookup) -> str:
    if not found.has_unsaved_work:
        return ""
    return phrase(
        "{name} has changes that WordPress has only autosaved, so Remit does not show or publish them. To include "
        "them, choose Save draft in the editor. If its tab was closed, open the draft and restore the autosave first.",
        name=Quotation(found.unsaved_by) or "Someone",
    )


def _url_in_wordpress(saga: SagaState, found: DraftLookup) -> str:
    """Link to the editor only if the draft is known to run no script there. A list of posts shows no content."""
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    if not found.admin_url or draft is None or found.state is DraftState.DELETED:
        return ""
    if found.state is not DraftState.TRASHED and _is_editable(saga):
        return f"{found.admin_url}post.php?{urlencode({'post': draft.external_resource_id, 'action': 'edit'})}"
    query = {"post_type": parse_params(saga.root.params)["plan"].get("post_type", "post")}
    if found.state is not DraftState.OTHER:
        query["post_status"] = found.state.value
    return f"{found.admin_url}edit.php?{urlencode(query)}"


def _is_editable(saga: SagaState) -> bool:
    try:
        baseline = json.loads(saga.approvals[-1].subject)["baseline"]
        return (baseline["editable"] if "editable" in baseline else baseline["harmless"]) is True
    except LookupError, TypeError, ValueError:  # a status must stay readable if the stored request was altered
        return False


def scheduled_draft(saga: SagaState) -> DraftLookup | None:
    """Return the draft if an open review has found it scheduled."""
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    for review in saga.reviews:
        post = json.loads(review.facts).get(SCHEDULED_POST) if review.closed_at_ms is None else None
        if post and draft and post["post_id"] == draft.external_resource_id:
            return DraftLookup(state=DraftState.SCHEDULED, scheduled_at=post["at"], admin_url=post.get(ADMIN_URL, ""))
    return None


def public_draft_label(saga: SagaState) -> str:
    """Name the state of a new article that WordPress publishes without Remit. Empty for any other command."""
    if not saga.kind.writes_article or saga.root.phase in (Phase.POST_PIVOT, Phase.COMPLETED):
        return ""
    if scheduled_draft(saga):
        state = DraftState.SCHEDULED
    elif public_draft_url(saga):
        state = DraftState.PUBLISHED
    else:
        return ""
    return "" if is_preview_draft(saga) else _LABELS[state]


def scheduled_draft_note(saga: SagaState, now_ms: int | None) -> str:
    """Say that WordPress publishes the draft whatever Remit does, and how to stop that. Empty if it does not."""
    found = scheduled_draft(saga)
    if found is None:
        return ""
    at_ms = _milliseconds(found.scheduled_at)
    if now_ms is not None and at_ms <= now_ms:
        fact = "Unless someone stopped that, WordPress has published {what} at {time}. To take it down,"
    else:
        fact = "WordPress will still publish {what} at {time}. To stop that,"
    url = _url_in_wordpress(saga, found)
    return phrase(
        fact + " set its status back to Draft{where}",
        what="the draft as a duplicate of the article" if is_preview_draft(saga) else "it",
        time=timestamp(at_ms),
        where=phrase(": {url}", url=Link(url)) if url else " in WordPress.",
    )


def scheduled_draft_message(saga: SagaState, now_ms: int | None) -> StatusMessage | None:
    """Return the status of a command that Remit has stopped, while WordPress goes on with its draft."""
    note = scheduled_draft_note(saga, now_ms)
    if not note:
        return None
    stopped = "was rejected" if saga.root.ending == "rejected" else "was stopped in Remit"
    return StatusMessage(f"{stopped}, but its draft is scheduled in WordPress").with_failures(note)


def _milliseconds(utc_time: str) -> int:
    return int(datetime.fromisoformat(utc_time).replace(tzinfo=UTC).timestamp() * 1000)
