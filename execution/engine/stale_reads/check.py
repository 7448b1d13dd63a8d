"""Refuses a previewed write that would replace what has changed since its agent read it, or adds a warning.

    The write
    sets or deletes a value that has changed       Refused, or a write in batches skips its object
    may have missed such a change                  A person decides, or it is refused if it is `based_on` a read
    acts on an object that has changed             Note

A preview that a person has asked for is never refused. That person gets the warning instead.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Final

from execution.catalog import CatalogEntry
from execution.core.calls.attachments import opened_receipt, seal_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.packed_memos import memo_of, pack_memo
from execution.core.calls.refusals import BASED_ON_UNUSABLE, CHANGED_SINCE_READ, READ_AGAIN, based_on
from execution.core.command import Command, StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.outcomes import CannotTell, Receipt
from execution.core.principals import PERSON
from execution.core.root_kinds import UNDOES, Role
from execution.core.stale_reads.own_writes import pack_changes
from execution.core.stale_reads.planned_writes import PlannedWrites
from execution.core.stale_reads.replacements import ReplacedValue, Replacements, collecting_replacements
from execution.core.stale_reads.sessions import named_session
from execution.engine.stale_reads.history import AgentHistory
from execution.engine.stale_reads.search import Findings, ReadSearch
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.objects.own_writes import session_of
from execution.store.reads.agent_reads import KeptRead, Reader, named_reads
from execution.store.reads.reads import CONTENT_KEPT_MS

if TYPE_CHECKING:
    from execution.engine.leased_saga import WorkerContext

_NAMED_MAX: Final = 5
_CUT_SHORT: Final = (
    "Remit could not go through all of the agent's calls, so a value may have changed since the agent read it."
)
_UNKNOWN_VERSION: Final = (
    "The call was made from an earlier version of the object. Remit has no read of that version, so it cannot tell "
    "whether someone has changed these values since the agent read them: {names}."
)
_NOT_COMPARED: Final = (
    "Remit could not interpret one of the agent's reads, so a value may have changed since the agent read it."
)
_RAISED: Final = "check_adapter_error"
_EXPIRED: Final = "The reads in `based_on` have expired, so a value may have changed since the agent read it."
CheckResult = tuple[CheckFinding, ...] | Receipt | CannotTell


@dataclass(frozen=True, slots=True)
class _Objection:
    """`code` is set if the write can be refused for it. Only the agent gets `advice`."""

    text: str
    code: str = ""
    advice: str = ""


@dataclass(frozen=True, slots=True)
class _Skipped:
    """The objects that a write in batches leaves out, by the entries of `memo`."""

    objects: set[str]
    memo: Mapping[str, str]
    note: str


class ReadCheck:
    """Checks the preview of one command, or those of a plan's calls in their order.

    is_repeated: the command was previewed before. is_requested: a person has asked for this preview.
    """

    def __init__(
        self, env: WorkerContext, root: Command, *, is_repeated: bool = False, is_requested: bool = False
    ) -> None:
        self._env = env
        self._root = root
        self._is_repeated = is_repeated
        self._is_requested = is_requested or root.capability_id.startswith(PERSON)
        self._based_on = based_on(root)
        self._written: set[tuple[str, str, str]] = set()
        self._planned: dict[tuple[str, str], PlannedWrites] = {}
        self._skipped: _Skipped | None = None

    async def run(self, intent: CatalogEntry, gate: CheckGate[Ports], context: StepContext) -> CheckResult:
        """Run a check, and `apply` this one to its result."""
        with collecting_replacements() as reported:
            result = await self._env.performer.check(gate, context)
        return await self.apply(intent, context, result, reported)

    async def apply(
        self, intent: CatalogEntry, context: StepContext, result: CheckResult, reported: Sequence[Replacements]
    ) -> CheckResult:
        """Return the result of a check with its warning and the digests of its values, or the refusal."""
        if not (isinstance(result, Receipt) and reported) or UNDOES in context.params:
            return result
        if intent.grant not in self._env.catalog.servers:  # agents cannot read a custom intent's system
            return result
        replacements = await self._listed(intent.grant, context, reported[-1])
        if isinstance(replacements, CannotTell):
            return replacements
        objection = await self._env.performer.read(self._objection(intent.grant, context, replacements), context)
        if isinstance(objection, CannotTell) and objection.code == _RAISED:  # a retry would meet the same read
            objection = _Objection(_NOT_COMPARED, BASED_ON_UNUSABLE if self._based_on else "")
        if isinstance(objection, CannotTell):
            return objection
        if objection is not None and objection.code and not self._is_requested:
            finding = CheckFinding(
                code=objection.code,
                where=context.params["object_id"],
                detail=READ_AGAIN[objection.code],
                message=f"{objection.text} {objection.advice}".strip(),
                is_final=True,
            )
            return (finding,)

        note = await self._env.performer.read(self._note(intent.grant, context, replacements), context)
        opened = opened_receipt(result)
        data = replace(
            PreviewData.of(opened.data),
            packed_values=pack_changes(replacements.values),
            record_json=reported[-1].stored_record(replacements),
            is_based_on_reads=await self._is_based_on_reads(intent, replacements) or None,
            stale_warning=objection.text if objection else None,
            stale_note=note if isinstance(note, str) else None,
            is_held_as_stale=(objection is not None) or None,
        )
        if skipped := self._skipped:  # never a call of a plan
            written = [each for each in replacements.values if each.object not in skipped.objects]
            data = replace(
                data,
                packed_values=pack_changes(written),
                packed_memo=pack_memo({**memo_of(opened.data), **skipped.memo}),
                stale_note=skipped.note,
            )
        updated = replace(opened, data=data.stored())
        return seal_receipt(updated, context.params) if result.sealed else updated

    async def _listed(self, system: str, context: StepContext, reported: Replacements) -> Replacements | CannotTell:
        if reported.listed is None:
            return reported
        search = await self._search(system, context, reported, await self._named_reads())
        return await self._env.performer.read(reported.listed(search.reads()), context)

    async def _is_based_on_reads(self, intent: CatalogEntry, replacements: Replacements) -> bool:
        """Only the writes of wrapped servers can follow their agent's earlier ones without a new preview."""
        if self._env.catalog.servers[intent.grant].targets or all(each.how == "edits" for each in replacements.values):
            return False
        if not self._root.role.is_in_plan:
            return bool(self._based_on)
        plan = await self._env.store.read(lambda conn: registry.find_plan(conn, self._root))
        return plan is not None and bool(based_on(plan))

    async def _objection(self, system: str, context: StepContext, replacements: Replacements) -> _Objection | None:
        if not self._is_proposed_by_agent:
            return None
        comparisons = self._planned.setdefault((system, context.site), PlannedWrites()).add(replacements)
        named = await self._named_reads()
        if named is not None and (problem := self._problem_with_named_reads(named, replacements)):
            return problem
        findings = []
        for comparison in comparisons:
            search = await self._search(system, context, comparison.replacements, named)
            findings.append(await search.run(comparison.values))
        self._skip_changed(findings, replacements)
        warning = _Objection(replacements.doubt) if replacements.doubt else None
        for comparison, found in zip(comparisons, findings, strict=True):
            objection = self._judge(found, comparison.values, comparison.replacements)
            if objection is not None and objection.code:
                return objection
            warning = warning or objection
        return warning

    def _skip_changed(self, findings: Sequence[Findings], replacements: Replacements) -> None:
        """Take the changed values out of the findings, if the write can leave out their objects."""
        changed = [value for found in findings for value in found.changed]
        memo = replacements.skip(changed) if changed and replacements.skip else None
        if memo is None:
            return
        note = f"Changed since the agent read it: {_names(changed, replacements)}. This call skips those rows."
        self._skipped = _Skipped({each.object for each in changed}, memo, note)
        for found in findings:
            found.changed.clear()

    async def _note(self, system: str, context: StepContext, replacements: Replacements) -> str | None:
        """An object that an earlier call of the plan changes is no longer as it is stored."""
        place = context.site
        noted = [each for each in replacements.noted if (system, place, each.object) not in self._written]
        self._written.update((system, place, each.object) for each in replacements.values)
        if not noted or not self._is_proposed_by_agent:
            return None
        search = await self._search(system, context, replacements, await self._named_reads())
        found = await search.run(noted)
        return (
            f"Changed since the agent read it: {_names(list(found.changed), replacements)}." if found.changed else None
        )

    @property
    def _is_proposed_by_agent(self) -> bool:
        """A signed plan's calls were checked with the plan, and no agent proposes an added step."""
        return self._root.role in (Role.STANDALONE, Role.CALL_UNDER_RULES)

    async def _named_reads(self) -> Sequence[KeptRead] | None:
        if not self._based_on:
            return None
        root = self._root
        reader = Reader(root.tenant, root.principal, root.created_at_ms - CONTENT_KEPT_MS, root.created_at_ms)
        return await self._env.store.read(partial(named_reads, reader=reader, command_ids=self._based_on))

    async def _search(
        self, system: str, context: StepContext, replacements: Replacements, named: Sequence[KeptRead] | None
    ) -> ReadSearch:
        session = named_session(self._root)
        if self._root.role.is_in_plan:
            session = await self._env.store.read(partial(session_of, root=self._root))
        agent = AgentHistory(
            env=self._env,
            root=self._root,
            session=session,
            system=system,
            place=context.site,
            arguments=context.params.get("arguments"),
            replacements=replacements,
        )
        return ReadSearch(agent, named)

    def _problem_with_named_reads(self, named: Sequence[KeptRead], replacements: Replacements) -> _Objection | None:
        usable = {read.command_id for read in named}
        missing = [each for each in self._based_on if each not in usable]
        if missing and self._is_repeated:  # they were checked at the first preview
            return _Objection(_EXPIRED)
        if missing:
            # The message is the same for another agent's read, so that it does not reveal which IDs exist.
            text = f"`based_on` names {_listed(missing)}, but this agent has no such read from the last hour."
            return _Objection(text, BASED_ON_UNUSABLE, "Read again, and give that result's command_id.")
        if not replacements.is_complete:
            text = "Remit cannot list what this call replaces, so it cannot compare that with the reads in `based_on`."
            return _Objection(text, BASED_ON_UNUSABLE, replacements.advice)
        return None

    def _judge(self, found: Findings, values: Sequence[ReplacedValue], replacements: Replacements) -> _Objection | None:
        replaced = [each for each in found.changed if each.how == "sets"]
        advice = f"Nothing was written. {found.advice or replacements.advice}".strip()
        if replaced:
            text = f"Changed since the agent read it: {_names(replaced, replacements)}. This call would overwrite that."
            return _Objection(text, CHANGED_SINCE_READ, advice)
        if found.changed:
            names = _names(list(found.changed), replacements)
            text = f"Changed since the agent read it: {names}. That change may be lost."
            return _Objection(text, CHANGED_SINCE_READ, advice)
        if found.doubt:
            return _Objection(found.doubt, BASED_ON_UNUSABLE if self._based_on else "")
        if self._based_on and (unshown := _unshown(found, values)):
            text = f"The reads in `based_on` do not show all of what this replaces: {_names(unshown, replacements)}."
            return _Objection(text, BASED_ON_UNUSABLE, advice)
        if found.is_cut_short:
            return _Objection(_CUT_SHORT)
        altered = [each for each in found.unseen if each.before != each.after]
        if replacements.claims_read and altered:
            return _Objection(_UNKNOWN_VERSION.format(names=_names(altered, replacements)))
        return None


def _unshown(found: Findings, values: Sequence[ReplacedValue]) -> list[ReplacedValue]:
    """A deletion needs a read of its object, but not of every field."""
    seen_objects = {each.object for each in values if each not in found.unseen}
    unseen = (each for each in found.unseen if not (each.is_new or each.part_of))
    return [each for each in unseen if each.how == "sets" or each.object not in seen_objects]


def _names(values: Sequence[ReplacedValue], replacements: Replacements) -> str:
    """The parts of a value that is named itself are left out, and several parts may have one name."""
    wholes = {(each.object, each.field) for each in values if not each.part_of}
    named = [each for each in values if not (each.part_of and (each.object, each.part_of) in wholes)]
    first = named[:_NAMED_MAX]
    names = list(dict.fromkeys(map(replacements.name, first)))
    return _listed(names, len(named) if len(named) > len(first) else 0)


def _listed(names: Sequence[str], count: int = 0) -> str:
    more = max(count, len(names)) - _NAMED_MAX
    return ", ".join(names[:_NAMED_MAX]) + (f" and {more:,} more" if more > 0 else "")
