"""Lets a backup or restore delete its plain-text files when it is told to stop."""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def cleaning_up_on_sigterm() -> Iterator[None]:
    """Treat SIGTERM and a closed terminal like Ctrl-C, so that the block's cleanup runs."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    numbers = [signal.SIGTERM]
    if hasattr(signal, "SIGHUP") and signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it
        numbers.append(signal.SIGHUP)
    # asyncio turns SIGINT into a cancellation. An exception at any other point could lose a command that is starting.
    previous = {signal.SIGINT: signal.signal(signal.SIGINT, signal.default_int_handler)}
    for number in numbers:
        previous[number] = signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
