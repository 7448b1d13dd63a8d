"""Decides whether the objects of a command are still as it left them, or will be once the earlier undos have run."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Protocol, runtime_checkable

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt, unsealed_plan
from execution.core.calls.objects import is_title_hash, stored_objects
from execution.core.calls.read_back import NOT_SHOWN_YET
from execution.core.calls.readings import CURRENT, Reading, Readings, from_document, is_same_state
from execution.core.calls.undo import CHANGED_SINCE, NOT_YET, STILL_PENDING
from execution.core.command import Command, SagaState, StepContext, parse_params, parse_receipt
from execution.core.nested import failed_names
from execution.core.outcomes import Absent, CannotTell, Foreign, Present, Receipt, require_value
from execution.core.plans.undo_projection import CallReadings, UndoProjection, is_absent
from execution.core.root_context import root_context
from execution.intents.calls import BoundIntent
from execution.intents.objects.saved_secrets import decrypted
from execution.intents.watch import Inverse, Watch
from execution.plans.rollback_promises import Footprint
from execution.plans.snapshots import AS_LEFT, load_snapshots
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection
from execution.store.objects.undone import later_successes, undone_by


@runtime_checkable
class InverseOfObjects(Inverse, Protocol):
    """An inverse that knows which objects a call concerns. `DeclaredInverse` explains the members."""

    @property
    def reads_created_objects(self) -> bool: ...
    @property
    def may_refuse(self) -> bool: ...
    @property
    def needs_folders(self) -> bool: ...

    def footprint(self, args: Any) -> Footprint: ...
    def obstacle(self, before: Readings, after: Readings) -> str: ...
    def deletes_created_object(self, index: int) -> bool: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """`expected` has the readings that the undo will find, if they are known. `is_certain` is false for a guess.

    `detail` says what has changed, if that is not the object itself. `code` is that of a refusal.
    """

    is_unchanged: bool
    expected: Readings | None = None
    is_certain: bool = True
    detail: str = ""
    code: str = CHANGED_SINCE


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoGuard:
    """Checks one finished command. `context` is the context of that command, and not of its undo."""

    original: BoundIntent
    watch: Watch | None
    inverse: Inverse | None
    ports: Ports
    context: StepContext

    async def check(self, projection: UndoProjection) -> Verdict | CannotTell:
        """Judge the command, and add it to the projection if it can be undone. Raises Unprepared."""
        journal = require_value(self.ports.journal, ErrorCode.ARTIFACT_MISSING)
        root, call = await journal.read(self._load)
        if self.watch is None and await journal.read(partial(_was_replaced, root, projection)):
            return Verdict(is_unchanged=False)
        if self.watch is not None and any(NOT_SHOWN_YET in each.data for each in self.context.receipts.values()):
            return await self._check_late_write(self.watch, call, projection)
        if isinstance(self.inverse, InverseOfObjects) and (obstacle := self.inverse.obstacle(call.before, call.after)):
            return Verdict(is_unchanged=False, detail=obstacle)
        now = await self._read(self.context)
        if isinstance(state := await self._state(root, call, now), CannotTell):
            return state
        if now is None:
            verdict = Verdict(is_unchanged=state == AS_LEFT)
        else:
            expected = await self._project(call, now, projection)
            is_unchanged = is_same_state(call.after, expected)
            verdict = Verdict(is_unchanged=is_unchanged, expected=expected)
        if not verdict.is_unchanged and projection.undone:
            at_end = (await journal.read(partial(load_snapshots, call=root))).at_end
            present = [each.value for each in (now or {}).values()]
            verdict = _explained_by_later_calls(replace(call, present=present), state, at_end, projection) or verdict
        if not verdict.is_unchanged:
            return verdict
        if folder := await self._missing_folder(call, projection):
            return Verdict(is_unchanged=False, detail=f"The folder {folder} no longer exists. Create it again first.")
        projection.undone.append(replace(call, before=decrypted(self.ports, call.command_id, call.before)))
        return verdict

    async def _check_late_write(self, watch: Watch, call: CallReadings, projection: UndoProjection) -> Verdict:
        """The reading after HTTP 202 came too early, so the objects are compared with what was approved."""
        from execution.intents.undo.accepted import late_write_obstacle  # only workers need it

        ctx = await self.original.context(CHANGED_SINCE, self.ports, self.context)
        call = replace(call, before=decrypted(self.ports, call.command_id, call.before))
        now = await watch.read(ctx)
        obstacle = late_write_obstacle(watch, ctx, call.before, now)
        if not obstacle and isinstance(self.inverse, InverseOfObjects):
            obstacle = self.inverse.obstacle(call.before, now)
        if not obstacle:
            projection.undone.append(replace(call, after=now))
            return Verdict(is_unchanged=True, expected=now)
        if any(later.system == call.system and later.identifiers & call.identifiers for later in projection.undone):
            # This is only a preview. The check runs again once the later calls are undone.
            projection.undone.append(call)
            return Verdict(is_unchanged=True, is_certain=False)
        code = NOT_YET if obstacle == STILL_PENDING else CHANGED_SINCE
        return Verdict(is_unchanged=False, detail=obstacle, code=code)

    def notices_edits(self) -> bool:
        """Without readings, an edit shows only as another version, so each object needs a lookup that gives one."""
        if self.watch is not None:
            return True
        results = self.original.results(self.context)
        last_writers = {}
        for step in self.original.intent.all_steps:
            if step.name in results and not step.harmless:
                last_writers[results[step.name].id] = step
        return all(step.lookup is not None and results[step.name].version for step in last_writers.values())

    async def state(self) -> str | CannotTell:
        """Return a digest of the objects' present state, or `AS_LEFT`. Raises Unprepared."""
        root, call = await require_value(self.ports.journal, ErrorCode.ARTIFACT_MISSING).read(self._load)
        return await self._state(root, call, await self._read(self.context))

    def _load(self, conn: Connection) -> tuple[Command, CallReadings]:
        root = require_value(registry.find(conn, self.context.root_id), ErrorCode.ARTIFACT_MISSING)
        call = load_call_readings(conn, root)
        return root, replace(call, tool=root.command_type, arguments=self.context.params["arguments"])

    async def _read(self, context: StepContext) -> Readings | None:
        if self.watch is None:
            return None
        return await self.watch.read(await self.original.context(CHANGED_SINCE, self.ports, context))

    async def _state(self, root: Command, call: CallReadings, now: Readings | None) -> str | CannotTell:
        if now is None:
            return await self._state_by_lookups(root)
        digests = {key: each.digest for key, each in now.items()}
        return AS_LEFT if is_same_state(call.after, now) else Reading.of(digests).digest

    async def _state_by_lookups(self, root: Command) -> str | CannotTell:
        """Compare each object with the version that its last step left, or that the undo of a later call gave it.

        A later step can move an object out of an earlier step's lookup, so only the last step must still be found.
        """
        restored = await require_value(self.ports.journal, ErrorCode.ARTIFACT_MISSING).read(
            partial(restored_versions, root)
        )
        results = self.original.results(self.context)
        seen: set[str] = set()
        differences: dict[str, str] = {}
        for step in (step for step in reversed(self.original.intent.all_steps) if step.name in results):
            left = results[step.name]
            if step.lookup is not None and left.id not in seen:
                found = await self.original._run_lookup(step.name, step, self.ports, self.context)
                if isinstance(found, CannotTell):
                    return found
                if isinstance(found, Foreign) or (not seen and isinstance(found, Absent)):
                    differences[step.name] = type(found).__name__
                own_versions = ("", left.version, restored.get(left.id))
                if isinstance(found, Present) and left.version and found.receipt.version not in own_versions:
                    differences[step.name] = found.receipt.version
            seen.add(left.id)
        return Reading.of(differences).digest if differences else AS_LEFT

    async def _missing_folder(self, call: CallReadings, projection: UndoProjection) -> str | None:
        """Return the folder into which the undo must put a file back, if someone has removed it."""
        if not (isinstance(self.inverse, InverseOfObjects) and self.inverse.needs_folders):
            return None
        for key, left in call.after.items():
            folder = left.object.rstrip("/").rpartition("/")[0]
            if not folder or not is_absent(left) or is_absent(call.before[key]):
                continue
            found = projection.locate(call.system, folder)
            if isinstance(found, str):
                found = (await self._read_elsewhere({left.object: found}))[key]
            if is_absent(found):
                return folder
        return None

    async def _read_elsewhere(self, names: Mapping[str, str]) -> Readings:
        """Read the objects as if the command's arguments had named them otherwise."""
        arguments = _with_replaced(self.context.params["arguments"], names)
        return await self._read(replace(self.context, params={**self.context.params, "arguments": arguments})) or {}

    async def _project(self, call: CallReadings, now: Readings, projection: UndoProjection) -> Readings:
        """Return the readings as the earlier undos will leave them. An object in a moved folder is read there."""
        names = {key: each.object for key, each in call.after.items() if key in now}
        located = {key: projection.locate(call.system, name) for key, name in names.items()}
        moved = {names[key]: at for key, at in located.items() if isinstance(at, str) and at != names[key]}
        if moved:
            now = await self._read_elsewhere(moved)
        expected = {key: at if isinstance(at, Reading) else now[key] for key, at in located.items()}
        if is_same_state(call.after, expected):
            return expected
        return {key: projection.through_other_spellings(each) for key, each in now.items()}


