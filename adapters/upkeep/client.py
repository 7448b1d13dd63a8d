"""Sends requests to the upkeep routes of Remit's plugin, and turns failures into the connector API's errors."""

import base64
import json
import secrets
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urljoin

from adapters.wordpress.host_responses import host_obstacle
from adapters.wordpress.noise import strip_php_output
from adapters.wordpress.transport import WordPressHttp
from remit import (
    Bounds,
    ErrorCode,
    LoginBackoff,
    NoReply,
    Rejected,
    Reply,
    SiteSettings,
    Unavailable,
    UnreadableResponse,
    parse_object,
)

RESPONSE_S: Final = 55.0
_API: Final = "/wp-json/remit/v1"
_PLUGIN_REVISION_MIN: Final = 6
_NO_PLUGIN: Final = "The site needs version 1.6 or later of the Remit plugin."
_INSTALL_PLUGIN: Final = "Run `remit init --wordpress URL`, and upload wordpress/remit.zip from the home in WordPress."
_JSON: Final = {"Content-Type": "application/json"}


class UnknownOutcome(ConnectionError):
    """The site may have run the request. Even a firewall can replace the response to one that has run."""

    def __init__(self, problem: str, obstacle: str = "") -> None:
        super().__init__(problem)
        self.obstacle = obstacle


class SiteClient:
    """One site, as its Editor."""

    def __init__(self, settings: SiteSettings) -> None:
        login = base64.b64encode(f"{settings.user}:{settings.password.get()}".encode()).decode()
        self._http = WordPressHttp(
            settings.url,
            bounds=Bounds(),
            headers={"Authorization": f"Basic {login}"},
            read_s=RESPONSE_S,
            reads_max=2,  # shared hosts allow only a few requests
            network=settings.network(),
        )
        origin = urljoin(settings.url, "/")
        self._visitor = WordPressHttp(origin, bounds=Bounds(), headers={}, network=settings.network())
        self._backoff = LoginBackoff()
        self._is_checked = False

    async def check(self) -> None:
        """Require a working login and a plugin with these routes. This also finds where the REST API responds."""
        self._backoff.raise_if_waiting()
        reply = await self._http.get(f"{_API}/plugin", {"remit_at": secrets.token_hex(8)})
        try:
            revision = self._document(reply).get("revision")
        except UnknownOutcome as error:
            raise _unreachable(error) from None
        if not isinstance(revision, int) or revision < _PLUGIN_REVISION_MIN:
            raise _no_plugin()
        self._is_checked = True

    async def read(self, name: str, args: Mapping[str, Any]) -> dict[str, Any]:
        """Run a read that the plugin has registered."""
        return await self.ask(f"{name}/read", {"args": args})

    async def ask(self, route: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Send a request that changes nothing. Raises Rejected or Unavailable."""
        try:
            return await self.send(route, body)
        except UnknownOutcome as error:
            if error.obstacle == ErrorCode.FIREWALL_BLOCKED and "args" in body:  # a retry would send the same text
                raise Rejected(error.obstacle, "The site's firewall refused these arguments.") from None
            raise _unreachable(error) from None

    async def send(self, route: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Like `ask`, but it also raises UnknownOutcome. A write's receipt makes it safe to repeat the request."""
        if not self._is_checked:
            await self.check()
        path = self._http.route(f"{_API}/upkeep/{route}")
        reply = await self._http.read("POST", path, json.dumps(body).encode(), _JSON)
        response = self._document(reply).get("remit")
        if not isinstance(response, dict):
            self._is_checked = False
            raise UnknownOutcome("Something other than the Remit plugin responded.")
        return response

    async def visit(self, path: str) -> Reply | NoReply:
        """Get the headers of a page as a visitor without a login, past any page cache."""
        page = path.partition("#")[0]
        uncached = f"{page}{'&' if '?' in page else '?'}remit_at={secrets.token_hex(8)}"
        return await self._visitor.read("HEAD", uncached, b"", {"Accept": "text/html,*/*"})

    async def aclose(self) -> None:
        await self._http.aclose()
        await self._visitor.aclose()

    def _document(self, reply: Reply | NoReply) -> dict[str, Any]:
        if isinstance(reply, NoReply):
            problem = f"The site did not respond ({reply.code})."
            raise UnknownOutcome(problem) if reply.sent else Unavailable(condition="unreachable", cause=problem)
        if reply.status == 429:
            raise Unavailable(retry_after_s=reply.retry_after_s, cause="The site limits the rate of requests.")
        reply = strip_php_output(reply) or reply
        try:
            document: dict[str, Any] = parse_object(reply.body)
        except UnreadableResponse:
            document = {}
        if reply.status == 200 and document:
            self._backoff.succeeded()
            return document
        if document.get("code") != "remit_refused":
            self._is_checked = False  # the permalinks may have changed, and the API's entry point with them
        raise self._error(reply, document)

    def _error(self, reply: Reply, document: Mapping[str, Any]) -> Exception:
        """Only the plugin and WordPress's checks before a route prove that nothing was written."""
        match reply.status, document:
            case 503, {"code": "remit_refused", "message": str(message)}:
                return Unavailable(message=message)
            case _, {"code": "remit_refused", "message": str(message), "data": {"reason": str(reason)}}:
                return Rejected(reason, message)
            case 401, {"code": str()}:
                cause = "WordPress refused the application password."
                fix = "Create a new one, and save it in the site's `password_file`."
                return self._backoff.failed(Unavailable(condition="login_refused", cause=cause, fix=fix))
            case 403, {"code": "rest_forbidden"}:
                return Rejected("not_permitted", "Remit's WordPress user needs the Editor role for this.")
            case 404, {"code": "rest_no_route"}:
                return _no_plugin()
            case _:
                obstacle = host_obstacle(reply)
                cause = f" ({obstacle})" if obstacle else ""
                return UnknownOutcome(f"The site responded with HTTP {reply.status}{cause}.", obstacle)


def _no_plugin() -> Unavailable:
    return Unavailable(condition="changed", cause=_NO_PLUGIN, fix=_INSTALL_PLUGIN)


def _unreachable(error: UnknownOutcome) -> Unavailable:
    return Unavailable(condition="unreachable", cause=str(error))
