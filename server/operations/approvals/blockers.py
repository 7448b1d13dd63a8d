"""Explains what, apart from approval, keeps a command from running, and how to clear it."""

from typing import TYPE_CHECKING, Final

from execution.core.command import Command, SagaState
from execution.core.decisions.schedules import long_schedule_of, signed_renewal_ms
from execution.core.person import responsible_person
from execution.core.root_kinds import Kind, Role
from execution.core.states import Blocker
from execution.engine.approval.renewals import offered_renewal_ms
from execution.policy.fence import command_scopes
from execution.policy.signed_undos import find_signed_undo, without_agents_access
from execution.store.access import authority
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands.units import FREEZING
from execution.store.connection import Connection
from execution.store.incarnation import expiry_clock_ms
from execution.text.phrases import ForAdministrator, OffPage, join_phrases, marking_terminal_steps
from execution.views.deadline import unused_reauthorizations
from server.operations.access import freezes
from server.permissions.operators import known_operators
from server.permissions.person_limits import read_limits
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from execution.proposal import CommandView
    from server.operations.approvals.request import RequestScreen

_ACCESS_EXPIRED: Final = "The agent's access has expired."


async def blockers_of(at: Installation, saga: SagaState) -> tuple[str, ...]:
    """Describe each freeze, hold or authorization problem that an operator must clear."""
    found = tuple(map(freezes.describe_freeze, await freezes.restrictions_blocking(at, saga)))
    problem = await authorization_problem(at, saga)
    return (*found, problem) if problem else found


def ended_access_problem(at: Installation, saga: SagaState) -> str | None:
    """Explain that the command's person has reached their end date, which `remit reauthorize` cannot change."""
    name = responsible_person(saga.root)
    person = at.config.settings.operator.get(name)
    if person is None or not person.limits.has_ended(at.clock.now_ms() // 1000):
        return None
    return marking_terminal_steps(
        f"The access of {name} has ended, so this change cannot run. Run `remit cancel {saga.root.command_id}`, "
        f"or first extend their access with `remit people set {name} --until WHEN`."
    )


async def authorization_problem(at: Installation, saga: SagaState) -> str | None:
    """Explain why the command is not authorized before its pivot, and what helps, or return None."""
    return await at.store.read(
        PrefetchingWork(lambda conn: read_authorization_problem(at, conn, saga), reads_more=True)
    )


async def reauthorization_advice(at: Installation, view: CommandView, saga: SagaState) -> str:
    """Say why a command waits for reauthorization, and how to give it. Empty if it does not wait for that."""
    if view.done or Blocker.AWAITING_AUTHORIZATION not in (*view.blockers, view.state):
        return ""
    step = await at.status.saga(view.waiting_step) if view.waiting_step else None
    waiting = step or saga
    return await authorization_problem(at, waiting) or _reauthorization_step(waiting.root)


def _reauthorization_step(root: Command, alternative: str = "") -> str:
    return ForAdministrator(f"It will not continue until you {alternative}run `remit reauthorize {root.command_id}`.")


def read_authorization_problem(
    at: Installation, conn: Connection, saga: SagaState, shown: RequestScreen | None = None
) -> str | None:
    """Like `authorization_problem`, in a snapshot that is already open. `shown` tells which tables would change."""
    if ended := ended_access_problem(at, saga):
        return ended
    if narrowed := _narrowed_access_problem(at, conn, saga.root, shown):
        return narrowed
    problem = _grant_problem(at, conn, saga)
    if problem is None:
        return None
    renew = "renew that access or " if problem == _ACCESS_EXPIRED else ""
    return join_phrases((problem, _reauthorization_step(saga.root, renew)))


def _narrowed_access_problem(
    at: Installation, conn: Connection, root: Command, shown: RequestScreen | None
) -> str | None:
    limits = read_limits(at.config, conn, root)
    if root.role is Role.ROLLBACK or (limits.writes is None and limits.systems is None):
        return None
    from server.operations.approvals.outside_limits import systems_outside  # few commands have limits

    outside = systems_outside(conn, root, shown, limits, at.clock.now_ms() // 1000)
    if not outside:
        return None
    losses = (
        f"allows changes in {system} only to {', '.join(tables)}"
        if (tables := limits.tables_of(system))
        else f"no longer allows changes to {system}"
        for system in outside
    )
    return (
        f"The access behind this proposal {' and '.join(losses)}, "
        "so this change will fail unless an administrator gives that access back first."
    )


def is_revoked(at: Installation, conn: Connection, root: Command) -> bool:
    """Whether a revocation would stop the command at its fence."""
    restricted = authority.restricted_scopes(conn, command_scopes(root, None))
    revocations = [scope for scope in restricted if not scope.startswith(FREEZING)]
    if not revocations:
        return False
    request = find_signed_undo(conn, root)
    if request is not None and request.is_valid(known_operators(at.config.settings)):
        return bool(without_agents_access(revocations))
    return True


def _grant_problem(at: Installation, conn: Connection, saga: SagaState) -> str | None:
    root = saga.root
    policy = at.catalog.policy_hash(root)
    now_ms = expiry_clock_ms(conn, at.clock.now_ms())
    if any(
        terms["until_ms"] > now_ms and (terms["policy_hash"] == policy or root.saga_kind is Kind.PLAN)
        for terms in unused_reauthorizations(conn, saga)
    ):
        return None
    if is_revoked(at, conn, root):
        return join_phrases(("This command's authorization was revoked", OffPage(" (see `remit freeze ls`)"), "."), "")
    grant = authority.find_grant(conn, root.command_id)
    schedule = long_schedule_of(root)
    approval = saga.approval_pending_or_given()
    renewed_ms = offered_renewal_ms(conn, approval) if approval else 0
    if grant is None or max(schedule.until_ms if schedule else grant.grant_until_ms, renewed_ms) <= now_ms:
        if approval and signed_renewal_ms(approval) > now_ms:
            return _ACCESS_EXPIRED if renewed_ms else "The agent's access was ended."
        return "This command's authorization has expired."
    if grant.policy_hash not in ("", policy):
        return "The configuration changed after this command was accepted."
    return None
