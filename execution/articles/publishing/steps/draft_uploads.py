"""Finds the pictures that an editor uploaded in the draft of an existing post, once that post shows them."""

import re

from execution.articles.ports.site_extras import MovesUploads
from execution.articles.publishing.params import article_of
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.core.command import StepContext
from execution.core.request import Prepared
from execution.ports import Ports


def media_ids_in(content: str) -> list[str]:
    """Return the IDs by which the content's tags and blocks may refer to files."""
    return re.findall(r'(?:wp-image-|"(?:id|mediaId)":)(\d+)', content)


async def prepare_trashing(ports: Ports, context: StepContext, *, draft_id: str, expected_version: str) -> Prepared:
    """Prepare the request that trashes the draft. Her pictures would otherwise stay attached to it."""
    site = site_of(ports, context)
    published = context.receipts.get(PUBLISH)
    if published is None or not context.revision or not isinstance(site, MovesUploads):
        return site.trash(post_id=draft_id, expected_version=expected_version)
    article = await article_of(ports, context)
    shown = {article.featured_media, *media_ids_in(article.content)} - {""}
    return await site.trash_and_move_uploads(
        post_id=draft_id, expected_version=expected_version, media_ids=shown, to_post_id=published.resource_id
    )
