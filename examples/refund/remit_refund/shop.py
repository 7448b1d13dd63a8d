"""A made-up vendor SDK and its in-memory server. The shop does not deduplicate: a repeated request pays twice."""

import json
from contextlib import closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from typing import Any
from urllib.parse import urlsplit

API_KEY = "demo-shop-key"
CENTS_MAX = 10_000


class Declined(Exception):
    """The amount is above the shop's limit."""


class Shop:
    """The client."""

    def __init__(self, url: str, api_key: str) -> None:
        self._host, self._api_key = urlsplit(url).netloc, api_key

    def create(self, kind: str, **fields: object) -> Any:
        return self._request("POST", f"/{kind}", json.dumps(fields))

    def find(self, kind: str, reference: str) -> list[Any]:
        return [row for row in self._request("GET", f"/{kind}") if row.get("reference") == reference]

    def delete(self, kind: str, row_id: str) -> None:
        self._request("DELETE", f"/{kind}/{row_id}")

    def _request(self, method: str, path: str, body: str | None = None) -> Any:
        with closing(HTTPConnection(self._host, timeout=15)) as connection:
            connection.request(method, path, body, {"X-Api-Key": self._api_key})
            with connection.getresponse() as response:
                if response.status == 402:
                    raise Declined
                if response.status != 200:
                    raise OSError(f"HTTP {response.status}")
                return json.load(response)


class ShopServer(ThreadingHTTPServer):
    """The server. `rows` holds everything that it created."""

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.rows: dict[str, dict[str, Any]] = {}
        self._ids = count(1)

    def respond(self, method: str, path: str, fields: dict[str, Any]) -> tuple[int, object]:
        kind, _, row_id = path[1:].partition("/")
        if method == "GET":
            return 200, [row for row in list(self.rows.values()) if row["kind"] == kind]
        if method == "DELETE":
            return 200, self.rows.pop(row_id, None)
        if fields.get("cents", 0) > CENTS_MAX:
            return 402, None
        row_id = str(next(self._ids))
        self.rows[row_id] = {**fields, "id": row_id, "kind": kind}
        return 200, self.rows[row_id]


class _Handler(BaseHTTPRequestHandler):
    server: ShopServer

    def do_GET(self) -> None:
        fields = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        allowed = self.headers["X-Api-Key"] == API_KEY
        status, body = self.server.respond(self.command, self.path, fields) if allowed else (401, None)
        with suppress(ConnectionError):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    do_POST = do_DELETE = do_GET


def main() -> None:
    with ShopServer(8900) as server, suppress(KeyboardInterrupt):
        server.serve_forever()
