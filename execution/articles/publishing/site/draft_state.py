"""Reads the state of a proposal's draft, and decides what that state means for its approval."""

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_structure import Autosave
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import DRAFT, status_of
from execution.articles.publishing.site.target import NEW_POST, rebased_version, resolved_params, site_of
from execution.core.command import StepContext
from execution.core.draft_state import DraftLookup, DraftState
from execution.core.outcomes import CannotTell
from execution.ports import Ports


def accepts_draft_status(context: StepContext, status: str) -> bool:
    """Whether the proposal can go ahead, with an editor's changes, while its draft has this status.

    Any other status is a person's own decision about who reads the draft and when, which Remit does not overwrite.
    """
    if status in (DraftState.DRAFT, DraftState.PENDING):
        return True
    if resolved_params(context).mode in NEW_POST:
        return status == status_of(context)
    return status == DraftState.PUBLISHED  # a duplicate, which does not stand in the way of the change


async def read_draft_state(ports: Ports, context: StepContext) -> DraftLookup | CannotTell | None:
    """Return the draft's present state, or None if the command has no draft that an editor can correct."""
    draft = context.receipts.get(DRAFT)
    if draft is None or "stamps" not in draft.data:
        return None
    site = site_of(ports, context)
    values = await site.field_values(post_id=draft.resource_id)
    if isinstance(values, CannotTell):
        return DraftLookup(state=DraftState.DELETED, blocks_approval=True) if values.code == ErrorCode.GONE else values
    state = DraftState.of(values["status"])
    autosave = None if state is DraftState.TRASHED else await unsaved_work(site, draft.resource_id)
    if isinstance(autosave, CannotTell):
        return autosave
    # An administrator's ruling has accepted the draft as it was then, whatever its status.
    was_ruled_on = bool(rebased_version(context)) and resolved_params(context).mode in NEW_POST
    is_accepted = accepts_draft_status(context, values["status"]) or (was_ruled_on and state is not DraftState.TRASHED)
    return DraftLookup(
        state=state,
        blocks_approval=not is_accepted,
        has_unsaved_work=autosave is not None,
        unsaved_by=autosave.author if autosave else "",
        scheduled_at=values["date_gmt"] if state is DraftState.SCHEDULED else "",
        admin_url=admin_url_of(site),
    )


async def unsaved_work(site: WordPress, post_id: str) -> Autosave | CannotTell | None:
    """Return an autosave with changes that the post lacks."""
    if site.structure is None:
        return None
    found = await site.structure.newer_autosave(post_id)
    return None if isinstance(found, CannotTell) and found.code == ErrorCode.GONE else found


def admin_url_of(site: WordPress) -> str:
    """Return the URL of the site's administration pages, or an empty string if it has none."""
    return site.structure.admin_url() if site.structure is not None else ""
