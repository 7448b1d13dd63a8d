"""Runs the tool `propose_NAME_sql` in one transaction."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from adapters.database import markers
from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask_all, both
from adapters.database.files.joining import joined_statements
from adapters.database.markers import Marker, Record
from adapters.database.preview.baseline import Baseline
from adapters.database.preview.cumulative import cumulative_effects
from adapters.database.preview.earlier_calls import after_earlier_calls
from adapters.database.preview.findings import with_finding
from adapters.database.preview.footprint import footprint_of
from adapters.database.preview.forecast import Forecast, describe, explicit_ids, forecast
from adapters.database.preview.former_forecast import former_forecast
from adapters.database.preview.masked_values import Unmasked
from adapters.database.preview.pinning import Pinning
from adapters.database.preview.plan_state import for_plans
from adapters.database.preview.prediction import Mode
from adapters.database.preview.time_limit import explaining_timeout, measured
from adapters.database.review.listing import ENTRIES_MAX
from adapters.database.rows import display
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Overlay, RowChange
from adapters.database.rows.masking import without_secrets
from adapters.database.rows.source import StoredRows
from adapters.database.side_effects import learned, report
from adapters.database.side_effects.model import Counts, TableEffect, encode
from adapters.database.side_effects.observer import Observer
from adapters.database.stale_reads.replacements import replacements_of
from adapters.database.tools import SQL_CHANGE, SQL_UNDO, SqlStatement, SqlWrite
from adapters.database.undo import saved_rows
from adapters.database.undo import transaction as undo
from adapters.database.undo.newer_times import movable_columns
from adapters.database.undo.rehearsal import NotUndoable, require_undoable
from adapters.database.write import commit, new_keys, repeats
from adapters.database.write.verification import (
    CHANGED,
)
from remit import Call, ErrorCode, Finding, Preview, Rejected, Result, RiskKind, Write

_OUTPUT_ROWS_MAX: Final = 20
_OUTPUT_ROWS_WITH_FILES_MAX: Final = 2
_OUTPUT_CHARS_MAX: Final = 200
_IsDivisible = Callable[[Call[Any, Database]], Awaitable[bool]]


async def _forecast_after_earlier_calls(
    call: Call[SqlWrite, Database],
    statements: Sequence[SqlStatement],
    pinning: Pinning,
    *,
    for_approver: bool = False,
    is_new: bool = False,
) -> tuple[Forecast, Overlay]:
    """Return a call's forecast and what a plan's earlier calls write. Record its own changes for the later ones."""
    predict = partial(
        forecast, call.client, statements, for_page=True, for_approver=for_approver, pinning=pinning, is_new=is_new
    )
    with explaining_timeout():
        return await after_earlier_calls(call.planned, statements, predict, compares_ranges=pinning.is_active)


async def _preview(call: Call[SqlWrite, Database], is_divisible: _IsDivisible | None = None) -> Preview:
    pinning = Pinning(call.memo, call.planned)
    for_approver = call.stage in ("proposal", "turn")  # the other stages only compare
    statements, about_files = await joined_statements(call)
    current, earlier = await _forecast_after_earlier_calls(
        call, statements, pinning, for_approver=for_approver, is_new=call.memo is None
    )
    found = current.rewound(_baseline(call, current))
    async with call.client.reading_markers() as session:
        marker = Marker(session, call.write_key, undo_key=call.undo_key)
        findings = both(session, learned.with_findings(session, current), explicit_ids(current).findings(session))
        reads = both(session, findings, marker.record())
        ((with_findings, about_ids), lost), _ = await both(
            session, reads, ask_all(session, session.rollback_statements)
        )
    # The last check before the write compares only the state, so nobody reads its page.
    is_brief = call.stage == "write" and bool(call.memo) and _is_long(found)
    advises_batches = await _advises_batches(call, found, is_divisible)

    def described() -> Preview:
        shown = describe(with_findings, earlier, about_ids, is_brief=is_brief, advises_batches=advises_batches)
        shown = replace(_with_notes(shown, about_files), state=found.signed_state, former_state=found.state)
        shown = _with_memo(shown, found, pinning)
        if call.stage == "write":
            return shown
        shown = replace(shown, footprint=footprint_of(found), replacements=partial(replacements_of, call.client, found))
        return replace(shown, cumulative_effects=cumulative_effects(found))

    shown = await asyncio.to_thread(described)  # many or wide rows would hold up the worker's other commands
    former = await former_forecast(call.client, statements, earlier, call.planned["written"])
    if former := former or found.without_nullable_keys:
        shown = replace(shown, former_state=former.state)
    if lost is None or lost.command == call.command_id:
        return for_plans(shown, found, earlier)
    shown = with_finding(shown, Finding(RiskKind.RAN_BEFORE, _lost_command_warning(lost)), is_first=True)
    suffix = lost.state_suffix
    return replace(shown, state=found.signed_state + suffix, former_state=found.state + suffix)


async def _advises_batches(call: Call[SqlWrite, Database], found: Forecast, is_divisible: _IsDivisible | None) -> bool:
    """Whether batches could keep the rows for an undo, where one transaction only counts them."""
    is_counted = any(effect.mode is Mode.COUNTED and effect.table.key for effect in found.effects)
    return is_counted and not call.args.files and is_divisible is not None and await is_divisible(call)


def _with_notes(shown: Preview, notes: Sequence[str]) -> Preview:
    return replace(shown, changes=replace(shown.changes, notes=(*notes, *shown.changes.notes)))


def _is_long(found: Forecast) -> bool:
    return sum(len(effect.changes) for effect in found.effects) > ENTRIES_MAX


def _baseline(call: Call[SqlWrite, Database], found: Forecast) -> Baseline:
    return Baseline(found.dialect, call.memo or {})


def _with_memo(shown: Preview, found: Forecast, pinning: Pinning) -> Preview:
    """Add what later previews need, and what has changed since the first."""
    if not pinning.is_active:
        return shown
    baseline = Baseline.of(found.dialect, found.effects)
    return replace(
        shown,
        memo={**baseline.memo, **pinning.kept},
        difference=Baseline(found.dialect, pinning.memo).difference(baseline),
    )


async def _dry_run(call: Call[SqlWrite, Database], is_divisible: _IsDivisible | None = None) -> Preview:
    """Return the page's content for an agent, which is without the real values of masked columns."""
    statements, about_files = await joined_statements(call)
    found, earlier = await _forecast_after_earlier_calls(call, statements, Pinning(None, call.planned), is_new=True)
    async with call.client.reading_markers() as session:
        ids = explicit_ids(found)
        found, about_ids = await both(session, learned.with_findings(session, found), ids.findings(session))
    masked = replace(found, unmasked=Unmasked(found.effects))
    advises_batches = await _advises_batches(call, found, is_divisible)
    shown = await asyncio.to_thread(describe, masked, earlier, about_ids, advises_batches=advises_batches)
    return _with_notes(shown, about_files)


