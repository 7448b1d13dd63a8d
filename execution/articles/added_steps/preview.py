"""Decides which of an article's added steps will run, and what its approver is told that each one sends."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, fields, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from pydantic import BaseModel

from execution.admission.added_steps import check_known_arguments, render_arguments, step_proposal, step_proposer
from execution.admission.history import was_ever_live
from execution.admission.new_saga import ARTIFACT, PlannedProposal
from execution.admission.planner import Planner, business_key
from execution.articles.added_steps.checks import StepProblems, check_step
from execution.catalog import ArticleFacts, Catalog, CatalogEntry, PreviousVersion
from execution.core.command import Command, StepContext
from execution.core.follow_up import ADDED_STEPS
from execution.core.identity import fingerprint, workflow_id
from execution.core.outcomes import CannotTell
from execution.core.plans.added_steps import (
    ARTICLE,
    COPY,
    SKIPPED,
    STEPS,
    AddedStep,
    Occasion,
    ShownStep,
    StepsPreview,
)
from execution.core.plans.step_copies import StepCopy
from execution.core.root_kinds import Kind
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.commands import artifacts
from execution.store.connection import Connection

if TYPE_CHECKING:
    from execution.articles.added_steps.copies import ReadPicture
    from execution.engine.leased_saga import WorkerContext

_DESCRIPTIONS: Final = {"html": "(the article's HTML)", "picture": "(the article's featured image)"}
"""What the page shows in place of the values that it has elsewhere."""
_DESTINATION: Final = re.compile(r"(label|channel|chat|room|account|repository|zone_name)(_id)?")


async def preview_added_steps(
    env: WorkerContext, root: Command, intent: CatalogEntry, context: StepContext, source: Mapping[str, Any] | Proposal
) -> dict[str, Any] | CannotTell:
    """Return a `StepsPreview` as JSON. `source` is the approval's subject, or the proposal of a call in a plan."""
    assert intent.added_steps is not None, "only such an intent freezes steps"
    support = intent.added_steps()
    frozen = context.params[ADDED_STEPS]
    steps = [AddedStep(**each) for each in frozen["steps"]]
    wanted = {name for step in steps if step.name not in frozen["skipped"] for name in step.article_fields}
    facts = await env.performer.read(support.read_article(env.performer.ports, context, source, wanted))
    if isinstance(facts, CannotTell):
        return facts

    occasion = facts.occasion
    is_run = root.saga_kind is Kind.STEP_RUN
    if occasion == Occasion.PUBLICATION and not is_run:
        workflow = workflow_id(root.tenant, intent.object_kind, context.site, facts.values["id"])
        if await env.store.hot(lambda conn: was_ever_live(conn, root.tenant, workflow)):
            occasion = Occasion.EDIT
    steps = [step for step in steps if is_run or occasion in step.occasions]
    read_picture = partial(support.read_picture, env.performer.ports, context)
    return asdict(await _preview(env, root, steps, frozen["skipped"], facts, occasion, read_picture))


async def _preview(
    env: WorkerContext,
    root: Command,
    steps: Sequence[AddedStep],
    skipped: Sequence[str],
    facts: ArticleFacts,
    occasion: str,
    read_picture: ReadPicture,
) -> StepsPreview:
    if facts.obstacle:
        return StepsPreview(occasion=occasion, left_out={step.name: facts.obstacle for step in steps})
    values = {**facts.values, "occasion": occasion}
    article = await env.store.hot(partial(load_article_values, values=values))
    shown: list[ShownStep] = []
    left_out: dict[str, str] = {}
    for step in steps:
        missing = [name for name in step.needs if all(each.name != name for each in shown)]
        if step.name in skipped:
            left_out[step.name] = SKIPPED
        elif missing:
            left_out[step.name] = f"it needs the result of {missing[0]}, which is left out"
        else:
            try:
                shown.append(await _show_step(env, root, step, article, read_picture))
            except IntakeRefused as refused:
                left_out[step.name] = _why_refused(step, article, refused)
    return StepsPreview(occasion=occasion, article=values, steps=shown, left_out=left_out)


