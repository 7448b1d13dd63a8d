"""Previews and runs the undo of a write. Both run as the writer, which alone can read the marker."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import both
from adapters.database.connection.session import Session
from adapters.database.markers import Marker, Record, claimed
from adapters.database.preview.findings import Findings
from adapters.database.preview.footprint import undo_footprint
from adapters.database.preview.masked_values import page_salt
from adapters.database.preview.overwritten_columns import as_stored, overwrite_notes
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.trigger_guard import UNDO_GUARD, undo_scope
from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.preview.undo_triggers import events_of
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.review.listing import Part, list_changes
from adapters.database.review.relatives import Relatives, relatives_in
from adapters.database.rows import display
from adapters.database.rows.catalog import Catalog
from adapters.database.rows.changes import CHANGED_SINCE, SCHEMA_CHANGED, Overlay, RowChange, by_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.masking import remember_secrets
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.side_effects import attribution, leftovers, report
from adapters.database.side_effects.attribution import Attribution
from adapters.database.side_effects.counters import RowCounter
from adapters.database.side_effects.model import Counts, TableEffect, decode
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison
from adapters.database.undo.edited_values import EditedRow, report_edited_row
from adapters.database.undo.extent import Extent, find_extent
from adapters.database.undo.restoring import restore
from adapters.database.undo.reversal import Reversal, plan_reversal
from adapters.database.undo.saved_rows import load
from adapters.database.undo.trigger_choices import ChoicePage, SignedChoice, choice_note, remembering_cells
from adapters.database.undo.trigger_results import Settled, settle
from adapters.database.undo.unchecked_upserts import STATE_SUFFIX, existing_rows_warning
from adapters.database.undo.undone_parts import parts_marker
from adapters.database.undo.unseen_rows import unseen_rows_warning
from remit import Call, ChangeList, Preview, Rejected, Result, RiskKind

_ALREADY_UNDONE: Final = "The database shows that the change has already been undone, so there is nothing to write."
_REST_NOT_COMPARED: Final = "The last undo of the command will say what its triggers have left different."
_MAY_HAVE_EXISTED: Final = (
    "The undo may delete rows that existed before the command, which an earlier release did not check. "
    "Ask for the undo again, so that an approver sees this warning."
)


async def preview(call: Call[Any, Database]) -> Preview:
    """Return the changes that restore the rows. Raises Rejected if someone has changed them."""
    catalog = await open_catalog(call.client)
    edits: list[EditedRow] = []
    try:
        return await _preview(call, catalog, edits)
    except Rejected:
        if edits and call.plan_id:
            await _report_edits(call.client, catalog, edits)
        raise


async def _report_edits(database: Database, catalog: Catalog, edits: Sequence[EditedRow]) -> None:
    changes = [change for each in edits for change in (each.write, each.edit)]
    # This also learns the secrets of other rows, which the masks need.
    dialect = (await page_relatives(database, catalog, changes)).labels.dialect
    _remember_secrets(dialect, changes)
    for each in edits:
        report_edited_row(dialect, each)


async def _preview(call: Call[Any, Database], catalog: Catalog, edits: list[EditedRow]) -> Preview:
    overlay = call.planned.get("undone", Overlay()).copy()
    planned_effects = call.planned.get("side_effects", ())
    async with call.client.writing() as session:
        original = original_marker(session, call)
        catalog.queries.read_ahead(call.client, session, original.key)
        record, (document, parts) = await both(session, require_record(original), read_documents(original))
        if record.is_undone:
            return Preview(ChangeList(notes=(_ALREADY_UNDONE,)), state=original.key, facts=display.facts((), (), 0))
        source = RowSource(session, catalog, overlay, sees_hidden=True)
        extent = await _load(source, call, document, parts)
        saved = extent.saved
        reversal = await plan_reversal(source, extent, Attribution(original, planned_effects), edits)
        salt = await page_salt(session, reversal.changes)
        scope = await undo_scope(source, events_of(reversal.changes))
        UNDO_GUARD.require_approved(scope, call.memo)
        unseen_warning = await unseen_rows_warning(source, reversal.changes)
        choice = await _choice_page(source, call, scope, reversal.changes)
    call.planned["undone"] = overlay
    call.planned["side_effects"] = [*planned_effects, saved.side_effects]
    changes = reversal.changes
    _remember_secrets(source.dialect, changes)
    relatives = await page_relatives(call.client, catalog, changes)
    steps = [Part(as_stored(source.dialect, each.changes.values())) for each in reversal.cascades]
    listed = await asyncio.to_thread(list_changes, steps, relatives, is_proposal=False)
    unrestored = scope.unrestored_note(source.dialect, ((each.table, REVERSE[each.action]) for each in changes))
    notes = _notes(source.dialect, extent, reversal, scope)
    findings = Findings()
    may_have_existed = existing_rows_warning(source.dialect, call.args.statements, saved)
    if may_have_existed and _is_rollback(call):
        raise Rejected(CHANGED_SINCE, _MAY_HAVE_EXISTED)
    findings.add(RiskKind.POSSIBLE_LOSS, may_have_existed)
    warned = STATE_SUFFIX if may_have_existed else ""
    findings.add(RiskKind.WARNING, saved.migration.warning)
    findings.add(RiskKind.WARNING, extent.warning(source.dialect))
    findings.add(RiskKind.WARNING, choice.warning)
    findings.add(RiskKind.MAY_FAIL, unseen_warning)
    findings.add(RiskKind.DETAIL, *listed.notes)
    return Preview(
        scope.applied_to(replace(listed, notes=(*notes, *listed.notes)), unrestored),
        # The marker fixes the rows and their values.
        state=original.key + salt + warned + choice.state_suffix + extent.state_suffix + saved.migration.state_suffix,
        findings=tuple(findings),
        facts=display.facts(
            {(change.table.label, change.action) for change in changes},
            {f"{each.table.label}.{name}" for each in changes for name in each.written if name in each.table.visible},
            len(changes),
        ),
        is_provisional=reversal.is_provisional,
        memo=UNDO_GUARD.memo(scope) | choice.memo,
        choices=choice.choices(saved.side_effects or ()),
        footprint=await asyncio.to_thread(undo_footprint, changes),
    )


def _notes(dialect: Dialect, extent: Extent, reversal: Reversal, scope: TriggerScope) -> tuple[str, ...]:
    saved = extent.saved
    changes = reversal.changes
    notes = (*extent.notes, *display.trigger_notes(scope.others, is_undo=True))
    notes += tuple(report.undo_notes(dialect, report.in_other_rows(saved.side_effects or (), changes)))
    if saved.side_effects is not None:
        notes += tuple(filter(None, [choice_note(None if scope.unknown else scope.tables)]))
    notes += tuple(overwrite_notes(dialect, (change.table for change in changes if change.before is None)))
    notes += tuple(filter(None, (*saved.migration.renamed, reversal.newer.notice)))
    return notes


async def _choice_page(
    source: RowSource, call: Call[Any, Database], scope: TriggerScope, changes: Sequence[RowChange]
) -> ChoicePage:
    """Only a preview that a person sees, or that must equal such a one, gets the cells. A rollback has no choice."""
    is_shown = call.memo is None or call.stage in ("proposal", "turn")
    if scope.fired and is_shown and not _is_rollback(call):
        return await ChoicePage.read(source, call, changes)
    return ChoicePage.unchanged(source.dialect, call)


def _is_rollback(call: Call[Any, Database]) -> bool:
    """Whether a failed plan makes this undo, whose page nobody has seen."""
    return bool(call.plan_id) and call.stage == "turn" and call.memo is None


async def page_relatives(database: Database, catalog: Catalog, changes: Sequence[RowChange]) -> Relatives:
    """Read what names an undo's rows, and the secrets in other rows of which a restored value may be a copy."""
    async with database.reading() as session:
        if database.settings.mask_credentials:
            reads = "\n".join(f"TABLE {table.sql}" for table in by_table(changes))
            await finder_of(database).learn(session, reads, catalog.secrets)
            catalog.secrets.origins.is_undo = True
        return await relatives_in(RowSource(session, catalog), changes)


