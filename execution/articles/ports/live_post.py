"""A post as a read found it on the site. An edit starts from one."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields
from typing import Any, Final, Self

from execution.core.calls.tools import BASE_PREFIX
from execution.ports.reads import BASE_VERSION

_OMITTED_IF_EMPTY: Final = ("seo", "social", "custom_fields", "added_fields", "primary_category")


@dataclass(frozen=True, slots=True, kw_only=True)
class LivePost:
    """The stored fields of a post. Title, content and excerpt are raw, byte for byte.

    version, raw_hash: as in the adapter's receipts. protected: the post has a password, which is never stored.
    categories, tags: names, in the order of their IDs. meta: only the custom fields that the operator allows.
    primary_category_id: 0 if it has none, and None if the site cannot store one.
    seo: the search fields that the site exposes, by their keys in a proposal's `seo`.
    social: the post's own social fields that are set.
    custom_fields: the allowed ACF values and term names, by key. added_fields: the same as the site stores them.
    footnotes: as the block editor stores them, in JSON. Three fields hold a sentence of Remit's own, or nothing:
    cannot_edit: why the account cannot edit it. content_unused: why readers do not get its content. caution: what else
    any edit of it does, or for a term, an edit of its slug.
    """

    post_id: str
    post_type: str
    status: str
    slug: str
    url: str
    title: str
    content: str
    excerpt: str
    version: str
    raw_hash: str
    protected: bool = False
    date_gmt: str = ""
    modified_gmt: str = ""
    category_ids: tuple[int, ...] = ()
    categories: tuple[str, ...] = ()
    tag_ids: tuple[int, ...] = ()
    tags: tuple[str, ...] = ()
    featured_media: int = 0
    author: int = 0
    parent: int = 0
    comment_status: str = ""
    meta_description: str = ""
    meta: Mapping[str, Any] = field(default_factory=dict)
    footnotes: str = ""
    custom_fields: Mapping[str, Any] = field(default_factory=dict)
    added_fields: Mapping[str, Any] = field(default_factory=dict)
    cannot_edit: str = ""
    content_unused: str = ""
    caution: str = ""
    seo: Mapping[str, Any] = field(default_factory=dict)
    primary_category_id: int | None = None
    primary_category: str = ""
    social: Mapping[str, str] = field(default_factory=dict)

    @property
    def base_version(self) -> str:
        """The name of this state of the post. Reading an unchanged post again gives the same name."""
        digest = hashlib.sha256(json.dumps(self._values(), sort_keys=True).encode()).hexdigest()
        return f"{BASE_PREFIX}{self.post_id}-{digest[:16]}"

    def to_json(self) -> dict[str, Any]:
        """Return the result of the read."""
        return self._values() | {BASE_VERSION: self.base_version}

    def _values(self) -> dict[str, Any]:
        """Leave out some empty fields, so that stored reads without them keep their names and hashes."""
        values = {name: value for name, value in asdict(self).items() if value or name not in _OMITTED_IF_EMPTY}
        if self.primary_category_id is None:
            del values["primary_category_id"]
        return values

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> Self:
        """Read back `to_json`."""
        known = {each.name: stored[each.name] for each in fields(cls) if each.name in stored}
        known |= {name: tuple(value) for name, value in known.items() if isinstance(value, list)}
        return cls(**known)
