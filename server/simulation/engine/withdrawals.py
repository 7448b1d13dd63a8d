"""Withdraws an article at a random moment and checks the result at the end of the schedule."""

from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission.repeat import operator_proposer
from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from execution.articles.withdrawal.saga import withdrawal_proposal
from execution.articles.withdrawal.steps import UNPUBLISH
from execution.core.command import SagaState
from execution.core.states import State
from execution.proposal import AcceptedProposal, Proposer
from execution.store.commands import registry
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.network import RecordedEffect
from server.simulation.engine.scenario import TENANT

WITHDRAWER: Final = "op:cat"
"""The operator who requests withdrawals. Others must approve them."""


def is_publication(saga: SagaState) -> bool:
    """Whether the saga is a publication, as opposed to a withdrawal."""
    return saga.root.command_type == SEO_ARTICLE_PUBLISH_V1.name


async def withdraw(at: ScheduleEnvironment, where: float) -> None:
    """Request a withdrawal. It is refused unless that publication is the live one."""
    published = [known.command_id for known, _ in at.actors.accepted]
    if not published:
        return
    root_id = published[int(where * len(published))]
    saga = at.bench.read(partial(registry.load_saga, root_id=root_id))
    proposal, proposer = withdrawal_proposal(saga, reason="a wrong name"), _withdrawal_proposer(at)
    answer = await at.actors.insist(lambda gateway: gateway.intake.propose(proposal, proposer))
    if isinstance(answer, AcceptedProposal):
        at.actors.withdrawals.append(answer.command_id)


def _withdrawal_proposer(at: ScheduleEnvironment) -> Proposer:
    own = operator_proposer(
        WITHDRAWER, tenant=TENANT, principal=WITHDRAWER, decision_id="dec_down", now_ms=at.clock.now_ms()
    )
    return replace(own, approvals_required=at.scenario.approvals)


def check_withdrawal(at: ScheduleEnvironment, saga: SagaState) -> None:
    """Check that a withdrawal removed the version it names, and that nothing is public unless republished."""
    row = saga.find_part(UNPUBLISH)
    assert row is not None
    sent = [(effect, at.witness.sender(effect.request)) for effect in at.world.effects("unpublish")]
    done = [effect for effect, attempt in sent if attempt is not None and attempt.command_id == row.command_id]
    for effect in done:
        stood = _published_before(at, effect)
        at.witness.expect(
            Invariant.WITHDRAWN_ALONE,
            stood in (None, saga.root.object_version) or at.world.was_edited_manually(effect.key),
            f"version {stood} was taken down as version {saga.root.object_version}",
        )
    if row.state is not State.SUCCESS or row.command_id in at.actors.people.ruled:
        return
    post = at.world.post(row.external_resource_id or 0)
    since_s = max((effect.at_s for effect in done), default=0.0)
    again = any(e.operation == "publish" and e.at_s > since_s for e in at.world.log.effects)
    at.witness.expect(
        Invariant.WITHDRAWN_ALONE,
        again or post is None or post.status != "publish",
        f"version {saga.root.object_version} was withdrawn, and is public",
    )


def _published_before(at: ScheduleEnvironment, down: RecordedEffect) -> int | None:
    """Return the previously live version, or None if Remit had not published one."""
    before = [e for e in at.world.log.effects if (e.operation, e.key) == ("publish", down.key) and e.at_s <= down.at_s]
    if not before or before[-1].by != "remit":
        return None
    made = (a.root_id for a in at.witness.every_attempt() if a.request_digest == before[-1].digest)
    return next((at.witness.rows[root_id].object_version for root_id in made if root_id in at.witness.rows), None)
