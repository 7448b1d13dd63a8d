"""The search result before and after a write, and the risks that the approver and the agent are told."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from execution.articles.ports.search import (
    CANONICAL,
    DEFAULTS,
    DESCRIPTION,
    INDEX,
    KEYPHRASE,
    LABELS,
    OTHER_SEO_PLUGIN,
    SOCIAL,
    TITLE,
    VARIABLE,
    SearchResult,
    SearchSettings,
    ShowsSearch,
    same_url,
)
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.gates.share_card import ShareCardChange
from execution.articles.publishing.params import PublishParams, article_of
from execution.articles.publishing.planning.edit_summary import describe_change, search_value_text
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.search.field_effects import effect_keys, ignored_field_warnings
from execution.articles.publishing.site.search.guard import MAY_HIDE_DESCRIPTION, gate_data, written_values
from execution.articles.publishing.site.search.public_head import (
    CHANGE_IT_THERE,
    UPDATE_PLUGIN,
    PublicHead,
    may_hide_description,
    needs_newer_plugin,
    public_head,
    title_text,
)
from execution.articles.publishing.site.search.support import (
    advice_for_missing_field,
    planned_values,
    result_of,
    settings_of,
)
from execution.articles.publishing.site.search.templates import TITLE_VARIABLE, contains, filled, framed, letters
from execution.articles.publishing.site.target import resolved_params, site_of
from execution.articles.purge_urls import live_url
from execution.articles.text.notices import quote_excerpt
from execution.core.command import StepContext
from execution.ports import Ports

_SHAPE_THE_RESULT: Final = frozenset({"title", "slug", "status", DESCRIPTION, *DEFAULTS})
_MAY_BE_IN_THE_URL: Final = frozenset({"categories", "author", "date_gmt", "parent"})
_IMAGE: Final = "featured_media"
_MAY_HIDE: Final = (
    "The theme or a plugin prints its own descriptions on this site. If it prints one on this page, that one stays, "
    "and search engines do not get the proposed description."
)
_UNREAD_PAGE: Final = (
    "Remit could not read a public page of this post. It may have a description from the theme or a plugin."
)
_UNREAD_DRAFT: Final = (
    "Remit cannot read what the theme or a plugin sets for a post that is not public, such as another title or "
    "noindex. It checks the page after publishing."
)
_NOINDEX: Final = "The page will have noindex, so search engines will leave it out of their results."
_DOUBTFUL_NOINDEX: Final = "If the page does get noindex, search engines will leave it out of their results."
_URL_UNKNOWN: Final = "(the address may change)"
_CLOSED_SITE: Final = (
    "The whole site asks search engines not to index it. An administrator can change that in Settings > Reading."
)
_CLOSED_HOME: Final = (
    "The home page has noindex, so the whole site may be closed to search engines. See Settings > Reading in WordPress."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class _SearchChange:
    """`before` is None for a new post. `draft` is what the SEO plugin prints for the staged draft, if it says so.

    head: the post's public page. writes_image: the post gets another featured image, or loses it.
    """

    settings: SearchSettings
    written: Mapping[str, Any]
    old_title: str
    new_title: str
    before: SearchResult | None
    draft: SearchResult | None
    head: PublicHead
    writes_image: bool

    def after(self) -> SearchResult:
        default = self.draft or _stored_result(replace(self.settings, stored={}), self.new_title)
        kept = self.before or default
        index = self.written.get(INDEX, kept.index)
        return SearchResult(
            title=self._text(TITLE, self._unwritten_title(default.title), default.title),
            description=self._text(DESCRIPTION, kept.description, default.description),
            keyphrase=self.written.get(KEYPHRASE, kept.keyphrase),
            canonical=self.written.get(CANONICAL, kept.canonical),
            index=default.index if index is None else index,
        )

    def _text(self, name: str, kept: str, of_draft: str) -> str:
        if name not in self.written or name not in self.settings.stored or name in self.head.foreign:
            return kept
        template: str = self.written[name]
        if not template or (self.draft and VARIABLE.search(template)):
            return of_draft
        text = filled(template, self.new_title, self.settings)
        return framed(text, self.settings) if name == TITLE else text

    def _unwritten_title(self, default: str) -> str:
        if self.before is None:
            return default
        if self.old_title == self.new_title or self.keeps_old_title():
            return self.before.title
        if self.old_title and self.old_title in self.before.title:
            return self.new_title.join(self.before.title.split(self.old_title, 1))
        return filled(self.settings.stored.get(TITLE, ""), self.new_title, self.settings) or default

    def keeps_old_title(self) -> bool:
        """Whether the post gets a new title that its SEO title does not follow."""
        if self.before is None or TITLE in self.written or self.old_title == self.new_title:
            return False
        if self._has_readable_title():
            own = self.settings.stored[TITLE]
            return bool(own) and not TITLE_VARIABLE.search(own)
        if not contains(self.before.title, self.old_title):
            return True
        if self.draft is None:
            return False
        # The draft has no SEO title of its own, so it shows the site's template.
        return _around(self.before.title, self.old_title) != _around(self.draft.title, self.new_title)

    def risks(self, url: str, closed: str, ignored: Collection[str] = ()) -> Iterator[str]:
        after = self.after()
        if closed:
            yield closed
        if self.written.get(INDEX, self.settings.stored.get(INDEX)) is False or not (after.index or closed):
            yield _DOUBTFUL_NOINDEX if INDEX in ignored else _NOINDEX
        if after.canonical and not same_url(after.canonical, url):
            yield f"The canonical URL is {after.canonical}, so search engines may list that page instead of this one."
        if self.keeps_old_title() and letters(after.title) != letters(self.new_title):
            yield f'The title changes, but search results keep the SEO title "{after.title}". {self._title_advice()}'
        elif self._may_keep_old_title():
            yield (
                "The title changes, but if the post has its own SEO title, search results keep that one. "
                "Remit cannot read that field on this site."
            )
        yield from self._description_risks()
        if self._is_unread() and self.settings.seo_plugin == OTHER_SEO_PLUGIN:
            yield f"{_UNREAD_DRAFT} {UPDATE_PLUGIN}" if needs_newer_plugin(self.settings) else _UNREAD_DRAFT
        if card := self.share_card():
            yield from card.risks()

    def shown(self, closed: str, url_before: str, url_after: str) -> dict[str, Any]:
        """Return the results and share cards that the approver sees."""
        after = replace(self.after(), index=False) if closed == _CLOSED_SITE else self.after()
        search: dict[str, Any] = {"after": asdict(after) | {"url": url_after}}
        if self.before is not None:
            search["before"] = asdict(self.before) | {"url": url_before}
        card = self.share_card()
        more = {"card": card and card.cards(), "caveat": self.caveat()}
        return search | {name: value for name, value in more.items() if value}

    def caveat(self) -> str:
        """Say that the result may be incomplete, where that is too common to be a risk."""
        return _UNREAD_DRAFT if self._is_unread() and self.settings.seo_plugin != OTHER_SEO_PLUGIN else ""

    def share_card(self) -> ShareCardChange | None:
        """A new post has no card yet."""
        if self.before is None:
            return None
        stored = self.settings.stored
        return ShareCardChange(
            settings=self.settings,
            head=self.head.tags,
            before=self.before,
            after=self.after(),
            old_title=self.old_title,
            new_title=self.new_title,
            social=self.written.get(SOCIAL, stored.get(SOCIAL, {})),
            writes_description=self._changes_description(),
            writes_image=self.writes_image,
        )

    def _changes_description(self) -> bool:
        stored = self.settings.stored.get(DESCRIPTION)
        return stored is not None and self.written.get(DESCRIPTION, stored) != stored

    def _is_unread(self) -> bool:
        """Whether someone else may have settings for the post that neither its fields nor its page show."""
        return self.settings.others_may_print and self.head.tags is None and self.draft is None

    def _has_readable_title(self) -> bool:
        return TITLE in self.settings.stored and TITLE not in self.head.foreign

    def _title_advice(self) -> str:
        if self._has_readable_title():
            return "To change that too, set seo.title."
        if TITLE in self.settings.stored:
            return f"It comes from the theme or a plugin. {CHANGE_IT_THERE}"
        return f"Remit cannot change it. {advice_for_missing_field(self.settings)}"

    def _description_risks(self) -> Iterator[str]:
        if not self._changes_description():
            return
        if covered := self.settings.covered_description:
            yield f"This also replaces {quote_excerpt(covered)}, which the SEO plugin stores but does not print."
        if DESCRIPTION in self.settings.native:
            if self.head.tags is not None and len(self.head.tags.descriptions) > 1:
                yield "The page prints several descriptions. Remit changes only that of the SEO plugin."
            return
        is_unread = self.before is not None and self.head.tags is None and self.settings.others_may_print
        if is_unread and not self.settings.stored[DESCRIPTION]:
            yield _UNREAD_PAGE

    def _may_keep_old_title(self) -> bool:
        """Without a draft to compare, an SEO title that contains the post's title looks like the site's template."""
        if self.before is None or self.draft or TITLE in self.settings.stored or self.old_title == self.new_title:
            return False
        # WordPress itself prints no description, so one that Remit cannot read comes from an SEO plugin.
        return bool(self.settings.seo_plugin or (self.before.description and DESCRIPTION not in self.settings.stored))

    def rows(self) -> dict[str, str]:
        """Describe each written `seo` field for the approver."""
        rows = {}
        for name in (name for name in DEFAULTS if name in self.written):
            new = search_value_text(self.written[name])
            old = search_value_text(self.settings.stored.get(name))
            rows[LABELS[name]] = describe_change(new, old) if self.before and new != old else new
        return rows


async def with_search_preview(ports: Ports, context: StepContext, subject: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add `search`, `search_risks` and the changed values to an approval's subject. Raises Unprepared."""
    site = site_of(ports, context)
    if not isinstance(site, ShowsSearch):
        return subject
    params = resolved_params(context)
    article = await article_of(ports, context)
    url = subject["target"]["url"]
    written = {*(article.only or ()), *article.fields}
    image = article.fields.get(_IMAGE, int(article.featured_media or 0) if article.writes(_IMAGE) else None)
    if article.only is not None and not (written & _SHAPE_THE_RESULT or await _moves(site, params, written, url)):
        return subject if image is None else await _with_card_of_image(site, params, subject, image)
    title = title_text(article.title) if article.writes("title") else None
    change = await _read_change(site, params, written_values(article), title, subject["baseline"]["post_id"], image)
    closed = await _closed_site_risk(site, params, change.settings)
    url_before = ""
    if change.before is not None:
        post = require_read_result(await site.field_values(post_id=subject["target"]["post_id"]))
        url_before = live_url(post["url"], params.url)
    ignored = await _ignored_fields(ports, context, change)
    may_hide = [_MAY_HIDE] if MAY_HIDE_DESCRIPTION in gate_data(context) and DESCRIPTION not in ignored else []
    added = {
        "search": change.shown(closed, url_before, url),
        "search_risks": [*ignored.values(), *change.risks(url, closed, ignored), *may_hide],
        "settings": subject.get("settings", {}) | change.rows(),
    }
    return {**subject, **{name: value for name, value in added.items() if value}}


