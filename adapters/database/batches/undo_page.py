"""What the approver of an undo in batches sees."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final, cast

from adapters.database.batches.ledger import read_chunk, read_position
from adapters.database.batches.page import NOT_ATOMIC, trigger_note
from adapters.database.batches.pending import PendingRows, pending_chunks
from adapters.database.batches.undo_survey import UndoSurvey
from adapters.database.connection.client import Database
from adapters.database.preview.findings import Findings
from adapters.database.preview.masked_values import page_salt
from adapters.database.preview.overwritten_columns import as_stored, overwrite_notes
from adapters.database.preview.prediction import SAMPLE_ROWS
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.trigger_guard import UNDO_GUARD, undo_scope
from adapters.database.review.listing import Part, list_changes
from adapters.database.review.summary import rows
from adapters.database.rows import display
from adapters.database.rows.changes import RowChange
from adapters.database.rows.masking import remember_secrets
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.sets.judgement import judge
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import storage_of
from adapters.database.tools import Action
from adapters.database.undo.reversal import reversed_changes
from adapters.database.undo.transaction import original_marker, page_relatives, require_record
from adapters.database.undo.trigger_choices import ChoicePage, choice_note
from remit import Call, Change, ErrorCode, Preview, Rejected, RiskKind

_LEFT: Final = (
    "A row is left as it is if someone has since edited the values that the command wrote, or if it now conflicts "
    "with other rows. That is decided batch by batch, and the result counts and lists those rows. A trigger, "
    "a policy or a constraint can refuse more rows than this page predicts. Another undo can restore them later."
)


async def preview(call: Call[Any, Database]) -> Preview:
    """Count what is left to restore, and show the first rows."""
    catalog = await open_catalog(call.client)
    async with call.client.writing() as session:
        original = original_marker(session, call)
        record = await require_record(original)
        position = await read_position(original)
        numbers = pending_chunks(position)
        if not numbers:
            raise Rejected(
                ErrorCode.NOTHING_TO_UNDO, "The database shows that the command has no rows left to restore."
            )
        source = RowSource(session, catalog, sees_hidden=True)
        pending = await PendingRows.load(source, original, position, numbers[0])
        migrations = [pending.migration]
        if 0 < position.chunks < pending.number:  # an earlier undo may have stopped there, at a dropped column
            migrations.append(await (await read_chunk(original, position.chunks)).migration(source))
        saved = pending.rows(pending.families[:SAMPLE_ROWS])
        sample = await _sample(source, saved, position.bookkeeping)
        salt = await page_salt(session, sample)
        choice = await ChoicePage.read(source, call, (), is_by_column=True)
    remember_secrets(source.dialect, ((each, row) for each in sample for row in (each.before, each.after)))
    survey = UndoSurvey(call, catalog, position)
    await survey.compare()
    events = list(dict.fromkeys(survey.events))
    async with call.client.reading_hidden() as session:
        scope = await undo_scope(replace(source, session=session), events)
    migrations += survey.migrations
    lost = list(dict.fromkeys(name for each in migrations for name in each.lost))
    assumed = list(dict.fromkeys(name for each in migrations for name in each.assumed))
    migration = replace(migrations[0], lost=lost, assumed=assumed)
    assert call.original is not None
    obstacles = await survey.warning(record.counts.get("began_at") or call.original.approved["moment"])
    relatives = await page_relatives(call.client, catalog, sample)
    listed = list_changes([Part(as_stored(source.dialect, sample), is_sample=True)], relatives, is_proposal=False)
    counts = Counter({_reversed_event(event): count for event, count in position.saved.items()})
    rest = counts - Counter((change.table.label, change.action) for change in sample)
    notes = [_LEFT, *trigger_note(scope.others), *migration.renamed, *listed.notes]
    notes += filter(None, [choice_note(scope.updated, is_in_batches=True)])
    notes += overwrite_notes(source.dialect, (table for table, action, _ in events if action == "insert"))
    columns = {f"{table.label}.{name}" for table, _, written in events for name in written if name in table.visible}
    page = Preview(
        replace(
            listed,
            changes=(*listed.changes, *(_counted(*event, count) for event, count in rest.items())),
            summary=(survey.summary,),
            notes=tuple(notes),
            all_changes=(),
        ),
        state={"rows": counts.total(), "lost": migration.lost, "assumed": migration.assumed, "salt": salt},
        findings=tuple(_findings(obstacles, migration.warning, choice.warning)),
        facts=display.facts(counts, columns, counts.total()),
        in_batches=True,
        memo=UNDO_GUARD.memo(scope) | choice.memo,
        choices=choice.choices(),
    )
    unrestored = scope.unrestored_note(source.dialect, ((table, REVERSE[action]) for table, action, _ in events))
    return replace(page, changes=scope.applied_to(page.changes, unrestored))


async def _sample(source: RowSource, saved: Sequence[RowSet], bookkeeping: Sequence[str]) -> list[RowChange]:
    """Return what the undo does to the first of the statement's own rows."""
    judgement = await judge(storage_of(source), saved, bookkeeping)
    own = [change for each in judgement.sets if not each.cause for change in each.changes(SAMPLE_ROWS)]
    restored = await reversed_changes(source, [change for change in own if change.before])
    return restored + [replace(_turned(change), written=()) for change in own if not change.before]


def _turned(change: RowChange) -> RowChange:
    return replace(change, before=change.after, after=change.before, cause="")


def _reversed_event(event: str) -> tuple[str, Action]:
    action, _, label = event.partition(" ")
    return label, REVERSE[cast("Action", action)]


def _counted(label: str, action: Action, count: int) -> Change:
    return Change(kind="row", name=f"{label}: {rows(count)} not shown", action=display.ACTIONS[action], count=count)


def _findings(obstacles: str, after_migration: str, of_triggers: str) -> Findings:
    findings = Findings()
    findings.add(RiskKind.WARNING, obstacles)
    findings.add(RiskKind.NOT_ATOMIC, NOT_ATOMIC)
    findings.add(RiskKind.WARNING, after_migration)
    findings.add(RiskKind.WARNING, of_triggers)
    return findings
