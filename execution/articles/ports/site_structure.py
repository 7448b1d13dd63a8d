"""What a site offers besides a post's text: authors, parent pages, the fields of a post type, and languages."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from execution.articles.ports.custom_fields import Schema
from execution.articles.ports.terms import TermMatch
from execution.core.outcomes import CannotTell


@dataclass(frozen=True, slots=True, kw_only=True)
class SiteEntry:
    """An author or a page. `name` is plain text."""

    entry_id: int
    name: str
    slug: str
    url: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class PostSchema:
    """A post type's name, its fields in the REST API, and the JSON type of each custom field."""

    post_type: str
    fields: frozenset[str]
    custom_fields: Mapping[str, str]
    added_fields: Mapping[str, Schema] = field(default_factory=dict)
    """Its ACF fields and custom taxonomies, by their names in a post's values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Language:
    """A language of a multilingual site. The URLs of its posts begin with `root_url`."""

    code: str
    name: str
    locale: str
    root_url: str
    is_default: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Autosave:
    """Unsaved work in the editor. `author` is a display name, or empty if the site hides its users."""

    author: str
    modified_gmt: str


class SiteStructure(Protocol):
    """Reads for one post type of one site."""

    async def authors(self, reference: str) -> tuple[SiteEntry, ...] | CannotTell:
        """Return the author with this ID, or those whose names contain this text."""
        ...

    async def may_assign(self, author_id: int) -> bool | CannotTell:
        """Return whether the account may make this user the author."""
        ...

    async def published(self, query: Mapping[str, str]) -> tuple[SiteEntry, ...] | CannotTell:
        """Return the published posts that match an `include`, `parent`, `slug` or `search` filter."""
        ...

    async def schema(self) -> PostSchema | CannotTell | None:
        """Describe the post type, or return None if the REST API does not have it."""
        ...

    async def find_terms(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        """Match names or paths in the custom taxonomy with this REST base."""
        ...

    async def term_names(self, taxonomy: str, ids: Iterable[int]) -> tuple[str, ...] | CannotTell:
        """Return the names of those terms that exist."""
        ...

    async def page_role(self, post_id: str, url: str) -> str | CannotTell:
        """Return "front" for the site's front page, "posts" for the page that lists the posts, or an empty string."""
        ...

    async def unsavable(self, texts: Mapping[str, str]) -> Mapping[str, str] | CannotTell:
        """Name the markup that a post's title, content or excerpt would lose if the account saved the post."""
        ...

    async def deleted_references(self, fields: Mapping[str, Any]) -> tuple[str, ...] | CannotTell:
        """Name those of the taxonomies and `featured_media` that hold the ID of something deleted."""
        ...

    async def newer_autosave(self, post_id: str) -> Autosave | CannotTell | None:
        """Return an autosave that has changes which the post lacks."""
        ...

    def admin_url(self) -> str:
        """Return the URL of the site's administration pages, with a final slash. This sends no request."""
        ...

    async def revision_state(self, post_id: str) -> str | CannotTell:
        """Say whether a revision has the post's text: "kept", "can_be_added" with the next write, or "none"."""
        ...

    async def is_public(self, post_id: str) -> bool | CannotTell:
        """Return whether anyone can read this post, whatever its type."""
        ...

    async def languages(self) -> tuple[Language, ...] | CannotTell:
        """Return the languages that a new post can be given. There are none without Polylang."""
        ...

    def had_no_languages(self) -> bool:
        """Whether a recent call of `languages` found none. This sends no request."""
        ...

    async def unsupported_translator(self) -> str | CannotTell:
        """Name an active plugin whose post languages Remit cannot set, or return an empty string."""
        ...
