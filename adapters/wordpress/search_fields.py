"""A post's search fields in the REST API. No I/O.

Remit's plugin exposes all of them as `remit_seo`. Without it, a site has only those meta keys that its SEO plugin
registers. WordPress ignores what it does not know, so a request has both forms and is the same on every site.
"""

import html
import re
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import parse_qs, urlsplit

from adapters.wordpress.seo import DESCRIPTION_KEYS
from adapters.wordpress.text_fields import plain_text
from execution.articles.ports.search import (
    AIOSEO,
    CANONICAL,
    DESCRIPTION,
    INDEX,
    KEYPHRASE,
    NO_SEO_PLUGIN,
    OTHER_SEO_PLUGIN,
    RANK_MATH,
    SEO_FRAMEWORK,
    SEOPRESS,
    SLIM_SEO,
    SOCIAL,
    TITLE,
    VARIABLE,
    YOAST,
    SearchResult,
    SearchSettings,
    readable_seo,
    same_url,
)

FIELD: Final = "remit_seo"
YOAST_HEAD: Final = "yoast_head_json"
UNKNOWN_VALUE: Final = "unknown"
"""Stands for a value that is empty in Remit's storage, on a site where the theme or a plugin may print one."""
_OWN_DESCRIPTION: Final = "_remit_description"
_MEMBERS: Final = {
    TITLE: "title",
    DESCRIPTION: "description",
    KEYPHRASE: "keyphrase",
    CANONICAL: "canonical",
    INDEX: "index",
    SOCIAL: "social",
}
_META_KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    TITLE: ("_yoast_wpseo_title", "rank_math_title", "_seopress_titles_title"),
    DESCRIPTION: DESCRIPTION_KEYS,
    KEYPHRASE: ("_yoast_wpseo_focuskw", "rank_math_focus_keyword"),
    CANONICAL: ("_yoast_wpseo_canonical", "rank_math_canonical_url"),
}
SEO_META_KEYS: Final = frozenset(key for keys in _META_KEYS.values() for key in keys)
LISTED_FIELDS: Final = ",".join(
    (
        FIELD,
        f"meta.{_OWN_DESCRIPTION}",
        *(f"meta.{key}" for keys in _META_KEYS.values() for key in keys),
        *(f"{YOAST_HEAD}.{name}" for name in ("title", "description", "canonical", "robots")),
    )
)
"""The `_fields` that a list needs."""
_TEXTS: Final = (TITLE, DESCRIPTION, KEYPHRASE)
_PRINTED: Final = (TITLE, DESCRIPTION, CANONICAL, INDEX)
_JETPACK_DESCRIPTION: Final = "advanced_seo_description"
_KNOWN_PLUGINS: Final = {
    "yoast": YOAST,
    "rank-math": RANK_MATH,
    "aioseo": AIOSEO,
    "seopress": SEOPRESS,
    "seo-framework": SEO_FRAMEWORK,
    "slim-seo": SLIM_SEO,
}
_ALTERED_BY_SITE: Final = re.compile(r"&[#\w]+;?|[<\\]|%(?=[0-9a-fA-F]{2})")


def parse_search_settings(row: Mapping[str, Any]) -> SearchSettings:
    """Read a row of context=edit."""
    exposed = _object(row.get(FIELD))
    site = _object(exposed.get("site"))
    page = _object(exposed.get("page"))
    head = _object(row.get(YOAST_HEAD))
    plugin = _seo_plugin(site, row)
    stored, native = _stored_and_native(plugin, exposed, _object(row.get("meta")))
    # Only Remit's plugin can rule out other printers, from version 1.4.
    others_may_print = plugin not in _KNOWN_PLUGINS.values() and site.get("others_may_print") is not False
    return SearchSettings(
        stored=stored,
        seo_plugin=plugin,
        through_plugin=bool(exposed),
        site_public=site.get("public"),
        default_index=site.get("index") is not False,
        title_template=str(site.get("title_template") or ""),
        variables=_variables(site),
        cached=parse_search_result(head, row) if head.get("title") else None,
        cached_image=_first_image(head),
        native=native,
        plugin_is_outdated=bool(site) and "others_may_print" not in site,
        others_may_print=others_may_print,
        sample_url=str(site.get("sample_url") or ""),
        description_is_hidden=page.get("description_is_hidden") is True,
        covered_description=_decode(DESCRIPTION, page.get("covered_description")),
        title_frame=_title_frame(page),
        can_force_index=site.get("can_force_index") is not False,
    )


