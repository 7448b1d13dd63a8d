"""A WordPress post or page as the REST API returns it with context=edit. No I/O.

A version is opaque outside this package: `1.<status>.<modified_gmt>.<state>.<raw>`. `raw` hashes the stored title,
content and excerpt; `state` hashes that with the slug, status, terms and featured image. Both the time and the hashes
are needed because WordPress has no entity tags and its modification time has a resolution of one second. The must-use
plugin's If-Match value is built from the same parts, so a version means the same with and without it.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final
from urllib.parse import unquote

from adapters.http.responses import JsonObject, UnreadableResponse, integer_field, parse_json, text_field
from adapters.wordpress.custom_fields import added_values
from adapters.wordpress.further_fields import further_fields
from adapters.wordpress.search_fields import parse_search_settings
from adapters.wordpress.seo import stored_descriptions
from capabilities.strict_json import JsonValue
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.post_fields import META, TEXTS, VISIBILITY
from execution.articles.ports.search import SearchSettings
from execution.articles.ports.wordpress import Article, Rendering
from execution.core.outcomes import Receipt
from execution.ports import MarkedObject

TRASHED: Final = "__trashed"
KEY: Final = "_remit_key"
DESCRIPTION: Final = "_remit_description"
PRIMARY_FIELD: Final = "remit_primary_category"
DUPLICATES_LOOKED_FOR: Final = 4
"""The number of duplicate slugs (`X-2` … `X-5`) to look for besides `X`."""
_MARKED: Final = re.compile(r"remit-([a-z2-7]{16,52})(?:-[0-9a-f]{16})?(?:-[0-9]+)?")
"""Matches a marker slug. An image's slug also includes its content hash."""
_ZONE_STEP: Final = timedelta(minutes=15)
_ZONE_SPAN: Final = timedelta(hours=26)
"""UTC offsets are multiples of 15 minutes, from -12 to +14 hours."""
_STRUCTURED: Final = re.compile(r'<script type="application/ld\+json">.*?(?:</script>|\Z)', re.DOTALL)
_NOTICE: Final = re.compile(rb"\s*(?:<br|<b>|PHP |Notice|Warning|Deprecated)")
_JSON_AFTER_NOTICE: Final = re.compile(rb'(?:>|\n)[^\S\n]*+(\[\]|\[?\{")')
"""Runs in linear time on any amount of white space."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Post:
    """A post with raw title, content and excerpt.

    `keyed` means that the site has the plugin, which stores `key` and `description`.
    """

    post_id: int
    status: str
    slug: str
    title: str
    content: str
    excerpt: str
    link: str
    modified_gmt: str
    date_gmt: str
    categories: tuple[int, ...]
    tags: tuple[int, ...]
    featured_media: int = 0
    keyed: bool = False
    key: str = ""
    description: str = ""
    seo_descriptions: tuple[str, ...] = ()
    parent: int = 0
    protected: bool = False
    redirects_moves: bool = False
    other: Mapping[str, Any] = field(default_factory=dict, hash=False)
    further_fields: Mapping[str, Any] = field(default_factory=dict, hash=False, compare=False)
    search: SearchSettings = field(default_factory=SearchSettings)

    @property
    def meta_description(self) -> str:
        """The description that the page prints, with its variables."""
        in_meta = self.description or max(self.seo_descriptions, default="")
        return str(self.search.stored.get("meta_description", in_meta))

    @property
    def values(self) -> dict[str, Any]:
        """The fields by the names in `execution.articles.ports.post_fields`."""
        names = (*TEXTS, *VISIBILITY, "featured_media", "parent", "date_gmt")
        return {
            **self.other,
            **{name: getattr(self, name) for name in names},
            "categories": list(self.categories),
            "tags": list(self.tags),
            **self.search.stored,
            "meta_description": self.meta_description,
        }

    @property
    def raw_hash(self) -> str:
        """Hash of title, content and excerpt as the site stores them."""
        return digest_parts(self.title, self.content, self.excerpt)

    @property
    def version(self) -> str:
        """The version to expect at our next write."""
        return f"1.{self.status}.{self.modified_gmt}.{self._state_digest(self.raw_hash, self.status)}.{self.raw_hash}"

    def has_version(self, version: str, *, ignore_time: bool = False) -> bool:
        """Return whether the post is unchanged since that version.

        WordPress stores no UTC time for a new draft. It derives one from the local time and today's UTC offset, so the
        time of an untouched draft moves when daylight saving begins or ends.
        """
        now, then = self.version.split("."), version.split(".")
        if ignore_time:
            return now[:2] + now[3:] == then[:2] + then[3:]
        if self.status != "draft" or now[:2] + now[3:] != then[:2] + then[3:]:
            return now == then
        try:
            shift = abs(datetime.fromisoformat(now[2]) - datetime.fromisoformat(then[2]))
        except TypeError, ValueError:
            return now == then
        return shift <= _ZONE_SPAN and not shift % _ZONE_STEP

    def has_same_metadata(self, version: str) -> bool:
        """Whether terms, image and slug are what they were at that version of the same post."""
        parts = version.split(".")
        return len(parts) == 5 and parts[3] == self._state_digest(raw_hash=parts[4], status=parts[1])

    def is_older_than_version(self, version: str) -> bool:
        """Whether this is a state of the same post from before that version, as a stale read returns."""
        parts = version.split(".")
        return len(parts) == 5 and self.modified_gmt < parts[2]

    def _state_digest(self, raw_hash: str, status: str) -> str:
        terms = [",".join(map(str, sorted(ids))) for ids in (self.categories, self.tags)]
        return digest_parts(raw_hash, self.slug, status, *terms, str(self.featured_media))[:32]

    @property
    def is_trashed(self) -> bool:
        return self.status == "trash"

    def receipt(self, difference: tuple[str, ...] = ()) -> Receipt:
        """What goes into the journal; `differs` names the fields that the site stores differently from the article."""
        data: dict[str, str | int | bool | None] = {
            "status": self.status,
            "slug": self.slug,
            "raw_hash": self.raw_hash,
            "modified_gmt": self.modified_gmt,
            "key_strategy": "plugin" if self.key else "slug",
        }
        if self.status == "publish":
            data["published_at"] = self.date_gmt
        elif self.status == "future" or self.date_gmt > self.modified_gmt:
            data["scheduled_at"] = self.date_gmt
        if self.protected:
            data["protected"] = True
        if self.parent:
            data["parent"] = self.parent
        if difference:
            data["differs"] = ",".join(difference)
        return Receipt(resource_id=str(self.post_id), version=self.version, reference=self.link, data=data)


def marker_slug(marker: str) -> str:
    """The slug that a draft of ours carries."""
    return f"remit-{marker}"


def marked_object(row: JsonValue) -> MarkedObject | None:
    """Return the object if its slug has any installation's marker, otherwise None. Raises UnreadableResponse."""
    if not isinstance(row, dict):
        raise UnreadableResponse
    found = _MARKED.fullmatch(text_field(row, "slug"))
    return found and MarkedObject(
        marker=found[1], resource_id=str(integer_field(row, "id")), state=text_field(row, "status")
    )


