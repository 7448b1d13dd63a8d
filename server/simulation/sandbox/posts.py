"""The posts and pages of the sandbox site. Comments name the WordPress functions they are modelled on.

As in WordPress, terms, the featured image and meta are written after the row, and are lost if the process dies between.
"""

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.accounts import (
    STATUSES,
    Account,
    RestError,
    forbidden_error,
    may_edit,
    may_read,
    requested_post_statuses,
    require_permission,
)
from server.simulation.sandbox.content import slugify, stored_content, stored_title, unique_slug
from server.simulation.sandbox.rest import (
    API,
    TRASHED,
    RequestFaults,
    crashed_response,
    format_date,
    invalid_id_error,
    invalid_parameter_error,
    json_response,
    page_of,
    parse_body_fields,
    parse_date_field,
    parse_text_field,
)
from server.simulation.sandbox.state import SandboxState, StoredPost
from server.simulation.sandbox.wire import Request, Response

FUTURE_AFTER_S: Final = 60
KEY: Final = "_remit_key"
DESCRIPTION: Final = "_remit_description"


class PostsEndpoint:
    """The /posts or /pages endpoint. `now` returns Unix seconds; `plugin` is whether Remit's plugin is installed."""

    def __init__(
        self,
        state: SandboxState,
        accounts: tuple[Account, ...],
        now: Callable[[], float],
        *,
        plugin: bool,
        post_type: str = "post",
    ) -> None:
        self._state, self._accounts, self._now, self._plugin = state, accounts, now, plugin
        self._type = post_type

    # Reading: WP_REST_Posts_Controller::get_items, get_item

    def list(self, request: Request, account: Account | None, at: RequestFaults) -> Response:
        statuses = requested_post_statuses(request, account)
        if request.query.get("context") == "edit":
            require_permission(
                account, f"edit_{self._type}s", "rest_forbidden_context", "not allowed to edit posts in this post type"
            )
        wanted = {slugify(slug) for slug in request.query["slug"].split(",")} if "slug" in request.query else None
        key = request.query.get("remit_key") if self._plugin else None
        sought = request.query.get("search", "").casefold()
        rows = [
            post
            for post in self._state.posts(at.as_of(self._now()))
            if post.status in statuses
            and post.post_type == self._type
            and (wanted is None or post.slug in wanted)
            and (key is None or post.meta.get(KEY) == key)
            and all(word in f"{post.title} {post.excerpt} {post.content}".casefold() for word in sought.split())
            and ("include" not in request.query or str(post.post_id) in request.query["include"].split(","))
            and format_date(post.modified) > request.query.get("modified_after", "")
            and may_read(account, post)
        ]
        if request.query.get("order", "desc") == "desc":
            rows.reverse()
        shown = [self._post_json(post, request) for post in page_of(rows, request)]
        return json_response(200, shown, {"X-WP-Total": str(len(rows))})

    def get_by_id(self, post_id: int, request: Request, account: Account | None, at: RequestFaults) -> Response:
        post = self._state.post(post_id, at.as_of(self._now()))
        if post is None or post.post_type != self._type:
            raise invalid_id_error()
        if request.query.get("context") == "edit" and not may_edit(account, post):
            raise forbidden_error(account, "rest_forbidden_context", "not allowed to edit this post")
        if not may_read(account, post):
            raise forbidden_error(account, "rest_forbidden", "not allowed to do that")
        return json_response(200, self._post_json(post, request))

    # Writing: create_item, update_item, delete_item; wp_insert_post, wp_trash_post

    def create(self, request: Request, account: Account | None, at: RequestFaults) -> Response:
        fields = parse_body_fields(request)
        writer = require_permission(
            account, f"edit_{self._type}s", "rest_cannot_create", "not allowed to create posts as this user"
        )
        meta = self._registered_meta(fields)
        kept = {name: value for name, value in meta.items() if name == KEY or not at.dies}
        now = int(self._now())
        blank = StoredPost(
            post_id=0, author=writer.login, status="draft", modified=now, meta=kept, post_type=self._type
        )
        post = self._apply_fields(blank, fields, writer, at)
        if not (post.title or post.content or post.excerpt):
            raise RestError(400, "empty_content", "Content, title, and excerpt are empty.")
        holder = next((p for p in self._state.posts() if meta and p.meta.get(KEY) == meta.get(KEY)), None)
        if holder is not None:
            raise RestError(409, "remit_key_exists", "A post with this key exists.", id=holder.post_id)
        with self._state.transaction():
            post = replace(post, post_id=self._state.next_id())
            self._state.put(post, self._now())
            self._state.count_write(request.line, self._now())
        if at.dies:
            return crashed_response()
        return json_response(
            201, self._post_json(post, request, edit=True), {"Location": f"{API}/{self._type}s/{post.post_id}"}
        )

    def update(self, post_id: int, request: Request, account: Account | None, at: RequestFaults) -> Response:
        post = self._require_editable(post_id, account, "rest_cannot_edit", "not allowed to edit this post")
        assert account is not None
        fields = parse_body_fields(request)
        expected = request.headers.get("if-match")
        if self._plugin and expected is not None and expected.strip('"') != _if_match_version(post):
            raise RestError(412, "remit_stale", "The post is not as expected.")
        meta = {} if at.dies else self._registered_meta(fields)
        post = replace(post, modified=int(self._now()), meta={**post.meta, **meta})
        post = self._apply_fields(post, fields, account, at)
        with self._state.transaction():
            self._state.put(post, self._now())
            self._state.count_write(request.line, self._now())
        return crashed_response() if at.dies else json_response(200, self._post_json(post, request, edit=True))

    def delete(self, post_id: int, request: Request, account: Account | None) -> Response:
        post = self._require_editable(post_id, account, "rest_cannot_delete", "not allowed to delete this post")
        force = request.query.get("force") in ("true", "1")
        if post.status == "trash" and not force:
            raise RestError(410, "rest_already_trashed", "The post has already been deleted.")
        shown = self._post_json(post, request, edit=True)
        with self._state.transaction():
            if force:
                self._state.remove(post_id, self._now())
            else:
                slug = post.slug + TRASHED if post.slug else ""
                post = replace(post, status="trash", slug=slug, modified=int(self._now()))
                self._state.put(post, self._now())
            self._state.count_write(request.line, self._now())
        return json_response(
            200, {"deleted": True, "previous": shown} if force else self._post_json(post, request, edit=True)
        )

    def _require_editable(self, post_id: int, account: Account | None, code: str, message: str) -> StoredPost:
        post = self._state.post(post_id)
        if post is None or post.post_type != self._type:
            raise invalid_id_error()
        if not may_edit(account, post):
            raise forbidden_error(account, code, message)
        return post

    def _apply_fields(
        self, post: StoredPost, fields: Mapping[str, JsonValue], account: Account, at: RequestFaults
    ) -> StoredPost:
        unfiltered = account.has_capability("unfiltered_html")
        status = fields.get("status", "draft" if post.status == "trash" else post.status)
        if status not in STATUSES:
            raise invalid_parameter_error("status")
        if status in ("publish", "future", "private") and not account.has_capability("publish_posts"):
            raise forbidden_error(account, "rest_cannot_publish", "not allowed to publish posts in this post type")
        title, content = (
            parse_text_field(fields, "title", post.title),
            parse_text_field(fields, "content", post.content),
        )
        date = parse_date_field(fields, post.date)
        now = int(self._now())
        if status == "publish":
            date = now if date is None else date
            status = "future" if date > now + FUTURE_AFTER_S else status
        slug = slugify(
            parse_text_field(fields, "slug", post.slug.removesuffix(TRASHED) if post.status == "trash" else post.slug)
        )
        if status == "pending" and not account.has_capability("publish_posts"):
            slug = ""
        if not slug and status in ("publish", "future", "private"):
            slug = slugify(title)
        post = self._with_settings(post, fields, account)
        taken = self._state.slugs(post.post_id, post.parent)
        slug = unique_slug(slug, taken | {slug} if at.rename else taken)
        post = replace(
            post,
            status=str(status),
            slug=slug,
            title=stored_title(title, unfiltered=unfiltered),
            content=stored_content(content, unfiltered=unfiltered),
            excerpt=stored_content(parse_text_field(fields, "excerpt", post.excerpt), unfiltered=unfiltered),
            date=date,
        )
        if at.dies:
            return post
        return replace(
            post,
            categories=self._term_ids(fields, "categories", post.categories),
            tags=self._term_ids(fields, "tags", post.tags),
            featured_media=self._featured_image_id(fields, post.featured_media),
        )

    def _with_settings(self, post: StoredPost, fields: Mapping[str, JsonValue], account: Account) -> StoredPost:
        """Apply the author, parent and comment status: WP_REST_Posts_Controller::prepare_item_for_database."""
        if "author" in fields:
            if fields["author"] != account.user_id:
                require_permission(
                    account, "edit_others_posts", "rest_cannot_edit_others", "not allowed to save posts as this user"
                )
            author = next((each for each in self._accounts if each.user_id == fields["author"]), None)
            if author is None:
                raise RestError(400, "rest_invalid_author", "Invalid author ID.")
            post = replace(post, author=author.login)
        if self._type == "page" and isinstance(parent_id := fields.get("parent"), int):
            parent = self._state.post(parent_id)
            if parent_id and parent is None:
                raise RestError(400, "rest_post_invalid_id", "Invalid post parent ID.")
            above = () if parent is None else (*self._state.parent_pages(parent), parent)
            post = replace(post, parent=0 if any(each.post_id == post.post_id for each in above) else parent_id)
        comments = parse_text_field(fields, "comment_status", post.comment_status)
        if comments not in ("open", "closed"):
            raise invalid_parameter_error("comment_status")
        return replace(post, comment_status=comments)

    def _featured_image_id(self, fields: Mapping[str, JsonValue], before: int) -> int:
        """An image that does not exist is silently dropped: WP_REST_Posts_Controller::handle_featured_media."""
        given = fields.get("featured_media", before)
        return given if isinstance(given, int) and (given == 0 or self._state.image(given) is not None) else before

    def _term_ids(self, fields: Mapping[str, JsonValue], taxonomy: str, before: tuple[int, ...]) -> tuple[int, ...]:
        given = fields.get(taxonomy)
        if not isinstance(given, list):
            return before
        known = {term.term_id for term in self._state.terms(taxonomy)}
        return tuple(dict.fromkeys(item for item in given if isinstance(item, int) and item in known))

    def _registered_meta(self, fields: Mapping[str, JsonValue]) -> dict[str, str]:
        """Unregistered meta is silently dropped."""
        meta = fields.get("meta")
        if not self._plugin or not isinstance(meta, dict):
            return {}
        return {name: value for name, value in meta.items() if name in (KEY, DESCRIPTION) and isinstance(value, str)}

    def _post_json(self, post: StoredPost, request: Request, *, edit: bool = False) -> JsonValue:
        base = f"http://{request.headers.get('host', '127.0.0.1')}"
        live, editing = post.status == "publish", edit or request.query.get("context") == "edit"
        date = post.modified if post.date is None else post.date
        row: dict[str, JsonValue] = {
            "id": post.post_id,
            "date": format_date(date),
            "date_gmt": format_date(date),
            "modified": format_date(post.modified),
            "modified_gmt": format_date(post.modified),
            "slug": post.slug,
            "status": post.status,
            "type": self._type,
            "link": f"{base}/{self._state.path(post)}/" if live else f"{base}/?p={post.post_id}",
            "author": next(a.user_id for a in self._accounts if a.login == post.author),
            "featured_media": post.featured_media,
            "comment_status": post.comment_status,
            "categories": list(post.categories),
            "tags": list(post.tags),
            "meta": {KEY: "", DESCRIPTION: "", **post.meta} if editing and self._plugin else [],
        }
        for name, raw in (("title", post.title), ("content", post.content), ("excerpt", post.excerpt)):
            shown: dict[str, JsonValue] = {"rendered": f"<!-- rendered -->{raw}"}
            row[name] = {**shown, "raw": raw} if editing else shown
        if editing:
            template = self._state.path(replace(post, slug=f"%{self._type}name%"))
            row["permalink_template"] = f"{base}/{template}/"
        if self._type == "page":
            del row["categories"], row["tags"]
            row["parent"] = post.parent
        return row


def _if_match_version(post: StoredPost) -> str:
    """What the plugin compares an If-Match with."""
    texts = [text.encode() for text in (post.title, post.content, post.excerpt)]
    seen = hashlib.sha256(b"".join(b"%d:%b" % (len(text), text) for text in texts)).hexdigest()
    return f"{post.status}/{format_date(post.modified)}/{seen}"
