"""Runs tests in a network namespace, in which `ADDRESS` looks like another machine and nothing else is reachable."""

import os
import socket
import subprocess
import sys

from tests.repo.tree import ROOT
from tests.support.availability import require_service
from tests.testbeds.agents.isolation import SYSTEM_PATH, missing_tools

ADDRESS = "192.0.2.10"


def failures_in_own_network(file, folder):
    """Run the tests of a file that pytest does not collect by its name. Return the output unless all have passed."""
    require_service("network namespaces", not missing_tools())
    as_user = [] if os.geteuid() == 0 else ["--map-current-user", "--keep-caps"]
    script = f'ip link set lo up && ip address add {ADDRESS}/32 dev lo && exec "$@"'
    pytest = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={folder}/tests", file]
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    variables["PATH"] += f":{SYSTEM_PATH}"
    command = ["unshare", *as_user, "--net", "sh", "-c", script, "sh", *pytest]
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True)
    if done.returncode == 0 and "SKIPPED" not in done.stdout:
        return ""
    print(done.stdout + done.stderr)
    return done.stdout + done.stderr or f"status {done.returncode}"


def require_own_network():
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this file through its test_ file"
