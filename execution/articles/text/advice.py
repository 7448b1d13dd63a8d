"""Advice that both the response to a proposal and a status give."""

from collections.abc import Sequence
from typing import Final

from execution.articles.text.notices import notice_listing
from execution.text.phrases import ForAgent, with_agent_advice

INSTALL_PLUGIN: Final = (
    "An administrator can run `remit init --wordpress URL`, and upload wordpress/remit.zip from the Remit home under "
    "Plugins > Add Plugin in WordPress."
)
GIVE_EDITOR_ROLE: Final = "An administrator can give Remit's account the Editor role in WordPress."
NOT_A_DRAFT: Final = with_agent_advice(
    "This post is not a draft.",
    "Remove `status` to change it, use `unpublish` to take it down, or save the draft under a new article_id and slug.",
)


def layout_notes(removed: Sequence[str]) -> list[str]:
    """Tell the agent which comments, wrappers and attributes of presentation were removed."""
    message = 'HTML that affects only the layout was removed: {}. If the layout matters, use content_format "html".'
    return [ForAgent(each.message) for each in notice_listing(removed, "layout_removed", message)]
