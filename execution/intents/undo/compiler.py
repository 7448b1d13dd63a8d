"""Compiles the undo of an intent: a second saga that makes its declared inverse calls, or its compensations in reverse.

An undo is approved and run like any command. Its object is named after the original, so it succeeds only once.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol, runtime_checkable

from pydantic import BaseModel

from execution.catalog import Catalog, CatalogEntry, Plan, PreviousVersion, StatusWording, UndoOutlook
from execution.core.calls.attachments import full_receipt, is_erased, unsealed_plan
from execution.core.calls.batches import has_left_some_for_later, has_stopped_early, runs_in_batches
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.existing import steps_found_existing, was_already_there
from execution.core.calls.losses import is_lost_step
from execution.core.calls.readings import Readings, from_document, is_same_state
from execution.core.calls.shown_values import is_on_request
from execution.core.calls.tools import has_tool_error
from execution.core.calls.undo import (
    ALREADY_UNDONE,
    CHANGED_SINCE,
    NOT_UNDOABLE,
    NOT_YET,
    NOTHING_TO_UNDO,
    ORIGINAL_DIGEST,
    PART,
    ROWS,
    SAVED_DAYS,
    STILL_PENDING,
    UNGUARDED,
    part_size,
    undo_object_id,
)
from execution.core.command import Command, SagaState, StepContext, parse_receipt
from execution.core.events import canonical
from execution.core.identity import fingerprint
from execution.core.outcomes import CannotTell, Receipt
from execution.core.request import Prepared
from execution.core.root_kinds import UNDOES
from execution.core.saga_outcome import StepOutcome, command_outcome
from execution.core.states import AttemptSettlement, State
from execution.core.stop_here import was_stopped_here
from execution.intents import planning
from execution.intents.calls import AnyContext, BoundIntent, Hooks
from execution.intents.compiler import _compile_definition
from execution.intents.model import Check, Compensation, DefinitionError, Effect, Intent, Operation, Step
from execution.intents.objects.saved_secrets import stored_undo
from execution.intents.redaction import secrets_of
from execution.intents.undo.calls import CALLS, UndoBinding, chosen_call, slot_name
from execution.intents.undo.guard import InverseOfObjects, context_of, load_call_readings
from execution.intents.watch import InversePlan, WatchedIntent, for_journal
from execution.plans.rollback_promises import NOT_READ, Footprint
from execution.ports import Ports
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands.registry import load_saga
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection
from execution.store.objects.undone import is_last_part, is_lost_undo, is_whole_undo, undone_by, undos_of
from execution.text.plurals import count_of
from execution.views.results.read_back import is_only_accepted
from execution.views.titles import command_title

if TYPE_CHECKING:
    from execution.core.calls.written_values import WrittenValue

_CHANGED: Final = "The object was changed after this command, and undoing it would overwrite that change."
_START: Final = "start_of_undo"
_UNFINISHED: Final = "The command is unfinished, or a request of it may still take effect. Try again when it is done."


class FrozenUndo(NamedTuple):
    """The steps that an undo will run, the inverse calls that they make, and a note for the approver."""

    steps: Sequence[str]
    calls: tuple[int, ...] = ()
    note: str = ""


class UndoArguments(BaseModel):
    """The arguments of an undo."""

    command_id: str


@runtime_checkable
class _BindsItsUndo(Protocol):
    def undo_binding_type(self) -> type[UndoBinding]: ...


def with_undo(entry: CatalogEntry, intent: Intent, hooks: Hooks | None = None) -> CatalogEntry:
    """Return the entry with the undo of each version of the intent that has one, and with the audit's read."""
    versions, entries = {}, []
    originals = {}
    for each, definition in zip((*intent.older, intent), (*entry.older, entry.definition), strict=True):
        original = BoundIntent(intent=each, places=entry.places, hooks=hooks or Hooks())
        originals[definition.version] = original
        if (binding := _undo_binding(original)) is None:
            continue
        name = f"{entry.name}.undo" if each is intent else f"{entry.name}.undo.{definition.version}"
        versions[definition.version] = name, binding
        entries.append(undo_entry(entry, name, binding, is_erasable=each.erasable))
        if _may_lack_first_step(binding):
            entries.append(undo_entry(entry, f"{name}.{_START}", _with_start(binding), is_erasable=each.erasable))
    entry = replace(entry, written_values=partial(_read_written_values, originals))
    if not entries:
        return entry
    return replace(entry, undo=_UndoSupport(entry.definition.version, versions), undo_entries=tuple(entries))


