"""Compiles a public `Intent` to a catalog entry. Its saga is the checks, one approval, and then the steps.

Later requests depend on earlier results, and an SDK does not expose its bytes. The approval therefore binds the frozen
plan instead of one request, and the engine verifies it before every write.
"""

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, Protocol, runtime_checkable

from _remit.error_codes import ErrorCode
from execution import catalog
from execution.catalog import IntentTool, Place, StatusWording
from execution.core import definition as saga
from execution.core import nested
from execution.core.calls.attachments import MEDIA, SEALED
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.member_order import MEMBER_ORDER
from execution.core.calls.readings import STATE_UNCLEAR
from execution.core.calls.refusals import READ_AGAIN, REFUSALS
from execution.core.command import StepContext
from execution.core.decisions.restored_steps import LOOKUP_NEEDS_RESULT, STATE_CHANGED, STATE_NOT_RECORDED
from execution.core.definition import APPROVAL_TTL_S
from execution.core.reviews.verdicts import default_manual_check
from execution.core.states import EffectClass, ResendPolicy
from execution.intents import planning
from execution.intents.calls import LAG_S, BoundIntent, Hooks, require_values
from execution.intents.clients import Clients
from execution.intents.manual_tasks import FINISH_BY_HAND, TAKE_AWAY_BY_HAND
from execution.intents.model import REVISION, Check, Compensation, Effect, Intent, Result, Step
from execution.intents.objects.watched_calls import WatchedBinding
from execution.intents.watch import WatchedIntent, media_of
from execution.ports import Ports

_ON_FAILURE: Final = {"compensate": saga.OnRefused.UNWIND, "review": saga.OnRefused.REVIEW}
_SHOWN: Final = ("intent", "tool", "place", "object_id", "version", "title", "arguments", MEMBER_ORDER, SEALED)
_IN_BATCHES: Final = "write in batches, with the limits and checks that the preview describes"
"""Replaces the summary of a connector's step, because batches do not repeat the preview."""
_MESSAGES: Final = {
    **REFUSALS,
    **READ_AGAIN,
    **{
        f"{kind}_raised": f"The intent's {kind} code raised an exception. The worker's log has its type and location."
        for kind in ("action", "lookup", "check", "prepare", "client", "probe")
    },
    "accepted_not_visible": "The system accepted the write, but the lookup does not find it. Check that lookup.",
    "idempotency_key_expired": "The response was lost, and the idempotency key is too old for a safe resend.",
    LOOKUP_NEEDS_RESULT: "The response was lost, and without its ID the system cannot be asked about the write.",
    "resend_blocked": "The response was lost, and a check now fails, so the request was not sent again.",
    "pending_without_lookup": "The action returned Pending, but the step has no lookup to follow the work.",
    "probe_failed": "The system still seems to be down, so the write is held back.",
    "code_redacted": "The system's error code is not shown because it contains one of the intent's secrets.",
    "pivot_landed_late": "The main step took effect after it was given up, so Remit stopped the rollback.",
    "action_returned_false": "The action returned False. To report a refusal it must raise remit.Rejected.",
    "action_returned_error": (
        "The action returned an exception, an HTTP error or a redirect. To report a refusal, raise remit.Rejected."
    ),
    ErrorCode.COMPENSATION_UNCONFIRMED: (
        "The compensation's lookup says that it is done, but nothing was sent and the step's lookup still finds the "
        "object. Remit has no ID for that object, so remove it by hand, and make the action and its lookup return one."
    ),
    "action_still_running": "The action timed out but is still running, so it may yet take effect.",
    "lookup_result_invalid": "The lookup must return None, a boolean, a Result, an object with an id, or a list.",
    "condition_raised": "The step's condition raised an exception or read a result that is unknown, so the step has "
    "neither run nor been skipped. The worker's log has the exception's type and location.",
    "condition_result_invalid": "The step's condition must be true or false, so it has neither run nor been skipped.",
    "check_result_invalid": "The check must return True, False or a Result.",
    STATE_UNCLEAR: "The response was lost, and the object is neither as it was before nor as the write would leave it.",
    STATE_CHANGED: "After a restore, the object is neither as the approver saw it nor as the write would leave it.",
    STATE_NOT_RECORDED: "After a restore, Remit has no readings of the object that show whether the write was made.",
    "arguments_model_changed": "The intent's model no longer accepts this command's arguments unchanged.",
}


@runtime_checkable
class _BindsItself(Protocol):
    def bind(self, places: Mapping[str, Place], hooks: Hooks) -> BoundIntent: ...


