"""Stores an operator's sign-in to a hosted MCP server, and refreshes its access token for workers.

Many servers accept a refresh token once and revoke the sign-in if it is used again. All processes of a home therefore
refresh under one file lock, and reread the file once they hold it. The SDK's OAuth client is not used here: it keeps
its own copy of the tokens, and it resends a request after a 401.
"""

import asyncio
import logging
import os
import re
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlencode, urlsplit

from pydantic import BaseModel, Field

from _remit import platform
from adapters.http.addresses import path_and_query
from adapters.http.network import NetworkSettings
from adapters.http.oauth import token_lifetime_s
from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from adapters.http.unjournaled import send_unjournaled
from adapters.upstream.calls import SIGN_IN_NEEDED, text_digest
from adapters.upstream.responses import parse_json
from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, read_private_file, replace_file
from execution.core.outcomes import Landed, Receipt, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from execution.intents.redaction import register_secret

FOLDER: Final = "sign-ins"
FILE_BYTES_MAX: Final = 65_536
LOCK_WAIT_S: Final = 30.0
_LOCK_POLL_S: Final = 0.05
_GRANT_ENDED: Final = (
    *("invalid_grant", "invalid_client", "unauthorized_client"),
    *("bad_refresh_token", "incorrect_client_credentials"),  # GitHub
    *("invalid_refresh_token", "token_revoked"),  # Slack
)
_LOG: Final = logging.getLogger("remit.intents")


class SignIn(BaseModel, frozen=True):
    """The tokens for one server. `form` and `headers` identify the client to `token_url`. Times are Unix seconds.

    options: what the operator chose, which the next sign-in repeats.
    """

    url: str
    token_url: str
    form: dict[str, str] = Field(repr=False)
    headers: dict[str, str] = Field(repr=False)
    access_token: str = Field(default="", repr=False)
    refresh_token: str = Field(default="", repr=False)
    renew_at_s: float | None = None
    expires_at_s: float | None = None
    options: dict[str, str] = Field(default_factory=dict)

    def with_tokens(self, access_token: str, refresh_token: str | None, expires_in: object) -> SignIn:
        """Apply a token response. A token without a lifetime is used until the server rejects it."""
        expires = re.fullmatch(r"[1-9]\d{0,11}(\.\d+)?", str(expires_in))
        changes = {
            "access_token": access_token,
            "refresh_token": refresh_token or self.refresh_token,
            "renew_at_s": expires and _now_s() + token_lifetime_s(expires_in),
            "expires_at_s": expires and _now_s() + float(expires[0]),
        }
        return self.model_copy(update=changes)


