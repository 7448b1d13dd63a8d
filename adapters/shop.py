"""The client for a shop that implements the HTTP contract in docs/reference/bundled-intents.md.

Only a documented response proves anything. For example, a proxy's 404 page does not mean that a record is absent.
"""

import json
from contextlib import suppress
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import (
    NoReply,
    Reply,
    UnreadableResponse,
    classify_undocumented,
    integer_field,
    parse_object,
    text_field,
)
from adapters.http.system import HttpSystem
from execution.bundled.orders import Record
from execution.core.outcomes import FailureClass, Landed, Refused, Unprepared, WriteOutcome
from execution.core.quiescence import Bounds
from execution.intents.model import Rejected, Result

MAX_RUN_S: Final = 30.0
"""The contract requires a shop to commit or abort a request within this time."""
DEADLINE_S: Final = 20.0
ID_CHARS_MAX: Final = 200
_DENIED: Final = {401: ErrorCode.NOT_AUTHENTICATED, 403: ErrorCode.NOT_AUTHORISED}


class HttpShop:
    """A `remit.orders.Shop`. Raises ValueError for an invalid or unencrypted remote URL."""

    def __init__(self, url: str, token: str | None = None, *, network: NetworkSettings = DIRECT) -> None:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._system = HttpSystem(url, bounds=Bounds(), headers=headers, network=network)

    async def create(self, collection: str, key: str, fields: Record) -> WriteOutcome:
        return await self._send_write_request("PUT", f"/{collection}/{key}", json.dumps(fields).encode())

    async def cancel(self, collection: str, key: str) -> WriteOutcome:
        return await self._send_write_request("POST", f"/{collection}/{key}/cancel", b"{}")

    async def find(self, collection: str, key: str) -> Record | None:
        reply = await self._system.get(f"/{collection}/{key}")
        if isinstance(reply, NoReply):
            raise Unprepared(FailureClass.TRANSIENT, reply.code)
        with suppress(UnreadableResponse):
            if reply.status == 200:
                return _parse_record(reply)
            if reply.status == 404 and text_field(parse_object(reply.body), "error") == "not_found":
                return None
        code = {200: ErrorCode.UNREADABLE_ANSWER, **_DENIED}.get(reply.status, f"http_{reply.status}")
        raise Unprepared(FailureClass.TRANSIENT, code, reply.retry_after_s)

    async def aclose(self) -> None:
        await self._system.aclose()

    async def _send_write_request(self, method: str, path: str, body: bytes) -> WriteOutcome:
        write = self._system.write(method, path, body, judge=_classify_response)
        try:
            return await write.connect() or await write.send(DEADLINE_S)
        finally:
            await write.close()


def _classify_response(reply: Reply) -> WriteOutcome:
    if reply.status in (200, 201):
        return Landed(receipt=Result(_parse_record(reply)["id"]).receipt())
    if reply.status in _DENIED:
        return Refused(failure=FailureClass.PERMANENT, code=_DENIED[reply.status])
    if reply.status == 422:
        code = "rejected"
        with suppress(UnreadableResponse):
            code = Rejected(text_field(parse_object(reply.body), "error")).code
        return Refused(failure=FailureClass.BUSINESS, code=code)
    return classify_undocumented(reply)


def _parse_record(reply: Reply) -> Record:
    body = parse_object(reply.body)
    record_id = text_field(body, "id") if isinstance(body.get("id"), str) else str(integer_field(body, "id"))
    if text_field(body, "state") not in ("active", "cancelled") or not 0 < len(record_id) <= ID_CHARS_MAX:
        raise UnreadableResponse
    return {"id": record_id, "state": body["state"]}
