"""Compare what readers get with what was approved.

Before approval, the site's rendering of the draft is compared with the article, and the approver sees any loss. After
publication, and in every audit, the public page is fetched and compared again. The result is recorded in the receipt as
`page`, with a sentence in `page_detail`:

    verified      the URL serves this post, with nothing missing but the losses that the approver saw
    cached        the site serves the right page, but a cache still serves an older copy
    unreachable   the page could not be fetched, so nothing is claimed about it
    protected     the page asks for a password, so its text was not compared
    altered       the site stored other values than an edit approved, which opens a review
    differs       readers get something else, which opens a review
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from html import unescape
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import FOOTNOTES, SETTINGS, TEXTS, VISIBILITY, field_hash
from execution.articles.ports.search import DESCRIPTION
from execution.articles.ports.terms import TERM_IDS
from execution.articles.ports.wordpress import Article, PublicPage, Rendering, WordPress
from execution.articles.publishing.content.content import plain_text
from execution.articles.publishing.params import (
    CHECK_FIELDS,
    DRAFT,
    SEARCH_STAMPS,
    PublishParams,
    article_of,
    artifact_ref,
    base_content,
    resolved_site_fields,
)
from execution.articles.publishing.site.search.guard import (
    MAY_HIDE_DESCRIPTION,
    REMOVED_CARD,
    gate_data,
    record_draft,
    recorded_stamps,
    written_values,
)
from execution.articles.publishing.site.search.head_check import ExpectedHead
from execution.articles.publishing.site.search.support import settings_of
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.articles.publishing.site.unapplied_fields import FURTHER_STAMPS, further_stamps
from execution.articles.purge_urls import live_url
from execution.articles.text.comparison import compare_rendering, leftover_passages, same_text, shows_text
from execution.articles.text.markup_loss import lost_markup
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.outline import parse_outline
from execution.articles.text.page_head import parse_head
from execution.core.command import StepContext
from execution.core.kinds import DESCRIPTION_DROPPED
from execution.core.outcomes import CannotTell, LookupResult, Present, Receipt, Unprepared
from execution.ports import Ports

PROBLEMS_SHOWN_MAX: Final = 3
_NEXT_PAGE: Final = "<!--nextpage-->"
"""WordPress serves only the content before this comment at the post's own URL."""
_WORTH_RETRYING: Final = frozenset(
    {ErrorCode.CONNECTION_LOST, ErrorCode.HTTP_500, ErrorCode.HTTP_502, ErrorCode.HTTP_503}
)
_CAUSES: Final = {
    "only_cached": "a cache serves an older copy and cannot be bypassed",
    "other_host": "it is on, or redirects to, a host other than the site's url and public_url in remit.toml",
    "no_answer_in_time": "the request timed out",
    "connect_failed": "the connection failed",
}


def rendering_changes(article: Article, rendering: Rendering, base: str = "") -> tuple[list[str], list[str]]:
    """Return what the site's rendering loses and what it adds, as sentences, except where it does so to `base` too."""
    known = {difference.message for difference in compare_rendering(base, rendering.content)} if base else set()
    found = [each for each in compare_rendering(article.content, rendering.content) if each.message not in known]
    losses = [difference.message for difference in found if difference.lost]
    title, excerpt = _shown_text(article.title), _shown_text(article.excerpt)
    if article.writes("title") and not same_text(title, rendering.title):
        losses.append(f'The site does not show the title "{title}" as written.')
    if article.writes("excerpt") and excerpt.strip() and not shows_text(excerpt, rendering.excerpt):
        losses.append("The site does not show the excerpt as written.")
    return losses, [difference.message for difference in found if not difference.lost]


def changes_of_signed_text(
    article: Article, saved: Article, rendering: Rendering, base: str
) -> tuple[list[str], list[str]]:
    """Like `rendering_changes`, for the rendering of a draft that may have the block editor's rewriting of the article.

    A difference that only one of the two texts has is caused by that rewriting, which readers do not get.
    """
    losses, additions = rendering_changes(article, rendering, base)
    if saved is article:
        return losses, additions
    saved_losses, saved_additions = rendering_changes(saved, rendering, base)
    return [each for each in losses if each in saved_losses], [each for each in additions if each in saved_additions]