async def _ignored_fields(ports: Ports, context: StepContext, change: _SearchChange) -> dict[str, str]:
    """Return warnings by field. The stored fields of a hidden post first matter when an edit publishes it."""
    params = resolved_params(context)
    stored = change.settings.stored if params.makes_public else {}
    keys = effect_keys({**stored, **change.written})
    if not keys or ports.journal is None:
        return {}
    return await ports.journal.read(lambda conn: ignored_field_warnings(conn, context.tenant, params.site, keys))


async def _with_card_of_image(
    site: WordPress, params: PublishParams, subject: Mapping[str, Any], image: int
) -> Mapping[str, Any]:
    """A new featured image changes the share card, and not the search result."""
    card = await _card_of_image(site, params, image, in_plan=False)
    cards = card.cards()
    added = {"search": {"card": cards} if cards else {}, "search_risks": list(card.risks())}
    return {**subject, **{name: value for name, value in added.items() if value}}


async def _card_of_image(site: WordPress, params: PublishParams, image: int, *, in_plan: bool) -> ShareCardChange:
    settings = await settings_of(site, params.post_id)
    post = require_read_result(await site.field_values(post_id=params.post_id or ""))
    may_have_card = bool(settings.native) or settings.others_may_print
    head = await public_head(site, params, settings) if may_have_card and not in_plan else PublicHead()
    return ShareCardChange(
        settings=settings,
        head=head.tags,
        before=SearchResult(),
        after=SearchResult(),
        old_title="",
        new_title="",
        social=settings.stored.get(SOCIAL, {}),
        writes_description=False,
        writes_image=image != post[_IMAGE],
    )


