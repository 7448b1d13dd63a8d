"""Reads the objects of finished commands, and says of each command whether its values are still there."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from execution.audit.effects import SILENT_MAX, EffectAudit
from execution.audit.later_writes import LaterWrites, WriteTime, system_of, write_time
from execution.audit.report import COMMANDS_MAX
from execution.audit.results import CommandResult, Standing
from execution.audit.reverts import Reverts, Transitions, transitions_of
from execution.core.calls.attachments import is_erased
from execution.core.calls.undo import part_size, undoes
from execution.core.calls.written_values import ValueState, WrittenValue, cannot_compare
from execution.core.command import Command, SagaState
from execution.core.decisions.apply import throttle_name
from execution.core.outcomes import CannotTell
from execution.core.root_kinds import Kind
from execution.core.states import CommandKind, CompensationState, State
from execution.store.commands import registry
from execution.store.objects.undone import standing_parts, undone_by, undos_of
from execution.views.titles import command_title

_LABELS_MAX: Final = 3
_FOR_AN_UNDO: Final[Mapping[ValueState, ValueState]] = {"same": "earlier", "earlier": "same"}
_DIFFERENT: Final = (Standing.GONE, Standing.CHANGED_SINCE)
_NO_READ: Final = "Remit has no read that shows what it wrote."
_Read = Sequence[WrittenValue] | CannotTell | None


@dataclass(frozen=True, slots=True, kw_only=True)
class _Comparison:
    """What the read of one command showed. `result` holds if later commands explain all `differences`."""

    root: Command
    written_at: WriteTime
    result: CommandResult
    differences: Sequence[WrittenValue] = ()
    transitions: Transitions = field(default_factory=dict)


class ValueAudit:
    """Follows the lookups of `effects`, and uses their results where a command has no saved values."""

    def __init__(self, effects: EffectAudit) -> None:
        self._effects = effects
        self._store = effects.store
        self._compared: dict[str, _Comparison] = {}
        self._writes: defaultdict[tuple[str, str], LaterWrites] = defaultdict(LaterWrites)
        self._reverts: defaultdict[tuple[str, str], Reverts] = defaultdict(Reverts)
        self._failures: Counter[tuple[str, str]] = Counter()

    async def results(self, root_ids: Sequence[str]) -> tuple[CommandResult, ...]:
        """Return one result for each command."""
        comparisons = [await self._compare(root_id) for root_id in root_ids]
        await self._compare_later_commands([each for each in comparisons if each.differences])
        return tuple(self._judge(each) for each in comparisons)

    async def _compare_later_commands(self, differing: Sequence[_Comparison]) -> None:
        """Also read the commands outside the audit's scope that could explain a difference."""
        if not differing:
            return
        systems = {system_of(each.root) for each in differing}
        since_ms, _ = min(each.written_at for each in differing)
        tenant = self._effects.wanted.tenant
        ended = registry.RootFilter(tenant=tenant, states=frozenset({State.SUCCESS}), ended_since_ms=since_ms)
        # An article is written long before its command ends if one of its steps is still retrying.
        for wanted in (ended, registry.RootFilter(tenant=tenant, unfinished=True)):
            roots, _ = await self._store.read(partial(registry.page_of_roots, wanted=wanted, limit=COMMANDS_MAX))
            for root in roots:
                if system_of(root) in systems and root.command_id not in self._compared:
                    await self._compare(root.command_id)

    async def _compare(self, root_id: str) -> _Comparison:
        saga = await self._store.read(partial(registry.load_saga, root_id=root_id))
        root = saga.root
        result = CommandResult(command_id=root_id, title=command_title(saga), result=Standing.NO_EFFECT)
        comparison = _Comparison(root=root, written_at=write_time(saga), result=result)
        if root.state is State.SUCCESS:
            comparison = replace(comparison, transitions=await self._store.read(partial(transitions_of, saga=saga)))
            self._reverts[system_of(root)].add(comparison.transitions, comparison.written_at)
        if await self._store.read(partial(undone_by, root=root)):
            comparison = _with_result(comparison, Standing.SUPERSEDED)
        elif self._has_lasting_effect(saga):
            comparison = self._with_values(comparison, await self._read(saga))
        if not root.is_terminal:
            comparison = _with_result(replace(comparison, differences=()), Standing.NOT_CHECKED, "It has not finished.")
        self._compared[root_id] = comparison
        return comparison

    def _has_lasting_effect(self, saga: SagaState) -> bool:
        definition = self._effects.catalog.find(saga.root.command_type, saga.root.definition_version)
        if saga.kind is Kind.PLAN or (definition and self._effects.catalog.intents[definition.intent].is_harmless):
            return False
        if saga.root.state is State.COMPENSATED:
            return False
        written = (row for row in saga.members if row.kind is CommandKind.STEP and row.state is State.SUCCESS)
        return any(row.compensation_state is not CompensationState.DONE for row in written)

    def _with_values(self, comparison: _Comparison, values: _Read) -> _Comparison:
        root = comparison.root
        writes = self._writes[system_of(root)]
        if values is None or isinstance(values, CannotTell):
            if root.state is State.SUCCESS:  # a withdrawal, for example, explains the state of its article
                writes.add([WrittenValue(object=root.workflow_id, state="ignored")], comparison.written_at)
            return self._from_lookups(comparison, values)

        writes.add(values, comparison.written_at)
        differences = [each for each in values if each.state not in ("same", "ignored")]
        if any(each.state == "same" for each in values):
            comparison = _with_result(comparison, Standing.STILL_THERE)
        elif differences:
            comparison = _with_result(comparison, Standing.SUPERSEDED)
        return replace(comparison, differences=differences)

    def _from_lookups(self, comparison: _Comparison, failure: CannotTell | None) -> _Comparison:
        command_id = comparison.root.command_id
        standing = self._effects.standings.get(command_id)
        is_unanswered = command_id in self._effects.unanswered
        # A difference in one step is a result. "Still there" needs every read that the command has.
        if standing is not None and (standing in _DIFFERENT or not (is_unanswered or failure)):
            return _with_result(comparison, standing)
        if failure is None:
            reason = "Its lookup failed or was skipped." if is_unanswered else _NO_READ
        elif failure.hopeless:
            reason = failure.message
        else:
            reason = f"The system could not be read ({failure.code})."
        return _with_result(comparison, Standing.NOT_CHECKED, reason)

    async def _read(self, saga: SagaState) -> _Read:
        """The undo of a call saves no values. It is still there while the call's objects are as before the call."""
        original_id = undoes(saga.root)
        if not original_id or saga.kind.writes_article:
            return await self._without_undone_parts(saga.root, await self._read_values(saga, is_undone=False))
        original = await self._store.read(partial(registry.load_saga, root_id=original_id))
        values = await self._read_values(original, is_undone=True)
        if values is None or isinstance(values, CannotTell):
            return values
        part_id = saga.root.command_id if part_size(saga.root) else ""
        own = [each for each in values if each.undone_by == part_id]
        if not own and saga.root.command_id in self._effects.standings:  # the system has lost this part
            return None
        return [replace(each, state=_FOR_AN_UNDO.get(each.state, each.state)) for each in own]

    async def _without_undone_parts(self, root: Command, values: _Read) -> _Read:
        """What a part of an undo has put back is compared for that part, if the journal has it."""
        if values is None or isinstance(values, CannotTell) or not any(each.undone_by for each in values):
            return values
        parts = await self._store.read(lambda conn: standing_parts(conn, undos_of(conn, root)))
        part_ids = {each.command_id for each in parts}
        return [replace(each, state="ignored") if each.undone_by in part_ids else each for each in values]

    async def _read_values(self, saga: SagaState, *, is_undone: bool) -> _Read:
        root = saga.root
        effects = self._effects
        definition = effects.catalog.find(root.command_type, root.definition_version)
        if definition is None:
            return cannot_compare("The version of the tool that it ran is no longer configured.")
        if is_erased(saga):
            return cannot_compare("Its values were erased or archived.")
        read = effects.catalog.intents[definition.intent].written_values
        if read is None:
            return None
        if self._failures[system_of(root)] >= SILENT_MAX:
            return cannot_compare("It was skipped after several reads of its system had failed.")

        observer = effects.looker
        step = next(row for row in saga.members if row.kind is CommandKind.STEP)
        ports = replace(observer.performer.ports, journal=self._store)
        work = partial(read, ports, saga, observer.installation, is_undone)
        values = await observer.read(throttle_name(definition, saga, step) or step.target_system, root.tenant, work)
        if values is None or (isinstance(values, CannotTell) and values.hopeless):
            return values
        if isinstance(values, CannotTell):
            self._failures[system_of(root)] += 1
        else:
            del self._failures[system_of(root)]
        effects.looks += 1
        await asyncio.sleep(effects.wanted.pace_s)
        return values

    def _judge(self, comparison: _Comparison) -> CommandResult:
        writes = self._writes[system_of(comparison.root)]
        unexplained = [each for each in comparison.differences if not writes.explains(each, comparison.written_at)]
        explained = [each for each in comparison.differences if each not in unexplained]
        reverts = self._reverts[system_of(comparison.root)]
        unexplained += reverts.among(explained, comparison.transitions, comparison.written_at)
        is_partly_there = comparison.result.result is Standing.STILL_THERE
        has_finding = self._effects.standings.get(comparison.root.command_id) in _DIFFERENT
        if not unexplained and not (is_partly_there and has_finding):
            return comparison.result
        is_edited = is_partly_there or any(each.state == "changed" for each in unexplained)
        standing = Standing.CHANGED_SINCE if is_edited else Standing.GONE
        return replace(comparison.result, result=standing, detail=_listed(unexplained))


def _with_result(comparison: _Comparison, standing: Standing, detail: str = "") -> _Comparison:
    return replace(comparison, result=replace(comparison.result, result=standing, detail=detail))


def _listed(values: Sequence[WrittenValue]) -> str:
    labels = list(dict.fromkeys(each.label for each in values if each.label))
    shown = ", ".join(labels[:_LABELS_MAX])
    if len(labels) > _LABELS_MAX:
        return f"{shown} and {len(labels) - _LABELS_MAX:,} more"
    return shown
