"""Point the images in content at their media library items.

WordPress adds `srcset`, the width and the height only to an image that has the class `wp-image-ID`. An image block
without a size gets the large one, as in the editor. Everything else stays byte for byte.
"""

import json
import re
from collections.abc import Mapping
from typing import Final

from execution.articles.publishing.content.inline_images import UploadedImage, with_uploaded_images
from execution.articles.publishing.content.pictures import pictures_of
from execution.articles.text.escaping import escape_attribute
from execution.core.command import StepContext
from execution.core.outcomes import Receipt
from execution.text.html_tokens import HtmlComment, HtmlTag, tokenize_html, tokenize_with_source

_IMAGE_BLOCK: Final = re.compile(r"<!-- wp:image (\{.*\} )?-->", re.DOTALL)
_FIGURE: Final = '<figure class="wp-block-image">'
_SIZED_FILE: Final = re.compile(r"-\d+x\d+\.\w+\Z")


def image_sources(html: str) -> dict[str, str]:
    """Map the source of each image to its first alt text, in order of appearance."""
    found: dict[str, str] = {}
    for piece in tokenize_html(html) if "<img" in html.lower() else ():
        if isinstance(piece, HtmlTag) and piece.name == "img":
            attributes = dict(reversed(piece.attributes))
            found.setdefault(attributes.get("src", ""), attributes.get("alt", ""))
    return found


def with_pictures(html: str, context: StepContext) -> str:
    """Return the content as the site should store it."""
    placed = [
        (one, item) for one in pictures_of(context.params) if one.rewrites and (item := one.library_item(context))
    ]
    if not placed:
        return html
    html = _with_library_items(html, {one.source: item for one, item in placed})
    # Links and the settings of other blocks may refer to a stored file too.
    return with_uploaded_images(html, {one.sha256: UploadedImage(item.reference) for one, item in placed if one.sha256})


def _with_library_items(html: str, items: Mapping[str, Receipt]) -> str:
    parts: list[str] = []
    block_at: int | None = None
    for piece, source in tokenize_with_source(html):
        parts.append(source)
        if isinstance(piece, HtmlComment):
            block_at = len(parts) - 1 if _IMAGE_BLOCK.fullmatch(source) else None
        if not isinstance(piece, HtmlTag) or piece.name not in ("a", "img"):
            continue
        attributes: dict[str, str] = {}
        for name, value in piece.attributes:
            attributes.setdefault(name, value)
        if piece.name == "a" and (item := items.get(attributes.get("href", ""))):
            if attributes["href"].startswith(("media:", "artifact:")):
                parts[-1] = _format_tag("a", {**attributes, "href": item.reference})
        elif piece.name == "img" and (item := items.get(attributes.get("src", ""))):
            chosen = _is_resized_copy_of(attributes["src"], item)
            large = "" if chosen else str(item.data.get("large_url") or "")
            parts[-1] = _rewrite_image_tag(attributes, attributes["src"] if chosen else large or item.reference, item)
            if block_at is not None:
                parts[block_at:] = _rewrite_image_block(parts[block_at:], item, large=bool(large))
                block_at = None
    return "".join(parts)


def _is_resized_copy_of(source: str, item: Receipt) -> bool:
    return bool(_SIZED_FILE.search(source)) and source.rpartition("/")[0] == item.reference.rpartition("/")[0]


def _rewrite_image_tag(attributes: Mapping[str, str], url: str, item: Receipt) -> str:
    """If an edit replaced only the source, the old ID and `srcset` would still show the old picture."""
    kept = {name: value for name, value in attributes.items() if name not in ("srcset", "sizes")}
    classes = [name for name in kept.get("class", "").split() if not re.fullmatch(r"wp-image-\d+", name)]
    if classes != kept.get("class", "").split() and "width" in kept:
        kept.pop("height", None)  # the new picture may have other proportions
    alt = kept.get("alt") or str(item.data.get("alt") or "")
    return _format_tag(
        "img", {**kept, "src": url, "alt": alt, "class": " ".join([*classes, f"wp-image-{item.resource_id}"])}
    )


def _format_tag(name: str, attributes: Mapping[str, str]) -> str:
    return f"<{name}" + "".join(f' {key}="{escape_attribute(value)}"' for key, value in attributes.items()) + ">"


def _rewrite_image_block(parts: list[str], item: Receipt, *, large: bool) -> list[str]:
    """Update the start of an image block. The editor rejects a block whose settings and markup disagree."""
    try:
        settings = json.loads(parts[0].removeprefix("<!-- wp:image ").removesuffix("-->") or "{}")
    except ValueError, RecursionError:
        return parts
    settings["id"] = int(item.resource_id)
    if large and _FIGURE in parts and "sizeSlug" not in settings:
        settings["sizeSlug"] = "large"
        parts[parts.index(_FIGURE)] = '<figure class="wp-block-image size-large">'
    encoded = re.sub(r"--|[<>&]", _unicode_escape, json.dumps(settings, separators=(",", ":")))
    return [f"<!-- wp:image {encoded} -->", *parts[1:]]


def _unicode_escape(found: re.Match[str]) -> str:
    return "".join(f"\\u{ord(char):04x}" for char in found[0])
