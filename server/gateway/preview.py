"""Previews (dry runs): the steps, pivot, target, keys, times, approvals and warnings of a plan.

A preview runs the admission checks, writes nothing and contacts no external system. An existing command is shown with
its frozen parameters and the definition version that it runs on.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from pydantic import Field
from pydantic.json_schema import SkipJsonSchema

from _remit.error_codes import ErrorCode
from execution.admission.intake import Intake
from execution.admission.new_saga import PlannedProposal
from execution.catalog import Catalog
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Command
from execution.core.definition import ApprovalGate, Part, SagaDefinition, StepDefinition
from execution.core.follow_up import ADDED_STEPS
from execution.core.identity import BusinessKey
from execution.core.windows import ActiveFreeze
from execution.ports import Ports
from execution.proposal import IntakeRefused
from execution.views.titles import quoted_title
from server.gateway.advice.bots import with_bot_advice
from server.gateway.errors import GatewayRefused, intake_refusal
from server.gateway.gateway import AuthorizedProposal
from server.gateway.results import Approval, PlannedStep, Preview, format_time

ONE_APPROVAL: Final = ", and one approval would cover them"
NOT_CHECKED: Final = "The arguments were not checked against the system's data."
_KNOWN: Final = (
    "This version was proposed before; proposing the same values again returns that command. Nothing was proposed."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class PreviewMessage:
    """The parts of a preview's `say_to_user`. That of a plan has a `call_count` instead of an `opening`.

    checks: what a dry run has found in the system's data, or that there was none.
    """

    opening: tuple[str, ...] = ()
    call_count: int | None = None
    may_ask_again: bool = False
    checks: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    def text(self) -> str:
        """Return the whole message."""
        opening = self.opening
        if self.call_count is not None:
            coverage = "" if self.may_ask_again else ONE_APPROVAL
            opening = (f"All {self.call_count} calls are valid{coverage}.", "Nothing was proposed.")
        return " ".join((*opening, *self.checks, *self.notes))


class ToolPreview(Preview):
    """The preview of tool calls, whose steps are Remit's own and tell a person nothing about the change."""

    message_parts: SkipJsonSchema[PreviewMessage | None] = Field(default=None, exclude=True, repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanSummary:
    """The plan of a proposal, or of the existing command `known`. `closed` is a freeze window that delays it."""

    definition: SagaDefinition[Ports]
    object_kind: str
    key: BusinessKey
    params: Mapping[str, Any]
    resources: tuple[str, ...]
    not_before_ms: int | None
    base_version: str | None
    known: Command | None = None
    giving_way: tuple[Command, ...] = ()
    notes: tuple[str, ...] = ()
    closed: ActiveFreeze | None = None
    unchecked: tuple[str, ...] = ()

    @property
    def parts(self) -> tuple[Part[Ports], ...]:
        """The steps and gates that apply to this plan."""
        return tuple(part for part in self.definition.parts if part.when(self.params))

    @property
    def approvals(self) -> tuple[ApprovalGate[Ports], ...]:
        """The approval gates that apply to this plan."""
        return tuple(part for part in self.parts if isinstance(part, ApprovalGate))


class PlanPreviewer:
    """`server.gateway.tools.Previewer` over intake."""

    def __init__(self, intake: Intake, catalog: Catalog) -> None:
        self._intake = intake
        self._catalog = catalog

    async def preview(self, admitted: AuthorizedProposal) -> Preview:
        """Preview a proposal. Raises GatewayRefused if admission would refuse it even with a free slot."""
        proposer = admitted.proposer
        try:
            plan = plan_of_proposal(await self._intake.dry_run(admitted.proposal, proposer), self._catalog)
        except IntakeRefused as error:
            refusal = with_bot_advice(intake_refusal(error), proposer.principal, proposer.client_id)
            if refusal.code != ErrorCode.TOO_MANY_OPEN_COMMANDS or proposer.max_open_commands is None:
                raise GatewayRefused(refusal) from None
            preview = await self.preview(replace(admitted, proposer=replace(proposer, max_open_commands=None)))
            note = f"A proposal would be refused now. {refusal.fix}"
            return preview.model_copy(update={"notes": [note, *(preview.notes or ())]})
        return preview_of(plan, content_bytes=admitted.content_bytes)


def plan_of_proposal(incoming: PlannedProposal, catalog: Catalog) -> PlanSummary:
    """Summarize the result of a dry run."""
    if incoming.existing is not None:
        return plan_of_command(incoming.existing, catalog)
    return PlanSummary(
        definition=incoming.intent.definition,
        object_kind=incoming.intent.object_kind,
        key=incoming.key,
        params=incoming.plan.params,
        resources=incoming.plan.resources,
        not_before_ms=incoming.plan.not_before_ms,
        base_version=incoming.plan.base_version,
        giving_way=incoming.superseded,
        notes=incoming.plan.notes,
        closed=incoming.freeze_window,
        unchecked=incoming.intent.unchecked(incoming.plan.params),
    )


def plan_of_command(root: Command, catalog: Catalog) -> PlanSummary:
    """The plan of a command. Raises IntakeRefused when this process does not have its definition."""
    definition, params = catalog.find(root.command_type, root.definition_version), json.loads(root.params)
    if definition is None:
        raise IntakeRefused("unknown_definition", command_id=root.command_id)
    return PlanSummary(
        definition=definition,
        object_kind=root.object_kind,
        key=BusinessKey(
            tenant=root.tenant,
            system="remit",
            operation=definition.operation,
            site=root.site,
            object_id=root.object_id,
            version=root.object_version,
            generation=root.generation,
        ),
        params=params["plan"],
        resources=tuple(params["resources"]),
        not_before_ms=root.not_before_ms,
        base_version=root.expected_version,
        known=root,
        notes=(*params["plan"].get("warnings", ()), *params["plan"].get("text_notes", ())),
        unchecked=catalog.intents[definition.intent].unchecked(params["plan"]),
    )


def preview_of(plan: PlanSummary, *, content_bytes: int | None = None, detailed: bool = False) -> Preview:
    """Build the result. `detailed` adds each step's key and recovery rules, for operators."""
    pivot = plan.definition.pivot
    is_of_tools = "calls" in plan.params or wrapped_tool_name(plan.definition.name)
    message = _preview_message(plan)
    preview = Preview(
        accepted=False,
        say_to_user=message.text(),
        idempotency_key=plan.key.shown(),
        command_id=plan.known.command_id if plan.known else None,
        target=f"{plan.key.site}: {plan.key.object_id}, version {plan.key.version}",
        mode=plan.params.get("mode"),
        slug=plan.params.get("slug") or None,
        url=plan.params.get("url") or None,
        base_version=plan.base_version,
        content_sha256=plan.params.get("content_sha256"),
        content_bytes=content_bytes,
        publish_at=format_time(plan.not_before_ms),
        publish_at_local=plan.params.get("publish_at_local"),
        approval=Approval(required=bool(plan.approvals), state="NOT_REQUESTED"),
        gives_way=[_version_label(root) for root in plan.giving_way] or None,
        pivot=pivot.name if pivot else None,
        steps=[*(_planned_step(part, plan.key, detailed) for part in plan.parts), *_added_steps(plan.params)],
        notes=list(plan.notes) or None,
    )
    return ToolPreview(**dict(preview), message_parts=message) if is_of_tools else preview


def _added_steps(params: Mapping[str, Any]) -> list[PlannedStep]:
    """Only the site can tell on which occasion the proposal turns out to run, so each step names its own."""
    frozen = params.get(ADDED_STEPS, {})
    return [
        PlannedStep(
            name=step["name"],
            system=step["intent"].removeprefix("propose_").partition(".")[0],
            effect="RETRYABLE" if step["is_harmless"] else "IRREVERSIBLE",
            summary=f"added by the operator, for a public post: {', '.join(step['occasions'])}",
        )
        for step in frozen.get("steps", ())
        if step["name"] not in frozen["skipped"]
    ]


def _preview_message(plan: PlanSummary) -> PreviewMessage:
    if plan.known is not None:
        return PreviewMessage(opening=(_KNOWN,))
    notes = _closing_sentences(plan)
    if "calls" in plan.params:
        return PreviewMessage(call_count=len(plan.params["calls"]), checks=(NOT_CHECKED,), notes=notes)
    checks = (NOT_CHECKED,) if "tool" in plan.params else ()
    return PreviewMessage(opening=_opening_sentences(plan), checks=checks, notes=notes)


def _opening_sentences(plan: PlanSummary) -> tuple[str, ...]:
    key = plan.key
    what = f"version {key.version} of {plan.object_kind} {key.object_id} on {key.site}"
    said = [f"This is only a preview of {what}, as it would be {plan.definition.past}; nothing was proposed."]
    if "tool" in plan.params:
        title = quoted_title(plan.params.get("title") or plan.params["tool"])
        said = [f"This is only a preview of {title}; nothing was proposed."]
    if plan.giving_way:
        said.append(f"It would replace {', '.join(map(_version_label, plan.giving_way))}.")
    if any(gate.covers for gate in plan.approvals):
        said.append("A person would have to approve it, unless an approval rule applies.")
    elif plan.approvals:
        said.append("A person would have to approve it.")
    return tuple(said)


def _closing_sentences(plan: PlanSummary) -> tuple[str, ...]:
    said = []
    if plan.closed is not None:
        until = f"{format_time(plan.closed.until_ms)} ({plan.closed.until_local})"
        said.append(f"It would wait for the end of a freeze window, {until}.")
    if plan.notes:
        said.append(f"Warnings: {len(plan.notes)}.")
    if plan.unchecked:
        said.append(f"Not checked against the site yet: {', '.join(plan.unchecked)}.")
    return tuple(said)


def _version_label(root: Command) -> str:
    return f"version {root.object_version}"


def _planned_step(part: Part[Ports], key: BusinessKey, detailed: bool) -> PlannedStep:
    action = part.action if isinstance(part, StepDefinition) else None
    step = PlannedStep(
        name=part.name,
        system=action.system if action else "remit",
        effect=part.effect.value if isinstance(part, StepDefinition) else "NONE",
        undone_by=part.compensation_type if isinstance(part, StepDefinition) else None,
    )
    if not detailed:
        return step
    more: dict[str, Any] = {"summary": part.summary}
    if action is not None:
        more |= {
            "key": key.of(action.system, action.operation).shown(),
            "repeat": action.repeat.value,
            "lookup": f"{action.lookup.strength}: {action.lookup.covers}" if action.lookup else "cannot be asked",
        }
    return step.model_copy(update=more)
