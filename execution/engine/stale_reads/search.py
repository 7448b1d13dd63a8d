"""Searches an agent's reads for the values that a write replaces, and finds those that have changed since."""

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from execution.core.stale_reads.comparison import Likeness, compare_with_read
from execution.core.stale_reads.replacements import AgentRead, ReadVerdict, ReplacedValue, options_of
from execution.engine.stale_reads.dropped_additions import drops_addition
from execution.engine.stale_reads.history import AgentHistory, SessionHistory
from execution.store.reads.agent_reads import KeptRead

_DROPS_ADDITION: Final = (
    "This call drops text that the same agent has added to {name} since it read it. If several copies of the agent "
    "run at once, each must name a session of its own."
)


class _Shown(NamedTuple):
    """What a read showed for a value."""

    value: Any
    read: AgentRead


@dataclass
class Findings:
    """changed: the values that someone else has changed. unseen: those that no read of the session shows.

    is_cut_short: a limit ended the search, so there may be more changed ones. `ReadVerdict` explains the texts.
    """

    changed: dict[ReplacedValue, None] = field(default_factory=dict)
    unseen: dict[ReplacedValue, None] = field(default_factory=dict)
    is_cut_short: bool = False
    doubt: str = ""
    advice: str = ""

    def add_objections(self, verdict: ReadVerdict) -> None:
        """Take what stops a write from a verdict."""
        self.changed |= dict.fromkeys(verdict.changed)
        self.doubt = self.doubt or verdict.doubt
        if verdict.changed:
            self.advice = self.advice or verdict.advice
        self.forget(verdict.changed)

    def forget(self, values: Collection[ReplacedValue]) -> None:
        """End the search for these values."""
        for value in values:
            self.unseen.pop(value, None)


