"""Previews a call as the reader: its statements' effects, what the approver is told, and what is pinned."""

import hashlib
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import both
from adapters.database.files.joining import JoinedStatement
from adapters.database.preview.baseline import Baseline
from adapters.database.preview.broken_values import BrokenValues
from adapters.database.preview.deferred_keys import judge_deferred_keys
from adapters.database.preview.estimates import estimate_values
from adapters.database.preview.explicit_ids import ExplicitIds
from adapters.database.preview.findings import Findings
from adapters.database.preview.masked_values import Unmasked, unmask
from adapters.database.preview.near_misses import near_misses
from adapters.database.preview.nullable_keys import nullable_keys
from adapters.database.preview.overwritten_columns import overwrite_notes
from adapters.database.preview.pinning import Pinning
from adapters.database.preview.prediction import Effect, Mode, counted
from adapters.database.preview.reversibility import suspected_deletions
from adapters.database.preview.screening import screen
from adapters.database.preview.sequence import Requested, StatementSequence
from adapters.database.preview.time_limit import query_timeout_s
from adapters.database.preview.trigger_guard import change_guard
from adapters.database.preview.trigger_scope import TriggerScope, trigger_scope
from adapters.database.preview.undo_triggers import UndoTriggers, predicted_undo_triggers, untestable
from adapters.database.privacy.probes.refusals import is_refused_unparsed, refuse_probes
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.review.labels import Labels, labels_in
from adapters.database.review.listing import Part, list_changes
from adapters.database.review.relatives import Relatives, relatives_in
from adapters.database.rows import display
from adapters.database.rows.catalog import Catalog, Name, Table, Trigger
from adapters.database.rows.changes import Overlay, RowChange
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.source import RowSource, open_catalog
from remit import Change, ChangeAction, Fact, Finding, Preview, Rejected, RiskKind

_DELETIONS_ARE_CHECKED: Final = (
    "If triggers delete rows that an undo would not bring back, Remit rolls the change back and you are asked again."
)
_WORD: Final = re.compile(r"'[^']*'|([^\W\d]\w*)")
"""Calls with the same words outside their strings usually need the same parts of the catalog."""
_UNDO_IN_BATCHES: Final = "If it is proposed by itself with `in_batches: true`, Remit keeps the rows for an undo."
_PAST: Final = {"insert": "inserted", "update": "changed", "delete": "deleted"}


@dataclass(frozen=True)
class Forecast:
    """The effects of a call's statements, and why each cannot be undone, by table.

    `without_nullable_keys` is the forecast that releases up to 0.6.0 approved, if this one uses such keys.
    `relatives` are read only for an approver. `own_sql` has the agent's text of each statement with files.
    """

    catalog: Catalog
    dialect: Dialect
    effects: Sequence[Effect]
    obstacles: Sequence[dict[Table, str]]
    unmasked: Unmasked
    undo: UndoTriggers
    labels: Labels
    scope: TriggerScope
    without_nullable_keys: Forecast | None = None
    relatives: Relatives | None = None
    own_sql: Mapping[int, str] = field(default_factory=dict)

    def rewound(self, baseline: Baseline) -> Forecast:
        """Return it with the baseline's times in place of newer ones, to compare its state with an approval's."""
        return replace(self, effects=[baseline.rewound(index, effect) for index, effect in enumerate(self.effects)])

    @property
    def is_reversible(self) -> bool:
        """Whether an undo can reverse the whole call."""
        return not any(self.obstacles)

    @cached_property
    def triggers(self) -> dict[Trigger, Table]:
        """The triggers and rules that the call fires."""
        return {trigger: table for effect in self.effects for trigger, table in effect.triggers.items()}

    @property
    def unrestored_note(self) -> str:
        """A sentence on the columns that an undo leaves with a trigger's value, if there are any."""
        events = [event for effect in self.effects if effect.rows for event in effect.events]
        return self.scope.unrestored_note(self.dialect, events) if self.is_reversible else ""

    @property
    def trial_triggers(self) -> dict[Trigger, Table]:
        """The further triggers that run if the write tests its undo."""
        own = self.triggers
        found = {trigger: table for trigger, table in self.undo.triggers.items() if trigger not in own}
        return {} if self.undo.hazard else found

    @property
    def signed_state(self) -> str:
        """A digest of everything that the approval covers."""
        triggers = sorted((table.root, each.name, each.code) for each, table in self.trial_triggers.items())
        return hashlib.sha256((self.state + ascii(triggers)).encode()).hexdigest() if triggers else self.state

    @cached_property
    def state(self) -> str:
        """A digest of the write without its undo's triggers. Approvals of releases up to 0.5.0 cover only this."""
        effects = [
            (each.mode, each.table.root, each.rows, each.digest, list(each.counts.values()), _reached_tables(each))
            for each in self.effects
        ]
        triggers = sorted((table.root, each.name, each.code) for each, table in self.triggers.items())
        # Approvals of release 0.4.0 cover this value, in which a suspected deletion counts as an obstacle.
        has_no_obstacle = self.is_reversible and not any(map(suspected_deletions, self.effects))
        return hashlib.sha256((ascii((effects, triggers, has_no_obstacle)) + self.unmasked.digest).encode()).hexdigest()


