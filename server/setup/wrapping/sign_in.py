"""Signs an operator in to a hosted MCP server with the MCP SDK's OAuth client."""

import asyncio
import logging
import re
import shlex
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urljoin, urlsplit

from mcp.client.auth import OAuthClientProvider, OAuthFlowError, OAuthRegistrationError, OAuthTokenError
from mcp.client.auth.oauth2 import OAuthContext
from mcp.shared.auth import OAuthClientInformationFull, OAuthClientMetadata, OAuthMetadata, OAuthToken

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from adapters.upstream.mcp_http import run_oauth_flow
from adapters.upstream.sign_ins import SignIn
from execution.text.invisible_chars import escape_invisible
from execution.text.timestamps import format_timestamp
from server.exits import CommandFailed
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.browser import BrowserSignIn
from server.setup.wrapping.source import required_variable

WAIT_S: Final = 600.0
REGISTERED_PORT: Final = 8976
"""A client that was registered by hand needs a fixed redirect URL."""
_CAUSE_CHARS_MAX: Final = 300
_PORT_MAX: Final = 65_535


@dataclass
class _MemoryTokenStorage:
    client: OAuthClientInformationFull | None = None
    tokens: OAuthToken | None = None

    async def get_tokens(self) -> OAuthToken | None:
        return self.tokens

    async def set_tokens(self, tokens: OAuthToken) -> None:
        self.tokens = tokens

    async def get_client_info(self) -> OAuthClientInformationFull | None:
        return self.client

    async def set_client_info(self, client_info: OAuthClientInformationFull) -> None:
        self.client = client_info


class _ProviderMetadata:
    """Keeps an authorization server's metadata, and edits what the SDK gets of it.

    The server may name itself differently from how the MCP server names it, which the SDK compares exactly. Accepted
    are a slash after the host, and the issuer that the operator expects.

    The SDK does not get the provider's scopes, because it would ask for all of them if the MCP server names none.
    """

    def __init__(self, context: OAuthContext, accepted: str) -> None:
        self._context, self._accepted = context, accepted
        self.metadata: dict[str, Any] = {}

    def harmonize(self, metadata: dict[str, Any]) -> dict[str, Any]:
        self.metadata, issuer, context = metadata, metadata["issuer"], self._context
        expected = context.auth_server_url or context.get_authorization_base_url(context.server_url)
        is_same_root = urlsplit(expected).path in ("", "/") and issuer.removesuffix("/") == expected.removesuffix("/")
        edited = metadata | {"scopes_supported": None}
        return edited | {"issuer": expected} if is_same_root or issuer == self._accepted else edited

    def scopes_to_request(self, named: list[str]) -> list[str]:
        """Add to the scopes that the MCP server or the operator names only those that open nothing further."""
        supported = self.metadata.get("scopes_supported") or ()
        harmless = ("offline_access",) if named else ("openid", "offline_access")
        return [*named, *(scope for scope in harmless if scope in supported)]


def sign_in(
    url: str,
    network: NetworkSettings,
    client_id: str | None = None,
    client_secret_env: str | None = None,
    options: Mapping[str, str] | None = None,
    *,
    client_secret: str | None = None,
    headers: Mapping[str, str] | None = None,
) -> SignIn:
    """Run the flow and return its tokens. Without `client_id`, a client is registered. Raises CommandFailed.

    options: any of `scope`, `issuer` and `redirect_url`. headers: those that only the MCP server gets.
    """
    if client_secret_env and not client_id:
        raise usage_error("--client-secret-env needs --client-id.", "Pass both.")
    secret = required_variable(client_secret_env) if client_secret_env else client_secret
    _check_options(options := dict(options or {}))
    logging.getLogger("mcp.client.auth").setLevel(logging.CRITICAL)  # its tracebacks can quote a token response
    fix = "Run the command again."
    try:
        flow = run_sign_in_flow(url, network, client_id, secret, options, server_headers=headers)
        return asyncio.run(asyncio.wait_for(flow, WAIT_S))
    except TimeoutError:
        cause = f"it was not completed within {WAIT_S / 60:g} minutes"
    except OAuthRegistrationError:
        cause = "the server did not let Remit register as an OAuth client"
        redirect_url = options.get("redirect_url") or _redirect_url(REGISTERED_PORT)
        fix = (
            f"Register an application with the redirect URL {redirect_url} and pass --client-id. "
            "If the server takes API keys, use `remit wrap` with --bearer-env or --header-env."
        )
    except OAuthTokenError as error:
        cause = str(error).partition(":")[0]  # the rest can contain a token
        fix = "Check --client-id and --client-secret-env." if client_id else fix
    except (OAuthFlowError, OSError, ValueError) as error:
        cause = escape_invisible(" ".join(str(error).split())[:_CAUSE_CHARS_MAX])
        if named := re.search(r"metadata issuer mismatch: (\S+) != (\S+)", cause):
            cause = f"the MCP server names the OAuth server {named[2]}, which calls itself {named[1]}"
            fix = f"If both belong to the provider, add --issuer {shlex.quote(named[1])}"
        elif cause.startswith("invalid_scope"):
            fix = "Find the scopes that the server needs in its documentation, and pass each with --scope."
    raise CommandFailed(ErrorCode.NOT_AUTHENTICATED, f"The sign-in failed: {cause}.", fix)


