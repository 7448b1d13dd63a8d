"""The limits of a change. Each request has a timeout, and the write gets the time that its preview suggests."""

import math
from asyncio import get_running_loop
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.preview.findings import with_finding
from adapters.database.settings import Settings
from adapters.database.tools import ATTEMPT_S
from remit import Call, ErrorCode, Finding, Preview, Rejected, RiskKind, report_progress

TOO_LARGE: Final = ErrorCode.TOO_LARGE_TO_PREVIEW
COUNTED_ROWS_MAX: Final = 2_000_000
_EXTRA_S_MAX: Final = 1_600.0
_QUERY_EXTRA_S_MAX: Final = 600.0
_FETCHED_ROW_S: Final = 0.000_5
_AGGREGATED_ROW_S: Final = 0.000_05
_ROWS_PER_REPORT: Final = 1_000
_EXPECTED_PREVIEWS: Final = 3
"""A write or an undo locks its rows, writes them and reads them back. Each step can take as long as the preview."""
_BRIEF_LOCK_S: Final = 5.0
"""The page does not mention a lock that is expected to be shorter."""
_UNLOCKED_ROUND_TRIPS: Final = 30
"""About what a preview spends on logins and on the catalog, which a write does before it locks rows."""
_SHOWN_SECONDS_MAX: Final = 90
_ALLOWED_PREVIEWS: Final = 10
_ALLOWED_ROUND_TRIPS: Final = 100
_Previewer = Callable[[Call[Any, Database]], Awaitable[Preview]]


def query_timeout_s(settings: Settings, rows: int, *, is_aggregated: bool = False) -> float:
    """Return the time for one query of a preview that fetches or aggregates so many rows."""
    extra_s = math.floor(rows * (_AGGREGATED_ROW_S if is_aggregated else _FETCHED_ROW_S))
    return settings.write_timeout_s + min(extra_s, _QUERY_EXTRA_S_MAX)


def transaction_timeout_s(call: Call[Any, Database]) -> float:
    """Return the time for the whole transaction of a write or an undo. It gets half of the attempt's extra time."""
    settings = call.client.settings
    extra_s = max(call.timeout_s - ATTEMPT_S, 0) / 2
    return min(settings.write_timeout_s + extra_s, _transaction_s_max(settings))


def measured(preview: _Previewer) -> _Previewer:
    """Make a preview state the time that its write needs, and warn if the write or its undo may not fit."""

    async def run(call: Call[Any, Database]) -> Preview:
        now_s = get_running_loop().time
        began_s = now_s()
        shown = await preview(call)
        return _with_deadline(shown, call.client, now_s() - began_s)

    return run


def report_row(read: int, rows: int) -> None:
    """Call this for each row of a change that is too large to list. Raises Rejected if `rows` are too many."""
    if read % _ROWS_PER_REPORT:
        return
    if rows > COUNTED_ROWS_MAX:
        problem = f"The change is too large: it has {rows:,} rows, and one statement may have {COUNTED_ROWS_MAX:,}."
        raise Rejected(TOO_LARGE, problem)
    report_progress(f"Read {read:,} of {rows:,} rows")


@contextmanager
def explaining_timeout() -> Iterator[None]:
    """Turn the timeout of a preview's query into a refusal that says what to do."""
    try:
        yield
    except Rejected as error:
        if error.code != ErrorCode.TIMEOUT:
            raise
        raise Rejected(
            TOO_LARGE,
            f"The change is too large, or its rows take too long to find. {error.message} "
            "If it changes few rows, select them by their keys or by indexed columns.",
        ) from None


def _transaction_s_max(settings: Settings) -> float:
    """An operator who has lowered `write_timeout_s` wants no row to be locked for longer."""
    is_lowered = settings.write_timeout_s < Settings.model_fields["write_timeout_s"].default
    return settings.write_timeout_s + (0 if is_lowered else _EXTRA_S_MAX)


def _lock_note(settings: Settings, lock_s: float) -> str:
    locked = "the whole database" if settings.path else "these rows"
    duration = f"{math.ceil(lock_s)} seconds" if lock_s <= _SHOWN_SECONDS_MAX else f"{math.ceil(lock_s / 60)} minutes"
    return (
        f"Judging by the time that its preview took, this change may lock {locked} for up to {duration}. "
        "Other writers have to wait meanwhile."
    )


def _with_deadline(shown: Preview, database: Database, elapsed_s: float) -> Preview:
    limit_s = _transaction_s_max(database.settings)
    if _EXPECTED_PREVIEWS * elapsed_s > limit_s:
        warning = (
            f"The preview was slow, so this change or its undo may need more than the {limit_s:g} s that a "
            "transaction may take. That transaction would be rolled back."
        )
        shown = with_finding(shown, Finding(RiskKind.MAY_FAIL, warning))
    work_s = elapsed_s - _UNLOCKED_ROUND_TRIPS * database.network.round_trip_s
    lock_s = min(_EXPECTED_PREVIEWS * work_s, limit_s)
    if lock_s > _BRIEF_LOCK_S and shown.changes.changes:
        notes = (_lock_note(database.settings, lock_s), *shown.changes.notes)
        shown = replace(shown, changes=replace(shown.changes, notes=notes))
    allowed_s = _ALLOWED_PREVIEWS * elapsed_s + _ALLOWED_ROUND_TRIPS * database.network.round_trip_s
    extra_s = min(allowed_s, limit_s) - database.settings.write_timeout_s
    return replace(shown, timeout_s=ATTEMPT_S + 2 * extra_s) if extra_s > 0 else shown
