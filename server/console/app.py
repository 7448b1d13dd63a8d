"""The console's ASGI application: routes, access checks and security headers.

Reading requires a session. A change also requires a same-origin request, the session's CSRF token and the operator's
signature on the action. Without a session every page gives the same response, so nobody can probe for IDs.
"""

import hmac
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlsplit

from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route, Router
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from _remit.error_codes import ErrorCode
from _remit.urls import LOOPBACK
from capabilities.passkeys import BATCH_MAX, PREFIX, SIGNATURE_CHARS_MAX
from execution.store.errors import StoreError
from execution.text.phrases import join_phrases
from server.configuration.listeners import CONSOLE_NAME
from server.configuration.loader import ConfigError, load_config
from server.configuration.settings import OperatorSection
from server.console import exports, files, pages, pictures, rejections, signing
from server.console.access import AccessPages
from server.console.agents import actions as agent_actions
from server.console.agents import pages as agent_pages
from server.console.agents import report
from server.console.approvals import emergency, export, selected
from server.console.approvals.all_changes import all_changes_csv, all_changes_page, deleted_download
from server.console.approvals.new_preview import request_new_preview
from server.console.approvals.own_proposals import confirm_agent, withdraw_proposal
from server.console.approvals.pending import load_attention
from server.console.approvals.preview import preview_page, serve_picture
from server.console.audit_export import history_csv
from server.console.consent import ConsentPages
from server.console.failures import with_error_page
from server.console.history import browser_zone
from server.console.inbox import inbox_page
from server.console.layout.times import in_zone
from server.console.links import PageRoute, without_dead_links
from server.console.people import pages as people_pages
from server.console.people.drafts import PeopleDrafts
from server.console.rendering import OperatorRequest, render_page, serve_static
from server.console.rules import RuleForms
from server.console.run_later import later_approval_page, prepare_later_approval
from server.console.sessions import SessionStore
from server.console.sign_in import enrollment
from server.console.sign_in.login import (
    ATTEMPTS_MAX,
    LoginChallenges,
    lacks_user_verification,
    login_message,
    passkey_signer,
    signer_of,
)
from server.console.sign_in.login_link import LoginLinkPads, link_id
from server.console.systems import decide_held
from server.console.undo import request_undo
from server.console.visibility import Audience, check_route
from server.endpoints.forms import BadForm, read_form
from server.endpoints.http_guard import (
    HttpRefused,
    RequestGuard,
    allowed_hosts_and_origins,
    handle_with_timeout,
    json_response,
)
from server.exits import CommandFailed
from server.gateway.errors import Refusal
from server.jobs.removal_watch import follow_removals
from server.machine import SystemClock, new_secret
from server.permissions.terminal import everyone_uses_terminal
from server.rate_limit import RateLimiter
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from server.console.sso.pages import SsoPages

COOKIE: Final = "__Host-remit"
LOCAL_COOKIE: Final = "remit-local"
FORM_BYTES_MAX: Final = 16_384
FIELDS_MAX: Final = 128
_SIGNED_FORM_BYTES_MAX: Final = FORM_BYTES_MAX + BATCH_MAX * SIGNATURE_CHARS_MAX
_SIGNED_FIELDS_MAX: Final = 1_024
_WITHOUT_COUNT: Final = ("/previews/", "/pictures/", "/uploads/", "/approvals.")
"""Responses that have no navigation. The inbox counts its own items."""
PASSIVE: Final = "again"
"""Query parameter that marks an automatic refresh, which does not extend the session."""
HEADERS: Final[Mapping[str, str]] = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "frame-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-store, no-transform",  # Cloudflare would otherwise hide the email addresses in a diff
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=()",
}
"""Added to every response that does not set its own value."""

Endpoint = Callable[[Request], Awaitable[Response]]
Deed = Callable[[OperatorRequest, Mapping[str, str]], Awaitable[str]]
"""Handles a form and returns the path to go to next."""
_Step = Callable[[OperatorRequest, Mapping[str, str]], Awaitable[dict[str, Any]]]
"""Continues what a form has begun, and returns the whole response."""

