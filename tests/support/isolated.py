"""A real account for the tests of isolated services. Only systemd is simulated, and / is a temporary folder."""

import os
import pwd
import secrets
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from server.hosting.isolated import service
from server.hosting.isolated.code import copy_code
from tests.support.availability import unavailable
from tests.support.desk import Finished
from tests.support.linked_code import link_code
from tests.testbeds import fake_systemctl


@dataclass
class Person:
    """The account in which the agent runs. `code` is its own installation of Remit."""

    root: Path
    name: str

    def command(self, *words):
        become = ["setpriv", f"--reuid={self.name}", f"--regid={self.name}", "--clear-groups"]
        return [*become, "env", "-i", f"HOME={self.root}/anna", f"PATH={service.PATH}", *map(str, words)]

    def run(self, *words):
        done = subprocess.run(self.command(*words), cwd=self.root / "anna", capture_output=True, text=True)
        return Finished(done.returncode, done.stdout, done.stderr)

    def remit(self, *words):
        return self.run(self.root / "code/bin/remit", "--json", *words)


@pytest.fixture
def person(monkeypatch):
    if not sys.platform.startswith("linux") or os.geteuid() != 0:
        unavailable("creating accounts needs root on Linux")
    # Not in /tmp, because the service may get a copy of Python, whose folders only root may be able to change.
    root = Path(tempfile.mkdtemp(prefix="remit-isolated-", dir="/var/lib"))
    name = f"remit-test-{secrets.token_hex(4)}"
    root.chmod(0o755)
    systemctl = root / "bin/systemctl"
    systemctl.parent.mkdir()
    systemctl.write_text(f'#!/bin/sh\nexec {sys.executable} -S {fake_systemctl.__file__} {root} "$@"\n')
    systemctl.chmod(0o755)
    monkeypatch.setenv("PATH", f"{systemctl.parent}:{os.environ['PATH']}:/usr/sbin")
    monkeypatch.setattr(service, "ROOT", root)
    monkeypatch.setattr(service, "copy_code", partial(link_code, root / "code"))
    try:
        subprocess.run(["useradd", "--user-group", "--no-create-home", "--home-dir", root / "anna", name], check=True)
        (root / "anna").mkdir(mode=0o700)
        shutil.chown(root / "anna", name, name)
        copy_code(root / "code")
        yield Person(root, name)
    finally:
        fake_systemctl.stop(root)
        for account in accounts_under(root):
            subprocess.run(["userdel", "--force", account], check=True, capture_output=True)
        shutil.rmtree(root)


def accounts_under(root):
    return {user.pw_name for user in pwd.getpwall() if Path(user.pw_dir).is_relative_to(root)}
