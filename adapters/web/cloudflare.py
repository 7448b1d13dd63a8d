"""The `PageCache` port over Cloudflare's purge-by-URL API.

    200 with "success": true          Landed: the purge was accepted, which says nothing yet about what is served
    429, or a rate-limit error code   refused, retried later; Retry-After is respected
    a documented 4xx with "errors"    refused: the token, zone or URLs in the configuration are wrong
    anything else                     Lost, which is harmless because a purge can be repeated

A 403 or 404 without Cloudflare's JSON envelope came from a proxy and proves nothing.
"""

import json
import re
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import (
    JsonObject,
    NoReply,
    Reply,
    UnreadableResponse,
    classify_undocumented,
    parse_object,
    text_field,
)
from adapters.http.system import CONNECT_S, READ_S, HttpSystem
from adapters.web.public_pages import PublicPages
from execution.core.outcomes import (
    FailureClass,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Severity, Symptom

API: Final = "https://api.cloudflare.com"
VERIFY_PATH: Final = "/client/v4/user/tokens/verify"
ADDRESSES_MAX: Final = 500
"""URLs per request on Cloudflare's largest plan."""
ADDRESS_CHARS_MAX: Final = 4096
_ZONE: Final = re.compile(r"[0-9a-f]{32}")
_ADDRESS: Final = re.compile(r"https?://[!-~]+")
_RATE_LIMITED: Final = frozenset({429, 971, 1015, 1027, 10429})
"""Rate-limit codes from Cloudflare's various layers."""
_AUTHENTICATION: Final = frozenset({1000, 6003, 6103, 6111, 9103, 9106, 9107, 9109, 10000, 10001})
_NO_ROUTE: Final = frozenset({1001, 7000, 7003})
_NOT_LOOKED_AT: Final = Symptom(
    code="pages_not_looked_at",
    severity=Severity.NOTE,
    detail="purges are not verified",
    fix="Set verify = true if this machine can reach the public pages.",
)


class CloudflareCache:
    """One zone. `pages` verifies purges (None: unverified). `account_id` is for account-owned tokens."""

    system: Final = "cloudflare"

    def __init__(
        self,
        zone: str,
        token: str,
        bounds: Bounds,
        *,
        pages: PublicPages | None = None,
        url: str = API,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
        account_id: str | None = None,
    ) -> None:
        if not _ZONE.fullmatch(zone):
            raise ValueError("the zone ID must be 32 hexadecimal digits")
        self._path = f"/client/v4/zones/{zone}/purge_cache"
        self._pages, self._account_id = pages, account_id
        self._system = HttpSystem(
            url,
            bounds=bounds,
            headers={"Authorization": f"Bearer {token}"},
            connect_s=connect_s,
            read_s=read_s,
            ca_file=ca_file,
            network=network,
        )

    @property
    def bounds(self) -> Bounds:
        return self._system.bounds

    async def probe(self) -> tuple[Symptom, ...]:
        """Check that the token is active. Only a purge shows whether it may purge this zone."""
        reply = await self._system.get(VERIFY_PATH)
        if self._account_id and isinstance(reply, Reply) and _token_error_code(reply):
            reply = await self._system.get(f"/client/v4/accounts/{self._account_id}/tokens/verify")
        looks = () if self._pages is not None else (_NOT_LOOKED_AT,)
        if isinstance(reply, NoReply):
            return (_diagnosis_for_error_code(reply.code), *looks)
        code = _token_error_code(reply)
        return (
            _diagnosis_for_error_code(code) if code else Symptom(code="token_ready", detail="the token is active"),
            *looks,
        )

    async def aclose(self) -> None:
        """Close the pooled connections."""
        await self._system.aclose()
        if self._pages is not None:
            await self._pages.aclose()

    def purge(self, addresses: tuple[str, ...]) -> Prepared:
        if not 1 <= len(addresses) <= ADDRESSES_MAX:
            raise Unprepared(FailureClass.PERMANENT, "no_or_too_many_addresses")
        if not all(_ADDRESS.fullmatch(address) and len(address) <= ADDRESS_CHARS_MAX for address in addresses):
            raise Unprepared(FailureClass.PERMANENT, "malformed_address")
        body = json.dumps({"files": list(addresses)}, separators=(",", ":")).encode()
        return self._system.write(
            "POST", self._path, body, judge=lambda reply: classify_purge_response(reply, len(addresses))
        )

    async def observe(self, addresses: tuple[str, ...], purged: Receipt) -> LookupResult:
        if self._pages is None:
            return Present(receipt=purged, seen=False)
        return await self._pages.verify_purge(addresses, purged)


def _token_error_code(reply: Reply) -> str | None:
    """Return an error code unless the response says that the token is active."""
    try:
        envelope = parse_object(reply.body)
        if reply.status == 200 and envelope.get("success") is True:
            return None if text_field(envelope, "result", "status") == "active" else ErrorCode.TOKEN_NOT_ACTIVE
        return _refusal_code(_error_codes(envelope)) if reply.status in (400, 401, 403) else f"http_{reply.status}"
    except UnreadableResponse:
        return ErrorCode.UNREADABLE_ANSWER


def _diagnosis_for_error_code(code: str) -> Symptom:
    replace = (
        "Create an API token with the Cache Purge permission for the zone and save it in token_file. "
        "For an account-owned token, also set account_id."
    )
    elsewhere = "Check that the Cloudflare API is reachable from this machine."
    about_token = code in (ErrorCode.NOT_AUTHENTICATED, ErrorCode.ADDRESSES_REFUSED, ErrorCode.TOKEN_NOT_ACTIVE)
    return Symptom(code=code, severity=Severity.PROBLEM, fix=replace if about_token else elsewhere)


def classify_purge_response(reply: Reply, addresses: int) -> WriteOutcome:
    """Classify the response to a purge."""
    if reply.status == 429:
        return classify_undocumented(reply)
    try:
        envelope = parse_object(reply.body)
        codes = _error_codes(envelope)
    except UnreadableResponse:
        return classify_undocumented(reply)
    match envelope["success"], reply.status:
        case True, 200:
            purged_at = reply.headers.get("date", "")
            receipt = Receipt(resource_id=_purge_id(envelope), data={"addresses": addresses, "purged_at": purged_at})
            return Landed(receipt=receipt)
        case False, _ if codes & _RATE_LIMITED:
            return Refused(
                failure=FailureClass.TRANSIENT, code=ErrorCode.RATE_LIMITED, retry_after_s=reply.retry_after_s
            )
        case False, 400 | 401 | 403 | 404 | 405 if codes:
            return Refused(failure=FailureClass.PERMANENT, code=_refusal_code(codes))
        case _:
            return Lost(code=f"http_{reply.status}")


def _refusal_code(codes: frozenset[int]) -> str:
    if codes & _AUTHENTICATION:
        return ErrorCode.NOT_AUTHENTICATED
    return "zone_not_found" if codes & _NO_ROUTE else ErrorCode.ADDRESSES_REFUSED


def _error_codes(envelope: JsonObject) -> frozenset[int]:
    """Return the envelope's error codes. Raises UnreadableResponse if the body is not a Cloudflare envelope."""
    errors = envelope.get("errors")
    if not isinstance(envelope.get("success"), bool) or not isinstance(errors, list):
        raise UnreadableResponse
    codes = [error.get("code") for error in errors if isinstance(error, dict)]
    if len(codes) != len(errors) or not all(isinstance(code, int) for code in codes):
        raise UnreadableResponse
    return frozenset(code for code in codes if isinstance(code, int))


def _purge_id(envelope: JsonObject) -> str:
    result = envelope.get("result")
    name = result.get("id") if isinstance(result, dict) else None
    return name if isinstance(name, str) else ""
