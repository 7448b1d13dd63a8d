"""The pictures of a text that an editor has corrected. It names them by their URLs on the site."""

from collections.abc import Mapping
from typing import Any, Final

from execution.articles.publishing.content.picture_markup import image_sources, with_pictures
from execution.articles.publishing.gates.unchanged import copy_site_pictures
from execution.articles.publishing.params import DRAFT, PublishParams, article_of, base_content, content_of
from execution.articles.text.escaping import escape_attribute
from execution.core.command import StepContext
from execution.ports import Ports

_IN_CONTENT: Final = "in the content"


async def with_corrected_pictures(ports: Ports, context: StepContext, shown: Mapping[str, Any]) -> dict[str, Any]:
    """Return the subject's `pictures` without those that she removed, and with copies of those that she added."""
    if "content_ref" not in context.revision:
        return {}
    params = PublishParams.of(context.params)
    listed = list(shown.get("pictures", ()))
    known = _by_source_in_draft(context, await content_of(ports.artifacts, params), listed)
    live = image_sources(await base_content(ports, params))
    pictures = [each for each in listed if each["use"] != _IN_CONTENT]
    added = {}
    for source, alt in image_sources((await article_of(ports, context)).content).items():
        if source in known:
            pictures.append({**known[source], "use": _IN_CONTENT, "source": source, "alt": alt or None})
        elif source not in live:
            added[source] = alt
    pictures += await copy_site_pictures(ports, context, added, context.receipts[DRAFT].reference)
    return {"pictures": pictures} if pictures or listed else {}


def _by_source_in_draft(
    context: StepContext, proposed: str, pictures: list[dict[str, Any]]
) -> dict[str, dict[str, Any]]:
    sources = image_sources(proposed)
    found = {}
    for picture in pictures:
        if picture["source"] in sources:
            tag = with_pictures(f'<img src="{escape_attribute(picture["source"])}">', context)
            found[next(iter(image_sources(tag)))] = picture
    return found
