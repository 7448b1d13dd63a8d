"""Runs a `remit` command as a child of `remit up`. It stops when stdin closes, so it cannot outlive a killed parent."""

import os
import signal
import threading

from remit.__main__ import main


def _terminate_at_eof() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    threading.Thread(target=_terminate_at_eof, daemon=True).start()
    main()
