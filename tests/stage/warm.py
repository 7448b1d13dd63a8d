"""What the fork server imports once, so that no child has to."""

from tests.stage import starter

starter.preload(str(starter.ROOT), "tests.crash.child", "tests.stage.sandbox", "tests.stage.scene")
