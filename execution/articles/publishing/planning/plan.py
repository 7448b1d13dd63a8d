"""Turn a publish proposal into frozen parameters. Pure: the configuration is passed in and no system is contacted.

Errors that can be detected here are refused before anything happens, naming the field, its limit and its value.
Problems that an operator may accept (a missing description, an invisible character in a title) are left to the
validation gate. An article keeps its URL: a later version without a `slug` uses the slug of the live version.
"""

import hashlib
import re
import unicodedata
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from html import unescape
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from _remit.error_codes import ErrorCode
from capabilities.identifiers import is_segment
from execution.articles.publishing.content.content import (
    FORMATS,
    ContentRefused,
    RenderedContent,
    render,
)
from execution.articles.publishing.content.data_urls import extract_images
from execution.articles.publishing.content.picture_plan import PicturePlanner
from execution.articles.publishing.params import PublishMode, PublishParams, artifact_ref
from execution.articles.publishing.planning.appendices import with_appendices
from execution.articles.publishing.planning.edit_plan import plan_edit
from execution.articles.publishing.planning.edit_text import CHANGES
from execution.articles.publishing.planning.edit_undo import plan_undo
from execution.articles.publishing.planning.field_plan import proposed_fields
from execution.articles.publishing.planning.proposal_notes import proposal_notes
from execution.articles.publishing.site.links import site_links
from execution.articles.purge_urls import planned_purge_entries
from execution.articles.settings import PublishSettings, SiteRules
from execution.articles.text.advice import NOT_A_DRAFT, layout_notes
from execution.articles.text.as_written.quotes import curl_plain_text
from execution.articles.text.json_ld.claims import claim_warnings
from execution.articles.text.slugs import explain_refused_slug, is_slug, slugify
from execution.articles.text.titles import TEXT_BEFORE_TITLE
from execution.catalog import Plan, PreviousVersion
from execution.core.events import canonical
from execution.core.root_kinds import UNDOES
from execution.policy.risk import NOTHING, RiskMinimum
from execution.proposal import IntakeRefused, Proposal
from execution.text.images import image_type
from execution.text.invisible_chars import suspicious_characters
from execution.text.timestamps import InvalidTimestamp, format_in_zone, parse_instant, zone_named

CONTENT_BYTES_MAX: Final = 1_048_576
STORED_BYTES_MAX: Final = 8_388_608
"""The size limit after rendering, which makes Markdown larger."""
TITLE_CHARS_MAX: Final = 200
STRUCTURED_BYTES_MAX: Final = 65_536
HIDDEN_LISTED_MAX: Final = 50
_DESCRIPTION_LOST: Final = (
    "meta_description is published only if the site lets Remit store it. The proposal's status says if it does not.",
)
LIMITS: Final[Mapping[str, int]] = {"excerpt": 1_000, "meta_description": 320}
"""Maximum lengths of the optional texts, in characters."""
COUNTS: Final[Mapping[str, int]] = {"categories": 30, "tags": 30, "sources": 50, "notify": 10}
"""Maximum lengths of the optional lists."""
WEBHOOKS_MAX: Final = 1
POST_TYPES: Final = ("post", "page")
_EXISTING_SLUG: Final = re.compile(r"(?!remit-[a-z2-7]{16})(?:[a-z0-9_-]|[^\x00-\xa0]){1,200}")
"""Any slug that WordPress may have given a post, percent-decoded, except the marker of a staged draft."""


def publishing_policy_hash(settings: PublishSettings, params: Mapping[str, Any]) -> str:
    """Hash the configuration that governs the plan.

    This covers its site's URL, required checks, minimum approvals and the members of its lists. Other sites and
    lists, timings and limits are excluded.
    """
    rules = settings.sites.get(params["site"])
    named = params.get("notify", ())
    judged: dict[str, Any] = {
        "system": None if rules is None else rules.system,
        "require": None if rules is None else sorted(rules.require),
        "lists": {name: settings.lists.get(name) for name in named if name not in settings.webhooks},
        "webhooks": sorted(settings.webhooks.intersection(named)),
        "version": settings.policy_version,
    }
    if rules is not None and rules.least != NOTHING:
        judged["least"] = [rules.least.risk.value, rules.least.approvals]
    if rules is not None and params.get("rest_base"):
        judged["rest_base"] = rules.post_types.get(params["post_type"])
    if rules is not None and (keys := (params.get("fields") or {}).get("custom_fields")):
        judged["custom_fields"] = sorted(set(keys) & set(rules.custom_fields))
    return hashlib.sha256(canonical(judged).encode()).hexdigest()


