"""The two sides of an edit in a plan, under the names that the subject of its own approval would have."""

from html import unescape
from typing import Any

from execution.articles.ports.live_post import LivePost
from execution.articles.publishing.content.pictures import library_label
from execution.articles.publishing.params import PublishParams


def compared_sides(params: PublishParams, base: LivePost, content: str) -> dict[str, Any]:
    """Return the result of `GroupSupport.compare`."""
    written = {name.replace("featured_media", "featured_image") for name in params.named}
    return {
        "fields": {**_fields_of_edit(params), "edits": list(params.named)},
        "content": content,
        "replaced_fields": {name: value for name, value in _fields_of_post(base).items() if name in written},
        "replaced_content": base.content,
    }


def _fields_of_post(post: LivePost) -> dict[str, Any]:
    return {
        "title": unescape(post.title),
        "excerpt": unescape(post.excerpt),
        "meta_description": post.meta_description,
        "categories": list(post.categories),
        "tags": list(post.tags),
        "featured_image": library_label(post.featured_media),
    }


def _fields_of_edit(params: PublishParams) -> dict[str, Any]:
    return {
        "title": params.title,
        "excerpt": params.excerpt,
        "meta_description": params.meta_description,
        "categories": list(params.categories),
        "tags": list(params.tags),
        "featured_image": params.featured_image,
    }
