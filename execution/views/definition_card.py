"""The ten-block summary of a saga definition that `remit card` prints: its steps, guarantees and recovery rules.

Every line is derived from the definition. `execution.core.definition` rejects incomplete definitions, so no block is
empty.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core.definition import (
    Action,
    ApprovalGate,
    LookupContract,
    OnRefused,
    Part,
    SagaDefinition,
    StepDefinition,
)
from execution.core.follow_up import SagaEnding
from execution.core.states import EffectClass, ResendPolicy
from execution.text.timestamps import format_exact_duration

Definition = SagaDefinition[Any]

_IN_DOUBT: Final = {
    ResendPolicy.NEVER: "after an unknown outcome, resent only once its absence is proven",
    ResendPolicy.BY_KEY: "after an unknown outcome, resent under the same key, which the system honours",
    ResendPolicy.NATURAL: "after an unknown outcome, resent (sending twice is harmless)",
}
_FOLLOWS: Final = {
    OnRefused.UNWIND: "earlier steps are compensated",
    OnRefused.REVIEW: "a review opens",
    OnRefused.WAIT_FOR_FIX: "it waits until the cause is fixed",
}
_ENDINGS: Final = {
    SagaEnding.DONE: "after success",
    SagaEnding.GAPS: "if steps were skipped",
    SagaEnding.REMAINS: "if a step was not compensated",
    SagaEnding.NOTHING: "if it ended without effect",
}
_NOT_UNDONE: Final = {
    EffectClass.PIVOT: "not compensated; once it starts, the saga only moves forward",
    EffectClass.RETRYABLE: "not compensated; retried until it succeeds",
    EffectClass.IRREVERSIBLE: "irreversible, so it runs last",
}


def card_of(definition: Definition) -> Mapping[str, list[str]]:
    """Return the card's sections in order, each with its lines."""
    definition = _without_repeats(definition)
    return {
        "COMMAND": list(_command_section(definition)),
        "DECISION": list(_decision_section(definition)),
        "TARGET": list(_target_section(definition)),
        "IDEMPOTENCY": list(_idempotency_section(definition)),
        "EXECUTION": list(_execution_section(definition)),
        "VERIFY": list(_verification_section(definition)),
        "COMPENSATION": list(_compensation_section(definition)),
        "TRANSACTION": list(_transaction_section(definition)),
        "OBSERVABILITY": list(_observability_section(definition)),
        "RECOVERY": list(_recovery_section(definition)),
    }


def _without_repeats(definition: Definition) -> Definition:
    """Show a series of steps NAME_1, NAME_2, ... with the same summary as its first step."""
    hidden: set[str] = set()
    parts: list[Part[Any]] = []
    for part in definition.parts:
        if not isinstance(part, StepDefinition):
            parts.append(part)
        elif part.name not in hidden:
            same = [step.name for step in definition.steps if step.summary == part.summary]
            repeats = same[1:] if part.name.endswith("_1") else []
            hidden.update(repeats)
            summary = f"{part.summary} (repeated as needed, up to {repeats[-1]})" if repeats else part.summary
            requires = part.requires and tuple(name for name in part.requires if name not in hidden)
            parts.append(replace(part, summary=summary, requires=requires))
    return replace(definition, parts=tuple(parts))


def _command_section(definition: Definition) -> Iterator[str]:
    yield f"{definition.name} v{definition.version}, from the intent {definition.intent}: {definition.summary}"
    for number, part in enumerate(definition.parts, start=1):
        yield f"{number}. {part.name} ({_describe_part_kind(part)}): {part.summary}"


def _describe_part_kind(part: Part[Any]) -> str:
    return f"{part.effect.value} on {part.action.system}" if isinstance(part, StepDefinition) else "gate"


def _decision_section(definition: Definition) -> Iterator[str]:
    yield "needs a grant for this target; expiry, revocations and freezes are checked before every write"
    if definition.decision:
        yield definition.decision
    for part in definition.parts:
        if isinstance(part, ApprovalGate):
            what = "the arguments and steps" if part.covers else f"the exact request of {part.guards}"
            yield f"{part.name}: signed approval of {what}, by a second person if possible"
            yield f"{part.name}: expires after {format_exact_duration(definition.approval_ttl_s)}"


def _target_section(definition: Definition) -> Iterator[str]:
    yield f"{definition.target}, locked from acceptance until every attempt on it is settled"
    for system in dict.fromkeys(action.system for action in definition.actions):
        names = [action.operation for action in definition.actions if action.system == system]
        yield f"{system}: {', '.join(names)}"