def risk_minimum(settings: PublishSettings, params: Mapping[str, Any]) -> RiskMinimum:
    """Return the configured minimum risk and approvals for the plan."""
    rules = settings.sites.get(params["site"])
    return NOTHING if rules is None else rules.least


def plan_publication(
    settings: PublishSettings, proposal: Proposal, content_sha256: str, previous: PreviousVersion
) -> Plan:
    """The plan of one publication. `proposal.content` holds the bytes, of a `payload_ref` too. Raises IntakeRefused."""
    if proposal.base is not None and UNDOES in proposal.arguments:
        return plan_undo(partial(_plan_whole_article, settings), proposal, previous)
    proposal = _with_curled_quotes(proposal)
    if proposal.base is not None:
        return plan_edit(partial(_plan_whole_article, settings), proposal, previous)
    if proposal.arguments.get(CHANGES):
        raise IntakeRefused("base_version_unknown", field="base_version", detail="Read the post again to edit it.")
    return _plan_whole_article(settings, proposal, content_sha256, previous)


def _with_curled_quotes(proposal: Proposal) -> Proposal:
    """Curl the marks that the site would curl backwards in a title or an excerpt, unless the post has that text."""
    curled = {
        name: curl_plain_text(text)
        for name in ("title", "excerpt")
        if isinstance(text := proposal.arguments.get(name), str)
        and len(text) <= LIMITS["excerpt"]
        and text != unescape((proposal.base or {}).get(name, ""))
    }
    return replace(proposal, arguments={**proposal.arguments, **curled})


def _plan_whole_article(
    settings: PublishSettings, proposal: Proposal, content_sha256: str, previous: PreviousVersion
) -> Plan:
    arguments = proposal.arguments
    rules = _site_rules(settings, proposal)
    _check_text(arguments)
    content, rendered, files = _render_content(proposal, content_sha256)
    mode, base_version = _choose_mode(proposal, previous)
    title, slug = _normalized_title(arguments), _choose_slug(arguments, previous, mode)
    publish_at = _publish_at(arguments)
    frozen = PublishParams(
        site=proposal.site,
        article_id=proposal.object_id,
        version=proposal.version,
        mode=mode,
        title=title,
        slug=slug,
        url=rules.url.replace("{slug}", slug),
        content_format=_content_format(arguments),
        source_sha256=content_sha256,
        content_sha256=hashlib.sha256(content).hexdigest(),
        content_bytes=len(content),
        removed=rendered.removed_content,
        removed_layout=rendered.removed_layout,
        warnings=(*rendered.messages(notes=False), *_claim_warnings(proposal, rendered.html, title)),
        text_notes=rendered.messages(notes=True),
        hidden=_invisible_chars(
            {"title": title, "excerpt": _text_argument(arguments, "excerpt"), "content": content.decode()}
        ),
        excerpt=_text_argument(arguments, "excerpt"),
        meta_description=_text_argument(arguments, "meta_description"),
        categories=_list_argument(arguments, "categories"),
        tags=_list_argument(arguments, "tags"),
        structured_data=arguments.get("structured_data"),
        sources=_list_argument(arguments, "sources"),
        **_picture_params(proposal, rules, content.decode(), files),
        publish_at=None if publish_at is None else publish_at.isoformat().replace("+00:00", "Z"),
        publish_at_local=_local_publish_time(publish_at, rules),
        notify=_list_argument(arguments, "notify"),
        recipients=_unique_recipient_addresses(settings, _list_argument(arguments, "notify")),
        webhook=_choose_webhook(settings, _list_argument(arguments, "notify")),
        mail_domain=settings.mail_domain,
        post_id=None if base_version is None else previous.post_id,
        base_version=base_version,
        base={} if base_version is None else _previous_content(previous),
        archive=settings.archive,
        pull_request=settings.archive and settings.pull_request,
        publications=settings.publications,
        purge=planned_purge_entries(rules.purge, previous.url),
        purge_batch=rules.purge_batch,
        monitoring=settings.monitoring,
        monitoring_tags=settings.monitoring_tags,
        require=tuple(sorted(rules.require)),
        policy_version=settings.policy_version,
        exact=True,
        verify_page=rules.verify_page,
        take_over=bool(arguments.get("take_over")),
        create_tags=rules.create_tags,
        create_categories=rules.create_categories and bool(_list_argument(arguments, "categories")),
        site_links=site_links(content.decode(), _html_with_known_links(proposal), rules.url or rules.system, slug),
        **_type_and_fields(arguments, previous, rules),
        only_if_deleted=previous.live and proposal.version == previous.version,
        base_edited=base_version not in (None, previous.external_version) or bool(previous.plan.get("edit")),
        shared=True,
        keep_draft_edits=rules.keep_draft_edits,
        path=unquote(_text_argument(arguments, "slug")).strip("/") if "/" in _text_argument(arguments, "slug") else "",
    )
    frozen = replace(frozen, text_notes=(*frozen.text_notes, *proposal_notes(proposal, frozen, content.decode())))
    return _build_publish_plan(
        _with_status(frozen, _text_argument(arguments, "status")), content, files, publish_at, rules
    )