def _seo_plugin(site: Mapping[str, Any], row: Mapping[str, Any]) -> str:
    if "plugin" not in site:
        return _plugin_by_traces(row)
    if not site["plugin"]:
        return NO_SEO_PLUGIN
    return _KNOWN_PLUGINS.get(str(site["plugin"]), OTHER_SEO_PLUGIN)


def _stored_and_native(
    plugin: str, exposed: Mapping[str, Any], meta: Mapping[str, Any]
) -> tuple[dict[str, Any], frozenset[str]]:
    """Return the fields that can be written, and the names of those that an SEO plugin stores itself."""
    in_meta = _stored_in_meta(meta)
    native = frozenset(name for name, keys in _META_KEYS.items() if any(key in meta for key in keys))
    if not exposed:
        return in_meta, native
    stored = {name: _decode(name, exposed[member]) for name, member in _MEMBERS.items() if member in exposed}
    if plugin in _KNOWN_PLUGINS.values():
        return stored, frozenset(stored)
    if plugin == OTHER_SEO_PLUGIN:  # Remit's plugin refuses every other field, also those in `meta`
        return {DESCRIPTION: in_meta.get(DESCRIPTION) or stored.get(DESCRIPTION, "")}, native & {DESCRIPTION}
    if _JETPACK_DESCRIPTION in meta:
        return stored | {DESCRIPTION: in_meta.get(DESCRIPTION, "")}, frozenset({DESCRIPTION})
    return stored, frozenset()


def _variables(site: Mapping[str, Any]) -> dict[str, str]:
    members = {"sitename": "name", "sitedesc": "tagline", "sep": "separator"}
    known = {name: str(site[member]) for name, member in members.items() if member in site}
    return known | {"page": ""} if known else {}


def _title_frame(page: Mapping[str, Any]) -> tuple[str, str]:
    match page.get("title_frame"):
        case [str(prefix), str(suffix)]:
            return prefix, suffix
        case _:
            return "", ""


