"""Hands out loopback ports so that no two tests on this machine get the same one.

A port that is free now can be taken before its server starts or while it restarts. Ports therefore come from a counter
that all test processes share, in a range that neither the kernel nor `remit init` picks from.
"""

import fcntl
import os
import socket
import tempfile
from pathlib import Path

PORTS = range(10_100, 20_000)  # browsers refuse 10080
COUNTER = Path(tempfile.gettempdir(), f"remit-test-ports-{os.getuid()}")


def free_port():
    with open(os.open(COUNTER, os.O_RDWR | os.O_CREAT, 0o600), "r+b") as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        first = int.from_bytes(counter.read(8))
        for number in range(first, first + len(PORTS)):
            port = PORTS[number % len(PORTS)]
            if _can_bind(port):
                counter.seek(0)
                counter.write((number + 1).to_bytes(8))
                return port
    raise OSError("all test ports are in use")


def _can_bind(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def use_for_new_homes():
    """Give the homes that this process and its forks create their ports from the counter."""
    from server.setup.installing import init_home

    names = tuple(init_home._free_ports("names"))
    init_home._free_ports = lambda installation_id: {name: free_port() for name in names}


if __name__ == "__main__":
    print(free_port())