async def _moves(site: WordPress, params: PublishParams, written: set[str], url: str) -> bool:
    """Whether an edit gives a public post another URL, which depends on the site's permalinks."""
    if params.post_id is None or written.isdisjoint(_MAY_BE_IN_THE_URL):
        return False
    post = require_read_result(await site.field_values(post_id=params.post_id))
    return post["status"] == "publish" and not same_url(live_url(post["url"], params.url), url)


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedSearch:
    """`search` has the form of a subject's `search`. It is empty if the edit does not shape the search result."""

    risks: list[str]
    search: Mapping[str, Any]


async def search_of_edit(site: WordPress, params: PublishParams, url: str) -> PlannedSearch:
    """Return the search result and risks of an edit in a plan, which has no draft yet. Raises Unprepared."""
    written = planned_values(params)
    image = _planned_image(params)
    if _SHAPE_THE_RESULT.isdisjoint((*params.named, *written)):
        risks = [] if image is None else list((await _card_of_image(site, params, image, in_plan=True)).risks())
        return PlannedSearch(risks=risks, search={})
    title = params.title if "title" in params.named else None
    change = await _read_change(site, params, written, title, None, image)
    may_hide = [_MAY_HIDE] if await may_hide_description(site, params, change.settings) else []
    closed = await _closed_site_risk(site, params, change.settings)
    url_before = live_url(url, params.url)
    may_move = not {"slug", "status", "date", *_MAY_BE_IN_THE_URL}.isdisjoint((*params.named, *(params.fields or ())))
    url_after = _URL_UNKNOWN if may_move else url_before
    search = change.shown(closed, url_before, url_after) if isinstance(site, ShowsSearch) else {}
    return PlannedSearch(risks=[*change.risks(url, closed), *may_hide], search=search)


