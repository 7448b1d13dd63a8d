"""Installs public programs from PyPI, each in its own environment."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASES = Path(os.environ.get("TEST_APPLICATIONS", Path(tempfile.gettempdir(), f"remit-applications-{os.getuid()}")))


def run(*command, **options):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr


def installed(requirements):
    """Return the Python of an environment with these packages. Later runs use it again."""
    folder = RELEASES / requirements[0].replace("==", "-")
    program = folder / "bin/python"
    if not (folder / "complete").exists():
        run(sys.executable, "-m", "venv", "--clear", folder)
        run(program, "-m", "pip", "install", "--no-compile", *requirements)
        (folder / "complete").touch()
    return program
