"""Fake CRM, ERP, entitlement and notice services for provisioning over HTTP. Each has its own data and token.

The ERP and the entitlement service do not deduplicate, so a request that is sent twice shows up as two rows.
"""

import json
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.wire import Request, Response

Row = dict[str, Any]


class FakeCollection:
    """A JSON collection with `POST /PATH`, `GET /PATH/ID` and `GET /PATH?key=KEY`.

    Attributes:
        rows: The service's data.
        requests: The method and path of every request that reached it.
        refusal: If set, writes fail with status 422 and this code.
        lag_s: How long a search misses a new row.
    """

    path = ""
    required: tuple[str, ...] = ("key", "application", "customer", "product")

    def __init__(self, now: Callable[[], float]) -> None:
        self.rows: list[Row] = []
        self.requests: list[str] = []
        self.refusal: str | None = None
        self.lag_s = 0.0
        self.token = f"sandbox-token-for-{self.path}"
        self._now = now

    def answer(self, request: Request, at: RequestFaults) -> Response:
        self.requests.append(request.line)
        if request.headers.get("authorization") != f"Bearer {self.token}":
            return _error_response(401, "unauthorized")
        if request.method != "GET" and self.refusal:
            return _error_response(422, self.refusal)
        match request.method, *map(unquote, request.path.split("/")[1:]):
            case "GET", self.path:
                indexed_until = self._now() - self.lag_s - at.stale_s
                rows = self.find(key=request.query.get("key"))
                return _json_response(200, {"data": [row for row in rows if row["created_at"] <= indexed_until]})
            case "GET", self.path, row_id if rows := self.find(id=row_id):
                return _json_response(200, rows[0])
            case "POST", self.path:
                fields = self._parse_fields(request.body)
                return _error_response(400, "invalid_body") if fields is None else self._create(fields, request)
            case "POST", self.path, row_id, "cancel" if rows := self.find(id=row_id):
                return _json_response(200, self.cancel(rows[0]))
            case _:
                return _error_response(404, "not_found")

    def find(self, **fields: object) -> list[Row]:
        return [row for row in self.rows if fields.items() <= row.items()]

    def add(self, **fields: object) -> Row:
        row = {"id": f"{self.path[:3]}-{len(self.rows) + 1}", "status": "active", "created_at": self._now(), **fields}
        self.rows.append(row)
        return row

    def cancel(self, row: Row) -> Row:
        """Mark the row as cancelled and keep it. Cancelling it again changes nothing."""
        if row["status"] != "cancelled":
            row.update(status="cancelled", cancelled_at=self._now())
        return row

    def _parse_fields(self, body: bytes) -> Row | None:
        try:
            given = json.loads(body)
            return {name: given[name] for name in self.required}
        except ValueError, KeyError, TypeError:
            return None

    def _create(self, fields: Row, request: Request) -> Response:
        return _json_response(201, self.add(**fields))


class FakeCrm(FakeCollection):
    path = "applications"

    def apply(self, application_id: str, **changes: object) -> Row:
        """Add an application that is paid for and ready in version 1, unless `changes` says otherwise."""
        versions = {"approved_version": 1, "signed_version": 1, "material_version": 1}
        ready = {"customer": f"customer-{len(self.rows) + 1}", "product": "fibre-500", "paid": True, **versions}
        return self.add(id=application_id, **{**ready, **changes})


class FakeErp(FakeCollection):
    path = "records"

    def _create(self, fields: Row, request: Request) -> Response:
        if self.find(key=fields["key"], status="cancelled"):
            return _error_response(409, "key_cancelled")
        return super()._create(fields, request)


class FakeEntitlements(FakeCollection):
    path = "entitlements"
    required = (*FakeCollection.required, "record")
    products = ("fibre-500", "fibre-1000")

    def _create(self, fields: Row, request: Request) -> Response:
        if fields["product"] not in self.products:
            return _error_response(422, "product_unavailable")
        return super()._create(fields, request)


class FakeNotices(FakeCollection):
    """Deduplicates by the Idempotency-Key header."""

    path = "notices"
    required = ("application", "customer", "text")

    def _create(self, fields: Row, request: Request) -> Response:
        key = request.headers.get("idempotency-key")
        sent = self.find(key=key) if key else []
        return _json_response(200, sent[0]) if sent else _json_response(201, self.add(key=key, **fields))


class FakeProvisioningServices:
    """The four services. `now` returns seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.crm, self.erp, self.entitlements, self.notices = (
            FakeCrm(now),
            FakeErp(now),
            FakeEntitlements(now),
            FakeNotices(now),
        )
        self.by_name = {"crm": self.crm, "erp": self.erp, "entitlements": self.entitlements, "notices": self.notices}


def _json_response(status: int, value: object) -> Response:
    return Response(status=status, body=json.dumps(value).encode())


def _error_response(status: int, code: str) -> Response:
    return _json_response(status, {"error": code})
