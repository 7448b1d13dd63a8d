"""The undo of a connector's write: a second command with its own preview and conditional write."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import CatalogEntry, UndoOutlook
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.choices import choices_to_json, chosen_names
from execution.core.calls.undo import CHANGED_SINCE, NOTHING_REMAINS, NOTHING_TO_UNDO, PART, ROWS, SAVED_DAYS
from execution.core.calls.written_values import NOT_KEPT, WrittenValue, cannot_compare
from execution.core.command import Command, SagaState, StepContext
from execution.core.decisions.outage import is_outage
from execution.core.events import canonical
from execution.core.outcomes import CannotTell, FailureClass, Receipt, Unprepared, require_value
from execution.core.root_kinds import UNDOES
from execution.intents import planning
from execution.intents.calls import AnyContext
from execution.intents.connectors.calls import (
    CHANGED,
    STEP,
    UNDO_STEP,
    ConnectorBinding,
    approved_state,
    changes_nothing,
    conditional_step,
    saved_value,
)
from execution.intents.connectors.definition import Call, ConditionalWrite, Done, Preview
from execution.intents.connectors.readiness import with_readiness
from execution.intents.connectors.reversal import was_reversed
from execution.intents.excerpts import excerpt
from execution.intents.model import Check, Intent, Result
from execution.intents.objects.saved_secrets import decrypted_values
from execution.intents.redaction import mask_secrets, secrets_of
from execution.intents.undo.compiler import (
    FrozenUndo,
    UndoArguments,
    require_success,
    undo_entry,
    undo_proposal,
    undo_refusal,
)
from execution.intents.undo.guard import context_of
from execution.intents.user_code import UserCodeError
from execution.ports import Ports
from execution.proposal import Proposal
from execution.store.commands import registry
from execution.store.commands.saved_values import SavedValues, load_saved_values
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by

_CHANGED_SINCE: Final = "Something was changed after this command, so its undo could overwrite or lose data."


def with_connector_undo(entry: CatalogEntry, original: ConnectorBinding) -> CatalogEntry:
    """Return the entry with its undo, if the write has one."""
    undo = original.write.undo
    if undo is None:
        return entry
    intent = Intent(
        original.intent.name,
        summary=f"Undo a command of {original.intent.name}.",
        arguments=UndoArguments,
        key="command_id",
        steps=[conditional_step(UNDO_STEP, undo, "restore the earlier state")],
        checks=[Check(CHANGED_SINCE, undo.preview, message=_CHANGED_SINCE)],
        version=canonical(["undo", planning.definition_version(original.intent)]),
    )
    shared: dict[str, Any] = {name: getattr(original, name) for name in ("places", "hooks", "connector", "write")}
    binding = _UndoBinding(intent=intent, original=original, **shared)
    name = f"{entry.name}.undo"
    support = _UndoSupport(name, entry.definition.version, original)
    own = with_readiness(undo_entry(entry, name, binding, is_erasable=True), binding)
    own = replace(own, is_recorded_by_system=entry.is_recorded_by_system)
    return replace(entry, undo=support, undo_entries=(own,), written_values=binding.read_written_values)


@dataclass(frozen=True, kw_only=True)
class _UndoBinding(ConnectorBinding):
    original: ConnectorBinding

    @property
    def operation(self) -> ConditionalWrite:
        assert self.write.undo is not None
        return self.write.undo

    def gate_name(self, name: str) -> str:
        return f"UNDO_{name}".upper() if name == "approval" else super().gate_name(name)

    async def context(self, name: str, ports: Ports, context: StepContext) -> Call[Any, Any]:
        """The key derives from the original command, so two undos of it cannot both take effect.

        A part has a key of its own, and the system must record what it has put back.
        """
        from execution.intents.undo.original import require_same_original  # only workers need it

        journal = require_value(ports.journal, ErrorCode.ARTIFACT_MISSING)
        saga, stored = await journal.read(partial(_load_original, context.params[UNDOES]))
        require_same_original(context.params, saga)
        saved = saved_value(decrypted_values(ports, saga.root.command_id, stored).before)
        call = await self.original.context(STEP, ports, context_of(saga, context.installation))
        if STEP not in call.results or (saved is None and self.write.save is not None):
            raise Unprepared(FailureClass.PERMANENT, ErrorCode.ARTIFACT_MISSING)
        done = Done(
            key=call.key, approved=approved_state(call.results.get(CHANGED)), saved=saved, result=call.results[STEP]
        )
        part = tuple(context.params["arguments"][ROWS]) if PART in context.params else ()
        own = replace(
            call,
            step=name,
            key=call.key_of(f"{UNDO_STEP}_{context.root_id}" if part else UNDO_STEP),
            results=self.results(context),
            command_id=context.root_id,
            attempt=context.attempt_number,
            is_resend=context.unproven > 0,
            original=done,
            put_back=chosen_names(),
            part=part,
        )
        return await self._with_own_values(own, ports, context)

    def _with_read_back(self, result: Result, ctx: AnyContext) -> Result:
        if isinstance(ctx, Call) and ctx.part:
            result = replace(result, version=NOTHING_REMAINS if result.data.get("remaining") == 0 else "")
        return super()._with_read_back(result, ctx)

    def _preview_result(self, call: Call[Any, Any], preview: Preview) -> Result:
        result = super()._preview_result(call, preview)
        if not preview.choices:
            return result
        secrets = secrets_of(call.settings)
        choices = [
            replace(choice, values=[[mask_secrets(text, secrets) for text in row] for row in choice.values])
            for choice in preview.choices
        ]
        return replace(
            result, data=replace(PreviewData.of(result.data), choices_json=choices_to_json(choices)).stored()
        )

    async def read_written_values(
        self, ports: Ports, original: SagaState, installation: str, is_undone: bool
    ) -> Sequence[WrittenValue] | CannotTell | None:
        """Implements `CatalogEntry.written_values`, with the call that an undo's preview would get."""
        assert self.write.undo is not None
        read = self.write.undo.written_values
        context = context_of(original, installation)
        preview = self.original.results(context).get(CHANGED)
        if preview is not None and changes_nothing(preview.data):
            return []
        if read is None and is_undone:
            return None
        params = {**context.params, UNDOES: original.root.command_id}
        try:
            call = await self.context(CHANGED_SINCE, ports, replace(context, params=params, receipts={}))
        except Unprepared as error:
            if error.code != ErrorCode.ARTIFACT_MISSING:
                raise
            return cannot_compare(NOT_KEPT)

        secrets = secrets_of(call.settings)
        try:
            if read is None:
                has_changes = (await self._preview(call)).changes.changes
                return [WrittenValue(object="", state="same" if has_changes else "earlier")]
            values = await self._call_user_code("check", read, call)
        except UserCodeError:
            return CannotTell(code=ErrorCode.LOOKUP_RAISED)
        except Unprepared as error:
            if error.failure is FailureClass.TRANSIENT or is_outage(error.code):
                raise
            if read is None and error.code == CHANGED_SINCE:
                return [WrittenValue(object="", state="changed")]
            return cannot_compare(excerpt(error.message or error.code, secrets))
        return [replace(each, label=mask_secrets(each.label, secrets)) for each in values]