def _idempotency_section(definition: Definition) -> Iterator[str]:
    yield f"one command per version: {_key_template('remit', definition.operation)}"
    for name, action in _named_actions(definition):
        yield f"{name}: {_key_template(action.system, action.operation)}; {_IN_DOUBT[action.repeat]}"


def _key_template(system: str, operation: str) -> str:
    return f"{{tenant}}:{system}:{operation}:{{site}}:{{object}}:v{{version}}{{generation}}"


def _execution_section(definition: Definition) -> Iterator[str]:
    for step in definition.steps:
        after = ", ".join(definition.requirements(step.name)) or "nothing"
        yield f"{step.name}: after {after}"
    for name, action in _named_actions(definition):
        retry = action.retry
        tries = f"{retry.attempts_max} attempts at most" if retry.attempts_max > 1 else "one attempt"
        deadline = format_exact_duration(action.deadline_s)
        lookup = _describe_pre_send_lookup(action)
        yield f"{name}: {tries} (outages are retried by time), each within {deadline}; {lookup}"


def _describe_pre_send_lookup(action: Action[Any]) -> str:
    return "checks for the effect before each attempt" if action.looks_first else "sends without a prior lookup"


def _verification_section(definition: Definition) -> Iterator[str]:
    for name, action in _named_actions(definition):
        read_back = "; read back after success" if action.observe is not None else ""
        found = (
            "no lookup, so success is accepted but not verified"
            if action.unverified
            else _describe_lookup(action.lookup)
        )
        yield f"{name}: {found}{read_back}"


def _describe_lookup(lookup: LookupContract | None) -> str:
    if lookup is None:
        return "no lookup is possible, so a lost response opens a review"
    lag = f" within {format_exact_duration(lookup.lag_s)}" if lookup.lag_s else ""
    return f"{lookup.strength}{lag}; covers {lookup.covers}; {lookup.authority}; {lookup.cache_bypass}"


def _compensation_section(definition: Definition) -> Iterator[str]:
    for step in definition.steps:
        if step.compensation is None:
            yield f"{step.name}: {_NOT_UNDONE[step.effect]}"
        else:
            yield f"{step.name}: {step.compensation_type}, while {step.compensable_while}"


def _transaction_section(definition: Definition) -> Iterator[str]:
    pivot = definition.pivot
    names = [step.name for step in definition.steps]
    if pivot is None:
        yield f"no pivot: {', '.join(names)}"
    else:
        at = names.index(pivot.name)
        undone = [step.name for step in definition.steps[:at] if step.compensation]
        yield f"before the pivot, undone in reverse order on failure: {', '.join(undone) or 'nothing'}"
        if harmless := [name for name in names[:at] if name not in undone]:
            yield f"before the pivot, harmless and left in place on failure: {', '.join(harmless)}"
        yield f"pivot: {pivot.name}"
        yield f"after it, forward only: {', '.join(names[at + 1 :]) or 'nothing'}"
    yield f"must finish within {format_exact_duration(definition.deadline_s)}, or a review opens"
    yield f"a scheduled pivot begins at most {format_exact_duration(definition.max_lateness_s)} late, or a review opens"


def _observability_section(definition: Definition) -> Iterator[str]:
    yield "journal, state and attempts of every step by command, key and trace"
    for step in definition.steps:
        kept = ", ".join(("id", "version", "reference", *step.receipt_columns))
        yield f"{step.name}: its receipt records {kept}"


def _recovery_section(definition: Definition) -> Iterator[str]:
    for step in definition.steps:
        on = f"refused: {_FOLLOWS[step.on_refused]}; attempts used up: {_FOLLOWS[step.on_exhausted]}"
        finishes = "; finishes without reauthorization" if step.finish_only else ""
        yield f"{step.name}: {on}{finishes}"
        yield f"{step.name}, by hand: {step.manual}"
    for duty in definition.follow_ups:
        endings = " or ".join(_ENDINGS[after] for after in SagaEnding if after in duty.after)
        yield f"manual task for {duty.owner} {endings}: {duty.what}"


def _named_actions(definition: Definition) -> Iterator[tuple[str, Action[Any]]]:
    """Yield every forward and compensating action with its command type."""
    for step in definition.steps:
        yield step.name, step.action
        if step.compensation is not None:
            yield str(step.compensation_type), step.compensation
