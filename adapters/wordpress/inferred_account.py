"""The account's permissions on a site that blocks `/wp/v2/users`.

WordPress also reports them on other routes: a post links to the actions that the account may take, and the `Allow`
header lists the methods that it may use.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from adapters.http.responses import JsonObject, Reply
from adapters.wordpress.posts import parse_response_json
from execution.core.host_obstacles import USERS_BLOCKED
from execution.core.outcomes import CannotTell

Get = Callable[[str, Mapping[str, str]], Awaitable[Reply | CannotTell]]
ONE_ROW: Final = {"per_page": "1", "_fields": "id,_links"}


async def infer_account(get: Get, posts: Reply) -> JsonObject | CannotTell:
    """Return what `users/me` would, without the ID. `posts` lists a post for editing. Raises UnreadableResponse."""
    actions = _actions(posts)
    if "wp:action-assign-author" not in actions:  # an Author's searches need its ID, and an empty site shows nothing
        return CannotTell(code=USERS_BLOCKED)
    replies = []
    routes = ("/pages", "/media", "/widget-types/text", "/settings")
    for reply in await asyncio.gather(*(get(route, ONE_ROW) for route in routes)):
        if isinstance(reply, CannotTell):
            return reply
        if reply.status == 429 or reply.status >= 500:
            return CannotTell(code=f"http_{reply.status}")
        replies.append(reply)
    pages, media, widgets, settings = replies
    page_actions = _actions(pages)
    return {
        "capabilities": {
            "edit_posts": True,
            "edit_others_posts": True,
            "publish_posts": "wp:action-publish" in actions,
            "manage_categories": "wp:action-create-categories" in actions,
            "unfiltered_html": "wp:action-unfiltered-html" in actions,
            "publish_pages": "wp:action-publish" in page_actions if page_actions else _may_create(pages),
            "upload_files": _may_create(media),
            "edit_theme_options": widgets.status == 200,
            "manage_options": settings.status == 200,
        }
    }


def _actions(listing: Reply) -> frozenset[str]:
    match parse_response_json(listing.body) if listing.status == 200 else None:
        case [{"_links": dict(links)}, *_]:
            return frozenset(links)
        case _:
            return frozenset()


def _may_create(listing: Reply) -> bool:
    return listing.status == 200 and "POST" in listing.headers.get("allow", "")
