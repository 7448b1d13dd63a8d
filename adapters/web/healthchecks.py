"""The monitoring ports over Healthchecks (management API version 3).

Healthchecks never fetches a page; it only receives pings. The saga registers a check per article, and the worker's page
check (`server.jobs.page_checks`) reports to it. One shared check covers the articles beyond the account's check limit,
and goes down if reports stop.

A check is upserted by its slug, which is our key. The service looks it up and then writes, so two concurrent requests
can create two checks; lookups count them. A server ignores filters that it does not know, so rows are filtered here
too.

    200 or 201 with our slug    Landed
    400 or 401 with an error    refused: invalid request or key
    403 with an empty body      refused: the account has reached its check limit
    429                         refused, retried later
    anything else               Lost, which is harmless because the upsert can be repeated

If the account is full before the shared check exists, one article's check takes over its job until a slot is free. A
paused check is not pinged.
"""

import json
import re
from typing import Final
from urllib.parse import urlsplit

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
from adapters.http.unjournaled import send_unjournaled
from execution.core.outcomes import (
    Absent,
    CannotTell,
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
from execution.ports import MonitoringCheck, Severity, Symptom
from execution.ports.monitoring import SHARED, PageReport

PATH: Final = "/api/v3/checks/"
NAME_CHARS_MAX: Final = 100
TAGS_CHARS_MAX: Final = 500
_SLUG: Final = re.compile(r"[a-z0-9_-]{1,100}")
_TAG: Final = re.compile(r"\S{1,100}")
CHANNELS_PATH: Final = "/api/v3/channels/"
SHARED_TAG: Final = "remit-shared"
ARTICLE_TIMEOUT_S: Final = 365 * 86_400
"""The service's maximum. Only the shared check times out, so a stopped worker raises one alert, not one per article."""
GRACE_S: Final = 1_800
PING_CHARS_MAX: Final = 10_000
_KEY: Final = "Create a read-write API key in the Healthchecks project and save it in api_key_file of [monitoring]."
_FIXES: Final = {
    "not_authorised": _KEY,
    "no_channels": "Nobody would be alerted. Add an integration to the Healthchecks project.",
    "unknown_channel": "Each entry in channels of [monitoring] must be the name or ID of exactly one integration.",
}
_UNREACHABLE: Final = "Check url in [monitoring] and that it is reachable from this machine."
_COMPARED: Final = ("name", "tags", "desc")


class Healthchecks:
    """One Healthchecks project. `url` is the service's base URL and `api_key` a read-write key.

    channels: integrations to alert; by default a check without any gets all. share: the caller sends reports, so the
    shared check may cover articles once the account is full or the project has `checks_max` checks.
    """

    system: Final = "monitoring"

    def __init__(
        self,
        url: str,
        api_key: str,
        bounds: Bounds,
        *,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
        channels: tuple[str, ...] = (),
        checks_max: int | None = None,
        share: bool = False,
    ) -> None:
        self._ca_file, self._network = ca_file, network
        self._channels, self._checks_max, self._share = channels, checks_max, share
        self._over_limit: set[str] = set()
        self._channels_set: set[str] = set()
        self._system = HttpSystem(
            url,
            bounds=bounds,
            headers={"X-Api-Key": api_key},
            connect_s=connect_s,
            read_s=read_s,
            ca_file=ca_file,
            network=network,
        )

    @property
    def bounds(self) -> Bounds:
        return self._system.bounds

    async def probe(self) -> tuple[Symptom, ...]:
        """Check the key and the alert channels. Only a read-write key may list channels."""
        found = await self._fetch_rows(CHANNELS_PATH, "channels")
        if isinstance(found, CannotTell):
            code = found.code
        elif any(sum(name in (row.get("id"), row.get("name")) for row in found) != 1 for name in self._channels):
            code = "unknown_channel"
        elif not found:
            code = ErrorCode.NO_CHANNELS
        else:
            return (Symptom(code="service_ready", detail="the API key works and the project has an alert channel"),)
        severity = Severity.WARNING if code == ErrorCode.NO_CHANNELS else Severity.PROBLEM
        return (Symptom(code=code, severity=severity, fix=_FIXES.get(code, _UNREACHABLE)),)

    async def aclose(self) -> None:
        """Close the pooled connections."""
        await self._system.aclose()

    def register(self, check: MonitoringCheck) -> Prepared:
        """Prepare the upsert. Raises Unprepared if the check is invalid."""
        return self._system.write(
            "POST", PATH, _upsert_body(check_fields(check)), judge=lambda r: self._classify_registration(r, check.key)
        )

    async def observe(self, check: MonitoringCheck) -> LookupResult:
        full = check.shared or check.key in self._over_limit
        limit = self._checks_max if self._share else None
        rows = await self._fetch_rows(PATH, "checks", None if full or limit else {"slug": check.key})
        if isinstance(rows, CannotTell):
            return rows
        own = [] if check.shared else [row for row in rows if row.get("slug") == check.key]
        if not own and (full or (limit and len(rows) >= limit)) and (slug := _shared_check_slug(rows, check.site)):
            return Present(receipt=Receipt(resource_id=check.key, data={"slug": slug, SHARED: True}))
        try:
            return _lookup_result(own, check_fields(check))
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def report(self, report: PageReport) -> str | None:
        """Ping the check of each fetched article, then the shared check with the result of all others."""
        listed = await self._fetch_rows(PATH, "checks")
        if isinstance(listed, CannotTell):
            return listed.code
        rows = {str(row.get("slug")): row for row in listed}
        own = report.articles & rows.keys()
        shared = rows.get(report.shared_key) or await self._upsert_check(
            {"slug": report.shared_key, "name": report.shared_name[:NAME_CHARS_MAX], "tags": f"remit {SHARED_TAG}"}
        )
        if shared == ErrorCode.NO_MORE_CHECKS and own:  # the account is full, so one article's check does both jobs
            shared, own = rows[min(own)], own - {min(own)}
        if isinstance(shared, str):
            return shared
        codes = [
            await self._configure_and_ping(rows[key], report.failing.get(key, ""), ARTICLE_TIMEOUT_S)
            for key in sorted(own & report.checked)
        ]
        others = "\n".join(line for key, line in report.failing.items() if key not in own)
        return await self._configure_and_ping(shared, others, report.every_s) or next(filter(None, codes), None)

    def _classify_registration(self, reply: Reply, key: str) -> WriteOutcome:
        """At the account's limit, retry once: the lookup before the retry then finds the shared check."""
        result = classify_upsert_response(reply, key)
        full = isinstance(result, Refused) and result.code == ErrorCode.NO_MORE_CHECKS
        if full and self._share and key not in self._over_limit:
            self._over_limit.add(key)
            return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NO_MORE_CHECKS)
        return result

    async def _fetch_rows(
        self, path: str, name: str, params: dict[str, str] | None = None
    ) -> list[JsonObject] | CannotTell:
        reply = await self._system.get(path, params)
        if isinstance(reply, NoReply):
            return CannotTell(code=reply.code)
        if code := _error_code(reply):
            return CannotTell(code=code, retry_after_s=reply.retry_after_s)
        try:
            return _parse_rows(reply, name)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def _upsert_check(self, fields: JsonObject) -> JsonObject | str:
        """Upsert a check. Returns it as stored, or an error code."""
        replies: list[Reply] = []

        def keep_stored_check(reply: Reply) -> WriteOutcome:
            replies.append(reply)
            return classify_upsert_response(reply, text_field(fields, "slug"))

        result = await send_unjournaled(self._system.write("POST", PATH, _upsert_body(fields), judge=keep_stored_check))
        return parse_object(replies[0].body) if isinstance(result, Landed) else result.code

    async def _configure_and_ping(self, row: JsonObject, failure: str, timeout_s: int) -> str | None:
        """Give the check its timeout and channels if it lacks them, then ping it."""
        if row.get("status") == "paused":  # a ping would resume it
            return None
        slug = text_field(row, "slug")
        changes: JsonObject = {} if row.get("timeout") == timeout_s else {"timeout": timeout_s, "grace": GRACE_S}
        if not row.get("channels") or (self._channels and slug not in self._channels_set):
            changes["channels"] = ",".join(self._channels) or "*"
        saved = await self._upsert_check({"slug": slug, **changes}) if changes else row
        not_pinged = await self._send_ping(str(row.get("ping_url", "")), failure)
        if isinstance(saved, str):
            return saved
        self._channels_set.add(slug)
        return not_pinged or (None if saved.get("channels") else ErrorCode.NO_CHANNELS)

    async def _send_ping(self, url: str, failure: str) -> str | None:
        """Pings may go to another host than the API, so they do not carry the API key."""
        try:
            parts = urlsplit(url)
            base = f"{parts.scheme}://{parts.netloc}"
            system = HttpSystem(base, bounds=self.bounds, headers={}, ca_file=self._ca_file, network=self._network)
        except ValueError:
            return "ping_url_unusable"
        path, body = parts.path + ("/fail" if failure else ""), (failure[:PING_CHARS_MAX] or "OK").encode()
        result = await send_unjournaled(
            system.write("POST", path, body, judge=_was_ping_accepted, content_type="text/plain"), READ_S
        )
        return None if isinstance(result, Landed) else result.code


