"""Lets an operator authorize steps whose grant has expired, was revoked or was issued under another policy.

The operator signs each remaining step. The signature covers the command, the step, the article version, the frozen
parameters, the policy and an expiry time. The worker verifies it before the fence, and the fence consumes it for one
request and proven resends of the same bytes. It overrides neither a freeze nor the need for approval.

The later calls of a plan are not commands yet. Their steps are signed on the plan, with the call's position, and bound
to the plan's frozen parameters, which name each call by its hash.
"""

import hashlib
import json
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from execution.core.command import Command, SagaState
from execution.core.definition import SagaDefinition, StepDefinition
from execution.core.next_action import UNSTARTED, forward_rows
from execution.core.plans.groups import GroupLink, link_of
from execution.core.states import CommandKind, CompensationState, EffectClass, Phase, State
from execution.core.unit_of_work import Authorization
from execution.policy import signed_acts as acts
from execution.policy.fence import command_scopes
from execution.store.commands import registry
from execution.store.commands.acts import OperatorAct, acts_on_subject
from execution.store.commands.units import FREEZING
from execution.store.connection import Connection
from execution.store.errors import FenceRefusalReason, FenceRefused
from execution.store.incarnation import expiry_clock_ms

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.engine.leased_saga import LeasedSaga, WorkerContext