log = logging.getLogger("remit.console")


def console_app(at: Installation) -> ASGIApp:
    """Build the console application."""
    door, consent = SessionGuard(at), ConsentPages()
    access = AccessPages()
    routes = [
        Route("/static/{name}", serve_static, methods=["GET"]),
        Route("/login", door.login, methods=["GET", "POST"]),
        Route("/login/links", door.add_link, methods=["POST"]),
        Route("/login/pad", door.use_link, methods=["POST"]),
        Route("/join", door.join, methods=["GET", "POST"]),
        *_sso_routes(door),
        door.page("/passkeys", enrollment.passkeys_page, Audience.EVERYONE),
        door.form("/passkeys", enrollment.enroll, Audience.EVERYONE),
        door.form("/passkeys/only", enrollment.retire_key, Audience.EVERYONE),
        Route("/logout", door.logout, methods=["POST"]),
        Route("/session", door.session, methods=["GET"]),
        *(door.page(path, show, pages.audience_of(path)) for path, show in pages.PAGES.items()),
        door.page("/connect", consent.show_permission_choices, Audience.EVERYONE),
        door.form("/connect", consent.prepare, Audience.EVERYONE),
        door.page("/connect/{decision_id}", consent.confirm, Audience.EVERYONE),
        door.form("/connect/{decision_id}", consent.sign, Audience.EVERYONE),
        door.page("/queue", inbox_page, Audience.EVERYONE),
        door.form("/queue", selected.approve_selection, Audience.EVERYONE),
        door.form(selected.NEXT_PATH, selected.approve_next, Audience.EVERYONE),
        door.form("/undo/{command_id}", request_undo, Audience.APPROVERS),
        *_own_change_routes(door),
        door.form("/rejections", rejections.prepare_rejections, Audience.APPROVERS),
        door.page("/rejections/{act_id}", rejections.rejections_page, Audience.APPROVERS),
        door.form("/rejections/{act_id}", rejections.reject_selection, Audience.APPROVERS),
        door.page("/commands/{command_id}/changes", all_changes_page, Audience.EVERYONE),
        door.page("/commands/{command_id}/changes.csv", all_changes_csv, Audience.EVERYONE),
        door.page("/commands/{command_id}/deleted", deleted_download, Audience.EVERYONE),
        door.page("/exports/{read_id}", exports.export_page, Audience.EVERYONE),
        door.page("/exports/{read_id}/file", exports.export_download, Audience.EVERYONE),
        door.page("/history.csv", history_csv, Audience.EVERYONE),
        door.page("/approvals.csv", export.approvals_csv, Audience.EVERYONE),
        door.page("/approvals.json", export.approvals_json, Audience.EVERYONE),
        door.form("/systems/held", decide_held),
        door.page("/access", access.show),
        door.form("/access", access.prepare),
        door.page("/access/{decision_id}", access.confirm),
        door.form("/access/{decision_id}", access.sign),
        *_agent_routes(door),
        *_rule_routes(door),
        *_run_later_routes(door),
        *_people_routes(door),
        door.page("/previews/{command_id}", preview_page, Audience.EVERYONE),
        door.page("/files", files.files_page, Audience.EVERYONE),
        Route("/files", door.guard_upload(files.prepare_file, Audience.EVERYONE), methods=["POST"]),
        Route("/files/content", door.guard_upload(files.store_file, Audience.EVERYONE), methods=["POST"]),
        door.page("/pictures", pictures.uploads_page),
        Route("/pictures", door.guard_upload(pictures.prepare_upload), methods=["POST"]),
        Route("/uploads", door.guard_upload(pictures.store_upload), methods=["POST"]),
        door.page("/uploads/pictures/{name}", pictures.serve_upload),
        door.page("/pictures/{command_id}", serve_picture, Audience.EVERYONE),
        *(door.form(path, deed, pages.audience_of(path)) for path, deed in signing.DEEDS.items()),
    ]
    router = Router(
        routes, redirect_slashes=False, default=_endpoint_as_asgi_app(door.guard_page(pages.not_found_page))
    )
    routed = with_error_page(router, at.ids)
    guard = RequestGuard(allowed_hosts_and_origins(at.config.settings.console), "console")

    async def asgi_app(scope: Scope, receive: Receive, send: Send) -> None:
        async def handle_request() -> None:
            request = Request(scope, receive)
            await guard(request)
            elsewhere = _redirect_to_own_host(at, request)
            try:
                await (elsewhere or routed)(scope, receive, _with_security_headers(send))
            except StoreError as error:
                if not at.store.outage.explains(error):
                    log.error("cannot use the journal: %s", error.code)
                fix = "Remit cannot use its database. Try again shortly. An administrator can run `remit doctor`."
                raise HttpRefused(503, Refusal(code=ErrorCode.UNAVAILABLE, fix=fix)) from None

        await handle_with_timeout(handle_request(), scope, receive, _with_security_headers(send), _refusal_json)

    return asgi_app