def _load_original(root_id: str, conn: Connection) -> tuple[SagaState, SavedValues]:
    return registry.load_saga(conn, root_id), load_saved_values(conn, root_id)


@dataclass(frozen=True)
class _UndoSupport:
    """`version` is that of the write's definition."""

    intent: str
    version: int
    original: ConnectorBinding

    def outlook(self, params: Mapping[str, Any], results: Mapping[str, Receipt]) -> UndoOutlook:
        for receipt in results.values():
            if outlook := PreviewData.of(receipt.data).outlook:
                return UndoOutlook(**outlook)
        return UndoOutlook(kind="undoable")

    def is_undone(self, conn: Connection, root: Command) -> bool:
        return undone_by(conn, root) is not None

    async def was_reversed(self, ports: Ports, call: SagaState, installation: str) -> bool | CannotTell:
        return await was_reversed(self.original, ports, call, installation)

    @property
    def takes_rows(self) -> bool:
        undo = self.original.write.undo
        return undo is not None and undo.in_parts

    def proposal(self, conn: Connection, original: SagaState, rows: Sequence[str] = ()) -> Proposal:
        if rows and runs_in_batches(original):
            raise undo_refusal("It is a change in batches, which can be undone only as a whole, so name no rows.")
        if original.root.definition_version != self.version:
            raise undo_refusal("The command ran on another version of the connector, which can no longer undo it.")
        return undo_proposal(conn, original, self.intent, partial(self._freeze, conn, original), rows)

    def _freeze(self, conn: Connection, saga: SagaState) -> FrozenUndo:
        """An attempt that is still open does not delay the undo, because the system applies the write only once."""
        require_success(saga)
        context = context_of(saga, "")
        results = self.original.results(context)
        if CHANGED not in results or STEP not in results:
            raise undo_refusal("Remit has no result of the write, so it does not know what was stored.")
        if changes_nothing(results[CHANGED].data):
            raise undo_refusal("The command changed nothing, so there is nothing to undo.", NOTHING_TO_UNDO)
        outlook = self.outlook(context.params, context.receipts)
        if outlook.kind == "final":
            raise undo_refusal(f"Its approver was told that it cannot be undone. {outlook.note}")
        if self.original.write.save is not None and load_saved_values(conn, saga.root.command_id).before is None:
            raise undo_refusal(
                f"Remit has no copy of the earlier value. It keeps one for {SAVED_DAYS} days, unless it is erased "
                "or the journal is restored from a backup made before the write."
            )
        return FrozenUndo(steps=[UNDO_STEP])
