"""What the approver of a change in batches sees, and the terms that they sign.

The first and the last rows get an ordinary preview, with all its checks. The database sums up the rest.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final

from adapters.database.batches.assessment import Assessment, Counted, assess
from adapters.database.batches.choice.stale_rows import replacements_in_batches
from adapters.database.batches.other_runs import Run, repeat_warning, runs_of, statement_digest
from adapters.database.batches.terms import Terms, called_code_digest, schema_digest, with_margin
from adapters.database.batches.undo_outlook import keyless_insert_obstacle, obstacle, space_note
from adapters.database.connection.client import Database
from adapters.database.markers import Marker
from adapters.database.preview.constraints import ALREADY_INVALID
from adapters.database.preview.explicit_ids import ExplicitIds
from adapters.database.preview.findings import Findings, with_finding
from adapters.database.preview.forecast import Forecast, broken_values
from adapters.database.preview.overwritten_columns import overwrite_notes
from adapters.database.preview.time_limit import query_timeout_s
from adapters.database.preview.trigger_guard import BATCHES_GUARD
from adapters.database.review.labels import read_labels
from adapters.database.review.listing import Part, counted_entry, list_changes
from adapters.database.review.relatives import read_relatives
from adapters.database.review.summary import rows
from adapters.database.rows import display
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.tools import ATTEMPT_S
from remit import Call, ChangeList, Fact, Finding, Preview, RiskKind

NOT_ATOMIC: Final = (
    "This runs in batches, and is not atomic. The application sees it partly done, and a cancellation or an error "
    "leaves the finished batches in place."
)
_SQL_CHARS_MAX: Final = 1_000


async def preview(call: Call[Any, Database]) -> Preview:
    """Return the page, with the real values of masked columns."""
    found = await assess(call.client, call.args.statements, call.args.ignore_changes_in, call.memo)
    async with call.client.reading_markers() as session:
        runs = await runs_of(session, call.write_key, statement_digest(found.target.text))
        lost = await Marker(session, call.write_key, undo_key=call.undo_key).record()
    if lost is None or lost.command == call.command_id:
        return await _describe(call.client, found, is_for_agent=False, runs=runs)
    shown = await _describe(call.client, found, is_for_agent=False, replaces=lost.command, runs=runs)
    warning = (
        f"The same statement already changed {rows(lost.counts['done'])} by {lost.written_at[:10]}. The journal lacks "
        "that command, as after a restore from a backup. Approving this one starts again from the first row."
    )
    return with_finding(shown, Finding(RiskKind.RAN_BEFORE, warning), is_first=True)


async def dry_run(call: Call[Any, Database]) -> Preview:
    """Return the page's content for an agent."""
    found = await assess(call.client, call.args.statements, call.args.ignore_changes_in, None)
    return await _describe(call.client, found, is_for_agent=True)


async def _describe(
    database: Database, found: Assessment, *, is_for_agent: bool, replaces: str = "", runs: Sequence[Run] = ()
) -> Preview:
    target = found.target
    effect = found.writes[0].effect
    dialect = target.source.dialect
    first, last = found.key_range
    deleted = sum(count for (_, action), count in effect.counts.items() if action == "delete")
    terms = Terms(
        moment=found.moment.isoformat(),
        first=first,
        last=last,
        rows=effect.rows,
        cascaded=deleted if effect.has_exact_counts else None,
        schema=schema_digest(target),
        sample=found.samples[0].unmasked.digest,
        replaces=replaces,
        earlier_runs=len(runs),
        called_code=called_code_digest(target),
    )
    writes = list(zip(found.writes, found.samples, strict=True))
    reason = next(filter(None, (_undo_obstacle(write, sample, found.undo_bytes) for write, sample in writes)), "")
    lists = [await _list(database, write, sample, reason, is_for_agent=is_for_agent) for write, sample in writes]
    findings = _findings(found, runs, is_for_agent=is_for_agent, is_undoable=not reason)
    findings.extend(await _id_findings(database, found))
    totals = [line for write in found.writes for line in write.survey.summary]
    notes = [*_notes(found, is_undoable=not reason), *(note for each in lists for note in each.notes)]
    preview = Preview(
        replace(
            lists[0],
            changes=tuple(change for each in lists for change in each.changes),
            highlights=tuple(text for each in lists for text in each.highlights),
            summary=(*totals, _limits(found, terms), _statement(found)),
            notes=tuple(dict.fromkeys(notes)),
            is_complete=effect.has_exact_counts,
        ),
        state=asdict(terms),
        facts=_facts(found),
        findings=tuple(findings),
        in_batches=True,
        undo_limits="" if reason else findings.undo_limits,
        memo={**BATCHES_GUARD.memo(found.scope), **found.previewed},
        replacements=partial(replacements_in_batches, database, target, effect.rows, found.ignored),
        timeout_s=_attempt_timeout_s(database, effect.rows),
    )
    unrestored = "" if reason else found.scope.unrestored_note(dialect, effect.events)
    return replace(preview, changes=found.scope.applied_to(preview.changes, unrestored))