def candidate_slugs(slug: str) -> tuple[str, ...]:
    """The slug, the duplicates that WordPress makes of it, and each of them in the trash."""
    names = (slug, *(f"{slug}-{n}" for n in range(2, 2 + DUPLICATES_LOOKED_FOR)))
    return (*names, *(name + TRASHED for name in names))


def same_slug(one: str, other: str) -> bool:
    """WordPress stores what is not ASCII percent-encoded, in lower case."""
    return unquote(one) == unquote(other)


def baseline_hash_of(version: str) -> str:
    """Extract the raw hash from an unpublished post's version: the approved content as the site stored it.

    Empty for a live post, whose content is what an update replaces.
    """
    parts = version.split(".")
    return parts[4] if len(parts) == 5 and parts[0] == "1" and parts[1] != "publish" else ""


def if_match_value(version: str) -> str:
    """Format the version for the plugin's If-Match. Empty if it is not one of our versions."""
    parts = version.split(".")
    return f"{parts[1]}/{parts[2]}/{parts[4]}" if len(parts) == 5 and parts[0] == "1" else ""


def article_hash(article: Article) -> str:
    """The raw hash that a site storing every byte as given would have; titles are trimmed everywhere."""
    return digest_parts(article.title.strip(), article.content, article.excerpt)


def differing_fields(post: Post, article: Article) -> tuple[str, ...]:
    """Fields of the content that the site stores differently, byte for byte; and structured data that it took out."""
    stored = (("title", post.title), ("content", post.content), ("excerpt", post.excerpt))
    named = tuple(name for name, value in stored if value != getattr(article, name) and article.writes(name))
    kept = set(_STRUCTURED.findall(article.content)) <= set(_STRUCTURED.findall(post.content))
    return named if kept or not article.writes("content") else (*named, "structured_data")


