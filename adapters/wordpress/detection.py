"""Finds the WordPress site behind a pasted URL, tests an account and reads the site's settings. Changes nothing."""

import base64
import re
from collections.abc import Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import urljoin, urlsplit

from _remit.error_codes import ErrorCode
from _remit.urls import LOOPBACK
from adapters.http.network import NetworkSettings
from adapters.http.responses import NoReply, Reply, UnreadableResponse
from adapters.wordpress.diagnostics import PLUGIN_REVISION
from adapters.wordpress.host_responses import host_obstacle
from adapters.wordpress.posts import error_code, parse_response_json
from adapters.wordpress.rest import API, WordPressReader
from adapters.wordpress.seo import DESCRIPTION_KEYS
from adapters.wordpress.transport import REDIRECTS, WordPressHttp
from adapters.wordpress.type_access import editable_types
from capabilities.strict_json import JsonValue
from execution.core.host_obstacles import HOST_OUTAGES
from execution.core.quiescence import Bounds
from execution.text.timestamps import InvalidTimestamp, zone_named

REQUESTS_MAX: Final = 12
_INDEX: Final = {"_fields": "namespaces,home,timezone_string,gmt_offset"}
_INSIDE_SITE: Final = re.compile(r"/(?:wp-admin|wp-json|wp-content|[^/]+\.php)(?:/.*)?$")
_SLUG_ONLY: Final = re.compile(r"(?:/index\.php)?/%postname%(?:/|\.html?)?")
_SEO_NAMESPACES: Final = {
    "yoast/v1": "yoast",
    "rankmath/v1": "rank-math",
    "aioseo/v1": "aioseo",
    "seopress/v1": "seopress",
    "slim-seo": "slim-seo",
}
_SEO_PLUGINS: Final = (*_SEO_NAMESPACES.values(), "seo-framework", "other", "")
_PLUGIN_FIELDS: Final = ("title", "description", "keyphrase", "canonical", "index", "social")
_SEARCH_KEYS: Final = {
    "title": ("_yoast_wpseo_title", "_seopress_titles_title"),
    "description": DESCRIPTION_KEYS,
    "keyphrase": ("_yoast_wpseo_focuskw",),
}
_CUSTOM_TYPE: Final = re.compile(r"(?!wp_|(?:post|page|attachment|nav_menu_item)$)[a-z0-9_-]{1,20}")
_REST_BASE: Final = re.compile(r"[A-Za-z0-9_-]{1,64}")
_VERSION: Final = re.compile(r"[A-Za-z0-9.-]{1,20}")


class SiteNotFound(Exception):
    """No REST API responded at `url`. `code` is a transport error, or `other_host` if `url` is a redirect target."""

    def __init__(self, code: str, url: str) -> None:
        super().__init__(code)
        self.code = code
        self.url = url


@dataclass(frozen=True, slots=True, kw_only=True)
class DetectedSite:
    """A site's settings. `permalinks` is an example for people; `public_url` and `timezone` are empty if unknown."""

    url: str
    permalinks: str
    public_url: str
    timezone: str
    plugin: bool
    home: str = ""
    plugin_is_current: bool = False
    seo_plugin: str = ""
    """`yoast`, `rank-math`, `aioseo`, `seopress`, `seo-framework`, `slim-seo`, `other`, or empty if none was found."""
    seo_plugin_version: str = ""
    exposed_search_fields: tuple[str, ...] = ()
    """The search fields that a post's own `meta` accepts."""
    plugin_search_fields: tuple[str, ...] = ()
    """The search fields that Remit's plugin can store."""
    seo_plugin_denies_indexing: bool = False
    """The SEO plugin's own form does not let this account set indexing."""
    is_closed_to_search_engines: bool = False
    """Only Remit's plugin reports this."""
    post_types: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The custom post types, with their REST bases."""
    publishable_types: frozenset[str] = frozenset()
    """The custom post types that this account can edit and that visitors can view."""
    forbidden_types: frozenset[str] = frozenset()
    """The custom post types that this account may not edit."""


def site_url(pasted: str) -> str:
    """Reduce a URL from an address bar to the site's URL, with HTTPS unless it is local. Raises ValueError."""
    text = pasted.strip("<>\"'“”\ufeff\u200b\xa0 \t\r\n")
    parts = urlsplit(text if re.match(r"\w+://", text) else f"//{text.lstrip('/')}")
    host = (parts.hostname or "").encode("idna").decode()
    if parts.scheme not in ("", "http", "https") or not re.fullmatch(r"[\w.:-]+", host) or parts.username is not None:
        raise ValueError("not a site URL")
    scheme = parts.scheme or "http" if host in LOOPBACK else "https"
    default = parts.port is None or (parts.scheme or scheme, parts.port) in (("http", 80), ("https", 443))
    netloc = (f"[{host}]" if ":" in host else host) + ("" if default else f":{parts.port}")
    return f"{scheme}://{netloc}{_INSIDE_SITE.sub('', parts.path).rstrip('/')}"


