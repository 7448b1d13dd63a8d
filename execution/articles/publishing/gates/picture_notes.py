"""Notes on what the files of an article's pictures give away. The files are uploaded as they were sent."""

from __future__ import annotations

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
    # The listed copy of a picture that the library already had may be a smaller one without metadata.
    originals = {picture.stored(context)[0]: picture.sha256 for picture in pictures_of(context.params)}
    names = []
    number = 0
    for picture in shown.get("pictures", ()):
        is_cover = picture["use"] != "in the content"
        number += not is_cover
        if not picture["sha256"]:
            continue
        content = await ports.artifacts.get(artifact_ref(originals.get(picture["sha256"]) or picture["sha256"]))
        if await asyncio.to_thread(has_position, content):
            name = "the cover" if is_cover else f"picture {number}"
            names.append(f"{name} ({quote_excerpt(picture['alt'])})" if picture["alt"] else name)
    if not names:
        return {}
    note = (
        f"Anyone who downloads {', '.join(names)} from the site can read where it was taken, because the file has a "
        "GPS position. If that is private, remove it from the file and send the picture again."
    )
    return {"picture_notes": [note]}