def _with_status(params: PublishParams, status: str) -> PublishParams:
    """A post that readers cannot see is not announced, monitored or recorded as published."""
    if status in ("", "publish"):
        return replace(params, status=status)
    if status == "draft" and params.mode is PublishMode.UPDATE:
        raise IntakeRefused("not_a_draft", field="status", detail=NOT_A_DRAFT)
    for name in ("notify", "publish_at"):
        if getattr(params, name):
            detail = f'The post will not be public. Remove `{name}`, or set status "publish".'
            raise IntakeRefused("invalid_argument", field=name, detail=detail)
    return replace(params, status=status, publications=False, monitoring=False, purge=(), verify_page=False)


def _build_publish_plan(
    frozen: PublishParams, content: bytes, files: Mapping[str, bytes], publish_at: datetime | None, rules: SiteRules
) -> Plan:
    lost = _DESCRIPTION_LOST if frozen.meta_description and not rules.keeps_description else ()
    return Plan(
        params=frozen.to_json(),
        resources=(frozen.resource, f"slug/{frozen.site}/{frozen.slug}"),
        not_before_ms=None if publish_at is None else _to_unix_ms(publish_at),
        base_version=frozen.base_version,
        artifacts={artifact_ref(frozen.content_sha256): content, **files},
        media_types={ref: image_type(file) or "" for ref, file in files.items()},
        notes=(*frozen.warnings, *lost, *frozen.text_notes, *layout_notes(frozen.removed_layout)),
    )


def _site_rules(settings: PublishSettings, proposal: Proposal) -> SiteRules:
    if not is_segment(proposal.site) or not is_segment(proposal.object_id):
        raise IntakeRefused("invalid_name", field="article_id" if is_segment(proposal.site) else "site")
    if proposal.site not in settings.sites:
        raise IntakeRefused("unknown_site", field="site")
    if proposal.version < 1:
        raise IntakeRefused(ErrorCode.STALE_VERSION, field="version", limit=1, actual=proposal.version)
    return settings.sites[proposal.site]


def _check_text(arguments: Mapping[str, Any]) -> None:
    """Check that all journaled text is encodable Unicode and all numbers are finite."""
    try:
        canonical(arguments).encode()
        structured = len(canonical(arguments.get("structured_data")).encode())
    except TypeError, ValueError:
        raise IntakeRefused("invalid_text") from None
    _check_limit("structured_data", structured, STRUCTURED_BYTES_MAX)
    for name, limit in LIMITS.items():
        _check_limit(name, len(_text_argument(arguments, name)), limit)
    for name, limit in COUNTS.items():
        _check_limit(name, len(_list_argument(arguments, name)), limit)


def _check_limit(name: str, actual: int, limit: int) -> None:
    if actual > limit:
        raise IntakeRefused("too_long", field=name, limit=limit, actual=actual)


def _content_format(arguments: Mapping[str, Any]) -> str:
    chosen = arguments.get("content_format") or "markdown"
    if chosen not in FORMATS:
        raise IntakeRefused("invalid_format", field="content_format")
    return str(chosen)


