"""Advice that both a refused proposal and a status give."""

from typing import Final

from execution.text._phrases import with_agent_advice

NOT_A_DRAFT: Final = with_agent_advice(
    "This post is not a draft.",
    "Remove `status` to change it, use `unpublish` to take it down, or save the draft under a new article_id and slug.",
)