async def _read_written_values(
    versions: Mapping[int, BoundIntent], ports: Ports, call: SagaState, installation: str, is_undone: bool
) -> Sequence[WrittenValue] | CannotTell | None:
    from execution.intents.undo.written_values import read_watched_values  # only an audit needs it

    return await read_watched_values(versions, ports, call, installation, is_undone)


def outlook_of(plan: InversePlan, *, is_guarded: bool = True) -> UndoOutlook:
    """Say whether a failed plan can roll the call back by itself."""
    if plan.refusal:
        return UndoOutlook(kind="final", note=plan.refusal)
    if not plan.calls:
        return UndoOutlook(kind="stays", note=plan.note)
    if not is_guarded:
        return UndoOutlook(kind="final", note=f"It is undone only on request, because {UNGUARDED}")
    return UndoOutlook(kind="undoable", note=plan.note)


def _undo_binding(original: BoundIntent) -> UndoBinding | None:
    intent = original.intent
    watched = intent if isinstance(intent, WatchedIntent) else None
    inverse = watched.inverse if watched else None
    lasting = [step for step in intent.all_steps if not step.harmless]
    if inverse is None and not (lasting and all(step.compensation for step in lasting)):
        return None
    try:
        steps = _inverse_steps(watched) if watched and inverse else _compensation_steps(intent)
        changed = Check(CHANGED_SINCE, lambda ctx: True, message=_CHANGED)  # the binding tests it
        undo = Intent(
            intent.name,
            summary=f"Undo a command of {intent.name}.",
            arguments=UndoArguments,
            key="command_id",
            steps=[replace(step, effect=Effect.RETRYABLE) if index else step for index, step in enumerate(steps)],
            checks=[*(watched.undo_checks if watched else ()), changed],
            version=canonical(["undo", planning.definition_version(intent)]),
            past="completed",
        )
    except DefinitionError:  # a step's name is too long for the prefix
        return None
    bind = intent.undo_binding_type() if isinstance(intent, _BindsItsUndo) else UndoBinding
    return bind(
        intent=undo,
        places=original.places,
        hooks=original.hooks,
        original=original,
        watch=watched.watch if watched else None,
        inverse=inverse,
    )


def _may_lack_first_step(binding: UndoBinding) -> bool:
    """Whether a command can succeed without the last step that has a compensation. Only its pivot always runs."""
    if binding.inverse is not None:
        return False
    intent = binding.original.intent
    return binding.intent.all_steps[0].name != f"undo_{intent.steps_up_to_pivot[-1]}"


def _with_start(binding: UndoBinding) -> UndoBinding:
    """Return the undo for a command that has nothing for the usual first step to reverse.

    That step is the undo's pivot, at whose fence the approval and the checks are verified, so it cannot be left out.
    Here a step that sends nothing takes its place.
    """

    async def start(ctx: AnyContext) -> None:
        return None

    async def has_started(ctx: AnyContext) -> bool:
        return ctx.step in ctx.results

    summary = "check that the change can still be undone"
    first = Step(_START, start, lookup=has_started, lag_s=0, harmless=True, effect=Effect.PIVOT, summary=summary)
    return replace(binding, intent=replace(binding.intent, steps=[first, *binding.intent.all_steps[1:]]))


def _options(operation: Compensation) -> dict[str, Any]:
    return {field.name: getattr(operation, field.name) for field in fields(Operation)}


def _compensation_steps(intent: Intent) -> list[Step]:
    return [
        Step(f"undo_{step.name}", undo.action, **_options(undo), system=step.system, summary=f"reverse {step.name}")
        for step in reversed(intent.all_steps)
        if (undo := step.compensation)
    ]