async def forecast(
    database: Database,
    statements: Sequence[Requested],
    overlay: Overlay,
    *,
    for_page: bool = False,
    for_approver: bool = False,
    pinning: Pinning | None = None,
    is_new: bool = False,
) -> Forecast:
    """Predict the statements in turn, and add their effects to the overlay. Raises Rejected or Unavailable.

    A call that `is_new` has not been accepted yet, and is refused if it probes a secret.
    """
    pinning = pinning or Pinning({}, {})
    predict = partial(_forecast, database, statements, for_page=for_page, for_approver=for_approver, pinning=pinning)
    earlier = overlay.copy()
    plain = await predict(overlay, {}, is_new=is_new)
    keyless = {(table.schema, table.name) for tables in plain.obstacles for table in tables if not table.key}
    keys = {name: key for name, key in nullable_keys(plain.effects).items() if name in keyless} if keyless else {}
    if not keys:
        return plain
    # The overlay stays without these keys, because a plan's later calls may reach rows that lack a value.
    with suppress(Rejected):
        keyed = await predict(earlier, keys)
        if keyed.is_reversible and keys.items() <= nullable_keys(keyed.effects).items():
            return replace(keyed, without_nullable_keys=plain)
    return plain


async def _forecast(
    database: Database,
    statements: Sequence[Requested],
    overlay: Overlay,
    keys: Mapping[Name, tuple[str, ...]],
    *,
    for_page: bool,
    for_approver: bool,
    pinning: Pinning,
    is_new: bool = False,
) -> Forecast:
    catalog = await open_catalog(database)
    catalog.nullable_keys.update(keys)
    earlier = overlay.copy()
    sql = "\n;\n".join(each.sql for each in statements)
    timeout_s = query_timeout_s(database.settings, max(each.row_limit for each in statements))
    async with database.reading(timeout_s) as session:
        catalog.queries.read_ahead(database, session, hash(frozenset(_WORD.findall(sql))))
        inspected = Inspected(
            [each.sql for each in statements], database.settings.kind, is_write=True, pending=earlier.rows
        )
        probes = await finder_of(database).learn(session, sql, catalog.secrets, inspected if is_new else None)
        source = RowSource(session, catalog, overlay, finds_patterns=for_page)
        if is_refused_unparsed(probes):
            for statement in statements:
                await screen(source, statement.sql)
        refuse_probes(probes)
        sequence = StatementSequence(database, source, statements, pinning)
        await sequence.predict()
        effects = sequence.effects
        checks = both(session, sequence.validate(), _check_deferred_keys(source, effects))
        naming = _names(RowSource(session, catalog, earlier.copy()), effects if for_page else (), for_approver)
        _, (labels, relatives) = await both(session, checks, naming)
        undoable = () if any(sequence.obstacles) else effects
        undo, scope = await both(session, predicted_undo_triggers(source, undoable), scope_of(source, effects))
    found = [known or untestable(effect, undo) for effect, known in zip(effects, sequence.obstacles, strict=True)]
    unmasked = await unmask(database, catalog, effects, earlier)
    own_sql = {index: each.own_sql for index, each in enumerate(statements) if isinstance(each, JoinedStatement)}
    predicted = Forecast(
        catalog, source.dialect, effects, found, unmasked, undo, labels, scope, relatives=relatives, own_sql=own_sql
    )
    if predicted.triggers:
        guard = change_guard(predicted.triggers)
        guard.require_approved(scope, pinning.memo)
        pinning.kept |= guard.memo(scope)
    return predicted


