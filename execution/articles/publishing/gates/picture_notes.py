"""Notes on what the files of an article's pictures give away. Only files that Remit does not upload keep a position."""

import asyncio
from collections.abc import Mapping
from typing import Any

from execution.articles.publishing.content.pictures import pictures_of
from execution.articles.publishing.params import artifact_ref
from execution.articles.text.notices import quote_excerpt
from execution.core.command import StepContext
from execution.ports import Ports
from execution.text.picture_position import has_position


async def picture_notes(ports: Ports, context: StepContext, shown: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the subject's `picture_notes`, about the pictures that it lists."""
    uploaded = {
        picture.source
        for picture in pictures_of(context.params)
        if picture.uploads and (picture.upload_receipt(context) or not picture.library_item(context))
    }
    names = []
    number = 0
    for picture in shown.get("pictures", ()):
        is_cover = picture["use"] != "in the content"
        number += not is_cover
        if not picture["sha256"] or picture["source"] in uploaded:
            continue
        content = await ports.artifacts.get(artifact_ref(picture["sha256"]))
        if await asyncio.to_thread(has_position, content):
            name = "the cover" if is_cover else f"picture {number}"
            names.append(f"{name} ({quote_excerpt(picture['alt'])})" if picture["alt"] else name)
    if not names:
        return {}
    note = (
        f"Anyone who downloads {', '.join(names)} from the site can read where it was taken, because the file has a "
        "GPS position. If that is private, replace the file in the media library."
    )
    return {"picture_notes": [note]}