def _explained_by_later_calls(
    call: CallReadings, state: str, at_end: str, projection: UndoProjection
) -> Verdict | None:
    """Judge whether a difference is the work of the calls that are undone first. None means that it is not.

    A wrong guess loses nothing, but stops the run. People edit between an agent's commands far more often than between
    the calls of a plan, so there a guess needs a call that may have had the same object.
    """
    if state == at_end != AS_LEFT:
        return Verdict(is_unchanged=True)
    if not projection.is_work_undo:
        is_possible = not at_end and projection.may_affect(call)
    elif found := projection.found_by_next_call(call):
        return Verdict(is_unchanged=found[CURRENT].digest == call.after[CURRENT].digest, expected=found)
    else:
        is_possible = bool(call.after) and any(map(call.may_share_object, projection.undone))
    return Verdict(is_unchanged=True, is_certain=False) if is_possible else None


def context_of(saga: SagaState, installation: str) -> StepContext:
    """Return the context of a finished command, with the results of all its steps."""
    root = root_context(saga.root, installation, unsealed_plan(saga), _receipts_of(saga))
    return replace(root, failed_sagas=failed_names(saga))


def load_call_readings(conn: Connection, root: Command) -> CallReadings:
    """Return what the command read around its write."""
    saved = load_saved_values(conn, root.command_id)
    hashes = (*stored_objects(root), root.external_resource_id)
    return CallReadings(
        command_id=root.command_id,
        system=(str(parse_params(root.params)["plan"].get("intent", root.object_kind)), root.site),
        before=from_document(saved.before) or {},
        after=from_document(saved.after) or {},
        objects=frozenset(each for each in hashes if each and not is_title_hash(each)),
    )


