"""A person's request to run added steps for an article as it is now (`execution.core.plans.step_runs`).

Like a withdrawal, the run is that person's own proposal, so it does not depend on the access of the article's agent.
"""

from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial

from _remit.error_codes import ErrorCode
from capabilities.issuer import RiskClass
from execution.admission.history import load_object_state, load_previous_version
from execution.admission.insertion import insert_command, locks_to_admit
from execution.admission.intake import PLAN_TRIES
from execution.admission.new_saga import PlannedProposal
from execution.admission.precedence import next_version
from execution.articles.added_steps.outdated.article_state import unsettled_write
from execution.articles.added_steps.outdated.earlier_steps import (
    EarlierStep,
    end_earlier_steps,
    load_earlier_steps,
    may_still_land,
)
from execution.core.calls.attachments import document_digest
from execution.core.command import Command, DueSaga
from execution.core.events import canonical
from execution.core.follow_up import STEP_RUN_INTENT, frozen_step_names, has_steps_to_run, step_link_of
from execution.core.plans.added_steps import AddedStep, Occasion, StepProgress, StepState, in_starting_order, state_of
from execution.core.plans.step_runs import RUN_KIND, RunParams, article_workflow, chain_of, runs_workflow
from execution.core.states import State
from execution.policy.approvers import approvers_needed
from execution.policy.permissions import Action
from execution.proposal import AcceptedProposal, IntakeRefused, Proposal
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.added_steps import load_runs
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.incarnation import current_incarnation
from execution.views.titles import quoted_title
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import saga_of
from server.operations.repair.proposals import (
    explain_intake_refusals,
    operator_as_proposer,
    operator_decision,
    require_other_approver,
)
from server.permissions.policy import require
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True, kw_only=True)
class _NewRun:
    """The run that the journal allows now, and the steps that it ends."""

    number: int
    params: RunParams
    earlier: Sequence[EarlierStep]


def runnable_steps(at: Installation, site: str) -> list[AddedStep]:
    """Return the site's steps that apply to a public article."""
    configured = in_starting_order(at.catalog.added_steps.by_site.get(site, ()))
    return [step for step in configured if set(step.occasions) != {Occasion.WITHDRAWAL}]


async def offered_steps(at: Installation, root: Command) -> list[str]:
    """Name the steps that the command's page offers to run. It has none unless its article is public."""
    names = [step.name for step in runnable_steps(at, root.site)]
    if not names or not root.saga_kind.concerns_article:
        return []
    state = await at.store.read(lambda conn: load_object_state(conn, root.tenant, article_workflow(root)))
    return names if state is not None and state.live else []


async def run_steps(
    at: Installation, command_id: str, names: Collection[str], *, operator: str, reason: str
) -> AcceptedProposal:
    """Propose the run, given any command of the article or of its steps. Raises CommandFailed."""
    root = await _article_command(at, command_id)
    require(at.config.settings, operator, Action.REPEAT, root)
    _check_names(at, root, names)
    with explain_intake_refusals():
        for _ in range(PLAN_TRIES):
            try:
                return await _propose_run(at, root, names, operator, reason)
            except Stale:
                continue
        raise IntakeRefused(ErrorCode.BUSY, retryable=True)


async def _article_command(at: Installation, command_id: str) -> Command:
    root = (await saga_of(at, command_id)).root
    if link := step_link_of(root):
        root = (await saga_of(at, link.command_id)).root
    if not root.saga_kind.concerns_article:
        fix = "Name the article or one of its commands. `remit ls --articles` lists them."
        raise CommandFailed("not_an_article", f"Command {command_id} is not about one article.", fix)
    return root


def _check_names(at: Installation, root: Command, names: Collection[str]) -> None:
    known = [step.name for step in runnable_steps(at, root.site)]
    for name in names:
        if name not in known:
            message = f'The site {root.site} has no step "{name}" that follows a publication or an edit.'
            fix = f"Choose one of: {', '.join(known)}." if known else "Add the step to remit.toml first."
            raise CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)


async def _propose_run(
    at: Installation, root: Command, names: Collection[str], operator: str, reason: str
) -> AcceptedProposal:
    """Raises Stale if the journal changes between the planning and the transaction."""
    find_run = partial(_find_or_plan_run, at, root, names)
    run = await at.store.read(find_run)
    if isinstance(run, AcceptedProposal):
        return run
    decision = operator_decision(at, root, RUN_KIND, RiskClass.MEDIUM, operator=operator, reason=reason)
    planned = await _check_admission(at, run, decision, reason)

    def admit(conn: Connection) -> AcceptedProposal:
        current = find_run(conn)
        if isinstance(current, AcceptedProposal):
            return current
        if (current.number, current.params) != (run.number, run.params):
            raise Stale(root.command_id)
        # The old steps end in this transaction, so nothing is sent that the run's page does not mention.
        end_earlier_steps(conn, current.earlier, operator, at.clock.now_ms())
        authority.open_decision(conn, decision)
        return insert_command(conn, planned, at.clock, at.ids)

    accepted = await at.store.transact(admit, locks=locks_to_admit(planned))
    if at.wake is not None:
        at.wake(DueSaga(accepted.command_id, at.tenant))
    return accepted