def check_fields(check: MonitoringCheck) -> JsonObject:
    """Return the fields to store for a check. Raises Unprepared if it is invalid."""
    tags = " ".join(check.tags)
    if not _SLUG.fullmatch(check.key) or not all(_TAG.fullmatch(tag) for tag in check.tags) or not check.url:
        raise Unprepared(FailureClass.PERMANENT, "malformed_check")
    if len(tags) > TAGS_CHARS_MAX:
        raise Unprepared(FailureClass.PERMANENT, "too_many_tags")
    return {
        "slug": check.key,
        "name": check.name[:NAME_CHARS_MAX],
        "tags": tags,
        "desc": f"{check.url}\n{check.article_id}, version {check.version}, on {check.site}",
    }


def classify_upsert_response(reply: Reply, key: str) -> WriteOutcome:
    """Classify the response to an upsert."""
    match reply.status:
        case 200 | 201:
            stored = parse_object(reply.body)
            if text_field(stored, "slug") != key:
                return Lost(code="another_check")
            return Landed(receipt=_check_receipt(stored))
        case 403 if not reply.body:
            return Refused(failure=FailureClass.PERMANENT, code=ErrorCode.NO_MORE_CHECKS)
        case 400 | 401 if _has_error_body(reply):
            code = ErrorCode.NOT_AUTHENTICATED if reply.status == 401 else "check_refused"
            return Refused(failure=FailureClass.PERMANENT, code=code)
        case _:
            return classify_undocumented(reply)