def compile_intent(
    intent: Intent,
    places: Mapping[str, Place],
    *,
    hooks: Hooks | None = None,
    approval_ttl_s: float = APPROVAL_TTL_S,
    deadline_s: float = 7 * 86_400.0,
) -> catalog.CatalogEntry:
    """Return the catalog entry for an intent and its older versions. Reads no secret and opens no connection."""
    versions = (*intent.older, intent)
    definitions = (_compile_definition(_bind(each, places, hooks or Hooks())) for each in versions)
    *older, current = (replace(each, approval_ttl_s=approval_ttl_s, deadline_s=deadline_s) for each in definitions)
    policies = {name: planning.policy_hash(place) for name, place in places.items()}
    messages = {check.name: check.message for each in versions for check in each.checks if check.message}
    media = media_of(intent)
    return catalog.CatalogEntry(
        name=current.intent,
        operation=intent.name,
        system="remit",
        object_kind=intent.name,
        definition=current,
        older=tuple(older),
        plan=partial(planning.plan_intent, intent, places),
        policy=lambda params: policies.get(params["place"], "place_not_configured"),
        least=lambda params: places.get(params["place"], Place()).least,
        revised_by="" if intent.object_version else REVISION,
        grant=intent.name,
        runs_each_time=intent.is_harmless,
        is_harmless=intent.is_harmless,
        is_exclusive=intent.exclusive,
        takes_pictures=media is not None and bool(media.pictures or media.illustrated),
        argument_limits=lambda place: media.limits(places[place].settings) if media else {},
        places=places,
        tool=IntentTool(
            description=intent.summary,
            arguments=planning.tool_arguments(intent),
            proposal=partial(planning.build_proposal, intent),
            conditions=_conditions(intent),
        ),
        ports=Clients,
        wording=StatusWording(
            noun=intent.noun or intent.name.replace("_", " "),
            past=intent.past,
            messages={**_MESSAGES, **intent.messages, **messages},
        ),
    )


def _conditions(intent: Intent) -> dict[str, str]:
    """Describe each `run_if` by the first line of its docstring, or else by its name."""
    found = {}
    for step in intent.all_steps:
        if step.run_if is None:
            continue
        is_function = inspect.isroutine(step.run_if)
        docstring = step.run_if.__doc__ if is_function else getattr(step.run_if, "__dict__", {}).get("__doc__")
        name = getattr(step.run_if, "__name__", "")
        if text := (docstring or "").strip().partition("\n")[0] or (name if name.isidentifier() else ""):
            found[step.name.rpartition("_")[0] if step.for_each else step.name] = text
    return found


def _bind(intent: Intent, places: Mapping[str, Place], hooks: Hooks) -> BoundIntent:
    if isinstance(intent, _BindsItself):
        return intent.bind(places, hooks)
    if isinstance(intent, WatchedIntent) and intent.watch is not None:
        return WatchedBinding(intent=intent, places=places, hooks=hooks, watch=intent.watch)
    return BoundIntent(intent=intent, places=places, hooks=hooks)


def _compile_definition(binding: BoundIntent) -> saga.SagaDefinition[Ports]:
    intent = binding.intent
    steps, checks = [], list(intent.checks)
    effects = intent.effects
    for step in intent.all_steps:
        effect = effects[step.name]
        steps.append(_compile_step(binding, step, effect, checks))
        checks = [check for check in checks if not _ends_with(intent, check, step) and effect is not Effect.PIVOT]
    covered = tuple(name.upper() for name in intent.steps_up_to_pivot)
    approval = saga.ApprovalGate(
        name=binding.gate_name("approval"),
        guards=covered[-1],
        covers=covered,
        subject=partial(_approval_subject, binding, steps),
        planned=_subject_from_plan,
        summary="approve the arguments and steps before the first write",
    )
    return saga.SagaDefinition(
        name=intent.name.upper(),
        version=planning.definition_version(intent),
        intent=f"propose_{intent.name}",
        operation=intent.name,
        parts=(*(_compile_check(binding, check) for check in intent.checks), approval, *steps),
        summary=intent.summary,
        target=f"{intent.name}/{{place}}/{{object_id}}",
        past=intent.past,
        follow_ups=(FINISH_BY_HAND, TAKE_AWAY_BY_HAND),
    )


def _ends_with(intent: Intent, check: Check, step: Step) -> bool:
    """Which item of a loop runs first depends on the command, so each gets the check and `prepare` chooses."""
    if step.for_each and check.until == _declared_name(step):
        from execution.intents.loops import steps_of_loop  # only intents with a loop load this

        return step is steps_of_loop(intent, _declared_name(step))[-1]
    return check.until == step.name


def _compile_check(binding: BoundIntent, check: Check) -> saga.CheckGate[Ports]:
    return saga.CheckGate(
        name=binding.gate_name(check.name),
        check=partial(binding.check, check),
        mandatory=True,
        ends=frozenset({check.name, *REFUSALS} if check.on_failure == "fail" else ()),
        summary=_docstring_summary(check.test) or f"test the precondition that fails with {check.name}",
    )