def _planned_image(params: PublishParams) -> int | None:
    """An edit in a plan can only remove the featured image, or restore an earlier one."""
    restored: int | None = (params.edit or {}).get("writes", {}).get(_IMAGE)
    return 0 if _IMAGE in params.named else restored


async def _read_change(
    site: WordPress,
    params: PublishParams,
    written: Mapping[str, Any],
    title: str | None,
    draft_id: str | None,
    image: int | None,
) -> _SearchChange:
    settings = await settings_of(site, params.post_id or draft_id)
    old_title = ""
    before = None
    head = PublicHead()
    writes_image = False
    if params.post_id is not None:
        post = require_read_result(await site.field_values(post_id=params.post_id))
        old_title = title_text(post["title"])
        writes_image = image not in (None, post[_IMAGE])
        printed = await result_of(site, params.post_id)
        if printed is None or draft_id is not None:  # a plan has no draft, and shows no share card
            head = await public_head(site, params, settings)
        printed = printed or _public_result(head, old_title)
        before = _with_stored(printed, settings) if printed else _stored_result(settings, old_title)
    draft = await result_of(site, draft_id)
    return _SearchChange(
        settings=settings,
        written=written,
        old_title=old_title,
        new_title=old_title if title is None else title,
        before=before,
        draft=draft,
        head=head,
        writes_image=writes_image,
    )


def _public_result(head: PublicHead, title: str) -> SearchResult | None:
    if head.tags is None:
        return None
    others = (each for each in head.tags.canonicals if not any(same_url(each, url) for url in head.urls))
    return SearchResult(
        title=head.tags.title or title,
        description=next(iter(head.tags.descriptions), ""),
        canonical=next(others, ""),
        index=not head.tags.noindex,
    )


def _stored_result(settings: SearchSettings, title: str) -> SearchResult:
    index = settings.stored.get(INDEX)
    result = SearchResult(
        title=framed(filled(settings.stored.get(TITLE) or settings.title_template, title, settings) or title, settings),
        description=filled(settings.stored.get(DESCRIPTION, ""), title, settings),
        index=settings.default_index if index is None else index,
    )
    return _with_stored(result, settings)


def _with_stored(result: SearchResult, settings: SearchSettings) -> SearchResult:
    """A page never prints its keyphrase, and prints no canonical URL while it has noindex."""
    keyphrase = settings.stored.get(KEYPHRASE, result.keyphrase)
    canonical = settings.stored.get(CANONICAL, result.canonical)
    if CANONICAL not in settings.native:  # someone else may print one
        canonical = result.canonical or canonical
    return replace(result, keyphrase=keyphrase, canonical=canonical)


async def _closed_site_risk(site: WordPress, params: PublishParams, settings: SearchSettings) -> str:
    """A post that stays hidden is not affected. Only Remit's plugin tells an Editor the setting itself."""
    if params.status not in ("", "publish", "future") or settings.site_public:
        return ""
    if settings.site_public is False:
        return _CLOSED_SITE
    if params.verify_page and isinstance(site, ShowsSearch) and await site.search.home_is_noindex():
        return _CLOSED_HOME
    return ""


def _around(text: str, title: str) -> str:
    return letters(text).replace(letters(title), "", 1)