def describe_sign_in(name: str, tokens: SignIn) -> str:
    """Say how long a new sign-in lasts."""
    again = f"run `remit sign-in {name}`"
    if tokens.refresh_token or tokens.expires_at_s is None:
        return f"Signed in to {name}. If the server ends this sign-in, {again}."
    end = format_timestamp(int(tokens.expires_at_s * 1000))
    return f"Signed in to {name} until {end}. The server issued no refresh token, so after that, {again}."


def _check_options(options: Mapping[str, str]) -> None:
    if not re.fullmatch(r"[ !#-\[\]-~]*", options.get("scope", "")):
        raise usage_error("--scope contains a character that no OAuth scope has.", "Pass each as the server names it.")
    local = re.fullmatch(
        r"http://(127\.0\.0\.1|localhost|\[::1\]):(\d{1,5})(/[^\s?#]*)?", options.get("redirect_url", "")
    )
    if "redirect_url" in options and not (local and 0 < int(local[2]) <= _PORT_MAX):
        fix = "Write it like http://localhost:8976/callback, as it is registered."
        raise usage_error("--redirect-url must be an http:// URL on this computer, with a port.", fix)


def _with_offline_access(page: str) -> str:
    """Google issues a refresh token only when it is asked to, and only on a page that asks for consent."""
    if urlsplit(page).hostname != "accounts.google.com":
        return page
    return f"{page}&access_type=offline" + ("" if "&prompt=" in page else "&prompt=consent")


async def run_sign_in_flow(
    url: str,
    network: NetworkSettings,
    client_id: str | None,
    secret: str | None,
    options: dict[str, str],
    *,
    browser: BrowserSignIn | None = None,
    client_name: str = "Remit",
    server_headers: Mapping[str, str] | None = None,
) -> SignIn:
    browser, storage = browser or BrowserSignIn(), _MemoryTokenStorage()

    async def open_page(page: str) -> None:
        if provider.context.oauth_metadata:  # the redirect names the issuer as it names itself
            provider.context.oauth_metadata = OAuthMetadata.model_validate(issuer.metadata)
        server = provider.context.oauth_metadata
        if secret and storage.client:
            in_form = server and "client_secret_post" in (server.token_endpoint_auth_methods_supported or ())
            storage.client.token_endpoint_auth_method = "client_secret_post" if in_form else "client_secret_basic"
        await browser.open(_with_offline_access(page))

    async def select_scopes(named: list[str]) -> list[str]:
        return issuer.scopes_to_request(named)

    chosen = urlsplit(options.get("redirect_url", ""))
    host, port = (
        "::1" if chosen.hostname == "::1" else "127.0.0.1",
        chosen.port or (REGISTERED_PORT if client_id else 0),
    )
    with closing(await asyncio.start_server(browser.serve, host, port)) as local:
        redirect_url = options.get("redirect_url") or _redirect_url(local.sockets[0].getsockname()[1])
        client = {"client_name": client_name, "redirect_uris": [redirect_url]}
        if client_id:
            login = {"client_id": client_id, "client_secret": secret}
            storage.client = OAuthClientInformationFull.model_validate({**client, **login})
        metadata = OAuthClientMetadata.model_validate({**client, "token_endpoint_auth_method": "none"})
        provider = OAuthClientProvider(url, metadata, storage, open_page, browser.result, select_scopes=select_scopes)
        issuer = _ProviderMetadata(provider.context, options.get("issuer", ""))
        await run_oauth_flow(url, provider, network, options.get("scope", ""), issuer.harmonize, server_headers)
    context, tokens = provider.context, storage.tokens
    if tokens is None or storage.client is None:
        raise OAuthFlowError("the server issued no token")
    resource = {"resource": context.get_resource_url()} if context.should_include_resource_param() else {}
    form, headers = context.prepare_token_auth({"client_id": storage.client.client_id, **resource}, {})
    token_url = str(context.oauth_metadata.token_endpoint) if context.oauth_metadata else urljoin(url, "/token")
    signed_in = SignIn(url=url, token_url=token_url, form=form, headers=headers, options=options)
    return signed_in.with_tokens(tokens.access_token, tokens.refresh_token, tokens.expires_in)


def _redirect_url(port: int) -> str:
    return f"http://127.0.0.1:{port}/callback"
