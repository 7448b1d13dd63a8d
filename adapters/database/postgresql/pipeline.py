"""Sends several statements in one round trip, with libpq's pipeline mode.

It uses `psycopg.pq`, because psycopg's cursors can neither stream in a pipeline nor return its first results early.
The extended protocol refuses a text that holds several statements.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from typing import Any, Final

import psycopg
from psycopg import abc
from psycopg.adapt import PyFormat, Transformer
from psycopg.pq import ExecStatus, Format
from psycopg.pq.abc import PGresult

from adapters.database.connection.session import Row, Rows, Statement, with_parameters
from remit import timed_request

_WAIT_BEFORE_CANCEL_S: Final = 0.05
_WAIT_AFTER_CANCEL_S: Final = 1.0
_TEXT_OID: Final = 25
_NOT_UTF8: Final = "The database returned text that is not valid UTF-8."
_SUCCESSES: Final = (ExecStatus.TUPLES_OK, ExecStatus.COMMAND_OK, ExecStatus.EMPTY_QUERY)


class Pipeline:
    """The requests of one connection. Its methods raise the driver's errors.

    Statements are sent in groups. After an error, the server skips the rest of that group.

    Attributes:
        unfinished: How many groups have been sent, and not been read to their end.
        current_wait: A new object for each wait for the socket, and None in between.
    """

    def __init__(self, driver: psycopg.AsyncConnection[Row]) -> None:
        self._driver = driver
        self._libpq = driver.pgconn
        self._libpq.enter_pipeline_mode()
        self._decoder = _Decoder()
        self.unfinished = 0
        self.current_wait: object = None

    def send(self, groups: Sequence[Sequence[Statement]], opening: Sequence[Statement] = ()) -> None:
        """Send the groups. `opening` starts the first one, and the server responds to it before it runs the rest."""
        # A value that cannot be encoded must not leave half of a group in the buffer.
        first, *encoded = [[self._encoded(statement) for statement in group] for group in (opening, *groups)]
        for arguments in first:
            self._libpq.send_query_params(*arguments)
        if opening:
            self._libpq.send_flush_request()
        for group in encoded:
            for arguments in group:
                self._libpq.send_query_params(*arguments)
            self._libpq.pipeline_sync()
            self.unfinished += 1

    async def result(self) -> Rows:
        """Return the result of the next statement. An error ends its group."""
        result = await self._completed(await self._next())
        columns = tuple(_text(result.fname(index)) or "" for index in range(result.nfields))
        rows = self._decoder.rows(result)
        count = len(rows) if result.status == ExecStatus.TUPLES_OK else result.command_tuples
        type_ids = tuple(map(result.ftype, range(result.nfields)))
        return Rows(columns, rows, -1 if count is None else count, type_ids=type_ids)

    async def rows(self) -> AsyncGenerator[Row]:
        """Like `result`, but yield each row as it arrives."""
        self._libpq.set_single_row_mode()
        while (result := await self._next()) is not None and result.status == ExecStatus.SINGLE_TUPLE:
            yield self._decoder.rows(result)[0]
        await self._completed(result)

    async def pass_rows(self, consume: Callable[[Row], None]) -> None:
        """Like `rows`, but faster, because the rows that have already arrived need no coroutine."""
        libpq = self._libpq
        libpq.set_single_row_mode()
        single_row = ExecStatus.SINGLE_TUPLE
        result = await self._next()
        while result is not None and result.status == single_row:
            consume(self._decoder.rows(result)[0])
            result = await self._next() if libpq.is_busy() else libpq.get_result()
        await self._completed(result)

    async def end_group(self) -> None:
        """Discard the remaining results of the current group."""
        while (result := await self._next()) is None or result.status != ExecStatus.PIPELINE_SYNC:
            if self._driver.closed:
                raise psycopg.OperationalError("The connection to the database is closed.")
        self.unfinished -= 1

    async def drain(self) -> None:
        """Discard all remaining results."""
        while self.unfinished:
            await self.end_group()

    async def cancel(self) -> None:
        """Stop what is still running. The server ignores a request to cancel that arrives between two statements."""
        wait_s = _WAIT_BEFORE_CANCEL_S
        while self.unfinished:
            try:
                async with timed_request(wait_s):
                    await self.drain()
            except TimeoutError:
                await self._driver.cancel_safe()
                wait_s = _WAIT_AFTER_CANCEL_S

    def _encoded(self, statement: Statement) -> tuple[Any, ...]:
        sql, parameters = with_parameters(statement)
        if not parameters:
            return sql.encode(), None
        transformer = Transformer(self._driver)
        values = transformer.dump_sequence(parameters, [PyFormat.AUTO] * len(parameters))
        return sql.encode(), values, transformer.types, transformer.formats

    async def _completed(self, result: PGresult | None) -> PGresult:
        """Take a statement's last result, and move on to the next statement."""
        if result is not None and result.status in _SUCCESSES:
            await self._next()
            return result
        if result is None or result.status != ExecStatus.FATAL_ERROR:  # such as the start of a COPY
            await self._driver.close()
            raise psycopg.OperationalError("The database sent an unexpected response.")
        error = psycopg.errors.error_from_result(result)
        with suppress(psycopg.OperationalError):  # the first error says why the connection was closed
            await self.end_group()
        raise error if error.sqlstate else psycopg.OperationalError(str(error))

    async def _next(self) -> PGresult | None:
        while self._libpq.is_busy():
            has_output = bool(self._libpq.flush())
            if self._libpq.is_busy():  # a flush can also receive
                await self._wait_for_socket(has_output=has_output)
                self._libpq.consume_input()
        return self._libpq.get_result()

    async def _wait_for_socket(self, *, has_output: bool) -> None:
        loop = asyncio.get_running_loop()
        socket = self._libpq.socket
        ready = asyncio.Event()
        loop.add_reader(socket, ready.set)
        if has_output:
            loop.add_writer(socket, ready.set)
        self.current_wait = ready
        try:
            await ready.wait()
        finally:
            self.current_wait = None
            loop.remove_reader(socket)
            loop.remove_writer(socket)


class _Decoder:
    """Reads every column as text, with the driver's compiled code."""

    def __init__(self) -> None:
        self._transformers: dict[int, abc.Transformer] = {}

    def rows(self, result: PGresult) -> list[Row]:
        count = result.ntuples
        if not count:
            return []
        width = result.nfields
        transformer = self._transformers.get(width)
        if transformer is None:
            # Without a connection it decodes UTF-8, even if a query has changed the session's encoding.
            transformer = Transformer()
            transformer.set_loader_types([_TEXT_OID] * width, Format.TEXT)
            self._transformers[width] = transformer
        transformer.set_pgresult(result, set_loaders=False)
        try:
            return transformer.load_rows(0, count, tuple)
        except UnicodeDecodeError:
            raise psycopg.DataError(_NOT_UTF8) from None
        finally:
            transformer.set_pgresult(None, set_loaders=False)  # an idle connection must not hold a large result


def _text(value: bytes | None) -> str | None:
    try:
        return None if value is None else value.decode()
    except UnicodeDecodeError:
        raise psycopg.DataError(_NOT_UTF8) from None