async def _show_step(
    env: WorkerContext, root: Command, step: AddedStep, article: Mapping[str, Any], read_picture: ReadPicture
) -> ShownStep:
    """Raises IntakeRefused if the step could not be proposed."""
    intent = env.catalog.intents.get(step.intent)
    copy, losses = await _make_copy(env, step, article, read_picture)
    fitted = await env.store.hot(partial(load_copy, signed=copy)) if copy else {}
    if intent is None or not step.needs:
        planned = await plan_step(env, root, step, {ARTICLE: article, COPY: fitted}, step_proposer(root))
        intent = planned.intent
        problems = await check_step(env, root, planned)
    else:
        arguments = arguments_before_results(env.catalog, step, article)
        known = [name for name, value in arguments.items() if _is_known(env.catalog, step, article, name, value)]
        check_known_arguments(intent, arguments | fitted, known)
        problems = await _check_with_samples(env, root, step, intent, {ARTICLE: article, COPY: fitted})
    place = {"place": step.place}
    return ShownStep(
        **{each.name: getattr(step, each.name) for each in fields(AddedStep)},
        summary=intent.definition.summary.strip().partition("\n")[0],
        sends=described_arguments(env.catalog, step, article),
        definition=intent.definition.version,
        policy_hash=intent.policy(place),
        needs_own_approval=intent.least(place).risk == "high",
        destination=_destination_of(intent.places[step.place].settings if step.place in intent.places else None),
        copy=copy,
        losses=[*losses, *problems.losses],
        doubts=problems.doubts,
        risks=problems.risks,
        baselines=problems.baselines,
    )


async def _check_with_samples(
    env: WorkerContext, root: Command, step: AddedStep, intent: CatalogEntry, scope: Mapping[str, Any]
) -> StepProblems:
    """Read what a step replaces, if it names that without the results that it uses.

    A custom intent's checks are left out, because its author may not expect an argument that is only a sample.
    So are those of a tool without a diff: they would only ask its system about a made-up ID.
    """
    tool = env.catalog.server_tool(intent)
    if tool is None or not tool.has_diff:
        return StepProblems()
    try:
        planned = await plan_step(env, root, step, {**scope, STEPS: _described_results(step)}, step_proposer(root))
    except IntakeRefused:
        return StepProblems()
    return await check_step(env, root, planned, has_samples=True)


async def _make_copy(
    env: WorkerContext, step: AddedStep, article: Mapping[str, Any], read_picture: ReadPicture
) -> tuple[dict[str, Any], list[str]]:
    """Return a `StepCopy` as JSON and its losses, if the step's intent has limits. Raises IntakeRefused."""
    intent = env.catalog.intents.get(step.intent)
    limits = intent.argument_limits(step.place) if intent and step.place in intent.places else {}
    if not limits:
        return {}, []
    from execution.articles.added_steps.copies import CopyMaker  # few intents have limits

    arguments = arguments_before_results(env.catalog, step, article)
    known = {name: value for name, value in arguments.items() if _is_known(env.catalog, step, article, name, value)}
    maker = CopyMaker(env, article, read_picture)
    copy = await maker.make(known, limits)
    unfitted = [
        f"The {name} uses the result of another step, so it is not adapted. The system may refuse it or drop pictures."
        for name in arguments
        if name in limits and name not in known
    ]
    return asdict(copy), [*maker.losses, *unfitted]


def _is_known(catalog: Catalog, step: AddedStep, article: Mapping[str, Any], name: str, value: Any) -> bool:
    """Whether the argument has this value without the result of any other step."""
    alone = replace(step, arguments={name: step.arguments[name]})
    try:
        return render_arguments(catalog, alone, {ARTICLE: article}) == {name: value}
    except IntakeRefused:
        return False