def _inverse_steps(intent: WatchedIntent) -> list[Step]:
    """Which calls apply depends on the command, so each step makes the call that its plan assigns to it."""
    assert intent.inverse is not None
    calls, system = intent.inverse.calls, intent.inverse.system

    async def prepare(ctx: AnyContext) -> Prepared:
        request: Any = calls[chosen_call(ctx)].prepare
        prepared: Prepared = await request(ctx)
        return prepared

    shared = _options(calls[0]) if calls else {}
    shared |= {
        "prepare": prepare,
        "lookup": intent.watch.read if intent.watch else None,  # the binding compares the readings
        "probe": None,
        "idempotent": all(call.idempotent for call in calls),
        "timeout_s": max((call.timeout_s for call in calls), default=1.0),
    }
    summary = "restore the earlier state"
    return [Step(slot_name(index), **shared, system=system, summary=summary) for index in range(len(calls) or 1)]


def undo_entry(entry: CatalogEntry, name: str, binding: BoundIntent, *, is_erasable: bool) -> CatalogEntry:
    """Return the intent that undoes the commands of `entry`. `binding` has its checks and steps."""
    limits = {"approval_ttl_s": entry.definition.approval_ttl_s, "deadline_s": entry.definition.deadline_s}
    own: dict[str, Any] = {"name": f"{entry.definition.name}.UNDO", "intent": name, **limits}
    messages = {check.name: check.message for check in binding.intent.checks}
    messages[NOT_YET] = STILL_PENDING
    return CatalogEntry(
        name=name,
        operation=entry.operation,
        system=entry.system,
        object_kind=entry.object_kind,
        definition=replace(_compile_definition(binding), **own),
        plan=partial(_plan_undo, binding, is_erasable),
        policy=entry.policy,
        least=entry.least,
        grant=entry.grant,
        places=entry.places,
        is_exclusive=entry.is_exclusive,
        wording=StatusWording(
            noun="undo", past="completed", messages={**(entry.wording.messages if entry.wording else {}), **messages}
        ),
    )


def _plan_undo(
    binding: BoundIntent, is_erasable: bool, proposed: Proposal, sha256: str, previous: PreviousVersion
) -> Plan:
    """Only `undo_proposal` makes the proposals of this intent."""
    given = json.loads(proposed.content or b"{}")
    if proposed.site not in binding.places or "steps" not in given:
        raise IntakeRefused(NOT_UNDOABLE, detail="Propose the undo of the original command again.")
    if previous.version and previous.command_id not in given.get("continues", ()):
        raise IntakeRefused(ALREADY_UNDONE, command_id=previous.command_id, detail="It has already been undone.")
    params = {
        "intent": binding.intent.name,
        "definition": planning.definition_version(binding.intent),
        "place": proposed.site,
        "object_id": proposed.object_id,
        "key_label": proposed.arguments["command_id"],
        "version": proposed.version,
        "title": given["title"],
        "arguments": {**proposed.arguments, **({"note": given["note"]} if given["note"] else {})},
        "steps": given["steps"],
        CALLS: given["calls"],
        UNDOES: proposed.arguments["command_id"],
    }
    if ROWS in proposed.arguments:
        params[PART] = len(proposed.arguments[ROWS])
    if ORIGINAL_DIGEST in given:
        params[ORIGINAL_DIGEST] = given[ORIGINAL_DIGEST]
    return Plan(params=params, resources=(planning.locked_resource(params),), erasable=is_erasable)


