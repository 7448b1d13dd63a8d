"""Provides the peers that Remit is compared with, and prints comparisons.

The peers are pinned in `peers.txt`, and are installed into `.venv/peers` or BENCH_PEERS.
"""

import os
import subprocess
import sys
from pathlib import Path

SCRIPTS = Path(__file__).with_name("scripts")
PINS = Path(__file__).with_name("peers.txt")
RUN_MAX_S = 600


class Unavailable(Exception):
    """Something cannot be measured on this machine. The other measurements continue."""


def output_of(*command, **options):
    """Run a program and return its output. Raises Unavailable with the last line of its error."""
    try:
        done = subprocess.run(command, capture_output=True, timeout=RUN_MAX_S, **options)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unavailable(str(error)) from error
    if done.returncode:
        raise Unavailable(done.stderr.decode().strip().rpartition("\n")[2] or f"exit status {done.returncode}")
    return done.stdout


def peers_folder():
    return Path(os.environ.get("BENCH_PEERS") or Path(sys.prefix, "peers")).absolute()


def peers_python():
    """Return the interpreter of the peers' environment, which is installed on first use."""
    folder = peers_folder()
    python, installed = folder / "bin" / "python", folder / PINS.name
    if not installed.exists() or installed.read_text() != PINS.read_text():
        output_of(sys.executable, "-m", "venv", folder)
        pip = (python, "-m", "pip", "--disable-pip-version-check", "--retries=1")
        output_of(*pip, "install", "--no-deps", "--only-binary=:all:", "-r", PINS)
        installed.write_text(PINS.read_text())
    return python


def npm_program(package, name):
    """Return a program of an npm package with its version, which is installed on first use."""
    folder = peers_folder() / package.rpartition("/")[2]
    path = folder / "node_modules/.bin" / name
    if not path.exists():
        output_of("npm", "install", "--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund", package)
    return path


def print_ratio(baseline, ratio, *, at_least=None, at_most=None):
    verdict = ""
    if at_least is not None:
        verdict = f"  target at least {at_least}: {'met' if ratio >= at_least else 'MISSED'}"
    if at_most is not None:
        verdict = f"  target at most {at_most}: {'met' if ratio <= at_most else 'MISSED'}"
    print(f"  Remit / {baseline:12}{ratio:5.2f}{verdict}")