def _render_content(proposal: Proposal, content_sha256: str) -> tuple[bytes, RenderedContent, dict[str, bytes]]:
    """Return the bytes to store on the site, the rendering result, and the images sent as `data:` URLs."""
    if proposal.content is None:
        raise IntakeRefused("payload_missing", field="payload_ref")
    assert hashlib.sha256(proposal.content).hexdigest() == content_sha256
    _check_limit("content", len(proposal.content), CONTENT_BYTES_MAX)
    chosen = _content_format(proposal.arguments)
    try:
        rendered = render(proposal.content, chosen, title=_normalized_title(proposal.arguments))
    except ContentRefused as refused:
        raise IntakeRefused(f"content_{refused.code}", field="content") from None
    html, files = extract_images(rendered.html, _base_html(proposal))
    rendered = replace(rendered, html=html)
    if proposal.base is None:  # the text of an edit already has them
        rendered = with_appendices(rendered, proposal.arguments, chosen)
    else:  # what the agent has sent of it was judged by itself
        rendered = replace(rendered, warnings=tuple(one for one in rendered.warnings if one.code != TEXT_BEFORE_TITLE))
    stored = rendered.html.encode()
    _check_limit("content", len(stored), STORED_BYTES_MAX)
    return stored, rendered, {**proposal.files, **files}


def _claim_warnings(proposal: Proposal, html: str, title: str) -> tuple[str, ...]:
    """An edit answers only for the claims that it causes, unless it sends the data or publishes the post."""
    base = proposal.base
    if base is None or proposal.arguments.get("structured_data") or proposal.arguments.get("status") != base["status"]:
        return claim_warnings(html, title)
    return claim_warnings(html, title, before=_base_html(proposal), title_before=base["title"])


def _picture_params(proposal: Proposal, rules: SiteRules, html: str, files: Mapping[str, bytes]) -> dict[str, Any]:
    """Return the parameters about the images that the proposal adds."""
    planner = PicturePlanner(
        proposal=proposal,
        title=_normalized_title(proposal.arguments),
        site_urls=(rules.system, rules.url),
        hosts=rules.image_hosts,
        files=files,
    )
    verbatim = proposal.base is None and _content_format(proposal.arguments) != "markdown"
    return planner.params(html, _base_html(proposal), verbatim=verbatim)


def _html_with_known_links(proposal: Proposal) -> str:
    """When a hidden post becomes public, all its links are checked, because no person may have seen its draft."""
    was_hidden = (proposal.base or {}).get("status") not in ("publish", "future")
    if was_hidden and proposal.arguments.get("status") in ("publish", "future"):
        return ""
    return _base_html(proposal)


def _base_html(proposal: Proposal) -> str:
    return str((proposal.base or {}).get("content", ""))


def _normalized_title(arguments: Mapping[str, Any]) -> str:
    """Return the title trimmed and in NFC, as sites store it."""
    title = unicodedata.normalize("NFC", _text_argument(arguments, "title")).strip()
    if len(title.splitlines()) != 1:
        raise IntakeRefused("invalid_title", field="title")
    _check_limit("title", len(title), TITLE_CHARS_MAX)
    return title


def _choose_slug(arguments: Mapping[str, Any], previous: PreviousVersion, mode: PublishMode) -> str:
    given = _text_argument(arguments, "slug")
    existing = unquote(given).strip("/").rpartition("/")[2]
    if _EXISTING_SLUG.fullmatch(existing) and (mode is PublishMode.TAKE_OVER or existing == _live_slug(previous)):
        return existing
    if given and not is_slug(given):
        raise IntakeRefused("invalid_slug", field="slug", detail=explain_refused_slug(given))
    return given or _live_slug(previous) or slugify(_text_argument(arguments, "title"))


def _live_slug(previous: PreviousVersion) -> str:
    if previous.version and _EXISTING_SLUG.fullmatch(unquote(previous.slug or "")):
        return unquote(previous.slug or "")
    last = urlsplit(previous.url or "").path.rstrip("/").rpartition("/")[2]
    return last if previous.version and is_slug(last) else ""


def _type_and_fields(arguments: Mapping[str, Any], previous: PreviousVersion, rules: SiteRules) -> dict[str, Any]:
    post_type = _post_type(arguments, previous, (*POST_TYPES, *rules.post_types))
    fields = proposed_fields(arguments, rules.custom_fields, rules.timezone)
    return {"post_type": post_type, "rest_base": rules.post_types.get(post_type, ""), "fields": fields}


def _post_type(arguments: Mapping[str, Any], previous: PreviousVersion, allowed: tuple[str, ...]) -> str:
    """WordPress cannot convert one type into another, so later versions inherit it."""
    before = str(previous.plan.get("post_type", "post"))
    chosen = _text_argument(arguments, "post_type") or before
    if chosen not in allowed:
        detail = f"Use one of: {', '.join(allowed)}. The user can add others to the site's post_types in remit.toml."
        raise IntakeRefused("invalid_post_type", field="post_type", detail=detail)
    if previous.post_id is not None and chosen != before:
        raise IntakeRefused("post_type_changed", field="post_type")
    for name in ("categories", "tags"):
        if chosen == "page" and _list_argument(arguments, name):
            raise IntakeRefused("page_has_no_terms", field=name)
    if chosen == "page" and arguments.get("primary_category"):
        raise IntakeRefused("page_has_no_terms", field="primary_category")
    return chosen