def _lost_command_warning(lost: Record) -> str:
    outcome = "and were undone afterwards" if lost.is_undone else "and were not undone"
    return (
        f"The same statements already ran on {lost.written_at[:10]} {outcome}. The journal lacks that command, as "
        "after a restore from a backup. Approving this one runs them again."
    )


async def _apply(call: Call[SqlWrite, Database]) -> Result:
    """The approval holds only a digest, so the rows are predicted again and the write is compared with those."""
    found: Forecast | Rejected
    try:
        found = await _forecast_for_write(call)
    except Rejected as error:
        found = error
    try:
        async with markers.claimed(call) as (marker, earlier):
            if earlier is None or not earlier.belongs_to(call):
                return await _write(call, marker, _require_approved(call, found, earlier))
            if not earlier.is_undone:  # an earlier attempt has changed the rows, so the forecast means nothing
                return await marker.result(earlier)
    except NotUndoable as error:
        assert isinstance(found, Forecast)
        await learned.remember(call.client, found, error.finding)
        message = (
            f"The approver was told that this can be undone, but {error.finding}. The change was rolled back. "
            "Propose the same call again, and the approver will be asked with this warning."
        )
        raise Rejected(ErrorCode.NOT_UNDOABLE, message) from None
    raise Rejected(markers.ALREADY_UNDONE, markers.UNDONE_MESSAGE)


