"""`remit up` forks its roles from one import, and the gateway still holds no credential and no private key."""

import base64
import json
import os
import signal
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.support.desk import Desk
from tests.support.services import wait_until
from tests.system.e2e.world import REMIT
from tests.testbeds.child import Child

PASSWORD = "only-the-worker-may-know-3f9a71"
WAIT_S = 120
RECORD_READS = """
import os, sys
opened = set()

def report():
    with open(os.path.join(os.path.dirname(__file__), f"{os.getpid()}.reads"), "a") as file:
        print(*opened, file=file)

def note(event, arguments):
    if event == "open" and str(arguments[0]).endswith((".pem", ".password")):
        opened.add(os.path.basename(os.path.dirname(arguments[0])))
        report()

sys.addaudithook(note)
os.register_at_fork(after_in_child=report)
"""
"""A `sitecustomize` that lists the folders in which a process, or one that it was forked from, opened a secret."""


@pytest.fixture
def desk(tmp_path):
    made = Desk(tmp_path / "home")
    assert made.remit("init", "--operator", "olivia").code == 0
    made.rewrite("start = true", "start = false")
    return made


@contextmanager
def running(desk, **variables):
    environment = {"PATH": os.defpath, "HOME": str(desk.home.parent), **variables}
    up = Child(
        [*REMIT, "up", "--json", "--home", desk.home], desk.home.parent / "log", env=environment, stop_signal="TERM"
    )
    try:
        up.wait_for(lambda: "\n}\n" in up.log.read_text())
        log = up.log.read_text()
        yield up, json.loads(log[log.index("{\n") : log.index("\n}\n") + 2])["processes"]
    finally:
        up.stop()


def parent_of(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def children_of(pid):
    return {int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()}


def is_running(pid):
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    return False


def restart(up, role, pid, parent):
    """Kill a role, and return the ID of the process that replaces it among the children of `parent`."""
    before = children_of(parent)
    restarts = up.log.read_text().count(f"The {role} is running again")
    os.kill(pid, signal.SIGKILL)
    up.wait_for(lambda: up.log.read_text().count(f"The {role} is running again") > restarts)
    (replacement,) = children_of(parent) - before
    return replacement


def found_in_memory(pid, secrets):
    """Return the names of the secrets that are anywhere in the process's writable memory, also in freed parts."""
    found = set()
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, permissions, *_ = line.split()
            start, end = (int(address, 16) for address in addresses.split("-"))
            if permissions.startswith("rw"):
                with suppress(OSError):  # unmapped meanwhile
                    content = os.pread(memory.fileno(), end - start, start)
                    found |= {name for name, forms in secrets.items() if any(form in content for form in forms)}
    return found


def secrets_of(desk):
    def forms(key_file):
        raw = load_pem_private_key(key_file.read_bytes(), None).private_bytes_raw()
        return raw, key_file.read_bytes().splitlines()[1], base64.urlsafe_b64encode(raw).rstrip(b"=")

    (issuer,) = desk.home.glob("keys/*.pem")
    (operator,) = desk.home.glob("operators/*.pem")
    return {"issuer": forms(issuer), "operator": forms(operator), "password": [PASSWORD.encode()]}


def test_a_forked_gateway_holds_no_secret_even_after_a_restart(desk, tmp_path):
    (desk.home / "secrets/blog.password").write_text(PASSWORD)
    secrets = secrets_of(desk)
    hook = tmp_path / "hook"
    hook.mkdir()
    (hook / "sitecustomize.py").write_text(RECORD_READS)

    def read_by(pid):
        return set((hook / f"{pid}.reads").read_text().split())

    with running(desk, PYTHONPATH=str(hook)) as (up, roles):
        assert read_by(up.pid) >= {"keys", "operators"}
        up.wait_for(lambda: read_by(roles["worker"]))
        assert read_by(roles["worker"]) == {"secrets"}
        forks = parent_of(roles["gateway"])
        assert {parent_of(pid) for pid in roles.values()} == {forks} != {up.pid}
        assert "operator" in found_in_memory(up.pid, secrets)
        assert found_in_memory(roles["worker"], secrets) == {"password"}
        for pid in (roles["gateway"], roles["console"], forks):
            assert found_in_memory(pid, secrets) == read_by(pid) == set()

        gateway = restart(up, "gateway", roles["gateway"], forks)
        assert "The gateway stopped: it was killed by signal 9" in up.log.read_text()
        assert found_in_memory(gateway, secrets) == read_by(gateway) == set()

        os.kill(forks, signal.SIGKILL)
        wait_until(lambda: not is_running(forks), timeout_s=WAIT_S)
        gateway = restart(up, "gateway", gateway, up.pid)
        assert found_in_memory(gateway, secrets) == set()
        assert is_running(roles["worker"])
    assert not any(map(is_running, (gateway, *roles.values())))


def test_a_password_in_the_environment_reaches_only_the_worker(desk):
    desk.rewrite('password_file = "secrets/blog.password"', 'password_env = "BLOG_PASSWORD"')
    secrets = secrets_of(desk)
    with running(desk, BLOG_PASSWORD=PASSWORD) as (up, roles):
        assert found_in_memory(roles["worker"], secrets) == {"password"}
        gateway = roles["gateway"]
        assert found_in_memory(gateway, secrets) == found_in_memory(roles["console"], secrets) == set()
        gateway = restart(up, "gateway", gateway, up.pid)
        assert found_in_memory(gateway, secrets) == set()

        forks = parent_of(roles["worker"])
        up.kill()
        wait_until(lambda: not any(map(is_running, (forks, gateway, *roles.values()))), timeout_s=WAIT_S)
