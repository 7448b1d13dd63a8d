"""Creates drafts, posts and images through the WordPress ports, and checks lookup results."""

import hashlib
import secrets
from typing import Any

from adapters.wordpress import WordPressSite
from execution.articles.ports.wordpress import Article
from execution.core.outcomes import Foreign, Landed, LookupResult, Present, Receipt
from execution.ports import Image, MediaLibrary
from tests.support.pictures import png
from tests.system.conformance.beds import carry_out, fresh_marker

TITLE = "Tom & Jerry at work"


async def drafted(site: WordPressSite, article: Article, marker: str | None = None) -> Receipt:
    """A draft of ours."""
    answer = await carry_out(await site.create_draft(marker=marker or fresh_marker(), article=article))
    assert isinstance(answer, Landed), answer
    return answer.receipt


async def published(site: WordPressSite, draft: Receipt, article: Article) -> Receipt:
    """The draft, live."""
    prepared = await site.publish(post_id=draft.resource_id, expected_version=draft.version, article=article)
    answer = await carry_out(prepared)
    assert isinstance(answer, Landed), answer
    return answer.receipt


def present(sighting: LookupResult) -> Present:
    assert isinstance(sighting, Present), sighting
    return sighting


def foreign(sighting: LookupResult) -> Foreign:
    assert isinstance(sighting, Foreign), sighting
    return sighting


def picture(content: bytes | None = None, **fields: Any) -> tuple[Image, bytes]:
    """An image that nobody else uses."""
    content = png(secrets.randbelow(256)) if content is None else content
    return Image(
        **{"sha256": hashlib.sha256(content).hexdigest(), "media_type": "image/png", "alt": TITLE, **fields}
    ), content


async def uploaded(library: MediaLibrary, image: Image, content: bytes, marker: str | None = None) -> Receipt:
    """The image, in the library."""
    answer = await carry_out(library.upload(marker=marker or fresh_marker(), image=image, content=content))
    assert isinstance(answer, Landed), answer
    return answer.receipt