def _sso_routes(door: SessionGuard) -> list[Route]:
    """Return the routes of single sign-on, which can be set up while the console runs."""
    return [
        Route("/sso/start", door.sign_on, methods=["GET"]),
        Route("/sso/callback", door.sign_on, methods=["GET"]),
        Route("/sso/passkey", door.sign_on, methods=["GET", "POST"]),
        door.page("/passkeys/link", lambda visit: door.sso.continue_link(visit), Audience.EVERYONE),
        door.form("/passkeys/link", lambda *sent: door.sso.begin_link(*sent), Audience.EVERYONE),
    ]


def _own_change_routes(door: SessionGuard) -> list[Route]:
    return [
        door.form("/withdrawals/{command_id}", withdraw_proposal, Audience.EVERYONE),
        door.form("/approvals/{command_id}/agent", confirm_agent, Audience.EVERYONE),
        door.form("/approvals/{command_id}/emergency", emergency.prepare_emergency, Audience.APPROVERS),
        door.page("/approvals/{command_id}/emergency", emergency.emergency_page, Audience.APPROVERS),
        door.form("/emergencies/{emergency_id}", emergency.review_emergency, Audience.APPROVERS),
    ]


def _agent_routes(door: SessionGuard) -> list[Route]:
    return [
        door.page("/agents", agent_pages.agents_page, Audience.EVERYONE),
        door.page("/agents/{agent:path}", agent_pages.agent_page, Audience.EVERYONE),
        door.form("/agents/{agent:path}/stop", agent_actions.request_stop),
        door.form("/agents/{agent:path}/undo", agent_actions.request_work_undo, Audience.APPROVERS),
        door.page("/commands/{command_id}/left.csv", report.report_csv, Audience.EVERYONE),
    ]


def _run_later_routes(door: SessionGuard) -> list[Route]:
    return [
        door.form("/approvals/{command_id}/preview", request_new_preview, Audience.APPROVERS),
        door.form("/approvals/{command_id}/later", prepare_later_approval, Audience.APPROVERS),
        door.page("/approvals/{command_id}/later", later_approval_page, Audience.APPROVERS),
    ]


def _people_routes(door: SessionGuard) -> list[Route]:
    drafts = PeopleDrafts()
    return [
        *(door.page(path, show) for path, show in people_pages.FORM_PAGES.items()),
        door.form("/people", drafts.prepare, Audience.EVERYONE),
        door.page("/people/sign/{act_id}", drafts.confirm),
        door.form("/people/sign/{act_id}", drafts.sign),
        door.page("/people/done/{act_id}", drafts.show_secret),
    ]


