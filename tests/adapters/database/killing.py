"""Injects faults into a write.

`python -m tests.adapters.database.killing HOME POINT` runs a worker that kills itself.
"""

import os
import signal
import sys
from contextlib import contextmanager
from unittest.mock import patch

from adapters.database.connection.session import Session
from adapters.database.markers import Marker
from adapters.database.mysql.session import MysqlSession
from adapters.database.postgresql.session import PostgresqlSession
from server.cli.main import run

BEFORE_COMMIT = "before"
AFTER_COMMIT = "after"


@contextmanager
def fault_at(point, fault):
    """Call `fault(session)` once: around the commit, or before the writer's request with this number.

    Yields a list that is empty until then.
    """
    sprung = []
    writing = []
    originals = {name: getattr(Session, name) for name in ("run_until_error", "stream_all", "commit")}
    originals["exchange"] = PostgresqlSession.exchange
    originals["mysql_exchange"] = MysqlSession.exchange
    claim = Marker.claim

    def reached(session, name):
        if name == point and not sprung:
            sprung.append(name)
            fault(session)

    def counting(name):
        def method(session, *arguments):
            if writing and writing[0] is session and arguments[0]:
                writing.append(session)
                reached(session, len(writing) - 2)
            return originals[name](session, *arguments)

        return method

    def claiming(marker):
        writing.append(marker.session)
        return claim(marker)

    async def commit(session, *statements):
        await session.defer(*statements)
        reached(session, BEFORE_COMMIT)
        await originals["commit"](session)
        reached(session, AFTER_COMMIT)

    methods = {"run_until_error": counting("run_until_error"), "stream_all": counting("stream_all"), "commit": commit}
    with (
        patch.multiple(Session, **methods),
        patch.object(PostgresqlSession, "exchange", counting("exchange")),
        patch.object(MysqlSession, "exchange", counting("mysql_exchange")),
        patch.object(Marker, "claim", claiming),
    ):
        yield sprung


if __name__ == "__main__":
    with fault_at(sys.argv[2], lambda _: os.kill(os.getpid(), signal.SIGKILL)):
        run(["worker", "--home", sys.argv[1]])
