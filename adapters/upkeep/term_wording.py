"""The words of a page that creates, changes, merges or deletes a category or tag. No I/O.

Version 1.6 of the plugin gives neither `listed_posts` nor `menu_links`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from adapters.upkeep.guarded import Found
from adapters.upkeep.plain_text import plain_text
from remit import WordedChange, WordedItem

STATUSES: Final = {"publish": "published", "future": "scheduled", "trash": "trashed", "inherit": "attached"}
_LABELS: Final = {"name": "Name", "slug": "Slug", "description": "Description", "parent": "Parent", "url": "URL"}
WITH_FEED: Final = "An archive's redirect also covers its further pages and its feed."


def quoted(term: Found) -> str:
    """Return a term's name in quotation marks."""
    return f'"{term["name"]}"'


def redirect_target(found: Found) -> str:
    """Return where the archive of a removed term redirects, or an empty string."""
    target: str = found["heir"]["url"] if found["is_merge"] else found["redirect_to"]
    return target


def title_of(worded: WordedChange, site: str) -> str:
    """Return a title such as `Merge tag "Expresso" into "Espresso" on blog`."""
    return " ".join(filter(None, [worded.verb, worded.noun, worded.name, worded.result, "on", site]))


def term_wording(verb: str, kind: str, term: Found, notes: Sequence[str] = ()) -> WordedChange:
    """Word a term that appears or disappears, with its place and description."""
    place = f'It is a subcategory of "{term["parent"]}".' if term["parent"] else ""
    url = f"Its archive is {term['url']}." if term["url"] else ""
    description = f'Its description is "{term["description"]}".' if term["description"] else ""
    sentences = tuple(filter(None, [place, url, description, *notes]))
    return WordedChange(verb=verb, noun=kind, name=quoted(term), notes=sentences, is_removal=verb == "Delete")


def change_wording(found: Found, *, is_undo: bool) -> Iterator[WordedChange]:
    """Word a rename or a move, or the undo of one."""
    if not found["is_changed"]:
        return
    old, new = found["before"], found["after"]
    differing = [name for name in _LABELS if old[name] != new[name]] or ["parent"]
    items = [WordedItem(name=_LABELS[name], text=f"{_field(old, name)} → {_field(new, name)}") for name in differing]
    verb, result = "Change", ""
    if "name" in differing:
        verb, result = "Rename", f"to {quoted(new)}"
    elif "parent" in differing:
        verb, result = "Move", _place(new["parent"])
    yield WordedChange(verb=verb, noun=found["kind"], name=quoted(old), result=result, items=items)
    if is_undo:
        yield from _restored_urls(found["moves"])
    else:
        yield from _redirects([(move["from"], move["to"]) for move in found["moves"]])


def removal_wording(found: Found, notes: Sequence[str]) -> Iterator[WordedChange]:
    """Word a merge or a deletion. `notes` are about the term itself."""
    term, heir = found["term"], found["heir"]
    deletion = term_wording("Delete", found["kind"], term, notes)
    if found["is_merge"]:
        outcome = f"{quoted(heir)} stays, and {quoted(term)} is deleted."
        sentences = (outcome, *term_wording("Delete", found["kind"], {**term, "url": ""}, notes).notes)
        yield replace(deletion, verb="Merge", result=f"into {quoted(heir)}", notes=sentences, is_removal=False)
        yield from _posts(found, "Move", f"from {quoted(term)} to {quoted(heir)}")
    else:
        yield deletion
        gain = f" · gets {quoted(heir)}" if heir else ""
        sentences = ("The posts are not deleted.", *default_notes(found))
        yield from _posts(found, "Take", f"out of {quoted(term)}", sentences, gain)
    children = [WordedItem(name=child["name"]) for child in found["children"]]
    yield from _consequence("Move", "subcategory", _place(found["new_parent"]), children)
    yield from _menu_wording(found)

    moves = [(move["from"], move["to"]) for move in found["moves"]]
    archives = [term["url"], *found["former_urls"]]
    if target := redirect_target(found):
        moves = [*((url, target) for url in archives), *moves]
    else:
        dead = [WordedItem(name=url) for url in (*archives, *found["broken_redirects"])]
        for each in _consequence("Break", "URL", "", dead):
            yield replace(each, notes=(*not_found_notes(found), "There is no redirect."), is_removal=True)
    yield from _redirects(moves)