async def _check_admission(
    at: Installation, run: _NewRun, decision: authority.StoredDecision, reason: str
) -> PlannedProposal:
    """Apply the usual checks, such as freezes. The run needs as many approvers as the article did."""
    params = run.params
    article = await saga_of(at, params.follows)
    proposer = operator_as_proposer(at, decision.opened_by, decision.decision_id, params.site)
    proposer = replace(proposer, approvals_required=approvers_needed(article))
    await require_other_approver(at, article, decision.opened_by)
    proposal = Proposal(
        intent=STEP_RUN_INTENT,
        site=params.site,
        object_id=params.article_id,
        version=run.number,
        arguments=asdict(params),
        added_steps=params.added_steps,
        content=reason.encode(),
        content_media_type="text/plain",
        reason=reason,
    )
    try:
        return await at.intake().dry_run(proposal, proposer)
    except IntakeRefused as refused:
        if refused.code in (ErrorCode.ALREADY_PROPOSED, ErrorCode.IDEMPOTENCY_CONFLICT):  # a colleague has just asked
            raise Stale(params.follows) from None
        raise


def _find_or_plan_run(
    at: Installation, root: Command, names: Collection[str], conn: Connection
) -> AcceptedProposal | _NewRun:
    """Return the run that already does this, or else a new one. Raises CommandFailed."""
    live = load_previous_version(conn, root.tenant, article_workflow(root), whole=True)
    if not (live.live and live.command_id and live.post_id):
        raise CommandFailed("not_live", f"The article {root.object_id} is not public.", "Publish it first.")
    if write := unsettled_write(conn, root):
        raise IntakeRefused(ErrorCode.EARLIER_VERSION_IN_DOUBT, command_id=write.root_id)

    configured = runnable_steps(at, root.site)
    runs = load_runs(conn, root)
    latest = next((run for run in reversed(runs) if set(names) & set(frozen_step_names(run))), None)
    wanted = _describe_intents(at, chain_of(configured, names))
    if latest is not None and _is_same_request(latest, live.command_id, wanted) and _is_on_course(conn, latest):
        return AcceptedProposal(
            command_id=latest.command_id,
            idempotency_key=latest.idempotency_key,
            deduplicated=True,
            original_at_ms=latest.created_at_ms,
        )

    # A run that still waits for its approval is superseded, so the new one takes over its steps.
    waiting = [name for run in runs if run.ending is None for name in frozen_step_names(run)]
    steps = chain_of(configured, [*names, *waiting])
    incarnation = current_incarnation(at.store, at.identity.incarnation)
    earlier = load_earlier_steps(conn, root, [step.name for step in steps], incarnation)
    _require_settled(earlier)
    title = live.corrected_title or live.plan["title"]
    params = RunParams(
        site=root.site,
        article_id=root.object_id,
        version=live.version,
        post_id=live.post_id,
        title=f"Run {', '.join(step.name for step in steps)} for {quoted_title(title)}",
        follows=live.command_id,
        added_steps={"steps": [asdict(step) for step in steps], "skipped": []},
        intents=_describe_intents(at, steps),
        replaces=sorted({step.owner.root.command_id for step in earlier}),
        earlier_copies=_describe_copies(steps, earlier),
        incarnation=incarnation,
    )
    return _NewRun(number=next_version(conn, root.tenant, runs_workflow(root)), params=params, earlier=earlier)


def _describe_intents(at: Installation, steps: Sequence[AddedStep]) -> list[str]:
    """Return a hash of each step's configuration, so that asking again after a change to it gives a new run."""
    digests = []
    for step in steps:
        intent = at.catalog.intents[step.intent]
        configuration = [asdict(step), intent.definition.version, intent.policy({"place": step.place})]
        digests.append(document_digest(canonical(configuration)))
    return digests


def _is_same_request(run: Command, follows: str, intents: Sequence[str]) -> bool:
    params = RunParams.of(run)
    return params.follows == follows and set(intents) <= set(params.intents)


def _is_on_course(conn: Connection, run: Command) -> bool:
    """Whether the run has sent all of its steps, or can still do so without an operator's ruling."""
    if run.state is not State.SUCCESS:
        return run.ending is None
    progress = StepProgress.of(run)
    for command_id in progress.commands.values():
        if registry.find(conn, command_id) is None:  # it was archived
            return False
        command = registry.load_saga(conn, command_id)
        if command.root.human_review_required or state_of(command) in (StepState.STOPPED, StepState.FAILED_UNSEEN):
            return False
    has_started_all = progress.commands.keys() == set(frozen_step_names(run))
    return has_started_all or has_steps_to_run(registry.load_saga(conn, run.command_id))


def _require_settled(earlier: Sequence[EarlierStep]) -> None:
    for step in earlier:
        if command := next(filter(may_still_land, step.commands), None):
            raise CommandFailed(
                ErrorCode.NOT_REPEATABLE_YET,
                f"An earlier attempt of the step {step.name} may still take effect.",
                f"Wait until it has ended, or answer its review. See `remit why {command.root.command_id}`.",
            )


def _describe_copies(steps: Sequence[AddedStep], earlier: Sequence[EarlierStep]) -> list[str]:
    sentences = []
    for name in (step.name for step in steps if not step.is_harmless):
        same = [step for step in earlier if step.name == name]
        if any(step.was_sent for step in same):
            sentences.append(f"The step {name} was sent before. That copy stays, and approving sends another.")
        elif any(step.may_have_been_sent for step in same):
            sentences.append(f"The step {name} may have been sent before, in whole or in part. Check its destination.")
    return sentences
