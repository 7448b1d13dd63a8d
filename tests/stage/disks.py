"""Makes one process's disk writes fail for as long as a test needs."""

import contextlib
import resource
from collections.abc import Iterator


@contextlib.contextmanager
def nothing_written(pid: int) -> Iterator[None]:
    """Whatever that process writes to a file fails (setrlimit(2), RLIMIT_FSIZE); pipes and sockets are not files."""
    before = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (0, before[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, before)