@dataclass(frozen=True)
class _UndoSupport:
    """`versions` has the name and binding of each undo, by the definition version that it reverses."""

    current: int
    versions: Mapping[int, tuple[str, UndoBinding]]

    def outlook(self, params: Mapping[str, Any], results: Mapping[str, Receipt]) -> UndoOutlook:
        for receipt in results.values():
            if outlook := PreviewData.of(receipt.data).outlook:
                return UndoOutlook(**outlook)
        if (known := self.versions.get(params.get("definition", self.current))) is None:
            return UndoOutlook(kind="final", note="")
        binding = known[1]
        args = planning.frozen_arguments(binding.original.intent, params["arguments"])
        plan = binding.inverse.plan(args, None) if binding.inverse else InversePlan(calls=(0,))
        return outlook_of(plan, is_guarded=_is_guarded(binding, params))

    def footprint(self, params: Mapping[str, Any]) -> Footprint:
        if (known := self.versions.get(params.get("definition", self.current))) is None:
            return Footprint()
        binding = known[1]
        args = planning.frozen_arguments(binding.original.intent, params["arguments"])
        found = Footprint()
        if isinstance(binding.inverse, InverseOfObjects) and args is not None:
            found = binding.inverse.footprint(args)
        return replace(found, uses_target=binding.watch is None)

    async def read_outlook(self, ports: Ports, context: StepContext, *, is_stale: bool) -> UndoOutlook | None:
        known = self.versions.get(context.params.get("definition", self.current))
        if known is None or (watch := known[1].watch) is None:
            return None
        inverse = known[1].inverse
        if not isinstance(inverse, InverseOfObjects) or not inverse.calls or inverse.reads_created_objects:
            return None
        if is_stale and inverse.may_refuse:
            return UndoOutlook(kind="final", note=NOT_READ)
        ctx = await known[1].original.context(CHANGED_SINCE, ports, context)
        readings = await watch.read(ctx)
        if not all(each.digest for each in readings.values()):
            return UndoOutlook(kind="final", note=NOT_READ)
        secrets = secrets_of(ctx.settings)
        plan = inverse.plan(ctx.args, {name: for_journal(each, secrets) for name, each in readings.items()})
        # No check holds the call to this reading, so there may be something to undo even if there is nothing now.
        return outlook_of(plan) if plan.refusal else UndoOutlook(kind="undoable", note=plan.note)

    def is_undone(self, conn: Connection, root: Command) -> bool:
        return undone_by(conn, root) is not None

    def undoes_as_shown(self, root: Command) -> bool:
        known = self.versions.get(root.definition_version)
        intent = known[1].original.intent if known else None
        return isinstance(intent, WatchedIntent) and intent.undoes_as_shown

    def needs_snapshot(self, conn: Connection, call: Command) -> bool:
        known = self.versions.get(call.definition_version)
        if known is None or call.state is not State.SUCCESS or (known[1].inverse and not known[1].inverse.calls):
            return False
        return not load_call_readings(conn, call).names_its_objects and not self.is_undone(conn, call)

    async def read_state(self, ports: Ports, call: SagaState, installation: str) -> str | CannotTell:
        binding = self.versions[call.root.definition_version][1]
        return await binding.guard(ports, context_of(call, installation)).state()

    def proposal(self, conn: Connection, original: SagaState) -> Proposal:
        root = original.root
        if root.definition_version not in self.versions:
            raise undo_refusal("The version of the tool that this command ran declares no way to undo it.")
        name, binding = self.versions[root.definition_version]
        proposal = undo_proposal(conn, original, name, partial(_frozen_undo, conn, binding, original))
        if _START in json.loads(proposal.content or b"{}").get("steps", ()):
            return replace(proposal, intent=f"{name}.{_START}")
        return proposal


def undo_proposal(
    conn: Connection, original: SagaState, intent: str, freeze: Callable[[], FrozenUndo], rows: Sequence[str] = ()
) -> Proposal:
    """Return the proposal of a command's undo, or of some rows. `freeze` chooses its steps, or raises IntakeRefused."""
    root = original.root
    arguments: dict[str, Any] = {"command_id": root.command_id}
    title = f"Undo: {command_title(original)}"
    if rows:
        arguments[ROWS] = sorted(set(rows), key=lambda name: (len(name), name))
        title = f"Undo {count_of(len(arguments[ROWS]), 'row')} of: {command_title(original)}"
    earlier = undos_of(conn, root)
    continued = [each.command_id for each in earlier if _can_be_continued(conn, original, each)]
    standing = _duplicated_undo(conn, earlier, continued, arguments)
    proposal = Proposal(
        intent=intent,
        site=root.site,
        object_id=undo_object_id(root.command_id),
        version=standing.object_version if standing else max((0, *(each.object_version for each in earlier))) + 1,
        arguments=arguments,
        content=b"{}",
        content_media_type="application/json",
    )
    if standing is not None and standing.is_terminal:  # a duplicate, even after the saved values have expired
        return proposal
    frozen = {"title": title, **freeze()._asdict()}
    if continued:
        frozen["continues"] = continued
    return replace(proposal, content=canonical(frozen).encode())