async def _forecast_for_write(call: Call[SqlWrite, Database]) -> Forecast:
    """Return today's forecast, or the former one if that is what was approved."""
    overlay = Overlay()
    statements, _ = await joined_statements(call)
    found = await forecast(call.client, statements, overlay, pinning=Pinning(call.memo, {}))
    former = await former_forecast(call.client, statements, Overlay(), overlay) or found.without_nullable_keys
    return former if former and former.state == call.approved else found


def _require_approved(call: Call[SqlWrite, Database], found: Forecast | Rejected, lost: Record | None) -> Forecast:
    """Return the forecast if it is the approved one. The marker of a lost command must have been shown too."""
    if isinstance(found, Rejected):
        raise found if found.code == ErrorCode.TIMEOUT else Rejected(CHANGED, found.message)
    suffix = lost.state_suffix if lost else ""
    baseline = _baseline(call, found)
    rewound = found.rewound(baseline)
    if call.approved not in (rewound.signed_state + suffix, rewound.state + suffix):
        difference = baseline.difference(Baseline.of(found.dialect, rewound.effects))
        raise Rejected(CHANGED, f"The rows were changed after the approval. Nothing was written. {difference}".strip())
    return found


async def _write(call: Call[SqlWrite, Database], marker: Marker, found: Forecast) -> Result:
    source = commit.writer_source(marker.session, found)
    is_listed = all(effect.mode is Mode.LISTED for effect in found.effects)
    observer = await Observer.start(source, call.client, _changed_tables(found), keeps_rows=is_listed)
    is_undoable = found.is_reversible and call.is_undoable

    async def save(steps: commit.Steps) -> dict[str, Any]:
        return await saved_rows.save(source, steps) if is_undoable else {}

    async def read_outcome(steps: commit.Steps) -> tuple[dict[str, Any], StoredRows]:
        return await both(source.session, save(steps), observer.stored_rows([each for step in steps for each in step]))

    steps, (document, stored) = await commit.run(source, found, _baseline(call, found), read_outcome)
    listed = [change for step in steps for change in step]
    unlisted = _unlisted_rows(found)
    effects = await observer.side_effects(listed, unlisted, stored)
    if is_undoable:
        document["side_effects"] = encode(effects)
        document["has_first_values"] = _has_first_values(found, steps)
        statements = (effect.screened.statement for effect in found.effects)
        document["bookkeeping"] = movable_columns(found.dialect, zip(statements, steps, strict=True))
        named = found.triggers | found.undo.triggers
        await require_undoable(observer, marker, document, listed, unlisted, effects, named)
    document |= {"output": _output(found, steps), "sets": repeats.digest(found)}
    document["data"] = new_keys.result_data(found, listed)
    if effects:
        document["output"]["by_triggers"] = report.output(found.dialect, effects)
    unrestored = found.unrestored_note if is_undoable else ""
    if notice := f"{_trigger_notice(found, effects, listed, unlisted)} {unrestored}".strip():
        document["notice"] = notice
    return await marker.commit(Record(_summary(found), call.command_id), document)


def _has_first_values(found: Forecast, steps: commit.Steps) -> bool:
    """Whether each statement found the old values that the preview had, which knows nothing of triggers' changes."""
    if not found.triggers:
        return True
    for effect, step in zip(found.effects, steps, strict=True):
        previewed = {(change.table.root, change.id): change.before for change in effect.changes}
        for change in (each for each in step if each.before is not None):
            old = previewed.get((change.table.root, change.id)) or {}
            if not old or any((change.before or {})[name] != old.get(name) for name in change.written or old):
                return False
    return True