IN_WINDOW: Final = "in_window"
"""The field that makes an authorization valid during a freeze window."""
_STANDS_IN_FOR: Final = frozenset(
    {
        FenceRefusalReason.HELD,
        FenceRefusalReason.REVOKED,
        FenceRefusalReason.POLICY_CHANGED,
        FenceRefusalReason.GRANT_LAPSED,
        FenceRefusalReason.FREEZE_WINDOW,
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class SignedAuthorizations:
    """A command's stored authorizations, and the time against which their expiry is checked."""

    acts: tuple[OperatorAct, ...]
    now_ms: int
    group: Command | None = None
    """The command's plan, if some of `acts` were signed on it."""


def steps_left(saga: SagaState, definition: SagaDefinition[Any]) -> tuple[str, ...]:
    """Return the remaining steps, or the compensations if the saga was aborted."""
    root = saga.root
    if root.phase is Phase.UNWINDING or (root.phase is Phase.PRE_PIVOT and root.ending is not None):
        return tuple(_remaining_compensations(saga, definition))
    over = (State.SUCCESS, State.FAILED)
    return tuple(
        row.command_type for row in forward_rows(saga) if row.kind is CommandKind.STEP and row.state not in over
    )


def _remaining_compensations(saga: SagaState, definition: SagaDefinition[Any]) -> list[str]:
    done = [
        row
        for row in reversed(forward_rows(saga))
        if row.effect_class is EffectClass.COMPENSABLE
        and row.compensation_state is not CompensationState.DONE
        and (row.state is State.SUCCESS or saga.effective_attempts(row.command_id))
    ]
    parts = [definition.part(row.command_type) for row in done]
    return [part.compensation_type for part in parts if isinstance(part, StepDefinition) and part.compensation_type]


def authorization_texts(
    root: Command, steps: Iterable[str], *, policy_hash: str, until_ms: int, reason: str, in_window: bool = False
) -> tuple[dict[str, Any], ...]:
    """Return the text to sign for each step. `in_window` makes it valid during a freeze window."""
    bound = (_authorization_terms(root, step, policy_hash=policy_hash, in_window=in_window) for step in steps)
    return tuple({"until_ms": until_ms, "reason": reason, **each} for each in bound)


def _authorization_terms(root: Command, step: str, *, policy_hash: str, in_window: bool) -> dict[str, Any]:
    """Return what an authorization is bound to, apart from its expiry."""
    frozen = hashlib.sha256(root.params.encode()).hexdigest()
    terms = {"step": step, "version": root.object_version, "hash": frozen, "policy_hash": policy_hash}
    return {**terms, IN_WINDOW: True} if in_window else terms


async def overriding_authorization(
    drive: LeasedSaga, command_id: str, digest: str, refused: FenceRefused
) -> Authorization | None:
    """Return an authorization that overrides this refusal, or None."""
    if refused.reason not in _STANDS_IN_FOR or any(scope.startswith(FREEZING) for scope in refused.scopes):
        return None
    saga, now_ms = drive.saga, drive.env.clock.now_ms()
    given = await drive.env.store.hot(
        lambda conn: load_authorizations(conn, saga.root.command_id, now_ms, link_of(saga.root))
    )
    in_window = refused.reason is FenceRefusalReason.FREEZE_WINDOW
    return authorization_for(drive.env, saga.root, saga.member(command_id), given, {digest}, in_window=in_window)


async def freeze_overrides(
    env: WorkerContext, saga: SagaState, definition: SagaDefinition[Any]
) -> dict[str, Authorization]:
    """Return the authorizations for steps that a freeze window holds, by command id."""
    windows, now_ms = env.settings.windows.for_saga(definition), env.clock.now_ms()
    held = [row for row in saga.members if row.state in UNSTARTED and windows.for_step(row).active_freeze(now_ms)]
    if not held:
        return {}
    given = await env.store.hot(
        lambda conn: load_authorizations(conn, saga.root.command_id, now_ms, link_of(saga.root))
    )
    words = {
        row.command_id: authorization_for(env, saga.root, row, given, request_digests(saga, row), in_window=True)
        for row in held
    }
    return {command_id: word for command_id, word in words.items() if word is not None}


def request_digests(saga: SagaState, row: Command) -> frozenset[str]:
    """Return the digests of the step's requests."""
    return frozenset(attempt.request_digest for attempt in saga.attempts_of(row.command_id))


def load_authorizations(
    conn: Connection, root_id: str, now_ms: int, link: GroupLink | None = None
) -> SignedAuthorizations:
    """Load the command's authorizations, and with `link` those that its plan has for it, without verifying them."""
    inherited = _acts_for_call(conn, link) if link else ()
    return SignedAuthorizations(
        acts=(*acts_on_subject(conn, root_id, acts.REAUTHORIZE), *inherited),
        now_ms=expiry_clock_ms(conn, now_ms),
        group=registry.find(conn, link.group_id) if link and inherited else None,
    )


def _call_terms(link: GroupLink) -> dict[str, Any]:
    """Return what binds an authorization on a plan to one of its calls, or to that call's undo."""
    return {"call": link.position, "undo": link.rollback}


def _acts_for_call(conn: Connection, link: GroupLink) -> tuple[OperatorAct, ...]:
    on_plan = acts_on_subject(conn, link.group_id, acts.REAUTHORIZE)
    return tuple(act for act in on_plan if _call_terms(link).items() <= json.loads(act.what).items())


def authorization_for(
    env: WorkerContext,
    root: Command,
    row: Command,
    given: SignedAuthorizations,
    digests: Collection[str],
    *,
    in_window: bool = False,
) -> Authorization | None:
    """Return a valid authorization for the step that is unused or was used for one of `digests`.

    An authorization does not override a later revocation. With `in_window` it must be valid during a freeze window.
    """
    revoked_ms = env.restraints.revoked_ms(command_scopes(root, None))
    policy_hash = env.catalog.policy_hash(root)
    for act in sorted(given.acts, key=lambda act: act.used_by is None):
        if act.at_ms < revoked_ms or act.used_by not in (None, *digests):
            continue
        if acts.act_refusal(act, env.operators) is not None:
            continue
        signed_on = given.group if given.group and act.subject == given.group.command_id else root
        wanted = _authorization_terms(signed_on, row.command_type, policy_hash=policy_hash, in_window=in_window).items()
        said = json.loads(act.what)
        if said["until_ms"] > given.now_ms and wanted <= said.items():
            return Authorization(
                act_id=act.act_id,
                policy_hash=policy_hash,
                until_ms=said["until_ms"],
                in_window=said.get(IN_WINDOW, False),
            )
    return None