def _duplicated_undo(
    conn: Connection, earlier: Sequence[Command], continued: Sequence[str], arguments: Mapping[str, Any]
) -> Command | None:
    """Return the undo that the request repeats. Raises IntakeRefused if an undo of other rows is in its way."""
    in_the_way = None
    for undo in earlier:
        if undo.is_terminal and (undo.state is not State.SUCCESS or is_lost_undo(conn, undo)):
            continue
        is_continued = undo.command_id in continued
        if ROWS in arguments or part_size(undo):
            if undo.request_fingerprint == fingerprint(arguments):
                return undo
        elif not is_continued:
            return undo
        if not is_continued:
            in_the_way = undo
    if in_the_way is None:
        return None
    if not in_the_way.is_terminal:
        raise other_undo_refusal(in_the_way)
    detail = f"It has already been undone by {in_the_way.command_id}."
    raise IntakeRefused(ALREADY_UNDONE, command_id=in_the_way.command_id, detail=detail)


def other_undo_refusal(unfinished: Command) -> IntakeRefused:
    """Return the error for an undo that must wait for one of other rows."""
    detail = f"Another undo of it, {unfinished.command_id}, is unfinished. Ask again once that has run or was rejected."
    return IntakeRefused(NOT_YET, field="command_id", detail=detail, command_id=unfinished.command_id)


def _can_be_continued(conn: Connection, original: SagaState, undo: Command) -> bool:
    if part_size(undo) and undo.state is State.SUCCESS:
        return is_lost_undo(conn, undo) or not is_last_part(conn, undo)
    if is_whole_undo(undo) and is_lost_undo(conn, undo):
        return True
    if is_whole_undo(undo) and runs_in_batches(original):
        return has_left_some_for_later(load_saga(conn, undo.command_id))
    return has_stopped_early(undo)


def _frozen_undo(conn: Connection, binding: UndoBinding, original: SagaState) -> FrozenUndo:
    _require_settled(original)
    require_success(original)
    if was_stopped_here(original):
        raise undo_refusal("The command was stopped after some of its steps, and its undo reverses the whole change.")
    _require_own_write(binding, original)
    plan = _plan_calls(conn, binding, original)
    steps = list(map(slot_name, range(len(plan.calls)))) if binding.inverse else _steps_to_reverse(binding, original)
    if not steps:
        raise undo_refusal("None of the steps that have a compensation has changed anything.", NOTHING_TO_UNDO)
    if binding.intent.all_steps[0].name not in steps:
        steps = [_START, *steps]
    note = " ".join(filter(None, (plan.note, "" if _is_guarded(binding, unsealed_plan(original)) else UNGUARDED)))
    return FrozenUndo(steps=steps, calls=plan.calls, note=note)


def _require_own_write(binding: UndoBinding, original: SagaState) -> None:
    """Compensations can leave out an earlier step. Declared calls cannot, and the last step's guards the others."""
    if was_already_there(original):
        raise undo_refusal("The object was already there and Remit wrote nothing, so it stays.", NOTHING_TO_UNDO)
    existing = steps_found_existing(original)
    if existing and (binding.inverse or binding.original.intent.all_steps[-1].name in existing):
        raise undo_refusal(f"The object of the step {existing[-1]} was already there, and the undo could remove it.")


def _is_guarded(binding: UndoBinding, params: Mapping[str, Any]) -> bool:
    """Without readings, the last step that this call runs needs a lookup."""
    steps = binding.original.intent.all_steps
    planned = [step for step in steps if step.name in params.get("steps", ())] or steps
    last_certain = max((index for index, step in enumerate(planned) if step.run_if is None), default=0)
    # Any of the conditional steps after that one may be the last to run.
    return binding.watch is not None or all(step.lookup is not None for step in planned[last_certain:])


def is_unguarded(catalog: Catalog, original: SagaState) -> bool:
    """Whether the undo that this command has would overwrite a later change without noticing."""
    root = original.root
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    support = catalog.intents[definition.intent].undo if definition else None
    if not isinstance(support, _UndoSupport):  # connectors and articles check for themselves
        return False
    _name, binding = support.versions[root.definition_version]
    return not _is_guarded(binding, unsealed_plan(original))


