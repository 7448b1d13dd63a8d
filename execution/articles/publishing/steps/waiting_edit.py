"""Reads what has become of a waiting proposal: its draft, and for an edit the post that it would change."""

from dataclasses import replace

from execution.articles.publishing.site.draft_state import read_draft_state
from execution.articles.publishing.steps.wordpress import PUBLISH_WORDPRESS_POST
from execution.core.command import StepContext
from execution.core.draft_state import DraftLookup
from execution.core.outcomes import BASE_CHANGED, CannotTell, Foreign
from execution.ports import Ports


async def read_waiting_state(ports: Ports, context: StepContext) -> DraftLookup | CannotTell | None:
    """Add to the draft's state whether the lookup before the write would now refuse the edit."""
    found = await read_draft_state(ports, context)
    if not isinstance(found, DraftLookup) or found.blocks_approval or not context.params.get("edit"):
        return found
    look_up = PUBLISH_WORDPRESS_POST.action.observe
    assert look_up is not None
    seen = await look_up(ports, context)
    if isinstance(seen, CannotTell):
        return seen
    return replace(found, has_changed_post=isinstance(seen, Foreign) and seen.code == BASE_CHANGED)
