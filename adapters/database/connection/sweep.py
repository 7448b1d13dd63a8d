"""Ends the transactions that no process knows of any more, as after a worker was killed during a network failure."""

from contextlib import suppress

from adapters.database.connection.client import Database
from adapters.database.connection.control import Control, Transaction
from remit import Rejected, Unavailable


async def sweep(client: Database) -> None:
    """End the overdue transactions of both logins. An unused database is left alone, so that it can be suspended."""
    if client.settings.path:
        return
    control = Control.of(client.settings.kind)
    if control.needs_sweep and client.is_sweep_due:
        for is_writer, _ in reversed(client.settings.logins):  # the writer's locks matter most
            await _sweep_login(client, control, is_writer=is_writer)
    if client.replica is not None and control.needs_sweep and client.replica.is_sweep_due:
        await _sweep_login(client.replica, control, is_writer=False)


async def _sweep_login(client: Database, control: type[Control], *, is_writer: bool) -> None:
    begin = client.writing if is_writer else client.reading
    with suppress(Rejected, Unavailable):  # the system's own check reports an outage
        async with begin(client.settings.read_timeout_s) as session:
            overdue = await control.overdue(session)
        for identity in overdue:
            await client.abandoned.end(Transaction(identity, is_writer, locks_rows=is_writer))
