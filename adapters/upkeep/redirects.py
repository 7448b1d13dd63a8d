"""The tools that list, add and remove redirects."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Any, Final

from pydantic import BaseModel, Field

from adapters.upkeep.guarded import Found, GuardedWrite, SiteCall
from adapters.upkeep.ordering import ordered_preview
from adapters.upkeep.visits import Visit, visit_all
from remit import Change, ChangeAction, ChangeList, Preview, Read, WordedChange, WordedItem, Write

Url = Annotated[str, Field(min_length=1, max_length=2_000)]
_REDIRECTS_MAX: Final = 50
"""An approval page lists this many changes."""
_HOW_IT_APPLIES: Final = (
    "A redirect is permanent (301). It applies while its URL has no page, also in another case, with a query, "
    "and with or without a final slash. Links in content stay as they are."
)


class Listing(BaseModel):
    search: str = Field(default="", max_length=2_000, description="A part of either URL.")
    page: int = Field(default=1, ge=1, le=100_000)


class Redirect(BaseModel):
    from_url: Url = Field(description="A path or URL of the site that is not found, such as /old-page/.")
    to_url: Url = Field(description="The exact path or URL of a public page of the site.")


class Additions(BaseModel):
    redirects: list[Redirect] = Field(min_length=1, max_length=_REDIRECTS_MAX)


class Removals(BaseModel):
    from_urls: list[Url] = Field(min_length=1, max_length=_REDIRECTS_MAX)


class RedirectFacts(BaseModel):
    redirects: int = Field(description="How many redirects change.")


async def _list_redirects(call: SiteCall) -> Mapping[str, Any]:
    return await call.client.read("redirects", call.args.model_dump())


async def _describe(call: SiteCall, found: Found) -> Preview:
    """Describe an addition, a removal or an undo. Each gives some URLs a new entry, or none."""
    redirects = [each for each in found["redirects"] if each["is_changed"]]
    paths = (each[end] for each in redirects for end in ("from", "before", "after"))
    visits = await visit_all(call.client, filter(None, paths))
    if isinstance(call.args, Additions) and call.original is None:
        for each in redirects:
            visits[each["from"]].require_dead(found.get("site_folder"))
            visits[each["after"]].require_live()
    notes = (_HOW_IT_APPLIES,) if any(each["after"] for each in redirects) else ()
    wording = tuple(_wording(redirects, visits))
    changes = ChangeList(tuple(_change(each, visits) for each in redirects), notes=notes, wording=wording)
    changed = [f"redirect {each['location']}" for each in found["redirects"]]
    return ordered_preview(call, found, changes, changed=changed, facts={"redirects": len(redirects)})


def _wording(redirects: Sequence[Found], visits: Mapping[str, Visit]) -> Iterator[WordedChange]:
    items: dict[str, list[WordedItem]] = {"Add": [], "Replace": [], "Remove": []}
    for each in redirects:
        before, after = each["before"], each["after"]
        verb = "Remove" if not after else "Replace" if before else "Add"
        target = after or before
        detail = f"to {target}, instead of {before}" if verb == "Replace" else f"to {target}"
        if each["is_archive"]:
            detail += ", with its pages and feed"
        answers = f"It now answers with {visits[each['from']]}, and the target with {visits[target]}."
        items[verb].append(WordedItem(name=each["from"], detail=detail, text=answers))
    for verb, own in items.items():
        if own:
            yield WordedChange(verb=verb, noun="redirect", count=len(own), items=own, is_removal=verb == "Remove")


def _change(redirect: Found, visits: Mapping[str, Visit]) -> Change:
    source, before, after = redirect["from"], redirect["before"], redirect["after"]
    context = {"URL answers now": str(visits[source])}
    if target := after or before:
        context["target answers now"] = str(visits[target])
    setting = ChangeAction.CHANGE if before else ChangeAction.CREATE
    return Change(
        kind="redirect",
        name=f"{source} with its pages and feed" if redirect["is_archive"] else source,
        key=source,
        action=setting if after else ChangeAction.DELETE,
        before={"to": before} if before else None,
        after={"to": after} if after else None,
        context=context,
        opaque_fields=("to",),  # redirects with one target are not duplicates
    )


def _title(verb: str, urls: list[str], site: str) -> str:
    what = f"the redirect from {urls[0]}" if len(urls) == 1 else f"{len(urls)} redirects"
    return f"{verb} {what} on {site}"


_ADD: Final = GuardedWrite("add_redirects", describe=_describe, describe_undo=_describe)
_REMOVE: Final = GuardedWrite("remove_redirects", describe=_describe, describe_undo=_describe)

TOOLS: Final = (
    Read(
        "redirects",
        _list_redirects,
        summary="List the redirects that Remit's plugin sends on a WordPress site. Other plugins' are not included.",
        arguments=Listing,
    ),
    Write(
        "add_redirects",
        summary=(
            f"Redirect up to {_REDIRECTS_MAX} dead URLs of a WordPress site to its live pages, with one approval. "
            "This replaces a URL's earlier redirect. There are no patterns."
        ),
        arguments=Additions,
        title=lambda args, settings: _title("Add", [each.from_url for each in args.redirects], settings.site),
        is_idempotent=True,
        facts=RedirectFacts,
        similar=("redirects",),
        **_ADD.functions(),
    ),
    Write(
        "remove_redirects",
        summary=f"Remove up to {_REDIRECTS_MAX} redirects of a WordPress site, with one approval.",
        arguments=Removals,
        title=lambda args, settings: _title("Remove", args.from_urls, settings.site),
        is_idempotent=True,
        facts=RedirectFacts,
        similar=("redirects",),
        **_REMOVE.functions(),
    ),
)