class StoredSignIn:
    """The file of one account at one URL. The URL is part of its name, so its tokens never go to another server.

    hide: is given each new token, to keep it out of the logs.
    server_headers: returns the fixed headers of the server, which the first request of a new sign-in needs too.
    """

    _how_to_repair = "Run `remit sign-in`."

    def __init__(
        self,
        home: Path,
        account: str,
        url: str,
        network: NetworkSettings,
        hide: Callable[[list[str]], None] = lambda secrets: None,
        server_headers: Callable[[], Mapping[str, str]] = dict,
    ) -> None:
        self.server_headers = server_headers
        readable = re.sub(r"[^a-z0-9_]+", "-", account.lower())[:40]
        self.file = home / FOLDER / f"{readable}-{text_digest(f'{account} {url}')[:24]}.json"
        self.url, self._network, self._hide = url, network, hide
        self._current = self._rejected = ""
        self._refreshing: asyncio.Task[SignIn] | None = None

    async def get(self) -> str | Unsent:
        """Return a current access token, or the reason why there is none."""
        try:
            stored = self.read()
            if self._needs_refresh(stored):
                # In a thread, neither a caller's timeout nor a shutdown can drop a refresh token that was just rotated.
                if self._refreshing is None or self._refreshing.done():
                    self._refreshing = asyncio.create_task(
                        asyncio.to_thread(lambda: asyncio.run(self._refresh_access_token()))
                    )
                stored = await asyncio.shield(self._refreshing)
        except TimeoutError:
            return Unsent(code="oauth_unavailable")
        except KeyFileError, OSError, ValueError:
            _LOG.warning("%s is missing, damaged, not private or not writable. %s", self.file, self._how_to_repair)
            return Unsent(code=SIGN_IN_NEEDED)
        if stored.access_token in ("", self._rejected) or _has_passed(stored.expires_at_s):
            self._rejected = self._rejected if stored.refresh_token else ""  # it is all there is, so try it again later
            return Unsent(code="oauth_unavailable" if stored.refresh_token else SIGN_IN_NEEDED)
        if stored.access_token != self._current:
            self._current = stored.access_token
            secrets = list(filter(None, (stored.access_token, stored.refresh_token, stored.form.get("client_secret"))))
            self._hide(secrets)
            for secret in secrets:
                register_secret(self, secret)
        return self._current

    def discard(self) -> None:
        """Refresh next time, unless another process has replaced the token that the server rejected."""
        self._rejected = self._current

    def is_usable(self) -> bool:
        """Whether the file holds a token that is not known to have ended."""
        try:
            stored = self.read()
        except KeyFileError, ValueError:
            return False
        return bool(stored.refresh_token or (stored.access_token and not _has_passed(stored.expires_at_s)))

    def read(self) -> SignIn:
        """Raises KeyFileError or ValueError."""
        return SignIn.model_validate_json(read_private_file(self.file, bytes_max=FILE_BYTES_MAX))

    async def save(self, sign_in: SignIn) -> None:
        """Replace the sign-in. Running workers use it for their next request. Raises KeyFileError or OSError."""
        self.file.parent.mkdir(mode=0o700, exist_ok=True)
        async with self._hold_file_lock():
            self._write_sign_in_file(sign_in)

    def _needs_refresh(self, stored: SignIn) -> bool:
        return bool(stored.refresh_token) and (stored.access_token == self._rejected or _has_passed(stored.renew_at_s))

    async def _refresh_access_token(self) -> SignIn:
        async with self._hold_file_lock():
            stored = self.read()
            if not self._needs_refresh(stored):
                return stored
            self._write_sign_in_file(stored)  # do not spend the refresh token if its successor could not be saved
            renewed = await _refresh_tokens(stored, self._network)
            if renewed is not stored:
                self._write_sign_in_file(renewed)
                self._rejected = ""  # some servers issue the same access token again
            return renewed

    def _write_sign_in_file(self, sign_in: SignIn) -> None:
        replace_file(self.file, sign_in.model_dump_json().encode(), mode=PRIVATE_MODE)

    @asynccontextmanager
    async def _hold_file_lock(self) -> AsyncIterator[None]:
        descriptor = os.open(self.file.with_suffix(".lock"), os.O_RDWR | os.O_CREAT | platform.NO_FOLLOW, PRIVATE_MODE)
        try:
            async with asyncio.timeout(LOCK_WAIT_S):
                while True:
                    with suppress(BlockingIOError):
                        platform.lock_file(descriptor, wait=False)
                        break
                    await asyncio.sleep(_LOCK_POLL_S)
            yield
        finally:
            os.close(descriptor)


async def _refresh_tokens(stored: SignIn, network: NetworkSettings) -> SignIn:
    """Return the sign-in with new tokens, without any if it was revoked, or unchanged if the server is unavailable."""
    renewed = stored

    def parse_token_reply(reply: Reply) -> WriteOutcome:
        nonlocal renewed
        match parse_json(reply.body.decode("utf-8-sig", "replace")):
            case {"access_token": str(token), **rest} if reply.status in (200, 201):
                renewed = stored.with_tokens(token, str(rest.get("refresh_token") or ""), rest.get("expires_in"))
            case {"error": error} if error in _GRANT_ENDED and reply.status < 500:
                renewed = stored.model_copy(update={"access_token": "", "refresh_token": ""})
        return Landed(receipt=Receipt(resource_id="access_token"))

    parts = urlsplit(stored.token_url)
    system = HttpSystem(f"{parts.scheme}://{parts.netloc}", bounds=Bounds(), headers=stored.headers, network=network)
    body = urlencode({**stored.form, "grant_type": "refresh_token", "refresh_token": stored.refresh_token}).encode()
    form = "application/x-www-form-urlencoded"
    await send_unjournaled(
        system.write("POST", path_and_query(stored.token_url), body, judge=parse_token_reply, content_type=form)
    )
    return renewed


def _now_s() -> float:
    return time.time()


def _has_passed(at_s: float | None) -> bool:
    return at_s is not None and _now_s() >= at_s
