"""Reads, as the reader, everything that the page of a change in batches needs."""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from adapters.database.batches.choice.explanation import GAP_WARNING, SKIPS_EDITED, choice_notes, choice_warnings
from adapters.database.batches.choice.narrowing import Narrowing
from adapters.database.batches.choice.previewed import guarded_family, has_gap, previewed_rows
from adapters.database.batches.choice.retest import Retest, plan_retest
from adapters.database.batches.choice.stale_rows import earlier_stale_rows
from adapters.database.batches.choice.trees import referring_rows, tree_keys
from adapters.database.batches.cyclic_cascades import CyclicCascades, has_cycle
from adapters.database.batches.divisibility import doubts, require_divisible
from adapters.database.batches.feedback import Feedback
from adapters.database.batches.forbidden_rows import policy_warnings
from adapters.database.batches.invalid_rows import InvalidRows, find_invalid_rows
from adapters.database.batches.move import MOVE_FORM
from adapters.database.batches.sample import sample_by_key, sample_first_rows
from adapters.database.batches.survey import Survey, outer_keys, survey
from adapters.database.batches.target import Target, not_in_batches
from adapters.database.batches.terms import UNDO_BYTES_MAX, UNDO_LIMIT, with_margin
from adapters.database.batches.undo_outlook import estimate_bytes
from adapters.database.batches.violations import find_violations
from adapters.database.connection.client import Database
from adapters.database.preview.clock import clock_reads, moment_note, read_moment
from adapters.database.preview.derivation import Underivable
from adapters.database.preview.findings import Findings
from adapters.database.preview.forecast import Forecast, scope_of
from adapters.database.preview.prediction import COUNT_DIFFERS, Effect, count_cascades
from adapters.database.preview.sequence import Requested
from adapters.database.preview.time_limit import TOO_LARGE, query_timeout_s
from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.privacy.probes.refusals import refuse_probes
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.review.summary import rows
from adapters.database.rows import display
from adapters.database.rows.hidden_errors import without_secret_values, without_setting_values
from adapters.database.rows.source import RowSource, open_catalog
from remit import ErrorCode, Rejected, RiskKind, report_progress


@dataclass(frozen=True)
class Counted:
    """What the database has found for all rows of one write. `sample_keys` select a few that can change first."""

    target: Target
    survey: Survey
    effect: Effect
    undo_bytes: int
    findings: Findings
    invalid: InvalidRows
    sample_keys: Sequence[tuple[str, ...]]


@dataclass(frozen=True)
class Assessment:
    """What was read. A move has two `writes`. `samples` has the ordinary forecast of a few rows of each.

    `previewed` has the memo's entries that tell later which rows have been edited. `ignored` is from `Retest`.
    """

    moment: datetime
    writes: Sequence[Counted]
    samples: Sequence[Forecast]
    findings: Findings
    notes: Sequence[str]
    scope: TriggerScope
    previewed: Mapping[str, str]
    ignored: Sequence[str]

    @property
    def target(self) -> Target:
        """The statement that chooses the rows."""
        return self.writes[0].target

    @property
    def undo_bytes(self) -> int:
        """The estimated size of the saved rows."""
        return sum(each.undo_bytes for each in self.writes)

    @property
    def key_range(self) -> tuple[Sequence[str], Sequence[str]]:
        """The first and the last key. They go into the journal, so they are empty if they may be secrets."""
        keys = self.writes[0].survey.keys
        if not keys or any(_looks_secret(self.target, key) for key in keys):
            return (), ()
        return keys[0], keys[-1]


async def assess(
    database: Database, statements: Sequence[Requested], ignored: Sequence[str], memo: Mapping[str, str] | None
) -> Assessment:
    """Raises Rejected or Unavailable. Without an earlier preview's memo, a call that probes a secret is refused."""
    if len(statements) != 1:
        raise not_in_batches(
            f"It takes one statement. Propose each as a call of its own. To move rows, write {MOVE_FORM}."
        )
    try:
        return await _assess(database, statements[0], ignored, memo)
    except Underivable as reason:
        advice = "In an INSERT, use one SELECT that lists each value."
        raise not_in_batches(f"Its rows are unknown, because {reason}. {advice}") from None
    except Rejected as error:
        if error.code != ErrorCode.TIMEOUT:
            raise
        raise Rejected(
            TOO_LARGE,
            f"The database could not count and check the rows. {error.message} "
            "Add a range of the primary key to the conditions, and propose each range in batches.",
        ) from None


