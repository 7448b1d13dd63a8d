"""Turns what the plugin has found about a category or tag into the page of its change, or of the undo."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from adapters.upkeep import term_wording as words
from adapters.upkeep.guarded import Found, SiteCall
from adapters.upkeep.ordering import ordered_preview
from adapters.upkeep.visits import visit_all
from remit import Change, ChangeAction, ChangeList, Preview, WordedChange

_FIELDS: Final = ("name", "slug", "description", "parent", "url")
_REFERENCES: Final = ("category", "tag", "parent", "links_to", "to")
"""Objects that get the same value in these fields are not duplicates."""
_TOP_LEVEL: Final = "(top level)"
_NOT_REDIRECTED: Final = "The earlier URLs come back, and the present ones will not redirect to them."
_LINKS_STAY: Final = "Links in content stay as they are."
_BLOCKS_STAY: Final = "Links in content stay as they are, as do other blocks and settings that name the {kind}."
_POST_URLS: Final = "The URLs of posts contain their category, and change with it. WordPress redirects the former ones."


def describe_creation(call: SiteCall, found: Found) -> Preview:
    term = found["after"]
    change = Change(kind=found["kind"], name=term["name"], action=ChangeAction.CREATE, after=_fields(term))
    notes = [f"{term['url']} will no longer redirect to {target}." for target in [found["replaced_redirect"]] if target]
    changed = [f"new {found['kind']} {term['slug']}"]
    worded = words.term_wording("Create", found["kind"], term, notes)
    changes = ChangeList((change,), notes=tuple(notes), wording=(worded,))
    return ordered_preview(call, found, changes, changed=changed, used=_names(term["ancestors"]), facts=_facts(found))


def describe_creation_undo(call: SiteCall, found: Found) -> Preview:
    term = found["before"]
    change = replace(_term_change(found, term), action=ChangeAction.DELETE, before=_fields(term))
    changed = _names([term["id"]])
    changes = ChangeList((change,), wording=(words.term_wording("Delete", found["kind"], term),))
    return ordered_preview(call, found, changes, changed=changed, used=_names(term["ancestors"]), facts=_facts(found))


def describe_change(call: SiteCall, found: Found) -> Preview:
    """Describe a rename or a move, or the undo of one."""
    old, new, moves = found["before"], found["after"], found["moves"]
    differing = [name for name in _FIELDS if old[name] != new[name]]
    changes = []
    if found["is_changed"]:
        shown = differing or ["parent"]  # two parents can have the same name
        before, after = ({name: _value(term, name) for name in shown} for term in (old, new))
        changes = [replace(_term_change(found, old), before=before, after=after)]
    changes += _archive_changes(move for move in moves if move["id"] != old["id"])
    notes = [_NOT_REDIRECTED if call.original else words.WITH_FEED, _LINKS_STAY] if moves else []
    if moves and found["in_post_urls"]:
        notes.append(_POST_URLS)
    wording = tuple(words.change_wording(found, is_undo=call.original is not None))
    return ordered_preview(
        call,
        found,
        ChangeList(tuple(changes), notes=tuple(notes), wording=wording),
        title=words.title_of(wording[0], call.settings.site) if wording else "",
        changed=_names([old["id"], *(move["id"] for move in moves)]),
        used=_names([*old["ancestors"], *new["ancestors"]]),
        facts=_facts(found, urls=len(moves)),
    )


async def describe_removal(call: SiteCall, found: Found) -> Preview:
    """Describe a merge or a deletion."""
    term = found["term"]
    if target := found["redirect_to"]:
        (await visit_all(call.client, [target]))[target].require_live()
    keys = ", ".join(found["meta_keys"])
    own_notes = [f"The custom fields of {words.quoted(term)} are deleted with it: {keys}."] if keys else []
    notes = [*_removal_notes(found), *own_notes]
    wording = tuple(words.removal_wording(found, own_notes))
    deletion = replace(_term_change(found, term), action=ChangeAction.DELETE, before=_fields(term))
    return _removal_preview(call, found, [deletion, *_consequences(found)], notes, wording)


def describe_removal_undo(call: SiteCall, found: Found) -> Preview:
    term = found["term"]
    notes = [f"The {found['kind']} comes back with its ID, its custom fields and its URL."]
    if found["gaining"]:
        posts = words.count_of(found["gaining"], "post")
        notes.append(f'"{found["heir"]["name"]}" is taken from the {posts} that got it then. Other posts keep it.')
    wording = tuple(words.restoration_wording(found, notes))
    creation = replace(_term_change(found, term), action=ChangeAction.CREATE, after=_fields(term))
    return _removal_preview(call, found, [creation, *map(_reversed, _consequences(found))], notes, wording)


def _removal_preview(
    call: SiteCall, found: Found, changes: list[Change], notes: list[str], wording: tuple[WordedChange, ...]
) -> Preview:
    term, heir = found["term"], found["heir"]
    posts = sum(group["count"] for group in found["posts"])
    if found["in_post_urls"] and (posts or found["moves"]):
        notes = [*notes, _POST_URLS]
    changed = [term["id"], *(each["id"] for each in (*found["children"], *found["moves"]))]
    used = list(term["ancestors"])
    if heir:
        used += heir["ancestors"]
        is_independent = found["is_merge"] and call.original is None  # of other merges into the same term
        (used if is_independent else changed).append(heir["id"])
    changes = [replace(each, opaque_fields=_REFERENCES) for each in changes]
    menu_ids = [*found.get("menu_ids", ()), *(item["id"] for item in found["menu_items"])]
    menus = [f"menu {menu_id}" for menu_id in menu_ids]
    facts = _facts(found, urls=1 + len(found["moves"]), posts=posts)
    return ordered_preview(
        call,
        found,
        ChangeList(tuple(changes), notes=tuple(notes), wording=wording),
        title=words.title_of(wording[0], call.settings.site),
        changed=[*_names(changed), *menus],
        used=_names(used),
        facts=facts,
    )


def _removal_notes(found: Found) -> Iterator[str]:
    yield from words.default_notes(found)
    yield from words.not_found_notes(found)
    if words.redirect_target(found) or found["moves"]:
        yield words.WITH_FEED
    yield _BLOCKS_STAY.format(kind=found["kind"])


def _consequences(found: Found) -> Iterator[Change]:
    """Yield what a merge or a deletion changes besides the term itself."""
    kind, term = found["kind"], found["term"]
    successor = found["heir"]["name"] if found["is_merge"] else None
    for group in found["posts"]:
        status = words.STATUSES.get(group["status"], group["status"])
        yield Change(
            kind="post",
            name=f"in the status {status}" + ("" if group["type"] == "post" else f", of the type {group['type']}"),
            action=ChangeAction.CHANGE,
            before={kind: term["name"]},
            after={kind: successor},
            count=group["count"],
        )
    if target := words.redirect_target(found):
        yield Change(kind="redirect", name=term["url"], action=ChangeAction.CREATE, after={"to": target})
        for url in found["former_urls"]:
            before, after = {"to": term["url"]}, {"to": target}
            yield Change(kind="redirect", name=url, action=ChangeAction.CHANGE, before=before, after=after)
    for item in found["menu_items"]:
        yield Change(
            kind="menu item",
            name=_menu_name(item),
            key=f"menu item {item['id']}",
            action=ChangeAction.CHANGE if successor else ChangeAction.DELETE,
            before={"links_to": term["name"]},
            after={"links_to": successor} if successor else None,
        )
    links = found.get("menu_links", {})
    for link in links.get("removed", ()):
        yield Change(
            kind="menu link", name=_menu_name(link), action=ChangeAction.DELETE, before={"links_to": term["name"]}
        )
    for link in links.get("raised", ()):
        before, after = {"parent": f"the link to {term['name']}"}, {"parent": "(one level up)"}
        yield Change(kind="menu item", name=_menu_name(link), action=ChangeAction.CHANGE, before=before, after=after)
    for child in found["children"]:
        before, after = {"parent": _label(term)}, {"parent": found["new_parent"] or _TOP_LEVEL}
        yield replace(_term_change(found, child), before=before, after=after)
    yield from _archive_changes(found["moves"])


def _menu_name(item: Found) -> str:
    return f'"{item["title"]}" in the menu "{item["menu"]}"'


def _reversed(change: Change) -> Change:
    opposite = {ChangeAction.CREATE: ChangeAction.DELETE, ChangeAction.DELETE: ChangeAction.CREATE}
    return replace(change, action=opposite.get(change.action, change.action), before=change.after, after=change.before)


def _archive_changes(moves: Iterable[Found]) -> Iterator[Change]:
    for move in moves:
        before, after = {"url": move["from"]}, {"url": move["to"]}
        yield Change(kind="archive", name=move["from"], action=ChangeAction.CHANGE, before=before, after=after)


def _term_change(found: Found, term: Found) -> Change:
    key = f"{found['kind']} {term['id']}"
    return Change(kind=found["kind"], name=term["name"], key=key, action=ChangeAction.CHANGE)


def _fields(term: Found) -> dict[str, str]:
    return {name: term[name] for name in _FIELDS if term[name]}


def _value(term: Found, name: str) -> str:
    value: str = term[name]
    return _TOP_LEVEL if name == "parent" and not value else value


def _label(term: Found) -> str:
    return " > ".join(filter(None, (term["parent"], term["name"])))


def _names(term_ids: Iterable[int]) -> list[str]:
    return [f"term {term_id}" for term_id in term_ids]


def _facts(found: Found, *, urls: int = 0, posts: int = 0) -> dict[str, str | int]:
    return {"kind": found["kind"], "urls": urls, "posts": posts}