def _compile_step(
    binding: BoundIntent, step: Step, effect: Effect, checks: Sequence[Check]
) -> saga.StepDefinition[Ports]:
    system = step.system or binding.intent.name
    undo = step.compensation if effect is Effect.COMPENSABLE else None
    return saga.StepDefinition(
        name=step.name.upper(),
        effect=EffectClass(effect.value),
        action=_compile_action(binding, step.name, system, step, checks),
        compensation=_compile_action(binding, f"undo_{step.name}", system, undo, ()) if undo else None,
        compensation_type=f"UNDO_{step.name.upper()}" if undo else None,
        compensable_while="the pivot has not happened" if undo else "",
        resource=planning.locked_resource,
        when=lambda params: step.name in params["steps"],
        condition=partial(binding.condition, step) if step.run_if else None,
        on_refused=_ON_FAILURE[step.on_rejected],
        on_exhausted=_ON_FAILURE[step.on_exhausted],
        summary=step.summary or _docstring_summary(step.action) or _declared_name(step).replace("_", " "),
        manual=step.manual or default_manual_check(step.name),
        evidence=lambda context: {"key": binding.key(context, step.name)},
    )


def _declared_name(step: Step) -> str:
    """Return the name that the author gave. The step for an item adds a suffix to its loop's."""
    return step.name.rpartition("_")[0] if step.for_each else step.name


def _compile_action(
    binding: BoundIntent, name: str, system: str, operation: Step | Compensation, checks: Sequence[Check]
) -> saga.Action[Ports]:
    observable = operation.lookup is not None
    needs_result = isinstance(operation, Step) and operation.lookup_needs_result
    finds_lost_write = observable and not needs_result
    probe = None if finds_lost_write or operation.idempotent else operation.probe
    lag_s = LAG_S if operation.lag_s is None else operation.lag_s
    contract = saga.LookupContract(
        strength="eventual" if lag_s else "strong",
        lag_s=lag_s,
        covers="what the intent's lookup returns",
        authority="a failed lookup never counts as absent",
        cache_bypass="left to the intent's lookup",
    )
    action = saga.Action(
        system=system,
        operation=f"{binding.intent.name}.{name}",
        forward=partial(binding.prepare, name, operation, checks),
        observe=partial(binding.lookup, name, operation) if observable else None,
        lookup=contract if observable else None,
        looks_first=finds_lost_write and not (isinstance(operation, Step) and operation.waits),
        unverified=not observable,
        rechecked=finds_lost_write,
        trusts_refusals=needs_result,
        lasting=not isinstance(operation, Step) or (operation.lasting and not operation.harmless),
        repeat=_resend_policy(operation),
        key_lifetime_s=operation.key_lifetime_s,
        probe=None if probe is None else partial(binding.probe, name, probe),
        retry=operation.retry,
        deadline_s=operation.timeout_s,
        expects=operation.expects_version,
        per_site=True,
    )
    return binding.adapt(action, name, operation)


def _resend_policy(operation: Step | Compensation) -> ResendPolicy:
    if isinstance(operation, Step) and operation.harmless:
        return ResendPolicy.NATURAL
    return ResendPolicy.BY_KEY if operation.idempotent else ResendPolicy.NEVER


def _docstring_summary(function: object) -> str:
    return (inspect.getdoc(function) or "").partition("\n")[0] if inspect.isroutine(function) else ""


def _subject_from_plan(params: Mapping[str, Any]) -> dict[str, Any]:
    return {name: params[name] for name in (*_SHOWN, nested.PLAN_KEY, MEDIA) if name in params}


def _result_json(result: Result) -> dict[str, Any]:
    return {"id": result.id, "url": result.url, "version": result.version, "data": dict(result.data)}


async def _approval_subject(
    binding: BoundIntent, steps: Sequence[saga.StepDefinition[Ports]], ports: Ports, context: StepContext
) -> Mapping[str, Any]:
    """Return what the approver sees and signs."""
    require_values(context)
    checks = {check.name for check in binding.intent.checks}
    facts = {name: _result_json(result) for name, result in binding.results(context).items() if name in checks}
    is_in_batches = any(PreviewData.of(result["data"]).is_in_batches for result in facts.values())
    return {
        **_subject_from_plan(context.params),
        "facts": facts,
        "steps": [
            {
                "name": step.name.lower(),
                "summary": _IN_BATCHES if is_in_batches else step.summary,
                "effect": step.effect.value,
                "system": step.action.system,
                "verified": not step.action.unverified,
                **({"harmless": True} if step.action.repeat is ResendPolicy.NATURAL else {}),
                **_signed_flow(binding.intent, declared, context.params),
            }
            for step, declared in zip(steps, binding.intent.all_steps, strict=True)
            if step.when(context.params)
        ],
    }


def _signed_flow(intent: Intent, step: Step, params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the step's item and whether it may be skipped. Other steps are signed as in earlier releases."""
    signed: dict[str, Any] = {}
    if step.for_each:
        from execution.intents.loops import signed_item  # only intents with a loop load this

        signed["item"] = signed_item(intent, step, params["arguments"])
    if step.run_if is not None:
        signed["may_be_skipped"] = True
    return signed
