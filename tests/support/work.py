"""Counts work, which unlike time does not depend on the machine's load."""

import sys
import threading


def lines_run(function, *arguments):
    """Return how many lines of Python a call runs in this thread."""
    count = 0

    def trace(frame, event, argument):
        nonlocal count
        count += event == "line"
        return trace

    earlier = sys.gettrace()
    sys.settrace(trace)
    try:
        function(*arguments)
    finally:
        sys.settrace(earlier)
    return count


def calls_of(monkeypatch, owner, name):
    """Return a list that gets the thread of each later call of a function or method."""
    threads = []
    original = getattr(owner, name)

    def recorded(*arguments, **options):
        threads.append(threading.current_thread())
        return original(*arguments, **options)

    monkeypatch.setattr(owner, name, recorded)
    return threads