async def scope_of(source: RowSource, effects: Sequence[Effect]) -> TriggerScope:
    """Return what the triggers of these statements can change."""
    triggers = {trigger: table for effect in effects for trigger, table in effect.triggers.items()}
    return await trigger_scope(source, triggers, (table for effect in effects for table, _ in effect.events))


async def _check_deferred_keys(source: RowSource, effects: Sequence[Effect]) -> None:
    listed = [change for effect in effects if effect.mode is Mode.LISTED for change in effect.changes]
    effects[-1].findings.add(RiskKind.MAY_FAIL, *await judge_deferred_keys(source, listed))


async def _names(source: RowSource, effects: Sequence[Effect], for_approver: bool) -> tuple[Labels, Relatives | None]:
    rows = _shown_rows(effects)
    if not for_approver:
        return await labels_in(source, rows), None
    evaluations = both(source.session, estimate_values(source, effects), near_misses(source, effects))
    relatives, (estimates, misses) = await both(source.session, relatives_in(source, rows), evaluations)
    return relatives.labels, replace(relatives, estimates=estimates, near_misses=misses)


def _shown_rows(effects: Sequence[Effect]) -> list[RowChange]:
    rows = [change for effect in effects for change in effect.changes]
    return rows + [change for effect in effects if effect.patterns for change in effect.patterns.examples()]


def explicit_ids(found: Forecast) -> ExplicitIds:
    """Return the numbers that the call gives to columns with a sequence."""
    ids = ExplicitIds(found.dialect)
    for effect in found.effects:
        if effect.ids:
            ids.merge(effect.ids)
        elif any(found.dialect.has_sequence(effect.table.columns[name]) for name in (*effect.written, *effect.updated)):
            for change in effect.changes:
                ids.add(change)
    return ids


def broken_values(dialect: Dialect, effects: Sequence[Effect], *, is_sample: bool = False) -> list[Finding]:
    """Return the findings about the documents that these statements leave unreadable."""
    listed = BrokenValues(dialect)
    listed.add_in_turn(change for effect in effects if effect.mode is Mode.LISTED for change in effect.changes)
    findings = listed.findings(is_sample=is_sample)
    for effect in effects:
        if effect.broken:
            sample = BrokenValues(dialect)  # only the sample has the values of masked columns
            for change in effect.changes:
                sample.add(change)
            findings += effect.broken.findings() or sample.findings(is_sample=True)
    return findings


def describe(
    found: Forecast,
    earlier: Overlay,
    about_ids: Sequence[Finding] = (),
    *,
    is_brief: bool = False,
    advises_batches: bool = False,
) -> Preview:
    """Return what the approver sees. `earlier` has the changes of a plan's earlier calls.

    A brief description has one row for each table and action. It serves a check whose result nobody reads.
    """
    pairs = enumerate(zip(found.unmasked.effects, found.obstacles, strict=True))
    parts = [_part(effect, obstacles, found.own_sql.get(index)) for index, (effect, obstacles) in pairs]
    if is_brief:
        parts = [
            replace(part, changes=list({(row.table, row.action): row for row in part.changes}.values()))
            for part in parts
        ]
    listed = list_changes(parts, found.relatives or found.labels, is_proposal=True, proposed=_proposed_strings(found))
    findings = Findings([*broken_values(found.dialect, found.unmasked.effects), *about_ids])
    notes = display.trigger_notes(found.scope.others)
    for index, effect in enumerate(found.effects):
        subject = f"Statement {index + 1}" if len(parts) > 1 else "The statement"
        findings.extend(_findings(effect, subject, advises_batches=advises_batches))
        notes += effect.notes
        notes += [
            f"Row security may hide rows of {table.label}. If the write reaches a hidden row, it is rolled back."
            for table in effect.cascade.guarded
            if table.is_filtered
        ]
    if suspected := [note for effect in found.effects for note in suspected_deletions(effect)]:
        notes += [*suspected, _DELETIONS_ARE_CHECKED] if found.is_reversible else suspected
    notes += _overwrite_notes(found)
    details = [*_trial_notes(found), *listed.notes]
    findings.add(RiskKind.DETAIL, *details)
    is_complete = all(
        effect.mode is not Mode.UNKNOWN and effect.has_exact_counts and not effect.cascade.blind
        for effect in found.effects
    )
    listed = replace(listed, is_complete=is_complete, notes=(*notes, *details))
    return Preview(
        found.scope.applied_to(listed, found.unrestored_note),
        state=found.state,
        facts=_facts(found.effects),
        findings=tuple(findings),
        is_provisional=not earlier.is_exact,
        undo_limits=findings.undo_limits,
    )