async def locate_rest_api(url: str, network: NetworkSettings) -> str:
    """Return the URL that serves the REST API, trying redirects and parent paths. Raises SiteNotFound, ValueError.

    No credential is sent, and no redirect to another domain is followed, because the password goes to the result.
    """
    tried: set[str] = set()
    while len(tried) < REQUESTS_MAX and url not in tried:
        tried.add(url)
        async with aclosing(WordPressHttp(url, bounds=Bounds(), headers={}, network=network)) as http:
            reply = await http.get("/wp-json/", _INDEX)
        if isinstance(reply, NoReply):
            raise SiteNotFound(reply.code, url)
        if (obstacle := host_obstacle(reply)) in HOST_OUTAGES:
            raise SiteNotFound(obstacle, url)
        index = _json_body(reply)
        if isinstance(index, dict) and "namespaces" in index:
            return _strip_article_path(url, str(index.get("home", url)))
        if reply.status in (401, 403) and error_code(reply.body, reply.status):  # the API requires a login
            return url
        target = site_url(urljoin(url, reply.headers.get("location", ""))) if reply.status in REDIRECTS else url
        if _host_without_www(target) != _host_without_www(url):
            raise SiteNotFound(ErrorCode.OTHER_HOST, target)
        if target not in tried:
            url = target
        elif urlsplit(url).path:
            url = url.rpartition("/")[0]
    raise SiteNotFound(ErrorCode.HTTP_404 if reply.status == 200 else f"http_{reply.status}", url)


async def detect_site(url: str, user: str, password: str, network: NetworkSettings) -> DetectedSite:
    """Read the settings of a site that accepts this account."""
    headers = {"Authorization": f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}"}
    newest = {"context": "edit", "per_page": "1", "status": "any", "_fields": "permalink_template,meta"}
    async with aclosing(WordPressHttp(url, bounds=Bounds(), headers=headers, network=network)) as http:
        index = _json_body(await http.get("/wp-json/", _INDEX))
        posts = _json_body(await http.get(f"{API}/posts", newest))
        plugin = await WordPressReader(http).has_plugin() is True
        about = _as_object(_json_body(await http.get("/wp-json/remit/v1/plugin"))) if plugin else {}
        types = _as_object(_json_body(await http.get(f"{API}/types")))
        post_types = _custom_types(types)
        editable = await editable_types(http) if post_types else None
    index = _as_object(index)
    revision = about.get("revision")
    version = str(about.get("seo_plugin_version", ""))
    post = posts[0] if isinstance(posts, list) and posts and isinstance(posts[0], dict) else {}
    home, template = str(index.get("home", url)).rstrip("/"), str(post.get("permalink_template", ""))
    permalinks = template.replace("%postname%", "{slug}")
    if _SLUG_ONLY.fullmatch(template.removeprefix(home)):
        public_url = permalinks
    else:  # the site reports each article's URL; a pattern is needed only to name a public host that differs
        public_url = "" if urlsplit(home)[:2] == urlsplit(url)[:2] else f"{home}/?name={{slug}}"
    timezone = _iana_timezone_name(str(index.get("timezone_string") or ""), str(index.get("gmt_offset")))
    return DetectedSite(
        url=_strip_article_path(url, home),
        permalinks=permalinks,
        public_url=public_url,
        timezone=timezone,
        plugin=plugin,
        home=home,
        plugin_is_current=isinstance(revision, int) and revision >= PLUGIN_REVISION,
        seo_plugin=_seo_plugin(about.get("seo_plugin"), index.get("namespaces")),
        seo_plugin_version=version if _VERSION.fullmatch(version) else "",
        exposed_search_fields=_exposed_search_fields(_as_object(post.get("meta"))),
        plugin_search_fields=_plugin_search_fields(about),
        seo_plugin_denies_indexing=about.get("seo_plugin_allows_indexing") is False,
        is_closed_to_search_engines=about.get("public") is False,
        post_types=post_types,
        publishable_types=_publishable_types(post_types, editable or {}),
        forbidden_types=frozenset(() if editable is None else post_types.keys() - editable.keys()),
    )