def _rule_routes(door: SessionGuard) -> list[Route]:
    rules = RuleForms()
    return [
        door.form("/approvals/{command_id}/similar", rules.prepare_similar, Audience.APPROVERS),
        door.form("/approvals/{command_id}/hour", rules.prepare_hour, Audience.APPROVERS),
        door.page("/approvals/{command_id}/similar/{act_id}", rules.confirm, Audience.APPROVERS),
        door.form("/approvals/{command_id}/similar/{act_id}", rules.sign, Audience.APPROVERS),
        door.form("/rules", rules.prepare_revocation, Audience.APPROVERS),
        door.page("/rules/{act_id}", rules.confirm, Audience.APPROVERS),
        door.form("/rules/{act_id}", rules.sign, Audience.APPROVERS),
    ]


class SessionGuard:
    """Handles login and guards the other endpoints with a session check."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._sessions = SessionStore(at.clock, new_secret)
        self._challenges = LoginChallenges(at.clock, new_secret)
        self._pads = LoginLinkPads(at.clock)
        self._rates = RateLimiter(at.clock)
        self._pages: list[PageRoute] = []

    def page(self, path: str, show: pages.Page, audience: Audience = Audience.SEES_ALL) -> Route:
        """Return the route of a guarded page."""
        route = Route(path, self.guard_page(show, audience), methods=["GET"])
        self._pages.append(PageRoute(route.path_regex, audience))
        return route

    def form(self, path: str, deed: Deed | _Step, audience: Audience = Audience.SEES_ALL) -> Route:
        """Return the route of a guarded form."""
        return Route(path, self.guard_form(deed, audience), methods=["POST"])

    def guard_page(self, show: pages.Page, audience: Audience = Audience.SEES_ALL) -> Endpoint:
        """Wrap a page so that it requires a session."""

        async def guarded_endpoint(request: Request) -> Response:
            visit = await self._authenticated_request(request, active=PASSIVE not in request.query_params)
            if visit is None:
                return _redirect_to_login(request)
            if not request.url.path.startswith(_WITHOUT_COUNT) and show not in (inbox_page, pages.overview_page):
                visit = replace(visit, waiting=(await load_attention(visit)).count)
            try:
                await check_route(visit, audience)
                return await without_dead_links(visit, await show(visit), self._pages)
            except CommandFailed as error:
                return render_page("missing.html", visit, 404, said=error.message)

        return guarded_endpoint

    def guard_form(self, deed: Deed | _Step, audience: Audience = Audience.SEES_ALL) -> Endpoint:
        """Wrap a form handler with origin, session and CSRF checks."""

        async def guarded_endpoint(request: Request) -> Response:
            _require_same_origin(self._at, request)
            visit = await self._authenticated_request(request, active=True)
            if visit is None:
                return json_response(401, {"go": "/login"})
            form = await _read_form(request, signed=deed is not signing.prepare_action)
            if not hmac.compare_digest(form.get("csrf", "").encode(), visit.session.csrf.encode()):
                raise _forbidden_error("foreign_form")
            if any(lacks_user_verification(value) for name, value in form.items() if name.startswith("signature")):
                return _error_response(409, ErrorCode.BAD_SIGNATURE, _NOT_VERIFIED)
            try:
                await check_route(visit, audience)
                go = await deed(visit, form)
            except CommandFailed as error:
                log.info("%s was refused: %s", visit.session.operator, error.code)
                return _refusal_response(visit, error)
            if isinstance(go, dict):  # a step keeps the cookie, so that it can be repeated after a lost response
                return json_response(200, go)
            answered = json_response(200, {"go": go})
            if name := self._sessions.renew(request.cookies[_cookie_name(request)]):
                _set_session_cookie(request, answered, name)
            return answered

        return guarded_endpoint

    def guard_upload(
        self, handler: Callable[[OperatorRequest], Awaitable[dict[str, str]]], audience: Audience = Audience.SEES_ALL
    ) -> Endpoint:
        """Like `guard_form`, for a request whose body is a file. The CSRF token is in a header."""

        async def guarded_endpoint(request: Request) -> Response:
            _require_same_origin(self._at, request)
            visit = await self._authenticated_request(request, active=True)
            if visit is None:
                return json_response(401, {"go": "/login"})
            if not hmac.compare_digest(request.headers.get("x-csrf", "").encode(), visit.session.csrf.encode()):
                raise _forbidden_error("foreign_form")
            try:
                await check_route(visit, audience)
                return json_response(200, await handler(visit))
            except CommandFailed as error:
                return _refusal_response(visit, error)

        return guarded_endpoint

    async def login(self, request: Request) -> Response:
        """Show the login form, or log in the operator whose key or passkey signed the challenge."""
        await self._follow_removals(request)
        settings = self._reloaded_installation().config.settings
        if request.method != "POST":
            to = _safe_local_path(request.query_params.get("to", "/"))
            challenge = self._challenges.new()
            return render_page(
                "login.html",
                None,
                challenge=challenge,
                message=login_message(challenge),
                to=to,
                sso=settings.sso is not None,
                is_shared=settings.team.is_shared,
                everyone_uses_terminal=everyone_uses_terminal(settings),
                passkeys=any(section.passkeys for section in settings.operator.values()),
            )
        _require_same_origin(self._at, request)
        form = await _read_form(request)
        challenge, signature, origin = form.get("challenge", ""), form.get("signature", ""), request.headers["origin"]
        by_passkey = passkey_signer(settings, challenge, signature, origin)
        operator, passkey = by_passkey or (signer_of(settings, challenge, signature), None)
        if operator is None and self._rates.take(request.client.host if request.client else "", ATTEMPTS_MAX) > 0:
            return _error_response(
                429, ErrorCode.RATE_LIMITED, "Too many failed login attempts. Try again in 15 minutes."
            )
        fresh = self._challenges.take(challenge)
        if operator is None or not fresh:
            log.warning("a login failed")
            unknown = _NO_PASSKEY if signature.startswith(PREFIX) else _NO_OPERATOR
            code, said = unknown if fresh else _OVER
            said = _NOT_VERIFIED if fresh and lacks_user_verification(signature) else said
            anew = self._challenges.new()
            return json_response(403, {"error": code, "say": said, "challenge": anew, "sign": login_message(anew)})
        if (person := settings.operator[operator]).is_locked_out:
            has_ended = person.limits.has_ended(SystemClock().now_ms() // 1000)
            return _error_response(403, *(_ENDED if has_ended else _LOCKED_OUT))
        self._sessions.end(request.cookies.get(_cookie_name(request), ""))
        section, go = settings.operator[operator], _safe_local_path(form.get("to", "/"))
        has_passkey = any(each.origin == origin for each in section.passkeys)
        answered = json_response(
            200, {"go": "/passkeys" if "by_link" in form and go == "/" and not has_passkey else go}
        )
        _set_session_cookie(request, answered, self._sessions.begin(operator, section.key, passkey))
        log.info("%s logged in", operator)
        return answered

    async def join(self, request: Request) -> Response:
        """Show the invitation page, or handle its requests. Neither needs nor starts a session."""
        if request.method != "POST":
            return render_page("join.html", None)
        _require_same_origin(self._at, request)
        try:
            return json_response(
                200,
                await enrollment.join_by_invitation(self._reloaded_installation(), request, await _read_form(request)),
            )
        except CommandFailed as error:
            return _error_response(403, error.code, error.message)

    @cached_property
    def sso(self) -> SsoPages:
        """The pages of single sign-on, which load its library."""
        from server.console.sso.pages import SsoPages

        return SsoPages(self._reloaded_installation, self._begin_sso_session)

    async def sign_on(self, request: Request) -> Response:
        """Handle a step of single sign-on. None needs a session."""
        await self._follow_removals(request)
        if self._reloaded_installation().config.settings.sso is None:
            return RedirectResponse("/login", 303)
        if request.method != "POST":
            return await self.sso.show(request, _safe_local_path(request.query_params.get("to", "/")))
        _require_same_origin(self._at, request)
        try:
            return await self.sso.add_passkey(request, await _read_form(request))
        except CommandFailed as error:
            return _error_response(403, error.code, f"{error.message} {error.fix}".strip())

    def _begin_sso_session(self, request: Request, response: Response, name: str, person: OperatorSection) -> None:
        assert person.sso is not None
        self._sessions.end(request.cookies.get(_cookie_name(request), ""))
        session = self._sessions.begin(name, "", person.passkeys[-1].passkey(), account_id=person.sso.account_id)
        _set_session_cookie(request, response, session)
        log.info("%s logged in with single sign-on", name)

    async def add_link(self, request: Request) -> Response:
        """Keep the pad of a login link that an operator has signed."""
        form = await _read_form(request)
        pad = form.get("pad", "")
        await self._follow_removals(request)
        if signer_of(self._reloaded_installation().config.settings, link_id(pad), form.get("signature", "")) is None:
            return _error_response(403, *_NO_OPERATOR)
        self._pads.add(pad)
        return json_response(200, {})

    async def use_link(self, request: Request) -> Response:
        """Hand out a login link's pad, once."""
        _require_same_origin(self._at, request)
        pad = self._pads.take((await _read_form(request)).get("link", ""))
        if pad is None:
            return _error_response(
                403, "link_expired", "This link was used or has expired. Run `remit login` for a new one."
            )
        return json_response(200, {"pad": pad})

    async def logout(self, request: Request) -> Response:
        """End the session. The page's script then deletes the key."""
        _require_same_origin(self._at, request)
        self._sessions.end(request.cookies.get(_cookie_name(request), ""))
        answered = json_response(200, {"go": "/login"})
        answered.delete_cookie(
            _cookie_name(request), secure=_cookie_name(request) == COOKIE, httponly=True, samesite="strict"
        )
        return answered

    async def session(self, request: Request) -> Response:
        """Report the session's remaining time without extending it."""
        visit = await self._authenticated_request(request, active=False)
        return json_response(200, {"left_s": 0 if visit is None else visit.left_s})

    async def _follow_removals(self, request: Request) -> None:
        """Learn of removals that this host's remit.toml lacks. On PostgreSQL, a page relies on `RestoreCheck`."""
        if request.method == "POST" or not self._at.config.uses_postgresql:
            await follow_removals(self._at.config, self._at.store)

    async def _authenticated_request(self, request: Request, *, active: bool) -> OperatorRequest | None:
        if _cookie_name(request) in request.cookies:
            await self._follow_removals(request)
        at = self._reloaded_installation()
        session = self._sessions.find(request.cookies.get(_cookie_name(request), ""), at.config.settings, active=active)
        if session is None:
            return None
        return OperatorRequest(
            at=at, session=session, request=request, left_s=self._sessions.left_s(session), active=active
        )

    def _reloaded_installation(self) -> Installation:
        """Return the installation with its configuration reloaded, so that operator changes apply immediately."""
        try:
            return replace(self._at, config=load_config(self._at.config.home))
        except ConfigError as error:
            log.error("cannot load the configuration: %s", error)
            raise HttpRefused(
                503,
                Refusal(
                    code=ErrorCode.UNAVAILABLE, fix="Remit is unavailable. An administrator can run `remit doctor`."
                ),
            ) from None