async def _assess(
    database: Database, requested: Requested, ignored: Sequence[str], memo: Mapping[str, str] | None
) -> Assessment:
    catalog = await open_catalog(database)
    finder = finder_of(database)
    async with database.reading(query_timeout_s(database.settings, requested.row_limit, is_aggregated=True)) as session:
        inspected = Inspected([requested.sql], database.settings.kind, is_write=True) if memo is None else None
        refuse_probes(await finder.learn(session, requested.sql, catalog.secrets, inspected))
        source = RowSource(session, catalog)
        with (
            without_secret_values(finder.masker(catalog.secrets)),
            without_setting_values(database.settings, requested.sql),
        ):
            moment = await read_moment(session)
            target = await Target.parse(source, requested.sql, moment)
            feedback, retest = await plan_batches(target, ignored)
            writes = [await _count(each, requested.row_limit) for each in target.writes]
            retest.previewed_family = await guarded_family(target, retest)
            cascaded = sum(writes[0].effect.counts.values())
            previewed = await previewed_rows(target, retest, writes[0].survey.rows, cascaded, memo or {})
            for write in writes:
                write.invalid.warnings += await policy_warnings(database, write.target)
            scope = await scope_of(source, [each.effect for each in writes])
    if writes[-1].survey.rows != writes[0].survey.rows:
        raise not_in_batches("Each deleted row must give exactly one new row.")
    if retest.stored and writes[0].undo_bytes > UNDO_BYTES_MAX:
        raise not_in_batches(f"Its new values would take over {UNDO_LIMIT}. Propose it in parts.")
    notes = choice_notes(target, retest)
    if retest.edited:
        notes.insert(0, SKIPS_EDITED)
    if clock_reads(target.proposed):
        notes.append(moment_note(target.proposed, moment))
    samples = [await _sample(database, each) for each in writes]
    if scope.unknown:  # each batch asks as the writer, who may find a table that the reader cannot
        scope = await _writers_scope(database, writes)
    findings = Findings()
    if has_gap(previewed):
        findings.add(RiskKind.UNNOTICED_EDITS, GAP_WARNING)
    findings.add(RiskKind.UNNOTICED_EDITS, *choice_warnings(feedback, retest))
    previewed |= earlier_stale_rows(memo)
    return Assessment(moment, writes, samples, findings, notes, scope, previewed, retest.ignored)


async def _writers_scope(database: Database, writes: Sequence[Counted]) -> TriggerScope:
    catalog = await open_catalog(database)
    async with database.reading_hidden() as session:
        return await scope_of(RowSource(session, catalog), [each.effect for each in writes])


async def plan_batches(target: Target, ignored: Sequence[str] = ()) -> tuple[Feedback, Retest]:
    """Make the checks that read no rows. Raises Rejected or Underivable."""
    for write in target.writes:
        await write.derived.check()
    feedback = await Feedback.of(target)
    require_divisible(feedback)
    for write in target.writes:
        await write.derived.cells()
    retest = await plan_retest(feedback, ignored)
    await Narrowing(target, retest).check()
    return feedback, retest


async def _count(target: Target, expected_rows: int) -> Counted:
    cells = await target.derived.cells()
    report_progress("Counting the rows")
    totals = await survey(target, cells)
    _require_expected_count(target, totals.rows, expected_rows)
    effect = target.effect(totals.rows)
    report_progress(f"Checking {rows(totals.rows)}")
    if has_cycle(target) and target.table.visible_key:
        await CyclicCascades(target).count(effect)
    elif target.action != "insert":
        await count_cascades(target.derivation, effect)
    findings = Findings()
    findings.add(RiskKind.MAY_FAIL, *await find_violations(target, cells, totals), *doubts(target))
    undo_bytes = await estimate_bytes(target, cells, effect)
    invalid = InvalidRows() if target.action == "insert" else await find_invalid_rows(target, totals.rows)
    sample_keys = totals.keys
    if is_leaf := " AND ".join(f"NOT EXISTS (SELECT 1 {referring_rows(target, key)})" for key in tree_keys(target)):
        sample_keys = await outer_keys(await target.in_transaction(target.source, target.narrowed(is_leaf)))
    return Counted(target, totals, effect, undo_bytes, findings, invalid, sample_keys)


def _require_expected_count(target: Target, found: int, expected: int) -> None:
    if not found or found > with_margin(expected) or expected > with_margin(found):
        raise Rejected(
            COUNT_DIFFERS,
            f"It would {target.action} {rows(found)} of {target.table.label}, and `rows` is {expected}. A change in "
            "batches needs some rows, and a count that is right within 1%. Check its conditions with the query tool.",
        )


def _looks_secret(target: Target, key: Sequence[str]) -> bool:
    for name, value in zip(target.table.key, key, strict=True):
        given = (target.source.dialect, target.table, name, value, sys.maxsize)
        if display.shown_safely(*given) != display.shown(*given):
            return True
    return False


async def _sample(database: Database, write: Counted) -> Forecast:
    """An error can quote the statement, so no secret key may become part of it."""
    if write.sample_keys and not any(_looks_secret(write.target, key) for key in write.sample_keys):
        return await sample_by_key(database, write.target, write.sample_keys)
    return await sample_first_rows(database, write.target)
