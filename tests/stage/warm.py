"""What the fork server imports once, so that no child has to."""

import gc
from importlib import import_module

from tests.stage import starter

starter.preload(str(starter.ROOT), "tests.faults.crash.child", "tests.stage.sandbox", "tests.stage.scene")
gc.set_threshold(*import_module("server.cli.main").GC_THRESHOLDS)  # as in a process that `remit` starts