def _trigger_notice(
    found: Forecast, effects: Sequence[TableEffect], listed: Sequence[RowChange], unlisted: Counts
) -> str:
    others = report.in_other_rows(effects, listed)
    if not found.scope.others:
        # Rows that were only counted cannot be compared, but the triggers' code shows that they are the same rows.
        counted = {root for root, _ in +unlisted}
        others = [each for each in others if each.table.root not in counted or set(each.counts) != {"update"}]
    return report.notice(effects, others)


def _changed_tables(found: Forecast) -> set[Table]:
    """Return the tables whose triggers the write or its undo can fire. Empty if the write fires none."""
    if not found.triggers:
        return set()
    return {*found.triggers.values(), *(change.table for effect in found.effects for change in effect.changes)}


def _unlisted_rows(found: Forecast) -> Counts:
    """Return the changes that the page counted without listing them, and the repeated changes of listed rows."""
    counts = Counts()
    for effect in found.effects:
        counts.update({(root, "update"): count for root, count in effect.cascade.repeats.items()})
        if effect.mode is not Mode.LISTED:
            counts[effect.table.root, effect.action] += effect.rows
            counts[effect.table.root, "update"] += effect.rows if effect.updated else 0
            counts.update({(table.root, action): count for (table, action), count in effect.counts.items()})
    return counts


def _summary(found: Forecast) -> dict[str, int]:
    """Return the counts, which are all that the marker and the journal hold in the clear."""
    counts: Counter[str] = Counter()
    for effect in found.effects:
        if effect.mode is Mode.LISTED:
            counts.update(change.action for change in effect.changes)
        else:
            counts[effect.action] += effect.rows
            for (_, action), count in effect.counts.items():
                counts[action] += count
    return {"inserted": counts["insert"], "updated": counts["update"], "deleted": counts["delete"]}


def _output(found: Forecast, steps: Sequence[Sequence[RowChange]]) -> dict[str, Any]:
    """Tell the agent the stored values of the first rows, which include generated keys."""
    rows = []
    own = [change for step in steps for change in step if not change.cause]
    unlisted = {effect.table for effect in found.effects if effect.mode is not Mode.LISTED}
    for change in own[: _OUTPUT_ROWS_WITH_FILES_MAX if found.own_sql else _OUTPUT_ROWS_MAX]:
        table = change.table
        names = table.visible if change.before is None else (*table.visible_key, *change.written)
        if table in unlisted:  # such a statement may have changed the other values again
            names = table.visible_key
        row = without_secrets(found.dialect, change).row
        values = {
            name: display.shown(found.dialect, table, name, row[name], _OUTPUT_CHARS_MAX)
            for name in names
            if name in change.row and name in table.visible
        }
        rows.append({"action": change.action, "table": table.label, "values": values})
    return _summary(found) | {"first_rows": rows}


SQL_WRITE: Final = replace(
    SQL_CHANGE,
    preview=measured(_preview),
    dry_run=_dry_run,
    save=markers.new_secret,
    apply=_apply,
    lookup=markers.lookup,
    undo=replace(SQL_UNDO, preview=measured(undo.preview), apply=undo.apply, lookup=undo.lookup),
    is_idempotent=lambda args: repeats.sets_constants(args.statements),
    still_shows=repeats.still_shows,
)


def write_advising_batches(is_divisible: _IsDivisible) -> Write:
    """Return the write with previews that mention `in_batches` for a large change, if that check accepts it."""
    return replace(
        SQL_WRITE,
        preview=measured(partial(_preview, is_divisible=is_divisible)),
        dry_run=partial(_dry_run, is_divisible=is_divisible),
    )
