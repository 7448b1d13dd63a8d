import json
import threading
from functools import partialmethod
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from urllib.parse import parse_qsl

import pytest

from remit.testing import Harness


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        request = SimpleNamespace(
            line=f"{self.command} {path}", query=dict(parse_qsl(query)), headers=self.headers, body=body
        )
        self.server.requests.append(request)
        route = self.server.routes.get(request.line, (404, {}))
        status, content, *headers = route(request) if callable(route) else route
        text = content if isinstance(content, str | bytes) else json.dumps(content)
        data = text if isinstance(text, bytes) else text.encode()
        self.send_response(status)
        for name, value in [*headers, ("Content-Length", len(data))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_CONNECT = respond

    def log_message(self, *args):
        pass


class Api(ThreadingHTTPServer):
    """`routes` maps "METHOD /path" to (status, body, *headers), or to a function of the request that returns that."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.routes, self.requests, self.url = {}, [], f"http://127.0.0.1:{self.server_port}"

    def sent(self, line):
        return [request for request in self.requests if request.line == line]

    def collection(self, path):
        """Serve create, list and delete, and return the live rows. IDs are too large for a float."""
        rows = []

        def create(request):
            row = {"id": 2**60 + len(self.requests), **json.loads(request.body)}
            rows.append(row)
            self.routes[f"DELETE {path}/{row['id']}"] = lambda _: (204, rows.remove(row) or "")
            return 201, row

        self.routes |= {f"POST {path}": create, f"GET {path}": (200, {"data": rows})}
        return rows


@pytest.fixture
def short_waits(monkeypatch):
    """Follow a waiting command for five simulated minutes instead of an hour."""
    monkeypatch.setattr(Harness, "settle", partialmethod(Harness.settle, within_s=300))


@pytest.fixture
def api():
    with Api() as server:
        threading.Thread(target=server.serve_forever, args=(0.005,), daemon=True).start()
        yield server
        server.shutdown()
