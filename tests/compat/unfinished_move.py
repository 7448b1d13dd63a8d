"""Runs `remit move-to-postgresql` with the given arguments, and exits with status 9 before its last commit."""

import os
import sys

from server.cli.main import run

try:
    from execution.store._maintenance.transfer import JournalTransfer
except ModuleNotFoundError:  # in the first releases
    from execution.store.transfer import JournalTransfer

if __name__ == "__main__":
    JournalTransfer.activate = lambda *_: os._exit(9)
    run(["move-to-postgresql", *sys.argv[1:]])
