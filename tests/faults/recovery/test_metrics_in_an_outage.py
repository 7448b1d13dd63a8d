"""A gateway that waits for its journal answers on its metrics port too."""

import re
import socket

import httpx
import pytest

from tests.support.desk import Desk
from tests.support.services import free_port
from tests.system.e2e.world import REMIT
from tests.testbeds.child import Child

pytestmark = pytest.mark.services


def test_a_scrape_is_refused_instead_of_left_waiting(tmp_path, monkeypatch):
    desk, port = Desk(tmp_path / "home"), free_port()
    assert desk.remit("init", "--operator", "olivia").code == 0
    text = re.sub(r"(?ms)^\[metrics\].*?(?=^\[|\Z)", "", desk.settings.read_text())
    desk.settings.write_text(f"{text}\n[metrics]\nenabled = true\nport = {port}\n")
    with socket.socket() as down:  # bound but not listening, so it refuses connections
        down.bind(("127.0.0.1", 0))
        monkeypatch.setenv("REMIT_DATABASE_URL", f"postgresql://remit@127.0.0.1:{down.getsockname()[1]}/remit")
        words = ["serve", "--http", "--no-worker", "--port", free_port(), "--home", desk.home]
        gateway = Child([*REMIT, *words], tmp_path / "gateway.log")
        try:
            gateway.wait_for(lambda: "waiting for the journal" in gateway.log.read_text())
            assert httpx.get(f"http://127.0.0.1:{port}/metrics", timeout=30, trust_env=False).status_code == 503
        finally:
            gateway.stop()