def _redirect_to_login(request: Request) -> Response:
    """Redirect to the login page.

    Browsers omit a SameSite=Strict cookie on links from other sites, so such a request is first repeated from here.
    """
    there = _requested_path(request)
    if request.headers.get("sec-fetch-site") in ("cross-site", "same-site"):
        return render_page("again.html", None, there=_safe_local_path(there))
    return RedirectResponse(f"/login?to={quote(there, safe='')}", 303)


def _requested_path(request: Request) -> str:
    """Return the requested path and query."""
    query = request.scope["query_string"].decode("latin-1")
    return quote(request.scope["path"]) + (f"?{query}" if query else "")


def _safe_local_path(address: str) -> str:
    """Return `address` if it is a local path, otherwise `/`. This prevents open redirects."""
    own = address.startswith("/") and not address.startswith(("//", "/\\"))
    return address if own and address.isprintable() else "/"


def _require_same_origin(at: Installation, request: Request) -> None:
    """Raise HttpRefused unless the request is same-origin, including the port. A proxy may have replaced `Host`."""
    origin = request.headers.get("origin", "")
    ours = urlsplit(origin).netloc == request.headers.get("host") or origin == at.config.settings.console.public_url
    if request.headers.get("sec-fetch-site") != "same-origin" or not ours:
        raise _forbidden_error("origin_not_allowed")


