"""Sends a browser to the provider, and logs in, links or adds the person who comes back.

The provider can start a session. Every action in that session is still signed by a passkey.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from _remit.error_codes import ErrorCode
from adapters.openid import GOOGLE, OpenIdProvider, ProviderError, printable
from capabilities.errors import KeyFileError
from capabilities.passkeys import registered_passkey
from execution.core.principals import PERSON
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config, ConfigError
from server.configuration.settings import OperatorSection, PasskeySection
from server.configuration.sso_sections import LinkSection
from server.console.rendering import OperatorRequest, render_page
from server.console.sso.steps import Steps, browser_of, remember_browser
from server.endpoints.http_guard import json_response
from server.exits import CommandFailed
from server.machine import SystemClock, new_secret
from server.permissions.operators import known_operators
from server.runtime.installation import Installation
from server.sso import accounts
from server.sso.accounts import SignIn
from server.sso.approvers import awaits_confirmation
from server.sso.provider import CALLBACK_PATH, connect, load_refresh_token, sso_of

LogIn = Callable[[Request, Response, str, OperatorSection], None]

_PROVIDER_SESSION_S_MAX: Final = 86_400
_OPTIONAL_SCOPES: Final = ((), ("groups",), ("offline_access",), ("groups", "offline_access"))
"""What each try leaves out. Keycloak lists the scopes of its whole realm, and refuses those of other clients."""

log = logging.getLogger("remit.sso")


def _new_verifier() -> str:
    return new_secret() + new_secret()  # PKCE requires at least 43 characters


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """A visit to the provider. `to` is the page to open afterwards, and `links` the person who is linking."""

    to: str
    links: str | None = None
    adds_passkey: bool = False
    asks_consent: bool = False
    scope_refusals: int = 0
    nonce: str = field(default_factory=new_secret, repr=False)
    verifier: str = field(default_factory=_new_verifier, repr=False)

    def renewed(self) -> Attempt:
        """Return the same attempt with new secrets, for another visit."""
        return replace(self, nonce=new_secret(), verifier=_new_verifier())


@dataclass(frozen=True, slots=True, kw_only=True)
class Enrollment:
    """Someone who has signed in and may now create one passkey."""

    sign_in: SignIn
    name: str
    to: str


class SsoPages:
    """The handlers. `current` reloads the installation, and `log_in` adds a person's new session to a response."""

    def __init__(self, current: Callable[[], Installation], log_in: LogIn) -> None:
        self._current = current
        self._log_in = log_in
        self._attempts = Steps[Attempt](current().clock)
        self._enrollments = Steps[Enrollment](current().clock)
        self._discovered: tuple[object, OpenIdProvider] | None = None

    async def show(self, request: Request, to: str) -> Response:
        """Handle a GET request. `to` is the local path that it asks to open after the login."""
        try:
            if request.url.path == "/sso/passkey":
                return self._passkey_page(request)
            if request.url.path != CALLBACK_PATH:
                return await self._redirect(request, Attempt(to=to, adds_passkey="passkey" in request.query_params))
            attempt = self._attempts.take(request, request.query_params.get("state", ""))
            to = attempt.to
            return await self._finish(request, attempt)
        except (CommandFailed, ProviderError, ConfigError, KeyFileError) as error:
            refusal = _logged_refusal(error)
            return render_page("sso_refused.html", None, 403, refusal=refusal, to=to)

    async def begin_link(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Accept a person's signed request to link an account. A session alone is not enough."""
        signer = known_operators(visit.at.config.settings)[PERSON + visit.operator]
        if not signer.has_signed(visit.session.link_statement, form.get("signature", "")):
            raise CommandFailed(ErrorCode.BAD_SIGNATURE, "Nothing was linked: the request was not signed by you.")
        visit.session.may_link = True
        return "/passkeys/link"

    async def continue_link(self, visit: OperatorRequest) -> Response:
        """Send the browser to the provider, once for each signed request."""
        if not visit.session.may_link:
            return RedirectResponse("/passkeys", 303)
        visit.session.may_link = False
        try:
            return await self._redirect(visit.request, Attempt(to="/passkeys", links=visit.operator))
        except (ProviderError, ConfigError) as error:
            raise _logged_refusal(error) from None

    async def add_passkey(self, request: Request, form: Mapping[str, str]) -> Response:
        """Store the new passkey, and say whether an administrator must confirm it. Raises CommandFailed."""
        step_id = form.get("step", "")
        self._enrollments.find(request, step_id)
        used = await accounts.load_used_names(self._current())
        created = registered_passkey(form.get("registration", ""), step_id, request.headers["origin"])
        if created is None:
            raise CommandFailed("bad_passkey", "The passkey must be protected by a PIN, fingerprint or face.")
        step, config = self._enrollments.take(request, step_id), self._current().config
        added = format_timestamp(SystemClock().now_ms())
        passkey = PasskeySection(id=created.id, public_key=created.public_key, origin=created.origin, added=added)
        name = accounts.linked_people(config.settings).get(step.sign_in.link.account_id)
        if name is None:
            name = accounts.name_for_newcomer(config, step.sign_in, used)
            accounts.add_person(config.home, name, step.sign_in, passkey)
        else:
            accounts.add_device(config.home, step.sign_in.link, passkey)
        log.info("%s created passkey %s after single sign-on", name, created.code)
        config = self._current().config
        person = config.settings.operator[name]
        is_ready = passkey in person.passkeys and bool(person.roles)
        result = {"go": step.to, "name": name, "ready": is_ready}
        if awaits_confirmation(config, name):
            result["code"] = created.code
        response = json_response(200, result)
        if is_ready:
            self._log_in(request, response, name, person)
        return response

    async def _redirect(self, request: Request, attempt: Attempt) -> Response:
        config, browser = self._current().config, browser_of(request)
        settings = (config.settings.sso, config.settings.console)
        if self._discovered is None or self._discovered[0] != settings:  # anyone can open this page
            self._discovered = settings, await connect(config)
        url = await self._discovered[1].authorization_url(
            _scope_choices(config)[: attempt.scope_refusals + 1][-1],
            state=self._attempts.add(browser, attempt),
            nonce=attempt.nonce,
            verifier=attempt.verifier,
            asks_consent=attempt.asks_consent,
            max_age_s=_session_age_max_s(config),
        )
        response = RedirectResponse(url, 303)
        remember_browser(response, browser)
        return response

    async def _finish(self, request: Request, attempt: Attempt) -> Response:
        is_scope_refused = request.query_params.get("error") == "invalid_scope"
        if is_scope_refused and attempt.scope_refusals + 1 < len(_scope_choices(self._current().config)):
            log.warning("the provider refused a scope; trying with fewer. `remit sso setup --scopes` sets them")
            return await self._redirect(request, replace(attempt.renewed(), scope_refusals=attempt.scope_refusals + 1))
        sign_in = await _verified_sign_in(self._current().config, request.query_params, attempt)
        config = self._current().config
        if not attempt.asks_consent and _lacks_refresh_token(config, sign_in):
            return await self._redirect(request, replace(attempt.renewed(), asks_consent=True))
        if attempt.links is not None:
            accounts.link_account(config.home, attempt.links, sign_in)
            log.info("%s linked a single sign-on account", attempt.links)
            return render_page("again.html", None, there=attempt.to)
        name = accounts.linked_people(config.settings).get(sign_in.link.account_id)
        if name is None:
            name = accounts.name_for_newcomer(config, sign_in, await accounts.load_used_names(self._current()))
            return self._enroll(request, Enrollment(sign_in=sign_in, name=name, to=attempt.to))
        accounts.record_sign_in(config.home, name, sign_in)
        person = self._current().config.settings.operator[name]
        if not person.roles:
            accounts.check_groups(config.settings, sign_in.account)
        passkeys = [each for each in person.passkeys if each.origin == config.settings.console.origin()]
        if attempt.adds_passkey or not passkeys:
            return self._enroll(request, Enrollment(sign_in=sign_in, name=name, to=attempt.to))
        if not person.roles:
            codes = ", ".join(f"{each.passkey().code} (created {each.added})" for each in passkeys)
            fix = f"Send them your name, {name}, and the code of the passkey that you created: {codes}."
            raise CommandFailed("sso_unconfirmed", "An administrator has not confirmed you as an approver yet.", fix)
        response = render_page("again.html", None, there=attempt.to)  # a redirect would not carry the Strict cookie
        self._log_in(request, response, name, person)
        return response

    def _enroll(self, request: Request, step: Enrollment) -> Response:
        return RedirectResponse(f"/sso/passkey?step={self._enrollments.add(browser_of(request), step)}", 303)

    def _passkey_page(self, request: Request) -> Response:
        step_id = request.query_params.get("step", "")
        step = self._enrollments.find(request, step_id)
        person = self._current().config.settings.operator.get(step.name)
        existing = person.passkeys if person else ()
        return render_page("sso_passkey.html", None, step=step_id, name=step.name, existing=existing, to=step.to)


async def _verified_sign_in(config: Config, query: Mapping[str, str], attempt: Attempt) -> SignIn:
    sso = sso_of(config.settings)
    if query.get("iss", sso.issuer) != sso.issuer:
        raise ProviderError("wrong_issuer", "the response came from another issuer")
    if "error" in query or not query.get("code"):
        raise ProviderError(
            "refused", printable(f"{query.get('error', 'no code')}: {query.get('error_description', '')}")
        )
    provider = await connect(config)
    tokens = await provider.exchange_code(query["code"], attempt.verifier)
    account = await provider.account(tokens, sso.groups_claim, nonce=attempt.nonce)
    return SignIn(
        link=LinkSection(issuer=sso.issuer, subject=account.subject),
        account=account,
        at_ms=SystemClock().now_ms(),
        refresh_token=tokens.get("refresh_token"),
    )


def _session_age_max_s(config: Config) -> int | None:
    """A sign-in renews the limit, so it must not come from a session that the provider has kept for as long."""
    limit_s = sso_of(config.settings).sign_in_every_s
    return None if limit_s is None else min(limit_s, _PROVIDER_SESSION_S_MAX)


def _scope_choices(config: Config) -> list[tuple[str, ...]]:
    """Return the configured scopes, then the smaller sets to ask for if the provider refuses them."""
    scopes = sso_of(config.settings).scopes
    return list(dict.fromkeys(tuple(each for each in scopes if each not in omitted) for omitted in _OPTIONAL_SCOPES))


def _lacks_refresh_token(config: Config, sign_in: SignIn) -> bool:
    """Whether to ask again with `prompt=consent`. Some providers need it for a refresh token, and others forbid it."""
    sso = sso_of(config.settings)
    is_offered = "offline_access" in sso.scopes or sso.issuer == GOOGLE
    return is_offered and not sign_in.refresh_token and not load_refresh_token(config.home, sign_in.link.account_id)


def _logged_refusal(error: Exception) -> CommandFailed:
    if isinstance(error, CommandFailed):
        log.warning("a single sign-on was refused: %s", error.code)
        return error
    log.warning("a single sign-on failed: %s", error)
    if isinstance(error, ProviderError):
        fix = "Try again, or log in with your passkey."
        return CommandFailed("sso_provider_failed", f"The provider did not confirm your sign-in: {error}.", fix)
    return CommandFailed(
        ErrorCode.UNAVAILABLE, "Single sign-on is unavailable.", "Ask an administrator to run `remit doctor`."
    )