def _proposed_strings(found: Forecast) -> set[str]:
    tokens = (token for effect in found.effects for token in effect.screened.statement.text.tokens)
    return {token.text for token in tokens if token.kind == "string"}


def _overwrite_notes(found: Forecast) -> list[str]:
    if not found.is_reversible:
        return []
    deleted = (change.table for effect in found.effects for change in effect.changes if change.after is None)
    return list(overwrite_notes(found.dialect, deleted))


def _trial_notes(found: Forecast) -> list[str]:
    names = "; ".join(f"{each.kind} {each.name} on {table.label}" for each, table in found.trial_triggers.items())
    if not (names and found.is_reversible and found.scope.others):
        return []
    return [
        f"An undo can also run these: {names}. If triggers delete rows or add some that could block the undo, "
        "Remit runs it on trial and rolls it back before it commits this change."
    ]


def _part(effect: Effect, irreversible: dict[Table, str], own_sql: str | None) -> Part:
    if effect.mode is not Mode.UNKNOWN:
        return Part(effect.changes, irreversible, effect.patterns, effect.counts)
    entry = Change(
        kind="row",
        name=f"{effect.table.label}: {counted(effect.rows)} that cannot be shown",
        action=display.ACTIONS[effect.action] if effect.rows else ChangeAction.UNKNOWN,
        after=own_sql or effect.screened.statement.sql,
        irreversible=irreversible.get(effect.table, ""),
        count=max(effect.rows, 1),
    )
    return Part(unknown=entry)


def _reached_tables(effect: Effect) -> list[tuple[str, str]]:
    """Return the tables and actions of the cascades whose rows are not listed."""
    return sorted({(link.child.label, link.action) for link in (*effect.links, *effect.cascade.blind)})


def _findings(effect: Effect, subject: str, *, advises_batches: bool) -> Findings:
    reached = ", ".join(f"{_PAST[action]} in {label}" for label, action in _reached_tables(effect))
    findings = Findings(effect.findings)
    if effect.mode is Mode.UNKNOWN:
        findings.add(
            RiskKind.UNLISTED_CHANGES,
            f"{subject}'s rows are unknown, because {effect.reason}. "
            f"Remit checks only that it changes {counted(effect.rows)} of {effect.table.label}.",
        )
    elif effect.mode is Mode.COUNTED:
        text = f"{subject} changes too much to list, so only a sample is shown."
        findings.add(RiskKind.SAMPLE_ONLY, text, count=effect.rows)
        if advises_batches and effect.table.key:
            findings.add(RiskKind.WARNING, _UNDO_IN_BATCHES)
    if reached and (effect.mode is not Mode.COUNTED or not effect.has_exact_counts):
        text = f"Through foreign keys, rows that Remit cannot count may also be {reached}."
        findings.add(RiskKind.UNLISTED_CHANGES, text)
    return findings


def _facts(effects: Sequence[Effect]) -> dict[str, Fact]:
    events: set[tuple[str, str]] = set()
    columns: set[str] = set()
    rows = 0
    for effect in effects:
        events |= {(effect.table.label, effect.action), *_reached_tables(effect)}
        events |= {(change.table.label, change.action) for change in effect.changes}
        events |= {(effect.table.label, "update")} if effect.updated else set()
        columns |= {f"{effect.table.label}.{name}" for name in (*effect.written, *effect.updated)}
        rows += len(effect.changes) if effect.mode is Mode.LISTED else effect.rows + sum(effect.counts.values())
    return display.facts(events, columns, rows)