def _remember_secrets(dialect: Dialect, changes: Sequence[RowChange]) -> None:
    """The database no longer has the earlier secrets, but triggers may have copied them."""
    remember_secrets(dialect, ((each, row) for each in changes for row in (each.before, each.after)))


async def apply(call: Call[Any, Database]) -> Result:
    """Restore the rows in one transaction, once."""
    catalog = await open_catalog(call.client)
    async with remembering_cells(call), claimed(call) as (marker, earlier):
        if result := await _earlier_result(call, marker, earlier):
            return result
        original = original_marker(marker.session, call)
        record = await require_record(original, locks=True)
        if record.is_undone:
            if call.part:  # an audit looks for its marker
                return await marker.commit(
                    Record({"rows": 0, "remaining": 0}, call.command_id), {"notice": _ALREADY_UNDONE}
                )
            return Result(call.key, data={"rows": 0}, notice=_ALREADY_UNDONE)
        document = await _restore(RowSource(marker.session, catalog, sees_hidden=True, locks=True), call, marker)
        counts = document.pop("counts")
        if not counts.get("remaining"):
            await original.mark_undone(record)
        return await _with_secret(marker, call).commit(Record(counts, call.command_id), document)


async def _restore(source: RowSource, call: Call[Any, Database], marker: Marker) -> dict[str, Any]:
    """Write the rows without committing, and return the document for the undo's marker."""
    original = original_marker(source.session, call)
    source.catalog.queries.read_ahead(call.client, source.session, original.key)
    of_write, parts = await read_documents(original)
    extent = await _load(source, call, of_write, parts)
    saved = extent.saved
    if not extent.is_covered_by(str(call.approved)):
        raise Rejected(CHANGED_SINCE, "Rows were changed or put back after the approval. Ask for the undo again.")
    if not saved.migration.is_covered_by(str(call.approved)):
        raise Rejected(SCHEMA_CHANGED, "Columns were changed or dropped after the approval. Ask for the undo again.")
    if existing_rows_warning(source.dialect, call.args.statements, saved) and STATE_SUFFIX not in str(call.approved):
        raise Rejected(CHANGED_SINCE, _MAY_HAVE_EXISTED)
    known_steps = Attribution(original)
    reversal = await plan_reversal(source, extent, known_steps)
    scope = await undo_scope(source, events_of(reversal.changes))
    UNDO_GUARD.require_approved(scope, call.memo)
    _remember_secrets(source.dialect, reversal.changes)
    source = replace(source, overlay=Overlay())
    tables = {change.table for change in reversal.changes}
    observer, counter = await both(
        source.session, Observer.start(source, call.client, tables, is_undo=True), RowCounter.start(source)
    )
    with without_hidden_values(tables, source.session.settings.kind):
        await restore(source, reversal.steps)
    if reached := await counter.unexplained(reversal.cascades, only=_counted_tables(reversal)):
        raise Rejected(CHANGED_SINCE, f"The undo would also change rows in {reached[0]} that Remit cannot see.")
    choice = SignedChoice.of(call)
    effects, document = await _settle_triggers(observer, marker, extent, reversal, scope, known_steps, choice)
    if call.part:
        await parts_marker(original).store_document(extent.recorded(parts, call.command_id, source.dialect, effects))
        document["counts"]["remaining"] = extent.rest_count
    return document | {"notice": f"{extent.notice} {document['notice']}".strip()}


