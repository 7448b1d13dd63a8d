"""Runs `remit move-to-postgresql` with the given arguments, and exits with status 9 before its last commit."""

import os
import sys
from importlib import import_module
from importlib.util import find_spec

from server.cli.main import run

PLACES = ("execution.store.maintenance", "execution.store._maintenance", "execution.store")
"""The package of `transfer`, today and in earlier releases."""

if __name__ == "__main__":
    package = next(filter(find_spec, PLACES))
    import_module(f"{package}.transfer").JournalTransfer.activate = lambda *_: os._exit(9)
    run(["move-to-postgresql", *sys.argv[1:]])
