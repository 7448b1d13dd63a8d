"""Parts of the publishing saga and the WordPress adapter."""

from __future__ import annotations

from typing import Final

from markdown_it.token import Token

from execution.text._articles import markdown

TERMS_MAX: Final = 30
"""The limit on tags and categories is now enforced when a proposal is accepted."""


def raw_html(tokens: list[Token]) -> str:
    """Return the raw HTML of a parsed Markdown document, one fragment per line."""
    return markdown.raw_html(tokens)
