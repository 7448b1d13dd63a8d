"""What the approver of an edit is shown of the parts of the post that stay as they are.

An edit that publishes a hidden post shows all of them, because no reader has had them and perhaps no person has looked.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from execution.articles.ports.site_parts import KEPT_FEATURED
from execution.articles.publishing.content.picture_markup import image_sources
from execution.articles.publishing.content.pictures import library_label
from execution.articles.publishing.gates.pictures import copy_of
from execution.articles.publishing.params import PublishParams, artifact_ref, content_of
from execution.articles.publishing.planning.edit_summary import read_of, unchanged_values
from execution.articles.publishing.steps.image_uploads import library_of
from execution.core.command import StepContext
from execution.ports import Ports
from execution.ports.media import LibraryImage
from execution.text.images import INLINE_IMAGES_MAX

_FOR_LISTS: Final = ("categories", "meta_description")


async def unchanged_parts(
    ports: Ports, context: StepContext, post: Mapping[str, Any], pictures: Sequence[Mapping[str, Any]]
) -> dict[str, Any]:
    """Return the subject's `unchanged`, and for a post that becomes public its `pictures` with those that it has."""
    params = PublishParams.of(context.params)
    if params.edit is None or "read_sha256" not in params.edit:
        return {}
    base = read_of(await ports.artifacts.get(artifact_ref(params.edit["read_sha256"])))
    revised = context.revision.get("changed", ())
    values = {name: value for name, value in unchanged_values(params, base).items() if name not in revised}
    if not params.makes_public:
        values = {name: value for name, value in values.items() if name in _FOR_LISTS}
    found: dict[str, Any] = {"unchanged": values}
    if params.makes_public and not context.plan_id:  # a plan's approval covers no picture that it did not show
        featured = []
        if post["featured_media"] and "featured_media" not in (*params.named, *revised):
            featured.append(await _featured_image(ports, context, str(post["featured_media"])))
        listed = {each["source"] for each in pictures}
        found["pictures"] = [*featured, *pictures, *await _content_pictures(ports, context, post["url"], listed)]
    return {name: value for name, value in found.items() if value}


async def with_corrected_cover(ports: Ports, context: StepContext, shown: Mapping[str, Any]) -> dict[str, Any]:
    """If an editor has replaced or removed the featured image, return the subject's `pictures` with their choice."""
    values = context.revision.get("values", {})
    if "featured_media" not in values:
        return {}
    pictures = [each for each in shown.get("pictures", ()) if each["use"] != "featured"]
    if values["featured_media"]:
        cover = await _featured_image(ports, context, str(values["featured_media"]))
        pictures.insert(0, cover | {"use": "featured"})
    return {"pictures": pictures}


async def _featured_image(ports: Ports, context: StepContext, media_id: str) -> dict[str, Any]:
    """A picture that cannot be copied does not hold up the approval. The page then only names it."""
    label = library_label(media_id)
    item = await library_of(ports, context).image(media_id)
    if not isinstance(item, LibraryImage):
        return {"use": KEPT_FEATURED, "source": label, "url": label, "alt": None, "sha256": None}
    copy = await copy_of(ports, context, item.large_url or item.url)
    sha256 = copy if isinstance(copy, str) else None
    return {"use": KEPT_FEATURED, "source": label, "url": item.url, "alt": item.alt or None, "sha256": sha256}


async def _content_pictures(ports: Ports, context: StepContext, url: str, listed: set[str]) -> list[dict[str, Any]]:
    alt_texts = image_sources(await content_of(ports.artifacts, PublishParams.of(context.params)))
    unlisted = {source: alt for source, alt in alt_texts.items() if source not in listed}
    return await copy_site_pictures(ports, context, unlisted, url)


async def copy_site_pictures(
    ports: Ports, context: StepContext, alt_texts: Mapping[str, str], post_url: str
) -> list[dict[str, Any]]:
    """Copy those of the content's pictures that are files on the site. The page gives the addresses of the others."""
    from execution.articles.text.reading.markup import origins_of, site_picture_url

    origins = origins_of(post_url, context.params["url"])
    files = {source: site_picture_url(source, origins) for source in alt_texts}
    on_site = [(source, file) for source, file in files.items() if file is not None]
    copied = []
    for source, file in on_site[:INLINE_IMAGES_MAX]:
        copy = await copy_of(ports, context, file)
        if isinstance(copy, str):
            alt = alt_texts[source] or None
            copied.append({"use": "in the content", "source": source, "url": file, "alt": alt, "sha256": copy})
        elif copy.transient:  # each further picture could take as long to fail
            break
    return copied