async def _read_form(request: Request, *, signed: bool = False) -> dict[str, str]:
    """Read a form. A `signed` one may hold a batch, with one signature per item."""
    try:
        if signed:
            return await read_form(request, bytes_max=_SIGNED_FORM_BYTES_MAX, fields_max=_SIGNED_FIELDS_MAX)
        return await read_form(request, bytes_max=FORM_BYTES_MAX, fields_max=FIELDS_MAX)
    except BadForm as error:
        raise HttpRefused(error.status, Refusal(code=error.code, fix="")) from None


def _cookie_name(request: Request) -> str:
    """Return the session cookie's name. Safari keeps no Secure cookie over HTTP, not even on this machine."""
    browser = request.headers.get("user-agent", "")
    is_safari = "Safari/" in browser and "Chrome/" not in browser
    return LOCAL_COOKIE if is_safari and request.url.hostname == CONSOLE_NAME else COOKIE


def _set_session_cookie(request: Request, answer: Response, name: str) -> None:
    answer.set_cookie(
        _cookie_name(request), name, path="/", secure=_cookie_name(request) == COOKIE, httponly=True, samesite="strict"
    )


def _forbidden_error(code: str) -> HttpRefused:
    return HttpRefused(403, Refusal(code=code, fix="The form could not be verified. Reload the page and try again."))


