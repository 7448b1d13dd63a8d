"""Runs the life of a service under real systemd: `python -m tests.faults.soak.systemd`, as root on Debian.

It boots a guest once for each function in `systemd_boots.py`. See `tests/testbeds/systemd_guest.sh` for what it needs.
"""

import argparse
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from tests.faults.soak import systemd_boots
from tests.repo.tree import ROOT

RELEASE = "01bb27b3"
GUEST = ROOT / "tests/testbeds/systemd_guest.sh"
PACKAGES = {"linux.uml": "user-mode-linux", "debootstrap": "debootstrap", "mke2fs": "e2fsprogs"}
BOOT_S = 1_800


def run(*command, **options):
    return subprocess.run(command, check=True, **options)


def build_wheel(source, target):
    shutil.rmtree(target, ignore_errors=True)
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", target, cwd=source)


def fill_share(share):
    """The guest has no network, so it gets both releases and their dependencies as files."""
    with tempfile.TemporaryDirectory() as source:
        run("tar", "-x", cwd=source, input=run("git", "archive", RELEASE, cwd=ROOT, capture_output=True).stdout)
        build_wheel(source, share / "released")
    build_wheel(ROOT, share / "current")
    shutil.copy(systemd_boots.__file__, share)
    if not (share / "dependencies.tar").exists():
        with tempfile.TemporaryDirectory() as packages:
            pip = (sys.executable, "-m", "pip")
            run(*pip, "install", "--quiet", "--no-deps", "--target", packages, "-r", ROOT / "requirements.lock")
            run("tar", "-cf", share / "dependencies.tar", *os.listdir(packages), cwd=packages)


def run_boots(folder, first):
    if not (folder / "root.img").exists():
        run(GUEST, "build", folder, env=os.environ | {"GUEST_PYTHON": sysconfig.get_python_version()})
    fill_share(folder / "share")
    if first == 1:
        run(GUEST, "reset", folder)
    script = folder / "boot.sh"
    for number, boot in enumerate(systemd_boots.BOOTS[first - 1 :], first):
        print(f"Boot {number}: {boot.__name__}", flush=True)
        script.write_text(f"exec python3 -u /share/systemd_boots.py {number}\n")
        run(GUEST, "run", folder, script, env={"GUEST_TIMEOUT": str(BOOT_S), **os.environ})
    print("The service passed every boot.")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the guest in this folder, and reuse its image")
    parser.add_argument("--first", type=int, default=1, metavar="N", help="with --keep, continue at this boot")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("Building the guest needs root.")
    if missing := [package for program, package in PACKAGES.items() if not shutil.which(program)]:
        sys.exit(f"Run `apt-get install --no-install-recommends {' '.join(missing)}` first.")
    with tempfile.TemporaryDirectory(prefix="remit-guest-") as temporary:
        run_boots((options.keep or Path(temporary)).resolve(), options.first)


if __name__ == "__main__":
    main()
