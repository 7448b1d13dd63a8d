"""Freezes an article's added steps with its plan, and turns one of them into a proposal of its own intent."""

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import asdict, replace
from typing import Any, Final

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from execution.catalog import AddedStepSupport, Catalog, CatalogEntry, Plan
from execution.core.command import Command, parse_params
from execution.core.events import canonical, length_prefixed
from execution.core.follow_up import ADDED_STEPS, SKIP_STEPS
from execution.core.outcomes import Unprepared
from execution.core.person import access_signers_of, person_of
from execution.core.plans.added_steps import COPY, AddedStep, ShownStep, in_starting_order
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.text.phrases import Phrase, for_people

_ARTICLE_ID_CHARS_MAX: Final = 16
"""With the step's name and a hash, this keeps the object's ID within one resource segment."""


def with_added_steps(catalog: Catalog, support: AddedStepSupport, proposal: Proposal, plan: Plan) -> Plan:
    """Add the steps that can follow this proposal. Raises IntakeRefused if it leaves out an unknown one."""
    configured = catalog.added_steps.by_site.get(proposal.site, ())
    skipped = sorted(set(proposal.arguments.get(SKIP_STEPS, ())))
    names = [step.name for step in configured]
    if not set(skipped) <= set(names):
        known = f"Its steps are: {', '.join(names)}." if names else "It has none. Remove the argument."
        raise IntakeRefused("invalid_argument", field=SKIP_STEPS, detail=f"The site has no such step. {known}")
    occasions = support.possible_occasions(plan.params)
    steps = [asdict(step) for step in in_starting_order(configured) if occasions.intersection(step.occasions)]
    if not steps:
        return plan
    return replace(plan, params={**plan.params, ADDED_STEPS: {"steps": steps, "skipped": skipped}})


def step_proposal(
    catalog: Catalog, step: AddedStep, scope: Mapping[str, Any], article_id: str, article_key: str
) -> tuple[CatalogEntry, Proposal]:
    """Return the step's intent and proposal. Raises IntakeRefused, whose detail completes "It is not sent, because".

    The object comes from the article's key instead of the intent's own. The same article therefore never runs the step
    twice, the next edit runs it again, and the proposals that agents make with that intent are unrelated to it.
    """
    intent = catalog.intents.get(step.intent)
    if intent is not None and isinstance(step, ShownStep) and step.definition != intent.definition.version:
        intent = intent.before_update(step.definition) or intent
    if intent is None or intent.tool is None or step.place not in intent.places:
        raise IntakeRefused("intent_not_configured", detail="its intent is no longer configured")
    given = render_arguments(catalog, step, scope) | scope.get(COPY, {})
    try:
        if tool := catalog.server_tool(intent):
            tool.check(given)
            given = {"arguments": given}
        arguments = intent.tool.arguments.model_validate_json(canonical(given), by_name=True)
    except ValueError as error:
        raise IntakeRefused("invalid_arguments", detail=f"its arguments are invalid ({_describe(error)})") from None
    digest = hashlib.sha256(length_prefixed(article_key, step.name)).hexdigest()[:24]
    object_id = f"{article_id[:_ARTICLE_ID_CHARS_MAX]}-{step.name}--{digest}"
    return intent, replace(intent.tool.proposal(step.place, arguments), object_id=object_id, other_id="")


def check_known_arguments(intent: CatalogEntry, given: Mapping[str, Any], known: Collection[str]) -> None:
    """Raise IntakeRefused if a `known` argument is invalid. The others only stand for results of earlier steps."""
    for name, problem in _argument_problems(intent, given):
        if name in known:
            raise IntakeRefused("invalid_arguments", detail=f"its arguments are invalid ({name}: {problem})")


def _argument_problems(intent: CatalogEntry, given: Mapping[str, Any]) -> list[tuple[object, str]]:
    if intent.tool is None:
        return []
    if schema := intent.tool.input_schema:
        return [(name, problem) for name, value in given.items() if (problem := _length_problem(schema, name, value))]
    try:
        intent.tool.arguments.model_validate_json(canonical(given), by_name=True)
    except ValidationError as error:
        return [(each["loc"][0], _problem_of(each)) for each in error.errors() if each["loc"]]
    return []


def _length_problem(schema: Mapping[str, Any], name: str, value: Any) -> str:
    """A wrapped tool validates only whole calls, but the length of a text depends on no other argument."""
    rules = schema.get("properties", {}).get(name)
    if not isinstance(rules, dict) or not isinstance(value, str):
        return ""
    if len(value) > rules.get("maxLength", len(value)):
        return f"it has {len(value)} characters, and at most {rules['maxLength']} are allowed"
    if len(value) < rules.get("minLength", 0):
        return f"it has {len(value)} characters, and at least {rules['minLength']} are needed"
    return ""


def render_arguments(catalog: Catalog, step: AddedStep, scope: Mapping[str, Any]) -> dict[str, Any]:
    """Fill in the step's templates. Raises IntakeRefused."""
    try:
        return dict(catalog.added_steps.render(dict(step.arguments), scope))
    except Unprepared as error:
        reason = getattr(error, "reason", error.code)
        raise IntakeRefused("invalid_arguments", detail=f"its arguments cannot be filled in ({reason})") from None


def _describe(error: ValueError) -> str:
    """Name the argument and the rule. Pydantic's own text would also quote the value."""
    if not isinstance(error, ValidationError):
        return _without_agent_advice(error)
    first = error.errors(include_input=False, include_url=False)[0]
    return ": ".join(filter(None, (".".join(map(str, first["loc"])), _problem_of(first))))


def _problem_of(found: ErrorDetails) -> str:
    cause = found.get("ctx", {}).get("error")
    if found["type"] == "value_error" and isinstance(cause, ValueError):
        return _without_agent_advice(cause)
    return found["msg"].rstrip(".")


def _without_agent_advice(error: ValueError) -> str:
    """A step's arguments come from the configuration, so advice to an agent cannot apply."""
    is_phrase = len(error.args) == 1 and isinstance(error.args[0], Phrase)
    return (for_people(error.args[0]) if is_phrase else str(error)).rstrip(".")


def step_proposer(article: Command, until_ms: int | None = None) -> Proposer:
    """Return the article's proposer, so that whatever revokes or holds its access also stops the step.

    The agent's token does not name the step's intent, so the grant has no details and covers only this command.
    """
    params = parse_params(article.params)
    return Proposer(
        **params["authority"],
        principal=article.principal,
        tenant=article.tenant,
        decision_id=article.decision_id,
        chain=tuple(params["chain"]),
        approvals_required=params["approvals_required"],
        four_eyes=params["four_eyes"],
        person=person_of(article),
        access_signers=access_signers_of(article),
        grant_until_s=None if until_ms is None else max(until_ms // 1000, 1),
    )
