"""Previews a group's calls before any of them exists, by running their checks on their frozen parameters.

Each call's preview is an erasable document, and the group's approval signs its hash. The call's own checks must find
the same when its turn comes.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from _remit.error_codes import ErrorCode
from _remit.progress import report_progress
from execution.admission.groups import StoredCall
from execution.catalog import CatalogEntry
from execution.core.calls.attachments import SALT, unsealed_plan
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.calls.refusals import REFUSALS
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import Command, StepContext, receipt_from_json, receipt_json
from execution.core.decisions.outage import is_outage
from execution.core.definition import CheckFinding, CheckGate
from execution.core.events import canonical
from execution.core.follow_up import ADDED_STEPS
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.groups import Reversibility, calls_of_steps, listed_calls
from execution.core.plans.projection import PlanStage, Projection, projecting
from execution.core.plans.same_finding import same_finding
from execution.core.plans.selection import is_work_undo
from execution.core.root_context import root_context
from execution.plans.rollback_promises import RollbackPromises
from execution.policy.write_limits import OUTSIDE_ACCESS
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.engine.leased_saga import LeasedSaga, WorkerContext
    from execution.engine.stale_reads.check import ReadCheck

DAMAGED: Final = "plan_damaged"
CHANGED: Final = "changed_since_preview"
OTHER_DIFF: Final = "other_diff"
NOTHING_READ: Final = Receipt(resource_id="")
_ALWAYS_FATAL: Final = frozenset({ErrorCode.TOOL_TURNED_OFF, ErrorCode.TOOL_SCHEMA_CHANGED, *REFUSALS})
"""No earlier call can make these checks pass."""
_UNCHECKED: Final = (
    "The check {name} {what} now. It runs again at this call's turn, and what it reads then is not shown."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """What the approver signs about a call besides its arguments.

    results: the receipts of its checks, by gate. diff, fields: from an intent that describes its calls itself.
    undeclared: the arguments that a wrapped tool's schema does not declare.
    added_steps: a `StepsPreview` as JSON, if steps follow the call.
    """

    results: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    diff: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)
    warnings: Sequence[str] = ()
    undeclared: Sequence[str] = ()
    undo: str = Reversibility.FINAL
    undo_note: str = ""
    added_steps: Mapping[str, Any] = field(default_factory=dict)

    @staticmethod
    def of(document: Mapping[str, Any]) -> Preview:
        """Parse a document."""
        return Preview(**document["preview"])

    def document(self, salt: str, position: int) -> str:
        """Return the text that is stored. The position keeps equal previews apart, so that each can be erased."""
        values = asdict(self)
        if not self.added_steps:
            del values[ADDED_STEPS]  # the approver signs this text's digest, so its form stays
        return canonical({SALT: salt, "position": position, "preview": values})

    @property
    def receipts(self) -> dict[str, Receipt]:
        """The parsed `results`."""
        return {gate: receipt_from_json(each) for gate, each in self.results.items()}


@dataclass(frozen=True, slots=True)
class CallRefusal:
    """The call at this position cannot run. `message` is the system's explanation.

    differing: the signed result of a check and its present one, if that is the reason. detail: Remit's explanation.
    """

    position: int
    code: str
    message: str = ""
    differing: tuple[Receipt, Receipt] | None = None
    detail: str = ""


async def preview_calls(
    env: WorkerContext,
    group: Command,
    listed: Sequence[Mapping[str, str]],
    shown: Sequence[Preview] = (),
    stage: PlanStage = "proposal",
    reads: ReadCheck | None = None,
) -> list[Preview] | CallRefusal | CannotTell:
    """Preview these calls in order. `shown` has the previews that the approver sees, if these repeat them.

    With `reads`, they are also compared with what the agent has read.
    """
    digests = [call["sha256"] for call in listed]
    documents = await env.store.hot(lambda conn: _load_documents(conn, digests))
    if None in documents:
        return CallRefusal(documents.index(None) + 1, DAMAGED)
    calls = [StoredCall.of(document) for document in documents if document]
    previews: list[Preview] = []
    with projecting(stage, is_work_undo=is_work_undo(group)) as projection:
        previewer = CallPreviewer(env, group, projection, calls, reads)
        for position in range(1, len(calls) + 1):
            found = await previewer.preview(position, shown[position - 1] if position <= len(shown) else None)
            if not isinstance(found, Preview):
                return found
            previews.append(found)
    reasons = list(map(_why_needless, previews))
    if stage == "proposal" and reasons and all(reasons):
        return CallRefusal(1, "nothing_to_change", reasons[0])
    return previews


def _why_needless(preview: Preview) -> str:
    reasons = (PreviewData.of(each.data).why_needless for each in preview.receipts.values())
    return next(filter(None, reasons), "")


class CallPreviewer:
    """Previews one call after another. Each diff starts from what the calls before it will have left."""

    def __init__(
        self,
        env: WorkerContext,
        group: Command,
        projection: Projection,
        calls: Sequence[StoredCall],
        reads: ReadCheck | None = None,
    ) -> None:
        self._reads = reads
        self._env = env
        self._group = group
        self._projection = projection
        self._calls = calls
        self._targets: set[str | None] = set()
        self._promises = RollbackPromises(env)

    async def preview(self, position: int, shown: Preview | None = None) -> Preview | CallRefusal | CannotTell:
        """Preview the call at this position. `shown` is the preview that this one repeats."""
        from execution.engine.approval.write_limits import call_limit_problem  # only workers need it

        env = self._env
        group = self._group
        call = self._calls[position - 1]
        if (intent := env.catalog.intents.get(call.proposal.intent)) is None:
            return CannotTell(code="intent_not_configured")
        if intent.in_group is not None and intent.in_group.read_ahead is not None:
            remaining = [each.params for each in self._calls[position - 1 :]]
            await env.performer.read(intent.in_group.read_ahead(env.performer.ports, remaining))
        is_independent = position == 1 or (call.strict and call.target not in self._targets)
        previewed = shown.receipts if shown else {}
        found = await _preview_call(env, group, intent, call, previewed, self._reads, is_independent=is_independent)
        if isinstance(found, CannotTell):
            return CallRefusal(position, found.code, found.message) if found.code == TOO_LARGE else found
        if isinstance(found, CheckFinding):
            return CallRefusal(position, found.code, found.message, detail=found.detail)
        if excess := await call_limit_problem(env, group, call, intent.definition.name, found.receipts.values()):
            return CallRefusal(position, OUTSIDE_ACCESS, excess)
        outlook = await self._promises.judge(position, intent, call, _context(env, group, call, found.receipts))
        if isinstance(outlook, CannotTell):
            return outlook
        tool = env.catalog.server_tool(intent)
        undeclared = tool.undeclared(call.params["arguments"].get("arguments", {})) if tool else ()
        self._targets |= {call.target} - {None}
        self._projection.note_call(intent.operation)
        listed = signed_changes((each.data for each in found.receipts.values()), sets_fields=bool(found.fields))
        self._projection.has_unknown_effects |= not listed.is_complete
        report_progress(f"Checked {position} of {len(self._calls)} calls")
        return replace(found, undeclared=undeclared, undo=outlook.kind, undo_note=outlook.note)


async def find_change(
    env: WorkerContext, group: Command, subject: str, *, advisory: bool = False
) -> CallRefusal | CannotTell | None:
    """Preview again and return the first call that differs from the previews in the approval's `subject`.

    Some calls of release 0.3.0 run even if their diff has changed.
    With `advisory`, such a call is returned if nothing else differs.
    """
    steps = json.loads(subject)["steps"]
    digests = [step["preview"] for step in steps]
    outdated = None
    documents = await env.store.hot(lambda conn: _load_documents(conn, digests))
    shown = [Preview.of(each) if each else Preview() for each in documents]
    fresh = await preview_calls(
        env, group, calls_of_steps(listed_calls(group), steps), shown, "review" if advisory else "start"
    )
    if not isinstance(fresh, list):
        return fresh
    for position, (document, now) in enumerate(zip(documents, fresh, strict=True), start=1):
        if document is None:
            return CallRefusal(position, DAMAGED)
        found = now.receipts
        for gate, signed in Preview.of(document).receipts.items():
            real = found.get(gate, NOTHING_READ)
            earlier = PreviewData.of(signed.data)
            latest = PreviewData.of(real.data)
            if not same_finding(signed, real):
                return CallRefusal(position, CHANGED, latest.difference or "", differing=(signed, real))
            is_only_shown = advisory and earlier.is_advisory
            if is_only_shown and outdated is None and earlier.diff != latest.diff:
                outdated = CallRefusal(position, OTHER_DIFF)
    return outdated


def salt_of(drive: LeasedSaga) -> str:
    """Return the salt of the group's erasable documents."""
    return str(unsealed_plan(drive.saga).get(SALT))


