"""Hands the state that a new process inherits to a starter, which forks the real program from it.

Usage: `python -I -S launcher.py SOCKET`, where SOCKET is an open descriptor. It imports as little as it can.
"""

import _signal
import _socket
import marshal
import os
import sys


def main():
    starter = _socket.socket(fileno=int(sys.argv[1]))
    inherited = {
        "environment": dict(os.environ),
        "folder": os.getcwd(),
        "umask": os.umask(0),
        "new_session": os.getsid(0) == os.getpid(),
        "group": 0 if os.getpgrp() == os.getpid() else os.getpgrp(),
        "ignored": [number for number in _signal.valid_signals() if _signal.getsignal(number) == _signal.SIG_IGN],
        "encodings": [(stream.encoding, stream.errors) for stream in (sys.stdin, sys.stdout, sys.stderr)],
    }
    streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
    starter.sendmsg([marshal.dumps(inherited)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])


if __name__ == "__main__":
    main()
