"""`python -m tests.adapters.database.batches.dying_worker HOME ROUND ROWS` runs a worker for three batches.

It loses the connection at the second and kills itself at the third. ROUND decides on which side of each commit.
If it is `reading` or `storing`, the worker kills itself halfway through that part of choosing the rows.
"""

import itertools
import os
import signal
import sys
from unittest.mock import patch

from adapters.database.batches import pacing
from adapters.database.batches.choice import storage
from adapters.database.connection.session import Session
from adapters.database.markers import Marker
from server.cli.main import run


def faulty_commit(round_number):
    commit = Session.commit
    numbers = itertools.count(1)
    is_committed = {1: True, 2: round_number % 2 == 0, 3: round_number % 4 in (1, 2)}

    async def faulty(session, *statements):
        number = next(numbers)
        session.is_commit_sent = True
        if is_committed[number]:
            await commit(session, *statements)
        if number == 2:
            raise ConnectionError("lost")
        if number == 3:
            os.kill(os.getpid(), signal.SIGKILL)

    return faulty


def fault(round_name):
    add = storage.Spool.add
    store = Marker.store

    def add_and_die(spool, portion):
        add(spool, portion)
        if spool.portions:
            os.kill(os.getpid(), signal.SIGKILL)

    async def store_and_die(marker, key, *, payload):
        await store(marker, key, payload=payload)
        await marker.session.run("SELECT 1")
        os.kill(os.getpid(), signal.SIGKILL)

    if round_name == "reading":
        return patch.object(storage.Spool, "add", add_and_die)
    if round_name == "storing":
        return patch.object(Marker, "store", store_and_die)
    return patch.object(Session, "commit", faulty_commit(int(round_name)))


if __name__ == "__main__":
    home, round_name, rows = sys.argv[1:]
    with fault(round_name), patch.object(pacing, "ROWS_MAX", int(rows)), patch.object(storage, "PORTION_ROWS", 1_000):
        run(["worker", "--home", home])