def _findings(found: Assessment, runs: Sequence[Run], *, is_for_agent: bool, is_undoable: bool) -> Findings:
    sampled = [effect for sample in found.samples for effect in (sample if is_for_agent else sample.unmasked).effects]
    findings = Findings()
    findings.add(RiskKind.RAN_BEFORE, repeat_warning(runs))
    findings.extend(broken_values(found.target.source.dialect, sampled, is_sample=True))
    findings.add(RiskKind.NOT_ATOMIC, NOT_ATOMIC)
    findings.extend(found.findings)
    for write, sample in zip(found.writes, found.samples, strict=True):
        findings.extend(write.findings)
        findings.extend(replace(each, text=_for_batches(each.text)) for each in sample.effects[0].findings)
        if is_undoable:
            findings.add(RiskKind.UNDO_MAY_FAIL, *write.invalid.warnings)
    if not found.writes[0].effect.has_exact_counts:
        reached = display.joined(sorted({link.child.label for link in found.target.links}))
        text = f"Through foreign keys, rows that Remit cannot count may also change in {reached}."
        findings.add(RiskKind.UNLISTED_CHANGES, text)
    return findings


async def _id_findings(database: Database, found: Assessment) -> list[Finding]:
    """The database has found the lowest and the highest new number of all rows."""
    ids = ExplicitIds(found.target.source.dialect)
    for write in found.writes:
        for name, figures in write.survey.figures.items():
            for end in ("new min", "new max"):
                ids.add_value(write.target.table, name, figures.get(end))
    if ids.is_empty:
        return []
    async with database.reading_markers() as session:
        return await ids.findings(session)


def _attempt_timeout_s(database: Database, count: int) -> float:
    """The first attempt reads all rows in one query, and then stores them."""
    settings = database.settings
    return ATTEMPT_S + 2 * (query_timeout_s(settings, count, is_aggregated=True) - settings.write_timeout_s)


def _undo_obstacle(write: Counted, sample: Forecast, undo_bytes: int) -> str:
    # `write.invalid` has counted all such rows, and batches can restore the others.
    in_sample = next((each for each in sample.obstacles[0].values() if not each.startswith(ALREADY_INVALID)), "")
    if write.target.action == "insert" and not write.target.table.key:
        in_sample = keyless_insert_obstacle(write.target)
    return in_sample or obstacle(write.target, write.effect, undo_bytes) or write.invalid.obstacle


async def _list(database: Database, write: Counted, sample: Forecast, reason: str, *, is_for_agent: bool) -> ChangeList:
    target = write.target
    (effect,) = sample.effects if is_for_agent else sample.unmasked.effects
    own = [change for change in effect.changes if not change.cause]
    read = read_labels if is_for_agent else read_relatives
    labels = await read(database, sample.catalog, own)
    strings = {token.text for token in target.screened.statement.text.tokens if token.kind == "string"}
    part = Part(own, {effect.table: reason}, cascades=write.effect.counts, is_sample=len(own) < write.effect.rows)
    listed = list_changes([part], labels, is_proposal=True, proposed=strings)
    rest = write.effect.rows - sum(entry.count for entry in listed.changes)
    counted = [counted_entry(target.table, target.action, rest, reason, is_rest=True)] if rest > 0 else []
    counted += [counted_entry(*event, count, reason) for event, count in write.effect.counts.items()]
    return replace(listed, changes=(*listed.changes, *counted), all_changes=())


def _limits(found: Assessment, terms: Terms) -> str:
    table = found.target.table
    key_range = ""
    if terms.first:
        ends = (dict(zip(table.key, key, strict=True)) for key in (terms.first, terms.last))
        first, last = (display.row_name(found.target.source.dialect, table, row) for row in ends)
        key_range = f" from {first} to {last}"
    cascades = f", and {with_margin(terms.cascaded):,} more that foreign keys delete" if terms.cascaded else ""
    return f"The approval covers at most {rows(with_margin(terms.rows))}{key_range}{cascades}."


def _statement(found: Assessment) -> str:
    """A statement can single out a row that neither the sample nor the totals would show."""
    target = found.target
    sql = display.shortened(str(target.text if target.move else target.screened.statement.text), _SQL_CHARS_MAX)
    return f"Only a few rows are shown, so read the statement too: {sql}"


def _notes(found: Assessment, *, is_undoable: bool) -> list[str]:
    target = found.target
    notes = [*found.notes, *trigger_note(found.scope.others)]
    notes += (_for_batches(note) for sample in found.samples for note in sample.effects[0].notes)
    if is_undoable:
        deleted = [link.child for link in target.links if link.action == "delete"]
        notes += overwrite_notes(target.source.dialect, [target.table, *deleted] if target.action == "delete" else [])
        notes.append(space_note(found.undo_bytes))
    return notes


def _for_batches(text: str) -> str:
    """Adapt what the ordinary checks say about a call that is one transaction."""
    for said, instead in (
        ("the whole call back", "that batch back and stops"),
        ("the call is rolled back", "the change stops there"),
        ("The call would then be rolled back", "The change would then stop there"),
        (" The result says what was stored.", ""),
    ):
        text = text.replace(said, instead)
    return text


def trigger_note(triggers: Mapping[Trigger, Table]) -> list[str]:
    """Name the triggers that run for each batch."""
    names = "; ".join(f"{each.kind} {each.name} on {table.label}" for each, table in triggers.items())
    return [f"These also run: {names}. In batches, Remit neither lists nor undoes what they change."] if names else []


def _facts(found: Assessment) -> dict[str, Fact]:
    target = found.target
    events = {(each.table.label, each.action) for each in target.writes}
    events |= {(link.child.label, link.action) for link in target.links}
    columns = [f"{each.table.label}.{name}" for each in target.writes for name in each.written]
    count = sum(each.effect.rows + sum(each.effect.counts.values()) for each in found.writes)
    return display.facts(events, columns, with_margin(count))
