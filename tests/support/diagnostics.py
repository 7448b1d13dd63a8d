"""Collects a home's metrics and traces, and reads its support bundles."""

import contextlib
import http.server
import re
import tarfile
import threading
from collections.abc import Iterator
from pathlib import Path

from tests.system.e2e.world import Home


def measuring(home: Home) -> str:
    """Switch the figures on; where they are."""
    file = home.path / "remit.toml"
    text = file.read_text()
    switched = re.sub(r"(\[metrics\][^\[]*?enabled = )false", r"\1true", text)
    assert switched != text
    file.write_text(switched)
    port = re.search(r"\[metrics\][^\[]*?port = (\d+)", text)
    assert port is not None
    return f"http://127.0.0.1:{port.group(1)}/metrics"


class Collector(http.server.BaseHTTPRequestHandler):
    """Takes what an exporter sends."""

    received: list[bytes]

    def do_POST(self) -> None:
        self.received.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.send_header("Content-Type", "application/x-protobuf")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *arguments: object) -> None:
        return


@contextlib.contextmanager
def collecting() -> Iterator[tuple[str, list[bytes]]]:
    received: list[bytes] = []

    class Handler(Collector):
        pass

    Handler.received = received
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}/v1/traces", received
        finally:
            server.shutdown()
            thread.join()


def read(file: Path) -> dict[str, str]:
    with tarfile.open(file) as archive:
        members = [(entry.name.removeprefix("remit-bundle/"), archive.extractfile(entry)) for entry in archive]
        return {name: opened.read().decode() for name, opened in members if opened is not None}
