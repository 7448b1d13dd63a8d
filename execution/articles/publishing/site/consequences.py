"""What writing to an existing post does besides changing its fields. The approver and the agent are told each one."""

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import unquote

from execution.articles.ports.post_fields import REDIRECTS_MOVES
from execution.articles.ports.term_history import HasUpkeep
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import PublishParams
from execution.core.outcomes import CannotTell
from execution.text.plurals import list_first

CHILDREN_SHOWN_MAX: Final = 10
_REDIRECTED: Final = (
    "The address {} will redirect to the new one.",
    "The pages below it will move too, and these addresses will redirect: {}.",
)
_NOT_REDIRECTED: Final = (
    "The address {} will stop working, because WordPress does not redirect pages. "
    "The current version of Remit's plugin does.",
    "The pages below it will move too: {}.",
)
_BROKEN_REDIRECTS: Final = (
    "These URLs redirect to it, and will lead to a page that is not found: {}. The agent can redirect them elsewhere."
)
_UNPUBLISHED_ROLES: Final = {
    "front": "This is the site's front page. The home page will stop working until another page takes its place.",
    "posts": "This is the page that lists the site's posts. That list will stop working.",
}


async def consequences_of_write(
    site: WordPress, params: PublishParams, post_id: str, post: Mapping[str, Any], fields: Mapping[str, Any]
) -> list[str] | CannotTell:
    """`post` has the post's current field values, and `fields` the further ones that will be written."""
    if site.structure is None:
        return []
    notes, autosave = [], await site.structure.newer_autosave(post_id)
    if isinstance(autosave, CannotTell):
        return autosave
    if autosave:
        notes.append(
            f"{autosave.author or 'Someone'} has unsaved work on this post in the editor. After this change, WordPress "
            "discards that autosave, and saving from the open editor would overwrite this change."
        )
    if post["status"] == "publish" and params.status not in ("", "publish"):
        broken = await broken_redirects(site, post["url"])
        return broken if isinstance(broken, CannotTell) else [*notes, *broken]
    renamed = (params.edit is None or "slug" in params.named) and params.slug != unquote(post["slug"])
    moved = fields.get("parent", post["parent"]) != post["parent"]
    if params.post_type != "page" or post["status"] != "publish" or not (renamed or moved) or "?" in post["url"]:
        return notes
    role = await site.structure.page_role(post_id, post["url"])
    children = await site.structure.published({"parent": post_id})
    if isinstance(role, CannotTell):
        return role
    if isinstance(children, CannotTell):
        return children
    own, below = _REDIRECTED if post.get(REDIRECTS_MOVES) else _NOT_REDIRECTED
    if role != "front":
        notes.append(own.format(post["url"]))
    if children:
        notes.append(below.format(list_first(sorted(child.url for child in children), CHILDREN_SHOWN_MAX)))
    return notes


async def consequences_of_unpublishing(site: WordPress, post_id: str, url: str) -> list[str] | CannotTell:
    """Say what else stops working when this page becomes a draft."""
    role = await site.structure.page_role(post_id, url) if site.structure else ""
    return role if isinstance(role, CannotTell) else [_UNPUBLISHED_ROLES[role]] if role else []


async def broken_redirects(site: WordPress, url: str) -> list[str] | CannotTell:
    """Name the redirects of Remit's plugin that lead nowhere once the public post at this URL is taken down."""
    paths = await site.redirects_to(url) if isinstance(site, HasUpkeep) else ()
    if isinstance(paths, CannotTell):
        return paths
    return [_BROKEN_REDIRECTS.format(list_first(sorted(paths), CHILDREN_SHOWN_MAX))] if paths else []


async def losses_on_save(site: WordPress, post_id: str) -> list[str] | CannotTell:
    """Say what the post loses when the account changes only its status, because WordPress filters its texts again."""
    texts = await site.texts(post_id=post_id)
    if isinstance(texts, CannotTell):
        return texts
    removed = await site.structure.unsavable(texts) if site.structure else {}
    if isinstance(removed, CannotTell):
        return removed
    return [
        f"WordPress will remove {markup} from the {name}, because Remit's account lacks unfiltered_html. Publishing "
        "the post again does not restore that."
        for name, markup in removed.items()
    ]
