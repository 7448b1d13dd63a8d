"""Authenticated reads from the WordPress REST API, past the host's caches. `read_cache` says when one is reused.

Posts and media are read with `context=edit`, so a failed login returns an error instead of an empty list. Queries name
the statuses they need, because the default omits drafts and `any` omits the trash.
"""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import JsonObject, NoReply, Reply, UnreadableResponse
from adapters.http.system import HttpSystem
from adapters.wordpress.host_responses import host_obstacle, is_from_cache
from adapters.wordpress.inferred_account import ONE_ROW, infer_account
from adapters.wordpress.posts import (
    Post,
    error_code,
    marked_object,
    parse_list,
    parse_post,
    parse_response_json,
    same_slug,
)
from adapters.wordpress.read_cache import Keep, ReadCache
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.transport import WordPressHttp
from capabilities.strict_json import JsonValue
from execution.articles.ports.terms import TermMatch
from execution.core.host_obstacles import CACHED, FIREWALL, HOST_OUTAGES
from execution.core.outcomes import CannotTell
from execution.ports import Listing

API: Final = "/wp-json/wp/v2"
PER_PAGE: Final = 100
PLUGIN_VERSION: Final = 1
NOT_OFFERED: Final = frozenset({ErrorCode.HTTP_404, ErrorCode.HTTP_403, ErrorCode.NOT_AUTHORISED, FIREWALL})
"""The codes of an optional route. Security plugins refuse unknown routes instead of reporting them missing."""
_UNAUTHORISED: Final = frozenset((401, 403))
_EDITOR: Final = ("edit_posts", "edit_others_posts", "publish_posts", "publish_pages", "upload_files")
_READ_AHEAD_MAX: Final = 20
_REUSED_BYTES_MAX: Final = 1024 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class PostNotFound:
    """WordPress answers that no such post exists."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AccountPermissions:
    """What the account may see and do."""

    edit_posts: bool
    edit_others_posts: bool
    publish_posts: bool
    upload_files: bool
    publish_pages: bool = False
    user_id: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class UnknownTerm:
    """The site has no category or tag of that name, or several categories."""

    code: str = "unknown_tag"
    name: str = ""


class WordPressReader:
    """Reads of one site. With a `language`, Polylang lists only the terms of that language."""

    def __init__(self, system: HttpSystem, language: str = "") -> None:
        self._system = system
        self.site_url = system.url
        self.language = {"lang": language} if language else {}
        self.cache = system.cache if isinstance(system, WordPressHttp) else ReadCache()

    @property
    def system(self) -> HttpSystem:
        """The client that the reads go through."""
        return self._system

    async def document(self, path: str, params: Mapping[str, str]) -> JsonValue | CannotTell:
        """Return the JSON of any route below /wp-json."""
        reply = await self._get(path, params)
        if isinstance(reply, CannotTell):
            return reply
        try:
            return _classify_failed_read(reply) or parse_response_json(reply.body)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def by_id(self, post_id: str, kind: str = "posts") -> Post | PostNotFound | CannotTell:
        """The post as it is now, whatever its status."""
        found = await self.read_object(kind, post_id)
        try:
            return found if isinstance(found, PostNotFound | CannotTell) else parse_post(found)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def by_slugs(self, slugs: tuple[str, ...], kind: str = "posts") -> tuple[Post, ...] | CannotTell:
        """Posts with one of these slugs in any status, trash included. The caller checks every row."""
        posts: tuple[Post, ...] | CannotTell | None = self.cache.get(Keep.UNTIL_LOOKUP, (kind, slugs))
        if posts is not None:
            return posts
        posts = await self._list_posts(kind, {"slug": ",".join(slugs)})
        if not isinstance(posts, CannotTell) and len(posts) < PER_PAGE:
            for slug in slugs:
                holders = tuple(post for post in posts if same_slug(post.slug, slug))
                self.cache.put(Keep.UNTIL_LOOKUP, (kind, (slug,)), holders)
            self.cache.put(Keep.UNTIL_LOOKUP, (kind, slugs), posts)
        return posts

    async def read_ahead(self, kind: str, post_ids: Sequence[str]) -> None:
        """Unless the first post was just read, read it together with those that follow."""
        if len(post_ids) < 2 or self.cache.get(Keep.UNTIL_LOOKUP, (kind, post_ids[0])) is not None:
            return
        posts = await self._list_posts(kind, {"include": ",".join(post_ids[:_READ_AHEAD_MAX])})
        if isinstance(posts, CannotTell) or self.has_seen_revisions(kind):
            return
        # If other posts have revisions, a count of zero shows that these have no autosave, which saves a request each.
        others = await self.list_objects(kind, {"orderby": "modified", "_fields": "id,_links"})
        if not isinstance(others, CannotTell):
            self._note_revisions(kind, others)

    async def by_key(self, key: str, kind: str = "posts") -> tuple[Post, ...] | CannotTell:
        """Posts with that business key, where the plugin is installed. Without it the filter is ignored: rows of others
        come back, so each row is checked here."""
        rows = await self._list_posts(kind, {"remit_key": key})
        return rows if isinstance(rows, CannotTell) else tuple(row for row in rows if row.key == key)

    async def account(self) -> JsonValue | CannotTell:
        """Return the account's `id` and `capabilities`. It has no `id` if the site blocks the users route."""
        account = await self.document(f"{API}/users/me", {"context": "edit"})
        if not isinstance(account, CannotTell) or not is_blocked_route(account):
            return account
        return await self.cache.get_or_read(Keep.FOR_SITE, "inferred account", self._infer_account)

    async def _infer_account(self) -> JsonObject | CannotTell:
        posts = await self._get_bypassing_caches("/posts", {**ONE_ROW, "status": "any,trash"})
        if isinstance(posts, CannotTell):
            return posts
        try:
            # If posts are refused too, the cause is the login or the whole API.
            return _classify_failed_read(posts) or await infer_account(self._get_bypassing_caches, posts)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def authority(self) -> AccountPermissions | CannotTell:
        """Return the account's permissions. Only an Editor's outlast the run, so a corrected role counts at once."""
        known: AccountPermissions | None = self.cache.get(Keep.FOR_SITE, "authority")
        if known is not None:
            return known
        found = await self.cache.get_or_read(Keep.FOR_RUN, "authority", self._read_authority)
        if not isinstance(found, CannotTell) and all(getattr(found, name) for name in _EDITOR):
            self.cache.put(Keep.FOR_SITE, "authority", found)
        return found

    async def _read_authority(self) -> AccountPermissions | CannotTell:
        value = await self.account()
        if isinstance(value, CannotTell):
            return value
        granted = value.get("capabilities") if isinstance(value, dict) else None
        if not isinstance(granted, dict):
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return AccountPermissions(
            edit_posts=granted.get("edit_posts") is True,
            edit_others_posts=granted.get("edit_others_posts") is True,
            publish_posts=granted.get("publish_posts") is True,
            publish_pages=granted.get("publish_pages") is True,
            upload_files=granted.get("upload_files") is True,
            user_id=known if isinstance(value, dict) and isinstance(known := value.get("id"), int) else 0,
        )

    async def has_plugin(self) -> bool | CannotTell:
        """Whether the site has the must-use plugin that holds business keys."""
        reply = await self._get("/wp-json/remit/v1/plugin", {})
        if isinstance(reply, CannotTell):
            return reply
        if reply.status == 404 and error_code(reply.body, 404) == "rest_no_route":
            return False
        try:
            found = _classify_failed_read(reply) or parse_response_json(reply.body)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        if isinstance(found, CannotTell):
            return found
        return isinstance(found, dict) and found.get("version") == PLUGIN_VERSION

    async def find_terms(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        """Return one match per name. Terms that this run has already found are not looked up again."""
        # Which category a name means can depend on the other names.
        among = () if taxonomy == "tags" else names
        keys = {name: (taxonomy, self.language.get("lang"), name, among) for name in names}
        matches = {name: self.cache.get(Keep.FOR_RUN, key) for name, key in keys.items()}
        if unknown := tuple(name for name, match in matches.items() if match is None):
            found = await TermLookup(self.list_objects, taxonomy).find(among or unknown)
            if isinstance(found, CannotTell):
                return found
            for match in found:
                matches[match.name] = match
                if match.term_id is not None:
                    self.cache.put(Keep.FOR_RUN, keys[match.name], match)
        return tuple(matches[name] for name in names)

    def remember_tag(self, match: TermMatch) -> None:
        """Let `find_terms` know a tag that was just created."""
        self.cache.put(Keep.FOR_RUN, ("tags", self.language.get("lang"), match.name, ()), match)

    async def term_ids(
        self, taxonomy: str, names: tuple[str, ...], known: Mapping[str, int] = {}
    ) -> tuple[int, ...] | UnknownTerm | CannotTell:
        """Return the IDs of these `categories` or `tags`, or the first name that does not identify one."""
        unknown_names = tuple(name for name in names if name not in known)
        found = await self.find_terms(taxonomy, unknown_names)
        if isinstance(found, CannotTell):
            return found
        by_name = dict(zip(unknown_names, found, strict=True))
        matches = tuple(by_name.get(name) or TermMatch(name=name, term_id=known[name]) for name in names)
        for match in matches:
            if match.term_id is None:
                unknown = "unknown_tag" if taxonomy == "tags" else "unknown_category"
                return UnknownTerm(code="ambiguous_category" if match.candidates else unknown, name=match.name)
        return _matched_term_ids(matches)

    async def existing_tag_ids(self, names: tuple[str, ...]) -> tuple[int, ...] | CannotTell:
        """Return the IDs of those tags that exist."""
        matches = await self.find_terms("tags", names)
        return matches if isinstance(matches, CannotTell) else _matched_term_ids(matches)

    async def _list_posts(self, kind: str, params: dict[str, str]) -> tuple[Post, ...] | CannotTell:
        rows = await self.list_objects(kind, {**params, "status": "any,trash", "orderby": "id", "order": "asc"})
        if isinstance(rows, CannotTell):
            return rows
        try:
            posts = tuple(map(parse_post, rows))
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        self._note_revisions(kind, rows)
        for post, row in zip(posts, rows, strict=True):
            self.cache.put(Keep.UNTIL_LOOKUP, (kind, str(post.post_id)), row)
        return posts

    async def read_object(self, kind: str, object_id: str) -> JsonValue | PostNotFound | CannotTell:
        """An object of that kind (posts, media …) as it is now."""
        if not object_id.isdecimal():
            return PostNotFound()
        listed: JsonValue = self.cache.get(Keep.UNTIL_LOOKUP, (kind, object_id))
        if listed is not None:
            return listed
        reply = await self._get_bypassing_caches(f"/{kind}/{object_id}", {})
        if isinstance(reply, CannotTell):
            return reply
        if reply.status == 404 and error_code(reply.body, 404) == "rest_post_invalid_id":
            return PostNotFound()
        try:
            row = _classify_failed_read(reply) or parse_response_json(reply.body)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        self._note_revisions(kind, [row])
        return row

    def _note_revisions(self, kind: str, rows: Sequence[object]) -> None:
        if any(map(revision_count, rows)):
            self.cache.put(Keep.FOR_SITE, ("has revisions", kind), True)

    def has_seen_revisions(self, kind: str) -> bool:
        """Whether a recent read showed that the site keeps revisions of this post type."""
        return bool(self.cache.get(Keep.FOR_SITE, ("has revisions", kind)))

    async def list_objects(self, kind: str, params: dict[str, str]) -> list[JsonValue] | CannotTell:
        """One page of objects of that kind."""
        language = self.language if kind in ("categories", "tags") else {}
        reply = await self._get_bypassing_caches(f"/{kind}", {**params, **language, "per_page": str(PER_PAGE)})
        if isinstance(reply, CannotTell):
            return reply
        try:
            return _classify_failed_read(reply) or parse_list(reply.body)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def marked(self, kind: str, statuses: str, limit: int) -> Listing | CannotTell:
        """List the newest objects of this kind whose slug has any installation's marker."""
        rows = await self._newest_rows(kind, statuses, limit)
        if isinstance(rows, CannotTell):
            return rows
        try:
            ours = tuple(found for row in rows if (found := marked_object(row)) is not None)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return Listing(marked=ours, whole=len(rows) < limit)

    async def _newest_rows(self, kind: str, statuses: str, limit: int) -> list[JsonValue] | CannotTell:
        wanted = {"status": statuses, "orderby": "date", "_fields": "id,slug,status"}
        found: list[JsonValue] = []
        while len(found) < limit:
            rows = await self.list_objects(kind, {**wanted, "offset": str(len(found))})
            if isinstance(rows, CannotTell):
                return rows
            found += rows
            if len(rows) < PER_PAGE:
                break
        return found[:limit]

    async def _get_bypassing_caches(self, path: str, params: Mapping[str, str]) -> Reply | CannotTell:
        return await self._get(API + path, {"context": "edit", **params})

    async def _get(self, path: str, params: Mapping[str, str]) -> Reply | CannotTell:
        """Send a GET with a unique parameter that WordPress ignores, to bypass page caches."""
        key = (path, frozenset(params.items()))
        known: Reply | None = self.cache.get(Keep.UNTIL_LOOKUP, key)
        if known is not None:
            return known
        reply = await self._system.get(path, {**params, "remit_at": secrets.token_hex(8)})
        if isinstance(reply, NoReply):
            return CannotTell(code=reply.code)
        if (obstacle := host_obstacle(reply)) in HOST_OUTAGES:
            return CannotTell(code=obstacle)
        if reply.status in (200, 401, 404) and is_from_cache(reply):
            return CannotTell(code=CACHED)
        if reply.status == 200 and len(reply.body) <= _REUSED_BYTES_MAX:
            self.cache.put(Keep.UNTIL_LOOKUP, key, reply)
        return reply


def revision_count(row: object) -> int | None:
    """Return how many revisions and autosaves a post's links report, or None if they do not."""
    match row:
        case {"_links": {"version-history": [{"count": int(count)}]}}:
            return count
        case _:
            return None


def is_blocked_route(failed: CannotTell) -> bool:
    """Whether a read failed as it does when a plugin or firewall removes, refuses or redirects its route."""
    return failed.code in NOT_OFFERED or failed.code.startswith("http_30")


def _classify_failed_read(reply: Reply) -> CannotTell | None:
    if reply.status == 200:
        return None
    if obstacle := host_obstacle(reply):
        return CannotTell(code=obstacle)
    if reply.status in _UNAUTHORISED or _status_forbidden(reply):
        return CannotTell(code=ErrorCode.NOT_AUTHORISED)
    code = ErrorCode.RATE_LIMITED if reply.status == 429 else f"http_{reply.status}"
    return CannotTell(code=code, retry_after_s=reply.retry_after_s)


def _status_forbidden(reply: Reply) -> bool:
    """Whether this is the 400 for listing drafts without permission. Newer versions nest the error code."""
    code = error_code(reply.body, reply.status)
    return code == "rest_forbidden_status" or (code == "rest_invalid_param" and b"rest_forbidden_status" in reply.body)


def _matched_term_ids(matches: tuple[TermMatch, ...]) -> tuple[int, ...]:
    return tuple(match.term_id for match in matches if match.term_id is not None)
