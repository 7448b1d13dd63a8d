"""A loopback HTTP server for the mock of a vendor's API. A subclass keeps the state and implements `respond`."""

import json
import threading
from collections import deque
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    query: dict[str, str]
    headers: Message
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)


class Vendor:
    """Use it as a context manager. `respond` returns (status, body) or (status, body, headers)."""

    def __init__(self):
        self.requests = []
        self._faults = deque()
        self._lock = threading.Lock()

    def respond(self, request):
        raise NotImplementedError

    def __enter__(self):
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.vendor = self
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *error):
        self._server.shutdown()
        self._server.server_close()

    @property
    def writes(self):
        return [request for request in self.requests if request.method != "GET"]

    def fail_next(self, status, body=None, headers=None):
        """Refuse the next request that is not a GET."""
        self._faults.append(lambda request: (status, body or {}, headers or {}))

    def recover(self):
        """Drop the failures that are still to come."""
        self._faults.clear()

    def lose_next_response(self):
        """Apply the next request that is not a GET, and close its connection without a response."""

        def apply_and_drop(request):
            self.respond(request)

        self._faults.append(apply_and_drop)

    def handle(self, request):
        with self._lock:
            self.requests.append(request)
            if self._faults and request.method != "GET":
                return self._faults.popleft()(request)
            return self.respond(request)


class _Handler(BaseHTTPRequestHandler):
    def serve(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        response = self.server.vendor.handle(Request(self.command, path, dict(parse_qsl(query)), self.headers, body))
        if response is None:
            return
        status, content, *headers = response
        is_json = not isinstance(content, bytes)
        data = json.dumps(content).encode() if is_json else content
        self.send_response(status)
        defaults = {"Content-Type": "application/json" if is_json else "text/plain", "Content-Length": len(data)}
        for name, value in (defaults | dict(*headers)).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def log_message(self, *args):
        pass
