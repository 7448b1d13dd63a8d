"""Imports the authorization code with probes, which record its refusals and can remove one. No file is changed."""

import builtins
from importlib.machinery import SourceFileLoader

from tests.faults.soak.refusals.finding import PROBE, instrument


class Probe:
    def __init__(self):
        self.reached = set()
        self.removed = None

    def __call__(self, key, value, refuses_if):
        if bool(value) != refuses_if:
            return value
        self.reached.add(key)
        return not refuses_if if key == self.removed else value


def install(probe, root, patterns):
    """Make later imports of the matching files call the probe, and return their refusals."""
    compiled = {}
    refusals = []
    for pattern in patterns:
        files = sorted(root.glob(pattern))
        assert files, f"No file matches {pattern}."
        for file in files:
            tree, found = instrument(file.relative_to(root).as_posix(), file.read_text())
            compiled[str(file)] = compile(tree, str(file), "exec", dont_inherit=True)
            refusals += found

    # This bypasses the bytecode cache, so no other process can load a probe.
    get_code = SourceFileLoader.get_code
    SourceFileLoader.get_code = lambda loader, name: compiled.get(loader.path) or get_code(loader, name)
    setattr(builtins, PROBE, probe)
    return refusals