async def _settle_triggers(
    observer: Observer,
    marker: Marker,
    extent: Extent,
    reversal: Reversal,
    scope: TriggerScope,
    known_steps: Attribution,
    choice: SignedChoice,
) -> tuple[list[TableEffect], dict[str, Any]]:
    """Check what the undo's triggers have done, and return that and the document for its marker. Raises Rejected."""
    source = observer.writer
    saved = extent.saved
    document: dict[str, Any] = {"counts": {"rows": len(reversal.changes)}}
    if saved.side_effects is None:
        settled = Settled(await observer.side_effects(reversal.own_changes, Counts()))
    else:
        fired = [trigger for trigger, _ in scope.fired]
        comparison = TriggerComparison(
            source.dialect, saved.side_effects, fired, reversal.own_changes, saved.has_first_values
        )
        settled = await settle(observer, comparison, choice)
    effects = settled.effects
    if effects:
        document["output"] = {"by_triggers": report.output(source.dialect, effects)}
    notices = [saved.migration.loss, reversal.newer.notice, settled.notice]
    if saved.side_effects is not None:
        await leftovers.require_only_own_deletions(saved.side_effects, effects, known_steps)
    if extent.rest:
        await attribution.record(marker, attribution.steps_of(extent.changes_by_triggers(effects)))
    # Remit cannot tell which row of the write a trigger's change belongs to, so only the last part compares those.
    if saved.side_effects is None or extent.rest:
        unrestored = (await leftovers.compare(source, (), effects)).unrestored_fields(reversal.own_changes)
        if fields := [name for name in unrestored if name not in settled.kept]:
            document["data"] = {"stored_differently": fields[: display.PARTS_MAX]}
        notices.append(f"Triggers also {report.summary(effects)}." if effects else "")
        notices.append(_REST_NOT_COMPARED if saved.side_effects else "")
        return effects, document | {"notice": " ".join(filter(None, notices))}
    left = await leftovers.compare(source, saved.side_effects, effects)
    await attribution.record(marker, attribution.steps_of(left.causes))
    if left.rows:
        document.setdefault("output", {})["still_different"] = report.first_rows(source.dialect, left.rows)
    if fields := [name for name in left.wrong_fields(source.dialect, reversal.own_changes) if name not in settled.kept]:
        document["data"] = {"stored_differently": fields[: display.PARTS_MAX]}
    return effects, document | {"notice": " ".join(filter(None, [*notices, left.notice]))}


