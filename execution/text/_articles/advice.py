"""Advice that both the response to a proposal and a status give."""

from collections.abc import Sequence
from typing import Final

from execution.text._articles.notices import notice_listing
from execution.text._phrases import ForAgent, with_agent_advice

NOT_A_DRAFT: Final = with_agent_advice(
    "This post is not a draft.",
    "Remove `status` to change it, use `unpublish` to take it down, or save the draft under a new article_id and slug.",
)


def layout_notes(removed: Sequence[str]) -> list[str]:
    """Tell the agent which comments, wrappers and attributes of presentation were removed."""
    message = 'HTML that affects only the layout was removed: {}. If the layout matters, use content_format "html".'
    return [ForAgent(each.message) for each in notice_listing(removed, "layout_removed", message)]
