"""Gives a few rows of a large change an ordinary preview, with all its checks."""

from collections.abc import Sequence
from typing import Final

from adapters.database.batches.batcher import Batcher, Key
from adapters.database.batches.target import Target, not_in_batches
from adapters.database.connection.client import Database
from adapters.database.preview.forecast import Forecast, forecast
from adapters.database.preview.inserts import derive
from adapters.database.preview.pinning import Pinning
from adapters.database.preview.prediction import COUNT_DIFFERS, SAMPLE_ROWS, Effect, ExpectedRows, Mode
from adapters.database.preview.screening import Screened
from adapters.database.rows.cascades import follow
from adapters.database.rows.changes import Overlay, RowChange
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.tools import SqlStatement
from remit import Rejected, Unavailable

_SAMPLE_MOVED: Final = "The rows were changed during the preview."
_TOO_MUCH: Final = "One row and its cascades are too much for a batch. Delete the referring rows first."


async def sample_by_key(database: Database, target: Target, keys: Sequence[Key]) -> Forecast:
    """Fewer rows are tried if the application has just changed one of them, or if their cascades are too many."""
    batcher = Batcher.of(database.settings.kind)(target)
    failure: Exception = Unavailable(message=_SAMPLE_MOVED)
    for some in (keys, keys[:1], keys[-1:]):
        sql = target.narrowed(" OR ".join(batcher.compared("=", key) for key in some)).statement.sql
        try:
            sample = await forecast(database, [SqlStatement(sql=sql, rows=len(some))], Overlay())
        except Rejected as error:
            if error.code != COUNT_DIFFERS:
                raise
            continue
        if sample.effects[0].mode is Mode.LISTED:
            return sample
        failure = not_in_batches(_TOO_MUCH)
    raise failure


async def sample_first_rows(database: Database, target: Target) -> Forecast:
    """Preview rows that no key can select: new ones, and those whose key is a secret."""
    for rows in (SAMPLE_ROWS, 1):
        statement = SqlStatement(sql=target.screened.statement.sql, rows=rows)
        try:
            return await forecast(database, [statement], Overlay(), pinning=_FirstRows({}, {}))
        except TooManyRows:
            continue
    raise not_in_batches(_TOO_MUCH)


class _FirstRows(Pinning):
    """Takes a statement's `rows` as a limit."""

    async def predict(self, source: RowSource, screened: Screened, rows: ExpectedRows, index: int) -> Effect:
        derivation = await derive(source, screened)
        own: list[RowChange] = []
        await derivation.scan(own.append, rows.count)
        if not own:
            raise Unavailable(message=_SAMPLE_MOVED)
        cascade = await follow(source, own)
        return Effect(screened, derivation.written, len(own), Mode.LISTED, list(cascade.changes.values()), cascade)