def _counted_tables(reversal: Reversal) -> set[str] | None:
    """Return the tables whose counts must match the page, or None for all. Triggers and corrections add to counts."""
    if all(change.after is None and not change.table.triggers for change in reversal.changes):
        return None
    unseen = [(*each.guarded, *(link.child for link in each.blind)) for each in reversal.cascades]
    return {table.root for tables in unseen for table in tables}


def _with_secret(marker: Marker, call: Call[Any, Database]) -> Marker:
    """An undo's document is encrypted with the key of its write, so erasing that command makes both unreadable."""
    assert call.original is not None
    return replace(marker, secret=call.original.saved)


async def lookup(call: Call[Any, Database]) -> Result | None:
    """Return the result if this undo has committed. Claiming the marker waits for a commit that is under way."""
    async with claimed(call) as (marker, earlier):
        return await _earlier_result(call, marker, earlier)


async def _earlier_result(call: Call[Any, Database], marker: Marker, earlier: Record | None) -> Result | None:
    """Return the result of an earlier attempt. The marker may instead be that of a lost command's undo."""
    if earlier is None or not earlier.belongs_to(call):
        return None
    original = await original_marker(marker.session, call).record()
    if original is not None and not original.is_undone and not call.part:
        return None
    return await _with_secret(marker, call).result(earlier)


def original_marker(session: Session, call: Call[Any, Database]) -> Marker:
    """Return the marker of the write that an undo reverses."""
    assert call.original is not None
    return Marker(session, call.original.key, call.original.saved, call.undo_key)


async def require_record(original: Marker, *, locks: bool = False) -> Record:
    """Return the record of that marker. Raises Rejected if it is missing."""
    record = await original.record(locks=locks)
    if record is None:
        raise Rejected("marker_missing", "The database has no marker of this write. It may have been restored since.")
    return record


async def read_documents(original: Marker) -> tuple[dict[str, Any] | None, dict[str, Any] | None]:
    """Return the write's document, and that of `parts_marker`."""
    return await both(original.session, original.document(), parts_marker(original).document())


async def _load(
    source: RowSource, call: Call[Any, Database], document: Mapping[str, Any] | None, parts: Mapping[str, Any] | None
) -> Extent:
    if document is None or "steps" not in document:
        raise Rejected("rows_not_kept", "The database no longer has a readable copy of the earlier rows.")
    saved = await load(source, document)
    if parts and "side_effects" in parts:
        saved = replace(saved, side_effects=await decode(source, parts["side_effects"]))
    # In a plan, the undo of an older command would go on to overwrite the value that someone has put back.
    return await find_extent(source, saved, parts, call.part, skips_reverted=not call.plan_id)