def undo_refusal(detail: str, code: str = NOT_UNDOABLE) -> IntakeRefused:
    """Return the error for a command that cannot be undone."""
    return IntakeRefused(code, field="command_id", detail=detail)


def _require_settled(saga: SagaState) -> None:
    if any(each.settlement is AttemptSettlement.OPEN for each in saga.attempts):
        raise IntakeRefused(NOT_YET, field="command_id", retryable=True, detail=_UNFINISHED)


def require_success(saga: SagaState) -> None:
    """Raise IntakeRefused unless the command has succeeded and its arguments are still stored."""
    if not saga.root.is_terminal:
        raise IntakeRefused(NOT_YET, field="command_id", retryable=True, detail=_UNFINISHED)
    if saga.root.state is not State.SUCCESS:
        raise undo_refusal("The command did not succeed, so there is nothing to undo.", NOTHING_TO_UNDO)
    if has_tool_error(saga):
        raise undo_refusal("The tool returned an error, so Remit does not know what it changed.")
    if is_erased(saga):
        raise undo_refusal("The command's arguments were erased or archived.")


def _plan_calls(conn: Connection, binding: UndoBinding, saga: SagaState) -> InversePlan:
    before = None
    if binding.watch is not None:
        saved = load_saved_values(conn, saga.root.command_id)
        before, after = from_document(saved.before), from_document(saved.after)
        if before is None:
            raise undo_refusal(
                f"Remit has no copy of the earlier value. It keeps one for {SAVED_DAYS} days, unless it is erased "
                "or the journal is restored from a backup made before the write."
            )
        if after is None or not all(each.digest for each in after.values()):
            raise undo_refusal(
                "Remit could not read the object after the write, so it cannot tell if it has changed since."
            )
        if not is_only_accepted(saga):  # otherwise `after` was read too early, and the undo's check reads again
            _require_reversible_change(binding, before, after)
    if binding.inverse is None:
        return InversePlan()
    args = planning.frozen_arguments(binding.original.intent, unsealed_plan(saga)["arguments"])
    plan = stored_undo(before or {}) or binding.inverse.plan(args, before or {})
    if plan.refusal:
        raise undo_refusal(plan.refusal)
    if not plan.calls:
        raise undo_refusal(plan.note or "There is nothing to undo.", NOTHING_TO_UNDO)
    if warning := _warning_of_final_call(saga):
        raise undo_refusal(f"Its approver was told that it cannot be undone. {warning}")
    return plan


def _require_reversible_change(binding: UndoBinding, before: Readings, after: Readings) -> None:
    if isinstance(binding.inverse, InverseOfObjects) and (obstacle := binding.inverse.obstacle(before, after)):
        raise undo_refusal(obstacle)
    if binding.inverse and is_same_state(before, after):
        if isinstance(binding.inverse, InverseOfObjects) and binding.inverse.reads_created_objects:
            raise undo_refusal("Remit did not find the new object after the write, so it cannot check it for changes.")
        raise undo_refusal("The command changed nothing, so there is nothing to undo.", NOTHING_TO_UNDO)


def _warning_of_final_call(saga: SagaState) -> str:
    """A preview can find an obstacle that the saved values do not show, such as a link."""
    for row in saga.members:
        data = full_receipt(saga, parse_receipt(row.receipt)).data if row.receipt else {}
        preview = PreviewData.of(data)
        if preview.warning is not None and preview.is_final and not is_on_request(preview.outlook.get("note", "")):
            return preview.warning
    return ""


def _steps_to_reverse(binding: UndoBinding, saga: SagaState) -> Sequence[str]:
    harmless = [step.name for step in binding.original.intent.all_steps if step.harmless]
    planned = set(unsealed_plan(saga)["steps"]).difference(steps_found_existing(saga), harmless)
    # A step that is gone, or whose rollback may have happened, would be reversed a second time.
    stand = [
        row for row, outcome in command_outcome(saga).steps if outcome is StepOutcome.STANDING or is_lost_step(row)
    ]
    done = [row.command_type.lower() for row in stand]
    return [f"undo_{name}" for name in reversed(done) if name in planned]