def empty_row(meta_keys: Mapping[str, str], about: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the row of a post without values. `about` describes Remit's plugin, if the type has its field."""
    row: dict[str, Any] = {"meta": dict.fromkeys(meta_keys, "")}
    if about is None:
        return row
    site = {"plugin": about["seo_plugin"]} if "seo_plugin" in about else {}
    members = [member for name, member in _MEMBERS.items() if name != SOCIAL]
    if isinstance(about.get("search_fields"), list):
        members = about["search_fields"]
        site["others_may_print"] = True
    return row | {FIELD: dict.fromkeys(map(str, members)) | {"site": site}}


def parse_search_result(printed: Mapping[str, Any], row: Mapping[str, Any]) -> SearchResult:
    """Read what Yoast SEO or Rank Math says it prints for the post in `row`."""
    robots = printed.get("robots") or ()
    canonical = str(printed.get("canonical") or "")
    query = parse_qs(urlsplit(f"?{canonical.partition('?')[2]}").query)
    by_id = [str(row.get("id"))] in (query.get("p"), query.get("page_id"))
    return SearchResult(
        title=plain_text(str(printed.get("title") or "")),
        description=plain_text(str(printed.get("description") or "")),
        keyphrase=plain_text(str(printed.get("focus_keyword") or "")),
        canonical="" if by_id or same_url(canonical, str(row.get("link"))) else canonical,
        index="noindex" not in (robots.values() if isinstance(robots, dict) else robots),
    )


def with_search_fields(body: dict[str, Any], values: Mapping[str, Any]) -> dict[str, Any]:
    """Add the values to a request, in both forms."""
    if not values:
        return body
    encoded = {name: _encode(value) if name in _TEXTS else value for name, value in values.items()}
    meta = {key: value for name, value in encoded.items() for key in _META_KEYS.get(name, ())}
    if DESCRIPTION in values:
        meta[_OWN_DESCRIPTION] = ""  # Remit's copy would be printed instead, with its variables as they are
    meta = body.get("meta", {}) | meta
    return body | {FIELD: {_MEMBERS[name]: value for name, value in encoded.items()}} | ({"meta": meta} if meta else {})


def search_summary(settings: SearchSettings, printed: SearchResult | None) -> dict[str, Any]:
    """Describe a post without its page. `search_result` has what the site prints for fields that cannot be read."""
    values = dict(settings.stored) | dict.fromkeys(unknown_fields(settings), UNKNOWN_VALUE)
    summary = {name: value for name, value in values.items() if name == DESCRIPTION}
    if seo := readable_seo(values):
        summary["seo"] = seo
    if social := values.get(SOCIAL):
        summary["social"] = social
    unread = [_MEMBERS[name] for name in _PRINTED if name not in settings.stored]
    if printed is not None and unread:
        summary["search_result"] = {member: getattr(printed, member) for member in unread}
    return summary


def unknown_fields(settings: SearchSettings) -> list[str]:
    """Name the fields of Remit's own storage that do not tell what the page prints."""
    own = [name for name in _PRINTED if name in settings.stored and name not in settings.native]
    hidden = [DESCRIPTION] if settings.description_is_hidden and settings.stored.get(DESCRIPTION) else []
    if settings.seo_plugin == NO_SEO_PLUGIN and not settings.others_may_print:
        return [name for name in own if name in hidden]
    return [name for name in own if settings.stored[name] in ("", None) or name in hidden]


def _stored_in_meta(meta: Mapping[str, Any]) -> dict[str, Any]:
    stored = {}
    for name, keys in _META_KEYS.items():
        if values := [_decode(name, meta[key]) for key in keys if isinstance(meta.get(key), str)]:
            stored[name] = max(values)
    if isinstance(own := meta.get(_OWN_DESCRIPTION), str):
        stored[DESCRIPTION] = own or stored.get(DESCRIPTION, "")
    return stored


def _plugin_by_traces(row: Mapping[str, Any]) -> str:
    if YOAST_HEAD in row:
        return YOAST
    meta = _object(row.get("meta"))
    keys = {"_yoast_wpseo_metadesc": YOAST, "rank_math_description": RANK_MATH, "_seopress_titles_desc": SEOPRESS}
    found = [plugin for key, plugin in keys.items() if key in meta]
    return found[0] if len(found) == 1 else ""


def _first_image(head: Mapping[str, Any]) -> str:
    match head.get("og_image"):
        case [{"url": str(url)}, *_]:
            return url
        case _:
            return ""


def _decode(name: str, stored: object) -> Any:
    if name == INDEX:
        return stored if isinstance(stored, bool) else None
    if name == SOCIAL:
        return dict(_object(stored))
    text = stored if isinstance(stored, str) else ""
    return html.unescape(text) if name in _TEXTS else text


def _encode(text: str) -> str:
    """Escape only what the site would remove or decode, because people edit the result in the SEO plugin's form."""
    parts = VARIABLE.split(text)
    return "".join(part if at % 2 else _ALTERED_BY_SITE.sub(_escape, part) for at, part in enumerate(parts))


def _escape(found: re.Match[str]) -> str:
    text = found[0]
    if text.startswith("&"):
        return text if html.unescape(text) == text else html.escape(text)
    return "&lt;" if text == "<" else f"&#{ord(text):03};"


def _object(value: object) -> Mapping[str, Any]:
    """PHP encodes an empty object as a list."""
    return value if isinstance(value, dict) else {}