def load_copy(conn: Connection, signed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments that a step's copy replaces. Raises IntakeRefused."""
    copy = StepCopy(**signed)
    html = {name: _load_html(conn, reference) for name, reference in copy.html.items()}
    if None in html.values():
        raise IntakeRefused("payload_missing", detail="its copy of the article was erased or altered")
    return {**copy.texts, **copy.pictures, **html}


def _destination_of(settings: Any) -> dict[str, str]:
    """Return the host of `url` and the settings with a destination's name. A `Secret` is no text, so it stays out."""
    values = dict(settings) if isinstance(settings, BaseModel) else {}
    named = {
        name: str(value)
        for name, value in values.items()
        if _DESTINATION.fullmatch(name) and value and isinstance(value, str | int)
    }
    with suppress(ValueError):  # a Python intent's `url` can be any text
        if isinstance(values.get("url"), str) and (host := urlsplit(values["url"]).hostname):
            named["host"] = host
    return named


def _why_refused(step: AddedStep, article: Mapping[str, Any], refused: IntakeRefused) -> str:
    if not article["picture"] and step.article_fields & {"picture", "picture_url"}:
        return f"the article has no featured image that Remit can read, and {refusal_reason(refused)}"
    return refusal_reason(refused)


def refusal_reason(refused: IntakeRefused) -> str:
    """Return a clause that says why the step cannot be proposed."""
    if refused.detail[:1].islower():
        return refused.detail
    return f"its intent refuses it ({refused.detail.rstrip('.') or refused.code})"


def load_article_values(conn: Connection, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values with the HTML in place of its reference. It is None if it was erased or altered."""
    if not values["html"]:
        return dict(values)
    return {**values, "html": _load_html(conn, values["html"])}


def _load_html(conn: Connection, reference: str) -> str | None:
    try:
        stored = artifacts.get(conn, reference.removeprefix(ARTIFACT))
    except ValueError:
        return None
    return None if stored is None or stored.content is None else stored.content.decode()


def described_arguments(catalog: Catalog, step: AddedStep, article: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments as the approver sees them. Raises IntakeRefused."""
    described = {article[name]: text for name, text in _DESCRIPTIONS.items() if article[name]}
    arguments = arguments_before_results(catalog, step, article)
    return {name: _with_descriptions(value, described) for name, value in arguments.items()}


def arguments_before_results(catalog: Catalog, step: AddedStep, article: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments with a description in place of each earlier step's result. Raises IntakeRefused."""
    return render_arguments(catalog, step, {ARTICLE: article, STEPS: _described_results(step)})


def _described_results(step: AddedStep) -> dict[str, Any]:
    results: dict[str, Any] = {}
    for _, name, *path in (each for each in step.reads if each[0] == STEPS):
        table = results.setdefault(name, {})
        for member in path[:-1]:
            table = table.setdefault(member, {})
        table[path[-1]] = f"(the {'.'.join(path)} from the step {name})"
    return results


def _with_descriptions(value: Any, described: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        return {name: _with_descriptions(member, described) for name, member in value.items()}
    if isinstance(value, list):
        return [_with_descriptions(member, described) for member in value]
    if isinstance(value, str):
        for text, description in described.items():
            value = value.replace(text, description)
    return value


async def plan_step(
    env: WorkerContext, root: Command, step: AddedStep, scope: Mapping[str, Any], proposer: Proposer
) -> PlannedProposal:
    """Plan the step's command. It has no history, because its key comes from `root`. Raises IntakeRefused."""
    intent, proposal = step_proposal(env.catalog, step, scope, root.object_id, root.idempotency_key)
    planner = Planner(env.store, env.catalog, env.clock)
    proposal, sha256 = await planner.with_content(proposal)
    proposal, plan = await planner.freeze(intent, proposal, proposer, sha256, PreviousVersion())
    return PlannedProposal(
        proposal=proposal,
        proposer=proposer,
        intent=intent,
        key=business_key(intent, proposal, proposer),
        fingerprint=fingerprint(proposal.arguments),
        content_sha256=sha256,
        previous=PreviousVersion(),
        plan=plan,
        windows=env.settings.windows.before_pivot(intent.definition, proposal.site),
    )