async def unstored_markup(site: WordPress, article: Article, draft_id: str) -> list[str] | CannotTell:
    """Say which markup the draft lacks. Comparing renderings misses some of that, such as styles and attributes."""
    stored = await site.texts(post_id=draft_id)
    if isinstance(stored, CannotTell):
        return stored
    lost = {name: lost_markup(getattr(article, name), text) for name, text in stored.items() if article.writes(name)}
    return [f"The site removes or changes {markup} in the {name}." for name, markup in lost.items() if markup]


def _shown_text(html: str) -> str:
    """An edit keeps the tags that a title or excerpt already had."""
    return plain_text(html) if "<" in html else unescape(html)


def _digest_of_lost_content(article: Article, rendering: Rendering) -> str:
    losses, _ = rendering_changes(article, rendering)
    return hashlib.sha256("\n".join(losses).encode()).hexdigest() if losses else ""


async def with_rendering(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    """Add to a draft's receipt what later steps need: a digest of its losses, and the categories the site gave it."""
    if not isinstance(seen, Present) or not context.params.get("exact"):
        return seen
    known = context.receipts.get(DRAFT)
    if known is not None and "losses" in known.data:
        recorded = ("losses", "categories", "stamps", SEARCH_STAMPS, FURTHER_STAMPS, TERM_IDS)
        return _with_receipt_data(seen, **{name: str(known.data[name]) for name in recorded if name in known.data})
    rendering = await site_of(ports, context).rendering(post_id=seen.receipt.resource_id)
    if isinstance(rendering, CannotTell):
        return rendering
    losses = _digest_of_lost_content(await article_of(ports, context), rendering)
    if context.params.get("keep_draft_edits"):
        values = await site_of(ports, context).field_values(post_id=seen.receipt.resource_id)
        if isinstance(values, CannotTell):
            return values
        # A draft's date moves with every save, unless it was set.
        names = {*TEXTS, *VISIBILITY, *SETTINGS, "categories", "tags", FOOTNOTES} - {"date_gmt"} | set(
            resolved_site_fields(context)
        )
        if seen.complete and values["raw_hash"] == seen.receipt.data.get("raw_hash"):
            seen = _with_receipt_data(
                seen, stamps=json.dumps({name: field_hash(name, values.get(name)) for name in sorted(names)})
            )
            seen = _with_receipt_data(seen, **{FURTHER_STAMPS: json.dumps(further_stamps(values, names))})
    if context.params.get("shared"):
        seen = _with_receipt_data(
            seen, **await record_draft(site_of(ports, context), context, seen.receipt.resource_id)
        )
    return _with_receipt_data(seen, losses=losses, categories=",".join(map(str, rendering.categories)))


@dataclass(frozen=True, slots=True, kw_only=True)
class _ExpectedPage:
    """What the public page should show.

    title: plain text; empty if the page need not show it. previous: the content of the replaced version.
    header: the title and excerpt as HTML. They may repeat text that was removed from the content.
    accepted: the site's rendering, if it loses exactly what the approver saw it lose.
    base: the content before an edit. What the page does not show of that is not the edit's fault.
    """

    post_id: str
    title: str
    content: str
    head: ExpectedHead
    previous: str
    header: str
    accepted: Rendering | None
    base: str = ""

    def problems(self, page: PublicPage) -> list[str]:
        if page.post_id not in ("", self.post_id):
            return [f"It serves another post or page (id {page.post_id})."]
        if not page.html.strip():
            return ["It is blank. Check the site's theme and its PHP error log."]
        found = _missing_content(self.content, page)
        if found and self.base:
            known = _missing_content(self.base, page)
            found = [message for message in found if message not in known]
        if found and self.accepted is not None:
            found = _missing_content(self.accepted.content, page)
        if self.title and not _has_title(page, self.title):
            found.append(f'The title "{self.title}" is missing.')
        found += self.head.problems(parse_head(page.html))
        return found + [old.message for old in leftover_passages(self.previous, self.content + self.header, page.html)]

    def is_served_as(self, page: PublicPage) -> bool:
        """Whether this is the post's own page, as opposed to a maintenance or login page."""
        if page.post_id:
            return page.post_id == self.post_id
        return _has_title(page, self.head.title)


def _missing_content(content: str, page: PublicPage) -> list[str]:
    found = compare_rendering(content.partition(_NEXT_PAGE)[0], page.html, whole_page=True)
    return [difference.message for difference in found if difference.lost]


def _has_title(page: PublicPage, title: str) -> bool:
    """Whether the page shows the title in its body, or at least in the browser's tab."""
    html = page.html
    return shows_text(title, html) or shows_text(title, html.replace("<title", "<p").replace("</title", "</p"))


async def with_public_page(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    """Check the public page of a post that is stored as approved, and add the result to its receipt."""
    if isinstance(seen, Present) and context.params.get("edit") and not (seen.complete or seen.mendable):
        return with_stored_differences(seen, {"slug": str(seen.receipt.data.get("slug", ""))})
    if isinstance(seen, Present) and seen.complete and DESCRIPTION in seen.difference:
        article = await article_of(ports, context)
        if written_values(article).get(DESCRIPTION):
            seen = _with_receipt_data(seen, **{DESCRIPTION_DROPPED: True})
    return await _with_checked_page(ports, context, seen)


async def _with_checked_page(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    if not isinstance(seen, Present) or not seen.complete or not context.params.get("verify_page"):
        return seen
    if seen.receipt.data.get("status") == "future":
        return seen
    if seen.receipt.data.get("protected"):
        return _with_receipt_data(seen, page="protected")
    expected = await _expected_page(ports, context, seen)
    if isinstance(expected, CannotTell):
        return expected
    site, url = site_of(ports, context), live_url(seen.receipt.reference, context.params["url"])
    page = await site.public_page(url=url)
    if isinstance(page, CannotTell) and page.code in _WORTH_RETRYING:
        page = await site.public_page(url=url)
    if isinstance(page, CannotTell):
        return _with_unreachable_page(seen, url, page.code, context.receipts.get(PUBLISH))
    if not expected.problems(page):
        seen = _with_search_note(seen, expected, page)
        seen = _with_field_effects(seen, expected, page)
        stale = await _links_still_rendered(ports, context, expected, page)
        if isinstance(stale, CannotTell):
            return stale
        return _with_page_differences(seen, url, stale) if stale else _with_receipt_data(seen, page="verified")
    if page.post_id not in ("", expected.post_id, context.params["post_id"]) and not page.cached:
        return _with_page_differences(seen, url, expected.problems(page))
    return await _with_page_past_cache(site, seen, expected, url)


async def _with_page_past_cache(site: WordPress, seen: Present, expected: _ExpectedPage, url: str) -> Present:
    fresh = await site.public_page(url=url, bypass_cache=True)
    if isinstance(fresh, CannotTell):
        return _with_unreachable_page(seen, url, fresh.code, None)
    problems = expected.problems(fresh)
    if problems and fresh.cached:
        return _with_unreachable_page(seen, url, "only_cached", None)
    seen = _with_field_effects(seen, expected, fresh)
    if problems:
        return _with_page_differences(seen, url, problems)
    return _with_receipt_data(seen, page="cached", page_detail=f"A cache still serves an older copy of {url}.")


def _with_search_note(seen: Present, expected: _ExpectedPage, page: PublicPage) -> Present:
    note = " ".join(expected.head.notes(parse_head(page.html)))
    return _with_receipt_data(seen, search_note=note) if note else seen


def _with_field_effects(seen: Present, expected: _ExpectedPage, page: PublicPage) -> Present:
    head = parse_head(page.html)
    data = expected.head.effects(head) if expected.is_served_as(page) else {}
    if expected.head.hides_description(head):
        data[DESCRIPTION_DROPPED] = True
    return _with_receipt_data(seen, **data)


async def _links_still_rendered(
    ports: Ports, context: StepContext, expected: _ExpectedPage, page: PublicPage
) -> list[str] | CannotTell:
    """Find removed links that the page still has. A menu may have them too, so the post's own rendering decides."""
    if not expected.base or not expected.content or "/-->" in expected.content:  # a dynamic block may add any link
        return []
    removed = set(parse_outline(expected.base).links) - set(parse_outline(expected.content).links)
    if removed.isdisjoint(parse_outline(page.html).links):
        return []
    rendering = await site_of(ports, context).rendering(post_id=expected.post_id)
    if isinstance(rendering, CannotTell):
        return rendering
    shown = parse_outline(rendering.content).links
    added = any(each.kind == "text_added" for each in compare_rendering(expected.content, rendering.content))
    return [
        f"It still has the removed link to {quote_excerpt(url)}." for url in sorted(removed) if added and url in shown
    ]


async def _expected_page(ports: Ports, context: StepContext, seen: Present) -> _ExpectedPage | CannotTell:
    params, article = PublishParams.of(context.params), await article_of(ports, context)
    draft, accepted = context.receipts.get(DRAFT), None
    if draft is not None and (draft.data.get("losses") or context.revision):
        rendering = await site_of(ports, context).rendering(post_id=seen.receipt.resource_id)
        if isinstance(rendering, CannotTell):
            return rendering
        accepted = (
            rendering
            if context.revision or _digest_of_lost_content(article, rendering) == draft.data["losses"]
            else None
        )
    title = _shown_text(article.title) if context.revision or params.edit else params.title
    # Themes often hide the title of a page, such as the front page.
    titled = params.post_type == "post" and (accepted is None or same_text(title, accepted.title))
    return _ExpectedPage(
        post_id=seen.receipt.resource_id,
        title=title if titled and article.writes("title") else "",
        content=article.content if article.writes("content") else "",
        base=await base_content(ports, params),
        head=await _expected_head(ports, context, article, seen),
        previous=await _previous_content(ports, params) if article.writes("content") else "",
        header=f"<h1>{article.title}</h1><p>{article.excerpt}</p>",
        accepted=accepted,
    )


async def _expected_head(ports: Ports, context: StepContext, article: Article, seen: Present) -> ExpectedHead:
    written = {name: value for name, value in written_values(article).items() if name not in seen.difference}
    return ExpectedHead(
        written=written,
        replaced=recorded_stamps(context, CHECK_FIELDS),
        settings=await settings_of(site_of(ports, context), seen.receipt.resource_id),
        urls=(seen.receipt.reference, live_url(seen.receipt.reference, context.params["url"])),
        title=_shown_text(article.title),
        html=f"{article.excerpt} {article.content}",
        may_hide_description=MAY_HIDE_DESCRIPTION in gate_data(context),
        removed_card=json.loads(gate_data(context).get(REMOVED_CARD, "{}")),
    )


async def _previous_content(ports: Ports, params: PublishParams) -> str:
    if "content_sha256" not in params.base:
        return ""
    try:
        return (await ports.artifacts.get(artifact_ref(params.base["content_sha256"]))).decode()
    except Unprepared:  # erased or archived
        return ""


def _with_unreachable_page(seen: Present, url: str, code: str, before: Receipt | None) -> Present:
    """A page that was never reachable may be private or not built yet. One that has disappeared is drift."""
    cause = _CAUSES.get(code) or code.replace("http_", "HTTP ").replace("_", " ")
    if (
        code in (ErrorCode.HTTP_404, ErrorCode.HTTP_410)
        and before is not None
        and before.data.get("page") in ("verified", "cached")
    ):
        return _with_page_differences(seen, url, [f"It now returns {cause}."])
    return _with_receipt_data(
        seen, page="unreachable", page_detail=f"The public page {url} could not be checked: {cause}."
    )


def with_stored_differences(seen: Present, stored: Mapping[str, str]) -> Present:
    """Report the fields in `seen.difference`. `stored` has the values of those that can be quoted."""
    sentences = (
        f"The site stored the {name} as {quote_excerpt(stored[name])}, which is not what was approved."
        if name in stored
        else f"The site did not store the {name.replace('_', ' ')} as approved."
        for name in seen.difference
    )
    return _with_receipt_data(seen, page="altered", page_detail=" ".join(sentences))


def _with_page_differences(seen: Present, url: str, problems: list[str]) -> Present:
    detail = " ".join((f"The public page {url} differs from what was approved.", *problems[:PROBLEMS_SHOWN_MAX]))
    return replace(
        _with_receipt_data(seen, page="differs", page_detail=detail), complete=False, difference=("public_page",)
    )


def _with_receipt_data(seen: Present, **data: str | bool) -> Present:
    return replace(seen, receipt=replace(seen.receipt, data={**seen.receipt.data, **data}))