def parse_response_json(body: bytes) -> JsonValue:
    """Strict JSON, also behind the notices that a PHP site in debug mode prints first; raises UnreadableResponse."""
    if _NOTICE.match(body) and (found := _JSON_AFTER_NOTICE.search(body)):
        return parse_json(body[found.start(1) :])
    return parse_json(body)


def parse_post(value: JsonValue) -> Post:
    """One row of context=edit; raises UnreadableResponse when any of what we rely on is missing."""
    if not isinstance(value, dict):
        raise UnreadableResponse
    meta = value.get("meta")
    return Post(
        post_id=integer_field(value, "id"),
        status=text_field(value, "status"),
        slug=text_field(value, "slug"),
        title=text_field(value, "title", "raw"),
        content=text_field(value, "content", "raw"),
        excerpt=text_field(value, "excerpt", "raw") if _has_excerpt(value) else "",
        link=text_field(value, "link"),
        modified_gmt=text_field(value, "modified_gmt"),
        date_gmt=_text_or_empty(value, "date_gmt"),
        categories=_integer_ids(value, "categories"),
        tags=_integer_ids(value, "tags"),
        featured_media=integer_field(value, "featured_media") if "featured_media" in value else 0,
        keyed=isinstance(meta, dict) and KEY in meta,
        key=_text_or_empty(meta, KEY),
        description=_text_or_empty(meta, DESCRIPTION),
        seo_descriptions=stored_descriptions(value),
        search=parse_search_settings(value),
        parent=integer_field(value, "parent") if "parent" in value else 0,
        protected=bool(value.get("password")),
        redirects_moves=value.get("remit_redirects_moves") is True,
        further_fields=further_fields(value),
        other={
            **added_values(value),
            **({PRIMARY_CATEGORY: value[PRIMARY_FIELD]} if PRIMARY_FIELD in value else {}),
            "author": value.get("author", 0),
            "comment_status": value.get("comment_status", ""),
            **({META + key: each for key, each in meta.items()} if isinstance(meta, dict) else {}),
        },
    )


def parse_rendering(value: JsonValue) -> Rendering:
    """Read the rendered fields of a context=edit row. Raises UnreadableResponse."""
    if not isinstance(value, dict):
        raise UnreadableResponse
    permalink = re.sub("%(?:post|page)name%", "{slug}", _text_or_empty(value, "permalink_template"))
    year = _text_or_empty(value, "date")[:4]
    return Rendering(
        title=text_field(value, "title", "rendered"),
        content=text_field(value, "content", "rendered"),
        excerpt=text_field(value, "excerpt", "rendered") if _has_excerpt(value) else "",
        permalink=permalink,
        dated=bool(year) and f"/{year}" in permalink,
        categories=_integer_ids(value, "categories"),
    )


def _has_excerpt(row: JsonObject) -> bool:
    """A custom post type need not support excerpts."""
    return "excerpt" in row or row.get("type", "post") in ("post", "page")


def parse_list(body: bytes) -> list[JsonValue]:
    """A list of objects; raises UnreadableResponse."""
    value = parse_response_json(body)
    if not isinstance(value, list):
        raise UnreadableResponse
    return value


def error_code(body: bytes, status: int) -> str:
    """The documented `code` of an error body {code, message, data: {status}}; empty when it is not one of those."""
    try:
        value = parse_response_json(body)
    except UnreadableResponse:
        return ""
    if not isinstance(value, dict) or not isinstance(code := value.get("code"), str):
        return ""
    data = value.get("data")
    return code if isinstance(data, dict) and data.get("status") == status else ""


def digest_parts(*parts: str) -> str:
    """SHA-256 of the length-prefixed parts."""
    encoded = [part.encode() for part in parts]
    return hashlib.sha256(b"".join(b"%d:%b" % (len(part), part) for part in encoded)).hexdigest()


def _integer_ids(source: JsonObject, name: str) -> tuple[int, ...]:
    value = source.get(name, [])
    if not isinstance(value, list):
        raise UnreadableResponse
    return tuple(item for item in value if isinstance(item, int))


def _text_or_empty(source: JsonValue, name: str) -> str:
    value = source.get(name) if isinstance(source, dict) else None
    return value if isinstance(value, str) else ""