def restoration_wording(found: Found, notes: Sequence[str]) -> Iterator[WordedChange]:
    """Word the undo of a merge or a deletion."""
    term = found["term"]
    yield term_wording("Restore", found["kind"], term, notes)
    yield from _posts(found, "Return", f"to {quoted(term)}")
    children = [WordedItem(name=child["name"]) for child in found["children"]]
    yield from _consequence("Move", "subcategory", f"back below {quoted(term)}", children)
    links = found.get("menu_links", {})
    items = _menu_items([*found["menu_items"], *links.get("removed", ())])
    yield from _consequence("Restore", "menu link", f"to {quoted(term)}", items)
    yield from _consequence("Move", "menu item", "back below its former parent", _menu_items(links.get("raised", ())))
    yield from _restored_urls([{"from": move["to"], "to": move["from"]} for move in found["moves"]])
    if target := redirect_target(found):
        yield from _consequence("Remove", "redirect", "", [WordedItem(name=term["url"], detail=f"to {target}")])


def default_notes(found: Found) -> list[str]:
    """Say which posts get the default term after a deletion."""
    if found["is_merge"] or not found["gaining"]:
        return []
    posts = count_of(found["gaining"], "post")
    return [f"{quoted(found['heir'])} goes to the {posts} that would have no {found['kind']} left."]


def not_found_notes(found: Found) -> list[str]:
    """Say which URLs stop working after a deletion."""
    if redirect_target(found):
        return []
    notes = [f"Its archive {found['term']['url']} will not be found."]
    if broken := [*found["former_urls"], *found["broken_redirects"]]:
        notes.append(f"Neither will what redirects to it now: {count_of(len(broken), 'URL')}, such as {broken[0]}.")
    return notes


def count_of(number: int, noun: str) -> str:
    """Return a text such as `3 posts`."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def _posts(found: Found, verb: str, result: str, notes: Sequence[str] = (), gain: str = "") -> Iterator[WordedChange]:
    """`gain` follows each post that gets the default term."""
    count = sum(group["count"] for group in found["posts"])
    items = [_post(post, gain) for post in found.get("listed_posts", ())]
    if len(items) < count:
        kinds = ", ".join(f"{group['count']:,} {_post_kind(group)}" for group in found["posts"])
        notes = (*notes, f"In all: {kinds}.")
    for each in _consequence(verb, "post", result, items, count):
        yield replace(each, notes=notes)


def _post(post: Found, gain: str) -> WordedItem:
    detail = _post_kind(post) + (gain if post["is_gaining"] else "")
    return WordedItem(name=plain_text(post["title"]) or f"Post {post['id']}", url=post["url"], detail=detail)


def _post_kind(post: Found) -> str:
    status = STATUSES.get(post["status"]) or str(post["status"])
    return status if post["type"] == "post" else f"{status} ({post['type']})"


def _menu_wording(found: Found) -> Iterator[WordedChange]:
    links = found.get("menu_links", {})
    items = _menu_items([*found["menu_items"], *links.get("removed", ())])
    if found["is_merge"]:
        yield from _consequence("Point", "menu link", f"to {quoted(found['heir'])}", items)
    else:
        yield from (replace(each, is_removal=True) for each in _consequence("Delete", "menu link", "", items))
    yield from _consequence("Move", "menu item", "up one level", _menu_items(links.get("raised", ())))
    yield from _consequence("Keep", "menu link", "that will redirect", _menu_items(links.get("kept", ())))


def _menu_items(items: Sequence[Found]) -> list[WordedItem]:
    return [WordedItem(name=item["title"], detail=f'in the menu "{item["menu"]}"') for item in items]


def _redirects(moves: Sequence[tuple[str, str]]) -> Iterator[WordedChange]:
    items = [WordedItem(name=old, detail=f"to {new}") for old, new in moves]
    return (replace(each, notes=(WITH_FEED,)) for each in _consequence("Redirect", "URL", "", items))


def _restored_urls(moves: Sequence[Found]) -> Iterator[WordedChange]:
    items = [WordedItem(name=move["to"], detail=f"in place of {move['from']}") for move in moves]
    return _consequence("Restore", "URL", "", items)


def _consequence(
    verb: str, noun: str, result: str, items: Sequence[WordedItem], count: int = 0
) -> Iterator[WordedChange]:
    """Yield nothing if no object is concerned."""
    if total := count or len(items):
        yield WordedChange(verb=verb, noun=noun, count=total, result=result, items=items, is_consequence=True)


def _place(parent: str) -> str:
    return f'below "{parent}"' if parent else "to the top level"


def _field(term: Found, name: str) -> str:
    return term[name] or ("(top level)" if name == "parent" else "(empty)")