class ReadSearch:
    """One search. `named` has the reads of the proposal's `based_on`, which replace all others."""

    def __init__(self, agent: AgentHistory, named: Sequence[KeptRead] | None) -> None:
        self._agent = agent
        self._replacements = agent.replacements
        self._own = agent.own() if named is None else agent.named(named)

    async def run(self, values: Collection[ReplacedValue]) -> Findings:
        """Raises Unprepared."""
        found = Findings(unseen=dict.fromkeys(values))
        verdict = await self._compare(self._own, list(values))
        found.add_objections(verdict)
        found.forget(verdict.current)
        if not (self._is_refused(found) or self._own.is_named):
            # Whoever has read an object and deletes it need not have read every field.
            read_objects = {each.object for each in verdict.current}
            unread = [each for each in found.unseen if each.how == "sets" or each.object not in read_objects]
            await self._add_inherited_objections(found, unread)
        if not (found.changed or found.doubt or self._own.is_named):
            value = await drops_addition(self._agent, values, self._compare)
            found.doubt = _DROPS_ADDITION.format(name=self._replacements.name(value)) if value else ""
        found.is_cut_short = self._agent.is_cut_short
        return found

    async def reads(self) -> AsyncIterator[AgentRead]:
        """Yield all the reads that `run` can consult."""
        inherited = () if self._own.is_named else await self._agent.inherited()
        for history in (self._own, *inherited):
            async for read in history.reads():
                yield read

    def _is_refused(self, found: Findings) -> bool:
        """One changed value ends the search, unless the write can skip each."""
        return bool(found.changed) and self._replacements.skip is None

    async def _add_inherited_objections(self, found: Findings, values: Sequence[ReplacedValue]) -> None:
        """Any other session may be the one that the agent remembers, so each can stop a write, and none clears it."""
        for history in await self._agent.inherited() if values else ():
            verdict = await self._compare(history, values)
            if verdict.changed and self._replacements.compare is None:
                known = await self._hinted(self._own, dict.fromkeys(verdict.changed))
                verdict = ReadVerdict(changed=[each for each in verdict.changed if each not in known])
                found.forget(known)
            found.add_objections(verdict)
            if self._replacements.claims_read:  # the call itself says which read it was made from
                found.forget(verdict.current)
            values = [each for each in values if each in found.unseen]
            if self._is_refused(found) or not values:
                return

    async def _compare(self, history: SessionHistory, values: Sequence[ReplacedValue]) -> ReadVerdict:
        if self._replacements.compare is not None:
            return await self._replacements.compare(history, values)
        # The steps go from the cheapest to the one that always contacts the system.
        unseen = dict.fromkeys(values)
        changed = await self._compare_with_exact_reads(history, unseen)
        for value, shown in list(changed.items()):
            if history.is_already_written(value, shown.read, shown.value):
                del changed[value]
        suspects: dict[ReplacedValue, str | None] = {value: shown.read.command_id for value, shown in changed.items()}
        for value in await self._hinted(history, suspects | unseen if history.is_named else suspects):
            changed.pop(value, None)
            unseen.pop(value, None)
        for value, shown in list(changed.items()):
            if await history.is_own_change(value, shown.read, shown.value):
                del changed[value]
        await self._clear_by_spelling(changed)
        current = [each for each in values if each not in changed and each not in unseen]
        return ReadVerdict(current=current, changed=list(changed))

    async def _compare_with_exact_reads(
        self, history: SessionHistory, unseen: dict[ReplacedValue, None]
    ) -> dict[ReplacedValue, _Shown]:
        """The newest read that shows a value decides, and takes it out of `unseen`."""
        changed = {}
        async for kept in history.reads():
            read, shown_values = await self._shown_by(kept, unseen)
            for value, shown in shown_values.items():
                likeness = compare_with_read(shown, value.before, self._replacements.cut_mark)
                if likeness is Likeness.UNCLEAR or (likeness is Likeness.PARTLY_SAME and history.is_named):
                    continue
                del unseen[value]
                if likeness is Likeness.DIFFERENT:
                    changed[value] = _Shown(shown, read)
            if not unseen:
                break
        return changed

    async def _shown_by(
        self, read: AgentRead, values: Collection[ReplacedValue]
    ) -> tuple[AgentRead, dict[ReplacedValue, Any]]:
        """An erased read of the object is repeated unless the present values have restored all that matters."""
        shown = await self._ask_shown_by(read)
        if read.has_placeholders:
            seems_changed = any(value.before not in options_of(shown[value]) for value in shown if value in values)
            names_object = any(name and name in read.arguments_json for name in {each.object for each in values})
            if seems_changed or (names_object and not shown):
                read = await self._agent.repeated(read)
                shown = await self._ask_shown_by(read)
        return read, {value: each for value, each in shown.items() if value in values}

    async def _ask_shown_by(self, read: AgentRead) -> Mapping[ReplacedValue, Any]:
        shown = self._replacements.shown_by(read)
        return shown if isinstance(shown, Mapping) else await shown

    async def _hinted(
        self, history: SessionHistory, suspects: Mapping[ReplacedValue, str | None]
    ) -> set[ReplacedValue]:
        """Return the values whose present state a read seems to show. It must be newer than the read with their ID."""
        hinted: set[ReplacedValue] = set()
        if not suspects:
            return hinted
        undecided = dict.fromkeys(suspects)
        by_read: dict[str | None, list[ReplacedValue]] = {}
        for value, command_id in suspects.items():
            by_read.setdefault(command_id, []).append(value)
        async for read in history.reads_of(None):
            for value in by_read.get(read.command_id, ()):
                undecided.pop(value, None)
            if not undecided:
                break
            for value in list(self._replacements.hinted_by(read, undecided)):
                undecided.pop(value, None)
                hinted.add(value)
        return hinted

    async def _clear_by_spelling(self, changed: dict[ReplacedValue, _Shown]) -> None:
        if not changed or self._replacements.read_again is None:
            return
        for value, present in (await self._replacements.read_again(list(changed))).items():
            if present in options_of(changed[value].value):
                del changed[value]
