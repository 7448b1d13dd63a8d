"""A private NATS server with JetStream on loopback that a test may kill and wipe."""

import json
import shutil
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.services import SYSTEM_PATH, free_port
from tests.testbeds.child import Child

PROGRAM = shutil.which("nats-server", path=SYSTEM_PATH)


@contextmanager
def private_nats(configuration=None):
    with ExitStack() as cleanup:
        server = Nats(cleanup, configuration)
        server.start()
        yield server


class Nats:
    def __init__(self, cleanup, configuration=None):
        self._cleanup = cleanup
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="remit-nats-")))
        self.port = free_port()
        self.url = f"nats://127.0.0.1:{self.port}"
        self._options = []
        if configuration:
            (self.folder / "nats.conf").write_text(json.dumps(configuration))
            self._options = ["-c", self.folder / "nats.conf"]

    def start(self):
        log = self.folder / "nats.log"
        log.unlink(missing_ok=True)
        command = [PROGRAM, "-a", "127.0.0.1", "-p", self.port, "-js", "-sd", self.folder / "data", *self._options]
        self.process = Child(command, log)
        self._cleanup.callback(self.process.stop)
        self.process.wait_for(lambda: "Server is ready" in log.read_text())

    def kill(self):
        self.process.stop()

    def wipe(self):
        """Kill the server and delete its streams and consumers."""
        self.kill()
        shutil.rmtree(self.folder / "data")
