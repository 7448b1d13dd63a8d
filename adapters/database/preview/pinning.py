"""Makes each preview of a call, and its write, use the moment and the rows of the preview that the approver sees."""

from collections.abc import Mapping, MutableMapping
from datetime import datetime
from typing import Any, Final

from adapters.database.preview.baseline import Baseline
from adapters.database.preview.clock import at_moment, clock_reads, count_advice, moment_note, read_moment
from adapters.database.preview.prediction import CountDiffers, Effect, ExpectedRows, Mode, predict
from adapters.database.preview.screening import Screened
from adapters.database.rows.source import RowSource
from adapters.database.rows.timestamps import holds_times
from adapters.database.statement.conditions import condition_positions
from remit import Rejected

_MOMENT: Final = "moment"
_RUNNING_CLOCK: Final = (
    "A statement tests a time that an earlier one sets. In its conditions, the current time is that of the write."
)


class Pinning:
    """One preview's view of the first. `memo` and `planned` are the call's.

    Attributes:
        is_active: False for a command of a release up to 0.5.0, whose page promised neither a fixed time nor leeway.
        kept: What this preview's memo must keep besides the rows.
    """

    def __init__(self, memo: Mapping[str, str] | None, planned: MutableMapping[str, Any]) -> None:
        self.is_active = memo is None or bool(memo)
        self.memo = memo or {}
        self.kept: dict[str, str] = {}
        self._planned = planned

    async def predict(self, source: RowSource, screened: Screened, rows: ExpectedRows, index: int) -> Effect:
        """Predict the call's statement at `index`, with the time in its conditions fixed. Raises Rejected."""
        if not self.is_active:
            return await predict(source, screened, rows)
        try:
            return await self._predict_at_moment(source, screened, rows)
        except CountDiffers as error:
            if self.memo:
                more = Baseline(source.dialect, self.memo).count_difference(index, screened.table, error.found)
            else:
                more = await self._count_advice(source, screened)
            raise Rejected(error.code, f"{error.message} {more}".strip()) from None

    async def _predict_at_moment(self, source: RowSource, screened: Screened, rows: ExpectedRows) -> Effect:
        if not clock_reads(screened):
            return await predict(source, screened, rows)
        moment = await self._moment(source)
        effect = await predict(source, await at_moment(source, screened, moment), rows)
        if effect.mode is Mode.UNKNOWN and _tests_unwritten_time(source, screened):
            effect.screened = screened
            effect.notes.append(_RUNNING_CLOCK)
        else:
            self.kept[_MOMENT] = moment.isoformat()
            effect.notes.append(moment_note(screened, moment))
        return effect

    async def _moment(self, source: RowSource) -> datetime:
        """The calls of a plan share one moment, so that a copy and a deletion by age cover the same rows."""
        known = self.memo.get(_MOMENT) or self._planned.get(_MOMENT)
        moment = datetime.fromisoformat(known) if known else await read_moment(source.session)
        self._planned[_MOMENT] = moment.isoformat()
        return moment

    async def _count_advice(self, source: RowSource, screened: Screened) -> str:
        if clock_reads(screened):
            return count_advice(screened, await self._moment(source))
        if any(table.kind == "view" for table in screened.read_tables):
            time = (await self._moment(source)).isoformat(" ", "seconds")
            return f"If a view uses the current time, write its condition in the statement, with the time '{time}'."
        return ""


def _tests_unwritten_time(source: RowSource, screened: Screened) -> bool:
    """As in `WHERE updated_at = now()` after `SET updated_at = now()`, which no earlier moment would match."""
    statement = screened.statement
    tested = {statement.text.tokens[index].text for index in condition_positions(statement)}
    return any(
        source.dialect.name(name) in tested and holds_times(table.columns[name])
        for table in screened.mentioned.values()
        for name in source.overlay.unknown_columns(table.root)
    )
