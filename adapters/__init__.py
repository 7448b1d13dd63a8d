"""The only code that talks to the outside. Adding an adapter:

1. Implement the port in `adapters/`. HTTP goes through `adapters/transport/http.py`, which already opens connections
   before the
   fence, bounds everything, and classes outcomes by what is known about the effect; an effect that takes several
   requests sends them in turn on that one connection (`adapters/transport/writes.py`).
2. Declare its `Bounds` and where each number comes from, a `LookupContract` for its reads, and a `probe()` for
   `remit doctor` (`execution/ports/probes.py`).
3. Give it a stand-in with fault switches in `adapters/sandbox/`, and run the port's suite in `tests/conformance/`
   against the stand-in and the real thing.
"""

import remit._moved  # noqa: F401 - installs the aliases for old import paths
