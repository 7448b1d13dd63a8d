"""Runs `remit move-to-postgresql` with the given arguments, and exits with status 9 before its last commit."""

import os
import sys

from execution.store.transfer import JournalTransfer

from server.cli.main import run

if __name__ == "__main__":
    JournalTransfer.activate = lambda *_: os._exit(9)
    run(["move-to-postgresql", *sys.argv[1:]])
