"""Starts a process that has no network but loopback, and nothing of this machine's environment."""

import os
import shutil
import socket
import stat
import subprocess
import sys
from pathlib import Path
from typing import Final

from tests.repo.tree import ROOT
from tests.testbeds.child import Child
from tests.testbeds.clients import cache, node_program

SYSTEM_PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin"
_VARIABLES: Final = frozenset({"PATH", "LANG", "PWD", "SHLVL", "_"})
"""The shell that `Child` uses adds the last three."""


def start_isolated(module: str, *arguments: object, log: Path) -> Child:
    """Run a Python module in namespaces of its own. Every process that it starts ends with it."""
    node = Path(node_program()).parent
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    namespaces = ["unshare", *as_root, "--net", "--pid", "--mount-proc", "--fork", "--kill-child"]
    environment = {"PATH": f"{cache() / 'agents/bin'}:{node}:{SYSTEM_PATH}", "LANG": "C.UTF-8"}
    return Child([*namespaces, sys.executable, "-m", module, *arguments], log, env=environment, cwd=ROOT)


def missing_tools(*others: str) -> list[str]:
    """Return the system programs that this machine lacks, of these and those that the isolation needs."""
    return [name for name in ("unshare", "ip", *others) if shutil.which(name, path=SYSTEM_PATH) is None]


def require_isolation() -> None:
    """Fail unless this process descends from `start_isolated`."""
    interfaces = [name for _, name in socket.if_nameindex()]
    assert interfaces == ["lo"], f"this process can reach a network: {interfaces}"
    assert os.environ.keys() <= _VARIABLES, f"this process inherited variables: {sorted(os.environ)}"


def start_loopback() -> None:
    """A new network namespace has its loopback interface switched off."""
    require_isolation()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def use_private_tmp(folder: Path) -> None:
    """Replace /tmp with an empty folder, apart from the test's own files.

    Codex's sandbox puts placeholders such as `.git` into /tmp, which other tests would take for a checkout.
    """
    _cover(Path("/tmp"), [folder, ROOT, Path(sys.prefix)])


def open_checkout_to_other_users() -> None:
    """Replace a folder that only its owner may enter, if the checkout is in one."""
    for folder in (*reversed(ROOT.parents), ROOT):
        if not folder.stat().st_mode & stat.S_IXOTH:
            _cover(folder, [*filter(Path.is_dir, ROOT.iterdir()), Path(sys.prefix)])


def _cover(top: Path, paths: list[Path]) -> None:
    """Replace a folder with an empty one, apart from those of the paths that are in it."""
    require_isolation()
    kept = {path: os.open(path, os.O_RDONLY) for path in paths if path.is_relative_to(top)}
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", top], check=True)
    for path, descriptor in kept.items():
        path.mkdir(parents=True, exist_ok=True)
        bind = ["mount", "--no-canonicalize", "--bind", f"/proc/self/fd/{descriptor}", path]
        subprocess.run(bind, pass_fds=[descriptor], check=True)
        os.close(descriptor)
