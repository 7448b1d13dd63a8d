"""`python -m tests.faults.fuzz [TARGET …] [--seconds N]`: a coverage-guided fuzzer on all that strangers may send.

Each target runs in a process of its own for that long. The exit status is 1 when one of them failed; what it printed
then names the input. It is 3 where no coverage-guided fuzzer exists for this Python and machine.
"""

import argparse
import importlib.util
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

ABSENT: Final = 3
_TRIED: Final = re.compile(r"number_of_executed_units:\s*(\d+)")


def main() -> int:
    """Run the targets one after the other."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.fuzz", description=__doc__)
    parser.add_argument("targets", nargs="*", metavar="TARGET", help="default: all")
    parser.add_argument("--seconds", type=int, default=60, help="for each target")
    given = parser.parse_args()
    if not given.targets:
        from tests.faults.fuzz.targets import TARGETS  # this imports Remit, which takes seconds

        given.targets = list(TARGETS)
    if importlib.util.find_spec("atheris") is None:
        print("no coverage-guided fuzzer for this Python and machine")
        return ABSENT
    with tempfile.TemporaryDirectory() as scratch:
        command = [sys.executable, "-m", "tests.faults.fuzz.one", str(given.seconds), scratch, *given.targets]
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as run:
            results = (line.rsplit(maxsplit=1) for line in run.stdout)  # a name can have a space
            passed = [name for name, status in results if report(name, status, Path(scratch))]
    return 0 if passed == given.targets else 1


def report(name: str, status: str, folder: Path) -> bool:
    """Print a target's result, and return whether no input failed."""
    output = (folder / f"{name}.log").read_text(errors="replace")
    found = _TRIED.search(output)
    if status == "0" and found is not None and int(found[1]):
        print(f"{name}: {found[1]} inputs, none failed", flush=True)
        return True
    print(f"{name}: FAILED\n{output[-8_000:]}", flush=True)
    return False


sys.exit(main())