_NO_OPERATOR: Final = "not_an_operator", "This key does not match any operator in remit.toml."
_NO_PASSKEY: Final = (
    "not_an_operator",
    "This passkey was not accepted. It may have been removed, or the person who invited you has not confirmed it yet.",
)
_NOT_VERIFIED: Final = (
    "Your device did not verify you. A passkey needs a PIN, fingerprint or face recognition: set one up and try again."
)
_LOCKED_OUT: Final = (
    "sso_required",
    "Your access has lapsed or awaits confirmation. Log in with single sign-on, or ask an administrator.",
)
_ENDED: Final = "access_ended", "Your access has ended. Ask an administrator to extend it."
_OVER: Final = "challenge_over", "The login form expired. Try again."


def _error_response(status: int, code: str, said: str) -> Response:
    return json_response(status, {"error": code, "say": said})


def _refusal_response(visit: OperatorRequest, error: CommandFailed) -> Response:
    said = join_phrases((error.message, signing.console_advice(error)))
    return _error_response(409, error.code, in_zone(said, browser_zone(visit)))


def _refusal_json(found: Refusal) -> Mapping[str, Any]:
    return {"error": found.code, "say": found.fix or f"The request was refused: {found.code.replace('_', ' ')}."}


def _redirect_to_own_host(at: Installation, request: Request) -> Response | None:
    """Redirect loopback host names to the console's own name, unless `public_url` is set."""
    host, section = request.headers.get("host", ""), at.config.settings.console
    if section.public_url is not None or urlsplit(f"//{host}").hostname not in LOOPBACK or request.method != "GET":
        return None
    port = urlsplit(f"//{host}").port
    return RedirectResponse(f"http://{CONSOLE_NAME}{f':{port}' if port else ''}{_requested_path(request)}", 307)


def _with_security_headers(send: Send) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = MutableHeaders(scope=message)
            for name, value in HEADERS.items():
                headers.setdefault(name, value)
        await send(message)

    return send_with_headers


def _endpoint_as_asgi_app(endpoint: Endpoint) -> ASGIApp:
    async def asgi_app(scope: Scope, receive: Receive, send: Send) -> None:
        await (await endpoint(Request(scope, receive)))(scope, receive, send)

    return asgi_app