def _error_code(reply: Reply) -> str | None:
    """Return an error code unless the status is 200."""
    if reply.status == 200:
        return None
    return ErrorCode.NOT_AUTHORISED if reply.status in (401, 403) else f"http_{reply.status}"


def _has_error_body(reply: Reply) -> bool:
    try:
        return isinstance(parse_object(reply.body).get("error"), str)
    except UnreadableResponse:
        return False


def _upsert_body(fields: JsonObject) -> bytes:
    return json.dumps({**fields, "unique": ["slug"]}, separators=(",", ":")).encode()


def _was_ping_accepted(reply: Reply) -> WriteOutcome:
    """The hosted service also responds 200 to a ping that it ignores, with a body such as "OK (not found)"."""
    if reply.status != 200:
        return classify_undocumented(reply)
    return Landed(receipt=Receipt(resource_id="ping")) if reply.body.strip() == b"OK" else Lost(code="ping_ignored")


def _shared_check_slug(rows: list[JsonObject], site: str) -> str | None:
    """Return the slug of a check that can report for articles that have none of their own."""
    for tags in ({SHARED_TAG}, {"remit", f"site:{site}"}):
        if slugs := [str(row.get("slug")) for row in rows if tags <= set(str(row.get("tags")).split())]:
            return min(slugs)
    return None


def _parse_rows(reply: Reply, name: str) -> list[JsonObject]:
    found = parse_object(reply.body).get(name)
    if not isinstance(found, list) or not all(isinstance(row, dict) for row in found):
        raise UnreadableResponse
    return [row for row in found if isinstance(row, dict)]


def _lookup_result(rows: list[JsonObject], asked: JsonObject) -> LookupResult:
    if not rows:
        return Absent()
    same = [row for row in rows if all(row.get(name) == asked[name] for name in _COMPARED)]
    if not same:
        return Absent(receipt=_check_receipt(rows[0]))
    return Present(receipt=_check_receipt(same[0]), rows=len(rows))


def _check_receipt(stored: JsonObject) -> Receipt:
    """Identify a stored check by its id and slug."""
    name = stored.get("uuid", stored.get("unique_key"))
    if not isinstance(name, str) or not name:
        raise UnreadableResponse
    return Receipt(resource_id=name, data={"slug": text_field(stored, "slug")})