def restored_versions(root: Command, conn: Connection) -> dict[str, str]:
    """Return the versions that the undos of the plan's later calls reported, by the ID of the object."""
    versions: dict[str, str] = {}
    for call_id in reversed(registry.later_call_ids(conn, root)):
        call = registry.find(conn, call_id)
        if call and call.object_kind == root.object_kind and (undo_id := undone_by(conn, call)):
            receipts = _receipts_of(registry.load_saga(conn, undo_id)).values()
            versions |= {each.resource_id: each.version for each in receipts if each.version}
    return versions


def _receipts_of(saga: SagaState) -> dict[str, Receipt]:
    return {row.command_type: full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt}


def _was_replaced(root: Command, projection: UndoProjection, conn: Connection) -> bool:
    """Whether a later command on the same target, or a later version of the object, will still stand."""
    undone_first = {call.command_id for call in projection.undone}
    later = (each for each in later_successes(conn, root) if each.command_id not in undone_first)
    return any(undone_by(conn, each) is None for each in later)


def _with_replaced(value: Any, names: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        return {key: _with_replaced(member, names) for key, member in value.items()}
    if isinstance(value, list):
        return [_with_replaced(member, names) for member in value]
    return names.get(value, names.get(value.rstrip("/"), value)) if isinstance(value, str) else value
