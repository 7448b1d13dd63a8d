"""Runs a release's command line with a folder in place of /: `installing_isolated ROOT CODE ARGUMENT...`.

An isolated service gets the installation in CODE as its copy of Remit.
"""

import sys
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from server.cli.main import run
from tests.support.linked_code import link_code

if __name__ == "__main__":
    root, code, *arguments = sys.argv[1:]
    package = "server._isolated" if find_spec("server._isolated") else "server.hosting.isolated"
    service = import_module(f"{package}.service")
    service.ROOT = Path(root)
    service.copy_code = partial(link_code, Path(code))
    sys.exit(run(arguments))