def _choose_mode(proposal: Proposal, previous: PreviousVersion) -> tuple[PublishMode, str | None]:
    """Return the mode and the version that the overwritten post must still have.

    Repeating the live version is accepted, because only a worker can find out whether its post was deleted.
    """
    arguments, version = proposal.arguments, proposal.version
    given = _text_argument(arguments, "base_version") or None
    if version < previous.version or (previous.live and version == previous.version and not proposal.repeat_of):
        raise IntakeRefused(ErrorCode.STALE_VERSION, field="version", limit=previous.version + 1, actual=version)
    if previous.version == 0 or (previous.post_id is None and not previous.live):
        if given is not None:
            raise IntakeRefused("base_version_unknown", field="base_version")
        return (PublishMode.TAKE_OVER if arguments.get("take_over") else PublishMode.FIRST), None
    base_version = given or previous.external_version
    if previous.post_id is None or not base_version:
        raise IntakeRefused("base_version_required", field="base_version")
    return (PublishMode.UPDATE if previous.live else PublishMode.REPUBLISH), base_version


def _previous_content(previous: PreviousVersion) -> dict[str, str]:
    """Return the approved content of the post to be replaced; empty if it is no longer known."""
    known = {name: previous.plan.get(name) for name in ("title", "excerpt", "content_sha256")}
    return {name: text for name, text in known.items() if isinstance(text, str)}


def _publish_at(arguments: Mapping[str, Any]) -> datetime | None:
    """When to publish, in UTC."""
    given = _text_argument(arguments, "publish_at")
    if not given:
        return None
    try:
        return parse_instant(given)
    except InvalidTimestamp as error:
        raise IntakeRefused(error.code, field="publish_at") from None


def _local_publish_time(publish_at: datetime | None, rules: SiteRules) -> str | None:
    """Return the publication time in the site's time zone."""
    if publish_at is None or not rules.timezone:
        return None
    return format_in_zone(publish_at, zone_named(rules.timezone))


def _to_unix_ms(moment: datetime) -> int:
    """Unix milliseconds, rounded up: never early."""
    since = moment - datetime(1970, 1, 1, tzinfo=UTC)
    return (since.days * 86_400 + since.seconds) * 1000 + -(-since.microseconds // 1000)


def _unique_recipient_addresses(settings: PublishSettings, names: Iterable[str]) -> tuple[str, ...]:
    """Return the lists' addresses without duplicates, keeping the first spelling of each."""
    unique: dict[str, str] = {}
    for name in names:
        if name in settings.webhooks:
            continue
        if not settings.mail:
            raise IntakeRefused("mail_not_configured", field="notify")
        if name not in settings.lists:
            raise IntakeRefused("unknown_list", field="notify")
        for address in settings.lists[name]:
            unique.setdefault(address.strip().casefold(), address.strip())
    return tuple(unique.values())


def _choose_webhook(settings: PublishSettings, names: Iterable[str]) -> str:
    """Return the webhook among the lists. A publication can notify at most one."""
    found = [name for name in names if name in settings.webhooks]
    if len(found) > WEBHOOKS_MAX:
        raise IntakeRefused("too_many_webhooks", field="notify", limit=WEBHOOKS_MAX, actual=len(found))
    return "".join(found)


def _invisible_chars(texts: Mapping[str, str]) -> tuple[str, ...]:
    found = [
        f"{where}:{one.position} {one.name}" for where, text in texts.items() for one in suspicious_characters(text)
    ]
    return tuple(found[:HIDDEN_LISTED_MAX])


def _text_argument(arguments: Mapping[str, Any], name: str) -> str:
    value = arguments.get(name)
    if value is not None and not isinstance(value, str):
        raise IntakeRefused("invalid_text", field=name)
    return value or ""


def _list_argument(arguments: Mapping[str, Any], name: str) -> tuple[str, ...]:
    """A list of texts, each once, in the order given."""
    value = arguments.get(name) or ()
    if not isinstance(value, list | tuple) or not all(isinstance(item, str) for item in value):
        raise IntakeRefused("invalid_text", field=name)
    return tuple(dict.fromkeys(value))
