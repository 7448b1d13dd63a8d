"""The text to sign after an editor has saved the draft, which may differ from the text that the draft has.

Untouched blocks come from the proposal. Remit never writes the result into the waiting draft, where the editor may
still be working. A revision names the fields in which the two differ as `rewritten`.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.articles.ports.post_fields import TEXTS
from execution.articles.ports.wordpress import Article
from execution.articles.publishing.params import article_of
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.core.command import StepContext
from execution.core.editor_changes import REWRITTEN
from execution.core.outcomes import CannotTell
from execution.ports import Ports

_NO_BASELINE: Final = "none"
"""No post has this hash. With an empty one, the site would take the hash from the draft's version."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedText:
    """content: the content to sign. untouched: the texts in which she changed nothing. rewritten: see the module."""

    content: str
    untouched: tuple[str, ...] = ()
    rewritten: tuple[str, ...] = ()


async def text_to_sign(
    ports: Ports, context: StepContext, values: Mapping[str, Any], changed: tuple[str, ...]
) -> SavedText:
    """Compare the draft's `changed` texts with the proposal."""
    known = context.revision
    # Releases up to 0.11.0 signed the draft's own text, and their requests stay valid until it changes.
    is_signed_as_saved = known.get("raw_hash") == values["raw_hash"] and REWRITTEN not in known
    names = [name for name in TEXTS if name in changed]
    if is_signed_as_saved or not names:
        return SavedText(content=values["content"])
    proposal = await article_of(ports, replace(context, revision={}))
    return await asyncio.to_thread(_compare_texts, proposal, values, names)


def _compare_texts(proposal: Article, values: Mapping[str, Any], names: Sequence[str]) -> SavedText:
    from execution.articles.text.reading.saved_blocks import is_same_markup, keep_untouched_blocks

    untouched = tuple(name for name in names if is_same_markup(getattr(proposal, name), values[name]))
    content = values["content"]
    rewritten = untouched
    if "content" in names and "content" not in untouched:
        content = keep_untouched_blocks(proposal.content, content)
        if content != values["content"]:
            rewritten += ("content",)
    return SavedText(content=content, untouched=untouched, rewritten=rewritten)


async def article_as_saved(ports: Ports, context: StepContext, article: Article, draft_id: str) -> Article | CannotTell:
    """Return the signed article with the texts that its draft has. It is the same object if they do not differ."""
    names = context.revision.get(REWRITTEN)
    if not names:
        return article
    saved = await site_of(ports, context).texts(post_id=draft_id)
    if isinstance(saved, CannotTell):
        return saved
    texts: dict[str, Any] = {name: saved[name] for name in names}
    return replace(article, **texts)


async def hash_of_written_text(
    ports: Ports, context: StepContext, article: Article, *, post_id: str, expected_version: str
) -> str:
    """Return the hash that the post has if it holds the signed text as the site's filters have stored it.

    The draft's hash usually tells that. A rewritten draft has another text, which is also public if she published it.
    """
    from execution.articles.text.reading.saved_blocks import is_same_markup

    post = await site_of(ports, context).field_values(post_id=post_id)
    if isinstance(post, CannotTell):
        return _NO_BASELINE  # the lookup itself reports why
    if post["version"] == expected_version:
        return _NO_BASELINE
    written = context.receipts.get(PUBLISH)
    if written is not None and written.data.get("raw_hash") != post["raw_hash"]:
        return _NO_BASELINE
    names = (name for name in TEXTS if article.writes(name))
    if all(is_same_markup(getattr(article, name), post[name]) for name in names):
        return str(post["raw_hash"])
    return str(context.revision["raw_hash"])
