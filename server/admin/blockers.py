"""Explains what, apart from approval, keeps a command from running, and how to clear it."""

from execution.core._schedules import long_schedule_of
from execution.core.command import Saga
from execution.policy.fence import scopes_of
from execution.store import authority
from execution.store.connection import Connection
from execution.store.incarnation import judged_ms
from execution.store.units import FREEZING
from execution.views.deadline import renewals
from server.admin import freezes
from server.installation import Installation


async def blockers_of(at: Installation, saga: Saga) -> tuple[str, ...]:
    """Describe each freeze, hold or authorization problem that an operator must clear."""
    found = tuple(map(freezes.told, await freezes.stopping(at, saga)))
    problem = await authorization_problem(at, saga)
    return (*found, problem) if problem else found


async def authorization_problem(at: Installation, saga: Saga) -> str | None:
    """Explain why the command needs `remit reauthorize` before its pivot, or return None."""
    root, policy = saga.root, at.catalog.policy_hash(saga.root)

    def read(conn: Connection) -> str | None:
        now_ms = judged_ms(conn, at.clock.now_ms())
        if any(terms["until_ms"] > now_ms and terms["policy_hash"] == policy for terms in renewals(conn, saga)):
            return None
        if any(not scope.startswith(FREEZING) for scope in authority.in_force(conn, scopes_of(root, None))):
            return "This command's authorization was revoked (see `remit freeze ls`)."
        grant = authority.find_grant(conn, root.command_id)
        schedule = long_schedule_of(root)
        if grant is None or (schedule.until_ms if schedule else grant.grant_until_ms) <= now_ms:
            return "This command's authorization has expired."
        if grant.policy_hash not in ("", policy):
            return "The configuration changed after this command was accepted."
        return None

    problem = await at.store.read(read)
    return problem and f"{problem} It will not continue until you run `remit reauthorize {root.command_id}`."
