"""The fake WordPress site: authentication, REST routing and public pages.

The endpoints are in `posts`, `media` and `terms`. Caching and fault injection are applied in `running`.
"""

import base64
import binascii
import re
from collections.abc import Callable
from html import escape, unescape

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.accounts import CAPABILITIES, Account, RestError, require_permission
from server.simulation.sandbox.media import UPLOADS, MediaEndpoint
from server.simulation.sandbox.posts import DESCRIPTION, PostsEndpoint
from server.simulation.sandbox.rest import API, RequestFaults, json_response, no_route_error, page_of
from server.simulation.sandbox.state import SandboxState
from server.simulation.sandbox.terms import create_term, list_terms
from server.simulation.sandbox.wire import Request, Response


class FakeWordPressSite:
    """One site. `now` is Unix seconds; `plugin`: the must-use plugin that holds a business key is installed."""

    def __init__(
        self, state: SandboxState, accounts: tuple[Account, ...], now: Callable[[], float], *, plugin: bool = False
    ) -> None:
        self._state, self._accounts, self._plugin = state, accounts, plugin
        self._posts, self._media = (
            PostsEndpoint(state, accounts, now, plugin=plugin),
            MediaEndpoint(state, accounts, now),
        )
        self._pages = PostsEndpoint(state, accounts, now, plugin=plugin, post_type="page")

    def answer(self, request: Request, at: RequestFaults) -> Response:
        """Process one request."""
        try:
            return self._route_request(request, at)
        except RestError as error:
            body: JsonValue = {
                "code": error.code,
                "message": error.message,
                "data": {"status": error.status, **error.data},
            }
            return json_response(error.status, body)

    def _route_request(self, request: Request, at: RequestFaults) -> Response:
        path = request.path.removeprefix(API).rstrip("/")
        if not request.path.startswith("/wp-json"):
            return self._render_public_page(request)
        account = self._authenticate(request)
        if found := re.fullmatch(r"/(posts|pages|media)/(\d+)(/post-process)?", path):
            return self._route_single_object_request(found[1], int(found[2]), bool(found[3]), request, account, at)
        posts = self._pages if path == "/pages" else self._posts
        match request.method:
            case "GET" if path in ("/posts", "/pages"):
                return posts.list(request, account, at)
            case "POST" if path in ("/posts", "/pages"):
                return posts.create(request, account, at)
            case "GET" if path == "/media":
                return self._media.list(request, account, at)
            case "POST" if path == "/media":
                return self._media.upload(request, account, at)
            case "GET" if path in ("/users", "/users/me"):
                return self._list_authors(request) if path == "/users" else _current_user_response(request, account)
            case "GET" if path in ("/categories", "/tags"):
                return list_terms(self._state, path[1:], request)
            case "POST" if path in ("/categories", "/tags"):
                return create_term(self._state, path[1:], request, account)
            case "GET" if self._plugin and request.path == "/wp-json/remit/v1/plugin":
                require_permission(account, "edit_posts", "rest_forbidden", "not allowed to do that")
                return json_response(200, {"version": 1, "revision": 2})
            case _:
                raise no_route_error()

    def _route_single_object_request(
        self, kind: str, object_id: int, processing: bool, request: Request, account: Account | None, at: RequestFaults
    ) -> Response:
        served = self._media if kind == "media" else self._pages if kind == "pages" else self._posts
        match request.query.get("_method") or request.headers.get("x-http-method-override") or request.method:
            case "POST" if processing and kind == "media":
                return self._media.process(object_id, request, account)
            case "GET" if not processing:
                return served.get_by_id(object_id, request, account, at)
            case "POST" | "PUT" | "PATCH" if not processing:
                return served.update(object_id, request, account, at)
            case "DELETE" if not processing:
                return served.delete(object_id, request, account)
            case _:
                raise no_route_error()

    def _list_authors(self, request: Request) -> Response:
        """List the accounts that can write posts, as `who=authors` does."""
        query = request.query
        rows: list[JsonValue] = [
            {"id": each.user_id, "name": each.login, "slug": each.login}
            for each in self._accounts
            if each.has_capability("edit_posts")
            and query.get("search", "").casefold() in each.login
            and ("include" not in query or str(each.user_id) in query["include"].split(","))
        ]
        return json_response(200, list(page_of(rows, request)))

    def _authenticate(self, request: Request) -> Account | None:
        """A wrong password makes a request anonymous, it does not refuse it."""
        scheme, _, encoded = request.headers.get("authorization", "").partition(" ")
        try:
            login, _, password = base64.b64decode(encoded, validate=True).decode().partition(":")
        except binascii.Error, UnicodeDecodeError:
            return None
        wanted = (login, password.replace(" ", ""))
        known = (a for a in self._accounts if (a.login, a.app_password.replace(" ", "")) == wanted)
        return next(known, None) if scheme.lower() == "basic" else None

    def _render_public_page(self, request: Request) -> Response:
        content = self._state.file(request.path.removeprefix(UPLOADS)) if request.path.startswith(UPLOADS) else None
        if content is not None:
            return Response(status=200, body=content, headers={"Content-Type": "application/octet-stream"})
        slug = request.path.strip("/")
        if not slug and request.method == "GET":
            listed = "".join(
                f"<li>{escape(unescape(p.title))}</li>" for p in self._state.posts() if p.status == "publish"
            )
            index = f"<html><head><title>Blog</title></head><body><ul>{listed}</ul></body></html>"
            return Response(status=200, body=index.encode(), headers={"Content-Type": "text/html; charset=UTF-8"})
        post = next((p for p in self._state.posts() if p.status == "publish" and self._state.path(p) == slug), None)
        headers = {"Content-Type": "text/html; charset=UTF-8"}
        if post is None or request.method != "GET":
            return Response(status=404, body=b"<html><title>Page not found</title></html>", headers=headers)
        described = post.meta.get(DESCRIPTION, "") if self._plugin else ""
        meta = f'<meta name="description" content="{escape(described)}">' if described else ""
        head = f"<title>{escape(unescape(post.title))}</title>{meta}"
        body = re.sub(r'\[embed\](https?://[^\s"<>\[]+)\[/embed\]', r'<a href="\1">\1</a>', post.content)
        page = f"<html><head>{head}</head><body><h1>{post.title}</h1>{body}</body></html>"
        return Response(status=200, body=page.encode(), headers=headers)


def _current_user_response(request: Request, account: Account | None) -> Response:
    if account is None:
        raise RestError(401, "rest_not_logged_in", "You are not currently logged in.")
    body: dict[str, JsonValue] = {"id": account.user_id, "name": account.login, "slug": account.login}
    if request.query.get("context") == "edit":
        body["roles"] = [account.role]
        body["capabilities"] = {name: True for name in CAPABILITIES if account.has_capability(name)}
    return json_response(200, body)
