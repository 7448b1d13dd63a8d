"""Lays out an article for its approver: the isolated view with its pictures, and what the console says around it."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_parts import MEDIA
from execution.core.calls import attachments
from server.console.layout.formatted_diff import FormattedPassage, formatted_diff
from server.console.layout.word_diff import DiffPassage
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals.approvals import RequestScreen
from server.operations.approvals.diff import collapse_whitespace
from server.operations.approvals.plan_screen import PlanApprovalScreen

SITE_PICTURES: Final = "site_pictures"
"""The query parameter with which an approver asks for the pictures that are already on the site."""
SHORT_DIFF_CHARS_MAX: Final = 2_500
_LIBRARY_ITEM: Final = re.compile(r"media library item (\d+)")
_DATA_URL: Final = re.compile(r"data:image/(?:png|jpeg|gif|webp);base64,[A-Za-z0-9+/=]+")


@dataclass(frozen=True, slots=True, kw_only=True)
class FramedArticle:
    """`html` is untrusted. `pictures` maps each image's source to its URL. `header` is markup that Remit wrote."""

    html: str
    pictures: Mapping[str, str] = field(default_factory=dict)
    header: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ArticleLayout:
    """What the approval page needs besides the request.

    has_frame: the request has a text to read. A library picture has only an alt text.
    changes_first: the differences from the live post stand above the article.
    content_changes: the content's differences from the live post.
    on_site: how many pictures Remit has no copy of, but the approver can load from the site.
    replaced_url: where the site shows the featured image that the post has now, if only its ID is known.
    """

    has_frame: bool
    changes_first: bool
    content_changes: Sequence[FormattedPassage]
    on_site: int
    shows_site_pictures: bool
    replaced_url: str


def picture_url(command_id: str, sha256: str) -> str:
    """Return the URL of a request's stored picture. Loading it does not extend the session."""
    return f"/pictures/{command_id}?inline={sha256}&again"


def requested_origins(visit: OperatorRequest, shown: RequestScreen) -> tuple[str, ...]:
    """Return the origins from which the view may load pictures. There are none until the approver asks."""
    return _site_origins(visit, shown) if SITE_PICTURES in visit.request.query_params else ()


def _site_origins(visit: OperatorRequest, shown: RequestScreen) -> tuple[str, ...]:
    """Only remit.toml or an intent's file names them, so no agent has a say."""
    from execution.articles.text.reading.markup import origins_of

    if hosts := _picture_hosts(shown):
        return origins_of(*(f"https://{host}" for host in hosts))
    site = visit.at.config.settings.site.get(shown.saga.root.site)
    return origins_of(site.url, site.public_url) if site else ()


def _picture_hosts(shown: RequestScreen) -> list[str]:
    return list(shown.subject.get(attachments.MEDIA, {}).get("hosts", ()))


def article_layout(
    visit: OperatorRequest, shown: RequestScreen, changes: Mapping[str, Sequence[DiffPassage]]
) -> ArticleLayout:
    """Decide how the page arranges the texts that readers will get."""
    html = shown.proposed
    if isinstance(shown, PlanApprovalScreen):
        html = "".join(edit.text for edit in shown.post_edits().values())
    copies = _picture_urls(shown, html, ())
    with_site = _picture_urls(shown, html, _site_origins(visit, shown))
    passages = (passage for diff in changes.values() for passage in diff if not passage.folded)
    size = sum(len(span.text) for passage in passages for line in passage.lines for span in line)
    return ArticleLayout(
        has_frame=bool(shown.proposed) and shown.subject.get("post_type") != MEDIA,
        changes_first=size <= SHORT_DIFF_CHARS_MAX or ("edits" in shown.subject and not shown.makes_public),
        content_changes=formatted_diff(changes.get("content", ()), (shown.live.content if shown.live else "", html)),
        on_site=len(with_site) - len(copies),
        shows_site_pictures=SITE_PICTURES in visit.request.query_params,
        replaced_url=replaced_picture_url(visit, shown),
    )


def replaced_picture_url(visit: OperatorRequest, shown: RequestScreen) -> str:
    """Return where the site shows the live post's featured image, if only its ID is known."""
    site = visit.at.config.settings.site.get(shown.saga.root.site)
    before, _ = shown.live_and_proposed_text("featured_image")
    item = _LIBRARY_ITEM.fullmatch(before)
    return f"{site.url.rstrip('/')}/?attachment_id={item[1]}" if site and item else ""


def framed_article(shown: RequestScreen, origins: Sequence[str], call: str | None) -> FramedArticle:
    """Return what the frame shows. `call` is the position of a plan's call. Raises CommandFailed."""
    from execution.articles.text.json_ld.documents import without_plain_scripts

    if isinstance(shown, PlanApprovalScreen):
        texts = {str(position): edit.text for position, edit in shown.post_edits().items() if edit.text}
        if call not in texts:
            raise CommandFailed(ErrorCode.ARTIFACT_MISSING, "This call has no article.")
        return FramedArticle(html=texts[call], pictures=_picture_urls(shown, texts[call], origins))
    # The page shows structured data in words, in a section of its own.
    html = without_plain_scripts(shown.proposed) if shown.search() else shown.proposed
    return FramedArticle(html=html, pictures=_picture_urls(shown, html, origins), header=_header(shown))


def _header(shown: RequestScreen) -> str:
    from execution.articles.text.reading.view import picture_html, visible_text

    if "arguments" in shown.subject:  # a call's title need not be that of its article
        return ""
    title = visible_text(collapse_whitespace(shown.subject.get("title") or ""))
    image = ""
    if featured := shown.featured_picture():
        url = picture_url(shown.approval.root_id, featured.sha256) if featured.sha256 else None
        image = picture_html(featured.url or featured.source, featured.alt or "", url, label="Featured image")
    return f"<header><h1>{title}</h1>{image}</header>"


def _picture_urls(shown: RequestScreen, html: str, origins: Sequence[str]) -> dict[str, str]:
    """Remit's copy comes first, because that is what the signature covers."""
    from execution.articles.text.reading.markup import site_picture_url
    from execution.text.picture_sources import hosted_url, picture_sources

    copies = {each.source: each.sha256 for each in shown.pictures() if each.sha256}
    urls = {}
    hosts = _picture_hosts(shown) if origins else []
    for source in picture_sources(html):
        if source in copies:
            urls[source] = picture_url(shown.approval.root_id, copies[source])
        elif _DATA_URL.fullmatch(source):
            urls[source] = source
        elif url := hosted_url(source, hosts) or site_picture_url(source, origins):
            urls[source] = url
    return urls
