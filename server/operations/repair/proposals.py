"""Proposals made by operators: repeats and withdrawals. They need no token but pass the usual admission checks."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from _remit.error_codes import ErrorCode
from capabilities.issuer import DecisionOutcome, RiskClass
from execution.admission.repeat import GRANT_S, build_repeat_proposal, operator_proposer
from execution.core.command import Command, SagaState
from execution.core.events import canonical
from execution.core.follow_up import step_link_of
from execution.policy.approvers import approvers_needed
from execution.policy.people import proposers
from execution.policy.permissions import Action
from execution.proposal import AcceptedProposal, IntakeRefused, Proposal, Proposer
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.added_steps import replacing_runs
from execution.store.connection import Connection
from execution.text.phrases import for_people
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed
from server.gateway.errors import intake_refusal
from server.intents.registry import policy_hash
from server.operations.history.lookup import find_status, saga_of
from server.operations.repair.restricted import restriction_error
from server.permissions.operators import approvers_for, check_others_approve, known_operators
from server.permissions.policy import require
from server.runtime.installation import Installation


async def repeat_command(at: Installation, command_id: str, *, operator: str, reason: str) -> AcceptedProposal:
    """Start the next generation of a command. Raises CommandFailed if admission refuses it."""
    saga = await saga_of(at, command_id)
    require(at.config.settings, operator, Action.REPEAT, saga.root)
    await at.store.read(partial(_refuse_replaced_step, saga.root))
    await require_other_approver(at, saga, operator)
    now_ms = at.clock.now_ms()
    try:
        return await propose(
            at, *build_repeat_proposal(saga, at.catalog, operator=operator, reason=reason, now_ms=now_ms)
        )
    except CommandFailed as error:
        status = for_people((await find_status(at, command_id)).say_to_user)
        raise CommandFailed(error.code, f"{error.message} {status}", error.fix) from None


def _refuse_replaced_step(root: Command, conn: Connection) -> None:
    """A repeat has no link to its article, so the link is looked for in every generation."""
    generations = registry.workflow_roots(conn, root.tenant, root.workflow_id)
    for link in filter(None, map(step_link_of, generations)):
        article = registry.find(conn, link.command_id)
        if article is not None and (run_id := replacing_runs(conn, article).get(link.name)):
            fix = f"To send the article as it is now, run `remit repeat {link.command_id} --step {link.name}`."
            raise CommandFailed(ErrorCode.REPEAT_OF_NOT_NEWEST, f"The run {run_id} has replaced this step.", fix)


async def require_other_approver(at: Installation, saga: SagaState, operator: str) -> None:
    """Check that enough approvers remain: an operator cannot approve their own repeat of a high-risk command."""
    await at.store.read(lambda conn: check_other_approver(at, conn, saga, operator))


def check_other_approver(at: Installation, conn: Connection, saga: SagaState, operator: str) -> None:
    """Like `require_other_approver`, in a snapshot that is already open."""
    decision = authority.find_decision(conn, saga.root.decision_id)
    least = at.catalog.risk_minimum(saga.root)
    if RiskClass.HIGH in (least.risk, None if decision is None else decision.risk_class):
        people = max(approvers_needed(saga), least.approvals)
        among = approvers_for(at.config.settings, saga.root)
        check_others_approve(at.config.settings, (*proposers(saga), operator), people, among=among)


async def publication_to_withdraw(at: Installation, command_id: str) -> SagaState:
    """Return the publication to withdraw. Raises CommandFailed if the command is not about an article."""
    found = await saga_of(at, command_id)
    if not found.kind.writes_article:
        fix = "To end a service, change it in your business database, then run `remit audit --open-reviews`."
        raise CommandFailed(
            "not_an_article", f"Command {command_id} did not publish an article. Only articles can be withdrawn.", fix
        )
    return found


async def withdraw(at: Installation, command_id: str, *, operator: str, reason: str) -> AcceptedProposal:
    """Propose withdrawing a published article. Raises CommandFailed if admission refuses it.

    A decision that allows no tokens is recorded first. If there are other operators, one of them must approve.
    """
    from execution.articles.withdrawal.saga import withdrawal_proposal

    publication, now_ms = await publication_to_withdraw(at, command_id), at.clock.now_ms()
    decision = operator_decision(at, publication.root, "withdraw", RiskClass.HIGH, operator=operator, reason=reason)
    await at.store.transact(lambda conn: authority.open_decision(conn, decision))
    used = False
    try:
        proposer = operator_as_proposer(at, operator, decision.decision_id, publication.root.site)
        proposal = withdrawal_proposal(publication, reason=reason)
        accepted = await propose(at, proposal, proposer, author=publication.root.principal)
        used = not accepted.deduplicated
    finally:
        if not used:
            await at.store.transact(
                partial(_close_unused_decision, decision_id=decision.decision_id, by=operator, now_ms=now_ms)
            )
    return accepted


def operator_as_proposer(at: Installation, operator: str, decision_id: str, site: str | None = None) -> Proposer:
    """Return the proposer for an operator's own proposal. Colleagues who cannot approve on `site` do not count."""
    known = known_operators(at.config.settings)
    excluded = [
        name
        for name, other in known.items()
        if name != operator and site and not (OperatorVerb.APPROVE in other.may and other.covers("publish", site))
    ]
    return operator_proposer(
        operator,
        tenant=at.tenant,
        principal=operator,
        decision_id=decision_id,
        four_eyes=len(at.config.settings.operator) - len(excluded) > 1,
        now_ms=at.clock.now_ms(),
    )


