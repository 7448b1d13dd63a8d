"""Installs the wheel and sets up a first home as a new user does, in an empty account."""

import socket
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.repo.tree import ROOT
from tests.support.bytecode import borrow_bytecode
from tests.support.desk import Desk

WAIT_S = 180


def init(tmp_path, url, user, password):
    (tmp_path / "password").write_text(password)
    words = ("--wordpress", url, "--user", user, "--password-file", str(tmp_path / "password"))
    return Desk(tmp_path / "home").remit("init", *words)


def installed_wheel(folder):
    """Install Remit in a new environment, which borrows the dependencies from this one."""
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    venv.create(folder, symlinks=True)
    pip = [sys.executable, "-m", "pip", "--python", folder / "bin/python", "install", "--no-index", "--no-deps"]
    subprocess.run(
        [*pip, "--no-compile", *folder.glob("*.whl")], env={"HOME": str(folder)}, check=True, capture_output=True
    )
    packages = Path(sysconfig.get_path("purelib", "venv", vars={"base": folder}))
    borrow_bytecode(packages)
    (packages / "dependencies.pth").write_text(str(Path(pytest.__file__).parents[1]))
    return folder / "bin/remit"


def is_listening(url):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", urlsplit(url).port)) == 0


@pytest.fixture(autouse=True)
def account(tmp_path, monkeypatch):
    for name in ("XDG_CONFIG_HOME", "CLAUDE_CONFIG_DIR", "CODEX_HOME", "GEMINI_CLI_HOME", "WSL_DISTRO_NAME"):
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "anna").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "anna"))
    monkeypatch.chdir(tmp_path / "anna")
