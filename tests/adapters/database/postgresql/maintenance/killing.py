"""Injects a fault around the statement that has a maintenance action's effect.

`python -m tests.adapters.database.postgresql.maintenance.killing HOME POINT` runs a worker that kills itself.
"""

import asyncio
import os
import re
import signal
import sys
from contextlib import contextmanager
from unittest.mock import patch

import psycopg
from psycopg.pq import TransactionStatus

from server.cli.main import run

BEFORE, DURING, AFTER = POINTS = ("before", "during", "after")
_EFFECT = re.compile(rb'(CREATE|DROP) INDEX|SELECT .*"remit_(move_sequence|end_transaction)"\(')
_ON_SERVER_S = 0.5


@contextmanager
def fault_at(point, fault):
    """Call `fault(connection)` once. Yields a list that is empty until then.

    DURING is before the commit, or else while the statement waits for a transaction that the test holds open.
    """
    sprung = []
    uncommitted = []
    execute = psycopg.AsyncConnection.execute
    commit = psycopg.AsyncTransaction.__aexit__

    def reached(name, connection):
        if name == point and not sprung:
            sprung.append(name)
            fault(connection)

    async def executing(connection, query, *arguments):
        if sprung or not (isinstance(query, bytes) and _EFFECT.match(query)):
            return await execute(connection, query, *arguments)
        reached(BEFORE, connection)
        if connection.info.transaction_status == TransactionStatus.INTRANS:
            cursor = await execute(connection, query, *arguments)
            reached(DURING, connection)
            uncommitted.append(connection)
            return cursor
        if point == DURING:
            asyncio.get_running_loop().call_later(_ON_SERVER_S, reached, DURING, connection)
        cursor = await execute(connection, query, *arguments)
        reached(AFTER, connection)
        return cursor

    async def committing(transaction, *error):
        result = await commit(transaction, *error)
        if transaction.connection in uncommitted:
            reached(AFTER, transaction.connection)
        return result

    with (
        patch.object(psycopg.AsyncConnection, "execute", executing),
        patch.object(psycopg.AsyncTransaction, "__aexit__", committing),
    ):
        yield sprung


if __name__ == "__main__":
    with fault_at(sys.argv[2], lambda _: os.kill(os.getpid(), signal.SIGKILL)):
        run(["worker", "--home", sys.argv[1]])