def _close_unused_decision(conn: Connection, decision_id: str, by: str, now_ms: int) -> None:
    authority.close_decision(conn, decision_id, by=by, now_ms=now_ms)


def operator_decision(
    at: Installation, root: Command, intent: str, risk: RiskClass, *, operator: str, reason: str
) -> authority.StoredDecision:
    """Return the decision for an operator's own proposal about the root's object. It allows no tokens."""
    now_ms = at.clock.now_ms()
    return authority.StoredDecision(
        decision_id=at.ids.new("dec"),
        tenant=at.tenant,
        opened_by=operator,
        intents=canonical([intent]),
        resources=canonical([root.target_resource]),
        evidence=canonical([reason] if reason else []),
        risk_class=risk.value,
        policy_hash=policy_hash(at.config),
        outcome=DecisionOutcome.APPROVED.value,
        opened_at_ms=now_ms,
        valid_until_ms=now_ms + GRANT_S * 1000,
        tokens_max=0,
        uses_max=1,
    )


async def propose(at: Installation, proposal: Proposal, proposer: Proposer, *, author: str = "") -> AcceptedProposal:
    """Submit a proposal to admission. For a withdrawal, `author` is the principal that published the article."""
    with explain_intake_refusals():
        try:
            return await at.intake().propose(proposal, proposer)
        except IntakeRefused as error:
            is_reversal = bool(author or proposal.signed_request)
            if is_reversal and error.code in (ErrorCode.FROZEN, ErrorCode.REVOKED):
                raise await restriction_error(at, error.code, proposal, author or proposer.principal) from None
            if not is_for_another_reason(error, proposal):
                raise
            said = f"This withdrawal was already requested as {error.command_id}, with a different reason."
            fix = (
                f"Check it with `remit why {error.command_id}`. Once it has ended, you can retry it with `remit "
                f"repeat {error.command_id}`."
            )
            raise CommandFailed(error.code, said, fix) from None


def is_for_another_reason(error: IntakeRefused, proposal: Proposal) -> bool:
    """Whether the same withdrawal was already requested with a different reason."""
    from execution.articles.withdrawal.saga import WITHDRAW

    return error.code == ErrorCode.IDEMPOTENCY_CONFLICT and proposal.intent == WITHDRAW and error.command_id is not None


@contextmanager
def explain_intake_refusals() -> Iterator[None]:
    """Convert an admission refusal into CommandFailed."""
    try:
        yield
    except IntakeRefused as error:
        found = intake_refusal(error)
        known = f" Related command: {error.command_id}." if error.command_id else ""
        said = f"The request was refused: {error.code.replace('_', ' ')}.{known}"
        raise CommandFailed(error.code, said, _FIXES.get(error.code, found.fix)) from None


_FIXES = {
    "earlier_version_in_doubt": (
        "Another version may have been published. Wait until `remit ls` shows it as finished, then try again."
    ),
    "frozen": "A freeze blocks this request. Run `remit freeze ls` for details.",
    "not_live": "Use the command that published the live version. Find it with `remit ls`.",
    "not_repeatable_yet": (
        "The command is unfinished or its outcome is unknown. Wait until `remit ls` shows it as finished."
    ),
    "payload_missing": (
        "The content was erased or archived. If it was archived, run `remit archive restore COMMAND` first."
    ),
    "repeat_of_not_newest": (
        "The command has already been repeated. Find the latest repeat with `remit ls` and use that ID."
    ),
    "revoked": (
        "The agent, access or client behind this command was revoked. Submit a new proposal with a valid token. "
        "If a revoked agent may write again, `remit reinstate agent NAME` lifts that."
    ),
    "withdrawal_under_way": "A withdrawal of this article is already in progress. Find it with `remit ls`.",
    "stale_version": "The same or a newer version is already live or in progress, so there is nothing to repeat.",
}