def _load_documents(conn: Connection, digests: Sequence[str]) -> list[dict[str, Any] | None]:
    return list(map(load_documents(conn, digests).get, digests))


async def _preview_call(
    env: WorkerContext,
    group: Command,
    intent: CatalogEntry,
    call: StoredCall,
    previewed: Mapping[str, Receipt],
    reads: ReadCheck | None,
    *,
    is_independent: bool,
) -> Preview | CheckFinding | CannotTell:
    """A check that fails is only a warning if an earlier call could make it pass."""
    if intent.in_group is not None:
        return await _described_call(env, group, intent, call)
    if call.uses:  # its checks would read an object that only has a sample name
        return Preview()
    receipts: dict[str, Receipt] = {}
    warnings: list[str] = []
    for gate in intent.definition.parts:
        if not isinstance(gate, CheckGate) or not gate.when(call.params):
            continue
        context = replace(_context(env, group, call, receipts), previewed=previewed)
        found = await (reads.run(intent, gate, context) if reads else env.performer.check(gate, context))
        name = gate.name.removeprefix(f"{intent.operation.upper()}_").lower()
        if isinstance(found, Receipt):
            receipts[gate.name] = found
        elif isinstance(found, CannotTell):
            env.pace.on_result(f"{intent.object_kind}/{call.params.get('place')}", found.code, False)
            if is_independent or is_outage(found.code) or found.code == TOO_LARGE:
                return found
            warnings.append(_UNCHECKED.format(name=name, what="cannot run"))
            break
        elif found:
            is_fatal = found[0].code in gate.ends and (is_independent or found[0].code in _ALWAYS_FATAL)
            if is_fatal or found[0].is_final:
                return found[0]
            warnings.append(f"{_UNCHECKED.format(name=name, what='fails')} {found[0].detail}".strip())
            break
    return Preview(results={gate: receipt_json(each) for gate, each in receipts.items()}, warnings=warnings)


async def _described_call(
    env: WorkerContext, group: Command, intent: CatalogEntry, call: StoredCall
) -> Preview | CheckFinding | CannotTell:
    support = intent.in_group
    assert support is not None
    shown = await env.performer.read(
        support.preview(env.performer.ports, call.proposal, call.params, env.clock.now_ms())
    )
    if isinstance(shown, CannotTell):
        return shown
    if shown.findings:
        return shown.findings[0]
    preview = Preview(diff=shown.diff, fields=shown.fields, warnings=shown.warnings)
    if ADDED_STEPS not in call.params:
        return preview
    steps = await env.hooks.follow_ups.preview(env, group, intent, _context(env, group, call, {}), call.proposal)
    return steps if isinstance(steps, CannotTell) else replace(preview, added_steps=steps)


def _context(env: WorkerContext, group: Command, call: StoredCall, receipts: Mapping[str, Receipt]) -> StepContext:
    of_group = root_context(group, env.installation, call.params, receipts)
    return replace(of_group, site=call.proposal.site, generation=call.generation, plan_id=group.command_id)
