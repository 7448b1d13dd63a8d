"""Finds and ends Remit's sessions on MySQL and MariaDB."""

from typing import Any, Final, NamedTuple, Self

from asyncmy.connection import Connection
from asyncmy.errors import MySQLError

from adapters.database.connection.control import Control
from adapters.database.connection.session import Row
from adapters.database.mysql.connecting import login_of, server_of
from adapters.database.mysql.errors import error_number
from adapters.database.settings import Settings

# The fourth group of a UUID is its clock sequence, which the server picks anew each time it starts.
SERVER_AND_TIME: Final = "CONCAT(@@hostname, ':', @@port), UNIX_TIMESTAMP(), SUBSTRING(UUID(), 20, 4)"
_UNKNOWN_THREAD: Final = 1094
_SENDING: Final = ("Sending to client", "Writing to net")


class Thread(NamedTuple):
    """A session. Its number means another session on another server, and after a restart."""

    number: int
    server: str
    seen_at_s: int
    clock_sequence: str


class MysqlControl(Control):
    """A login needs no right to see and kill its own sessions."""

    def __init__(self, driver: Connection) -> None:
        self._driver = driver
        self._server = ""
        self._started_at_s = 0
        self._clock_sequence = ""

    @classmethod
    async def connect(cls, settings: Settings, *, is_writer: bool) -> Self:
        return cls(await server_of(settings).connect(*login_of(settings, is_writer=is_writer)))

    async def aclose(self) -> None:
        await self._driver.ensure_closed()

    async def may_be_working(self, identity: Any) -> bool:
        if not await self._is_server_of(identity):
            return True
        for number, _, _, _, command, _, state, *_ in await self._rows("SHOW PROCESSLIST"):
            if int(number) == identity.number:
                return command != "Sleep" and state not in _SENDING
        return True  # a proxy may number its sessions differently

    async def end(self, identity: Any) -> bool:
        if not await self._is_server_of(identity):
            return True
        try:
            await self._rows(self.ending_statement(identity))
        except MySQLError as error:
            if error_number(error) == _UNKNOWN_THREAD:
                return True
            raise
        return False

    @staticmethod
    def ending_statement(identity: Any) -> str:
        return f"KILL CONNECTION {identity.number};"

    @classmethod
    def ending_advice(cls, identity: Any) -> str:
        """Amazon's administrator may not kill other logins' sessions. Behind a tunnel, no host name would show that."""
        return (
            f"{super().ending_advice(identity)} or, on Amazon RDS and Aurora, `CALL mysql.rds_kill({identity.number});`"
        )

    async def _is_server_of(self, thread: Thread) -> bool:
        if not self._server:
            found = await self._rows(f"SELECT {SERVER_AND_TIME} LIMIT 1; SHOW GLOBAL STATUS LIKE 'Uptime'")
            (server, now_s, clock_sequence), (_, uptime_s) = found
            self._server = server
            self._started_at_s = int(now_s) - int(uptime_s)
            self._clock_sequence = clock_sequence
        if self._server != thread.server or self._started_at_s > thread.seen_at_s:
            return False
        # The start has whole seconds, and is one too early if a second ended between the two statements above.
        # The clock sequence decides only that doubt, because it also changes when the server's clock is set back.
        started_earlier = self._started_at_s + 1 < thread.seen_at_s
        return started_earlier or self._clock_sequence == thread.clock_sequence

    async def _rows(self, script: str) -> list[Row]:
        cursor = self._driver.cursor()
        await cursor.execute(script)
        rows = list(await cursor.fetchall())
        while await cursor.nextset():
            rows += await cursor.fetchall()
        return rows
