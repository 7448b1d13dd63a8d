"""Postpones garbage collection while a process starts. Imports leave almost no garbage, so looking for it is wasted."""

import gc
from typing import Final

START_UP_OBJECTS_MAX: Final = 500_000
"""After this many new objects, collection resumes even without a call of `end_start_up`."""

_usual: tuple[int, ...] = ()


def begin_start_up() -> None:
    """Postpone the next collection. Only a program's entry point may call this."""
    global _usual
    if not _usual:
        _usual = gc.get_threshold()
        gc.set_threshold(START_UP_OBJECTS_MAX)
        gc.callbacks.append(_resume)


def end_start_up() -> None:
    """Resume collection, and exempt the objects that exist by now. It does nothing at any other time."""
    if _usual:
        gc.freeze()
        _resume()


def _resume(*_: object) -> None:
    global _usual
    gc.set_threshold(*_usual)
    gc.callbacks.remove(_resume)
    _usual = ()