def _seo_plugin(reported: JsonValue, namespaces: JsonValue) -> str:
    """Prefer what Remit's plugin reports, because an SEO plugin can have routes and print nothing."""
    if reported in _SEO_PLUGINS:
        return str(reported)
    offered = namespaces if isinstance(namespaces, list) else []
    return next((name for namespace, name in _SEO_NAMESPACES.items() if namespace in offered), "")


def _plugin_search_fields(about: Mapping[str, JsonValue]) -> tuple[str, ...]:
    """Version 1.3 of the plugin does not list them, and earlier ones do not name the SEO plugin either."""
    listed = about.get("search_fields")
    if isinstance(listed, list):
        return tuple(name for name in _PLUGIN_FIELDS if name in listed)
    if "seo_plugin" not in about:
        return ()
    if about["seo_plugin"] == "other":
        return ("description",)
    return tuple(name for name in _PLUGIN_FIELDS if name != "social")


def _exposed_search_fields(meta: Mapping[str, JsonValue]) -> tuple[str, ...]:
    return tuple(name for name, keys in _SEARCH_KEYS.items() if any(key in meta for key in keys))


def _custom_types(types: Mapping[str, JsonValue]) -> dict[str, str]:
    bases = {name: str(_as_object(each).get("rest_base", "")) for name, each in types.items()}
    return {name: base for name, base in bases.items() if _CUSTOM_TYPE.fullmatch(name) and _REST_BASE.fullmatch(base)}


def _publishable_types(post_types: Mapping[str, str], editable: Mapping[str, JsonValue]) -> frozenset[str]:
    """Plugins keep their own data in types that have no pages. Only the `edit` context tells them apart."""
    return frozenset(name for name in post_types if _as_object(editable.get(name)).get("viewable"))


def _as_object(value: JsonValue) -> dict[str, JsonValue]:
    return value if isinstance(value, dict) else {}


def _json_body(reply: Reply | NoReply) -> JsonValue:
    try:
        return parse_response_json(reply.body) if isinstance(reply, Reply) and reply.status == 200 else None
    except UnreadableResponse:
        return None


def _host_without_www(url: str) -> str:
    return (urlsplit(url).hostname or "").removeprefix("www.")


def _strip_article_path(url: str, home: str) -> str:
    """Cut an article's path from the URL. WordPress serves `?rest_route=` below any path, so the API does not tell."""
    parts, root = urlsplit(url), urlsplit(home).path.rstrip("/")
    inside = _host_without_www(home) == _host_without_www(url) and parts.path.startswith(f"{root}/")
    return parts._replace(path=root).geturl() if inside else url


def _iana_timezone_name(name: str, offset_h: str) -> str:
    """Return the IANA name. A site set to "UTC+2" has only an offset, whose sign the Etc zones invert."""
    try:
        name = name or (f"Etc/GMT{-float(offset_h):+g}" if float(offset_h) else "UTC")
        zone_named(name)
    except ValueError, InvalidTimestamp:
        return ""
    return name
