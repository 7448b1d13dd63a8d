"""Write and verify only the fields that an article names. No I/O."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from _remit.error_codes import ErrorCode
from adapters.wordpress import responses
from adapters.wordpress.posts import KEY, PRIMARY_FIELD, Post, article_hash
from adapters.wordpress.search_fields import with_search_fields
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.custom_fields import ACF, TERMS
from execution.articles.ports.post_fields import META, TEXTS, changed_fields, field_hash
from execution.articles.ports.search import DEFAULTS
from execution.articles.ports.term_history import TAXONOMIES
from execution.articles.ports.terms import WRITTEN_TERMS
from execution.articles.ports.wordpress import Article
from execution.core.events import canonical
from execution.core.kinds import STAMPS
from execution.core.outcomes import Absent, Foreign, LookupResult, Present


def request_body(fields: Mapping[str, Any], article: Article, *, always: tuple[str, ...] = ()) -> dict[str, object]:
    """Drop the fields that the article leaves alone, except those in `always`, and add its further fields."""
    body = {name: value for name, value in fields.items() if name in always or article.writes(name)}
    described = article.writes("meta_description")
    meta = {key: value for key, value in fields.get("meta", {}).items() if described or key == KEY}
    for name, value in article.fields.items():
        if name.startswith(META):
            meta[name.removeprefix(META)] = value
        elif name.startswith(ACF):
            body.setdefault("acf", {})[name.removeprefix(ACF)] = value
        elif name == PRIMARY_CATEGORY:
            body[PRIMARY_FIELD] = value
        else:
            body[name.removeprefix(TERMS)] = value
    search = {name: body.pop(name) for name in DEFAULTS if name in body}
    if described and article.raw_description:
        search["meta_description"] = article.meta_description
    return with_search_fields(body | {"meta": meta} if meta else body, search)


def unmet_fields(post: Post, article: Article, missing: list[str]) -> tuple[str, ...]:
    """Reduce `missing` to the fields that the article writes, and add those of its further fields that differ."""
    named = [name for name in missing if article.writes(_rest_field_name(name)) and name not in article.fields]
    return (
        *named,
        *changed_fields(post.values, {name: field_hash(name, value) for name, value in article.fields.items()}),
    )


def has_status(post: Post, article: Article) -> bool:
    """Return whether the post has the article's status. WordPress publishes a scheduled post by itself."""
    return post.status == article.status or (article.status, post.status) == ("future", "publish")


def observe_edit(
    post: Post, article: Article, missing: tuple[str, ...], baseline_hash: str, version: str
) -> LookupResult:
    """Compare a post with an edit. Fields that the edit neither writes nor depends on are ignored."""
    changed = changed_fields(post.values, article.expected)
    unwritten = {name: getattr(article, name) for name in TEXTS if not article.writes(name)}
    if has_status(post, article) and replace(post, **unwritten).raw_hash in (article_hash(article), baseline_hash):
        overwritten = set(changed) & set(map(_rest_field_name, missing))
        if post.has_same_metadata(version):
            overwritten.discard("tags")  # the pivot wrote them, and the new ones are still to be attached
        seen = responses.live_post_receipt(post, article, missing, mendable=bool(missing) and not overwritten)
        if seen.complete or (set(changed) - overwritten) & {*(article.only or ()), *article.fields}:
            return with_written_stamps(seen, post, article)
    if changed:
        return Foreign(code=ErrorCode.CHANGED, receipt=post.receipt(), difference=changed)
    return Absent(receipt=post.receipt())


def with_written_stamps(seen: Present, post: Post, article: Article) -> Present:
    """An undo applies only while the post still has these stamps."""
    values = post.values
    # Plugins change their own meta fields at any time, for example to count views.
    whole = [name for name in values if not name.startswith(META)]
    names = whole if article.only is None else article.only
    stamps = {name: field_hash(name, values.get(name)) for name in (*names, *article.fields)}
    terms = {name: values[name] for name in TAXONOMIES if name in stamps}
    data = {**seen.receipt.data, STAMPS: canonical(stamps), WRITTEN_TERMS: canonical(terms)}
    return replace(seen, receipt=replace(seen.receipt, data=data))


def _rest_field_name(name: str) -> str:
    return "featured_media" if name == "featured_image" else name
