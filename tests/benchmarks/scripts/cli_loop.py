"""Runs one `remit` command per line of stdin, so that an approval does not cost an interpreter start."""

import contextlib
import json
import sys

from server.cli.main import main

for line in sys.stdin:
    with contextlib.suppress(SystemExit):
        main(json.loads(line))
    print("\0", flush=True)
