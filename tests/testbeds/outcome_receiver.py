"""A receiver of outcome events on a loopback port."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

from tests.system.integration.world import eventually


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        headers = {name.lower(): value for name, value in self.headers.items()}
        post = SimpleNamespace(body=body, headers=headers, status=self.server.status, **json.loads(body))
        if post.data.get("command_id") in self.server.refused:
            post.status = 500
        self.server.posts.append(post)
        self.server.responds.wait()
        self.send_response(post.status)
        if self.server.retry_after is not None:
            self.send_header("retry-after", self.server.retry_after)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class OutcomeReceiver(ThreadingHTTPServer):
    """It responds with `status`, or with 500 for the commands in `refused`, and hangs while `responds` is cleared."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/hook?key=private-part"
        self.posts = []
        self.status = 200
        self.retry_after = None
        self.refused = set()
        self.responds = threading.Event()
        self.responds.set()

    async def hears(self, command, outcome, status=200):
        """Wait for the post about a command, given as its status, and return it."""

        def matching():
            wanted = (command["command_id"], outcome, status)
            return [
                each for each in self.posts if (each.data["command_id"], each.data["outcome"], each.status) == wanted
            ]

        async def has_arrived():
            return bool(matching())

        await eventually(has_arrived, f"the event {outcome}")
        return matching()[0]


@contextmanager
def outcome_receiver():
    with OutcomeReceiver() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield server
        finally:
            server.responds.set()
            server.shutdown()
            thread.join()
