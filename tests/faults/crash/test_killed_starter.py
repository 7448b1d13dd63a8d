"""The sandbox exits when its parent is killed."""

import subprocess
from pathlib import Path

from server.app import SystemClock, UlidGenerator
from server.configuration.loader import child_environment, load_config, own_command
from server.runtime.children.sandbox_process import port_file
from server.setup.installing.init_home import create_home

END_MAX_S = 30.0


def test_sandbox_exits_when_its_worker_is_killed(tmp_path: Path) -> None:
    home = tmp_path / "home"
    create_home(home, clock=SystemClock(), ids=UlidGenerator(), operator="olivia")
    words = [*own_command(), "worker", "--home", str(home)]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True, env=child_environment()) as worker:
        assert worker.stderr is not None
        assert any("is ready" in line for line in worker.stderr)
        assert port_file(load_config(home)).exists()
        worker.kill()
        worker.communicate(timeout=END_MAX_S)  # both hold the other end of this pipe
