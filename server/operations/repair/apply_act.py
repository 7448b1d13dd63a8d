"""Applies a signed operator action. The command line and the console both use this path.

The signature is verified, the action is recorded, and then it is applied. Rulings and approvals are stored with their
review or command, and workers verify those signatures again.
"""

import json
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.states import RejectionReason, Verdict
from execution.core.stop_here import AFTER, KEEP_DONE
from execution.policy.permissions import ruling_action
from execution.proposal import AcceptedProposal
from execution.store.access import authority
from execution.store.commands.acts import OperatorAct
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access.signing import recording_act, verify_act
from server.operations.approvals.approvals import explain_refusals
from server.operations.history.lookup import find_review, saga_of
from server.permissions.policy import require
from server.runtime.installation import Installation

FREEZE: Final = "freeze"
KINDS: Final = ("all", "site", "system", "tenant")
"""Freeze scopes. Holds and revocations are lifted by other commands."""


async def apply_signed_act(at: Installation, act: OperatorAct) -> bool:
    """Apply the action and return whether anything changed. On CommandFailed, at most the action is recorded."""
    what, verb = json.loads(act.what), OperatorVerb(act.verb)
    async with explain_refusals():
        if verb in (OperatorVerb.REVIEW_TAKE, OperatorVerb.REVIEW_ASSIGN, OperatorVerb.REVIEW_RULE):
            await find_review(at, act.subject)
        if verb is OperatorVerb.REVIEW_RULE:
            verify_act(at, act)
            await check_ruling(at, act.by, act.subject, what["verdict"])
            await _request_ruling(at, act, what)
            return True
        if verb is OperatorVerb.FREEZE_ON:
            check_scope_is_known(at, act.subject)
        if verb is OperatorVerb.FREEZE_OFF:
            _check_scope_kind(act.subject)
        if verb is OperatorVerb.HOLD and (await saga_of(at, act.subject)).root.is_terminal:
            return await _apply_by_verb(at, verb, act, what)  # refused without a record: workers enforce recorded holds
    async with recording_act(at, act), explain_refusals():
        return await _apply_by_verb(at, verb, act, what)


async def _apply_by_verb(at: Installation, verb: OperatorVerb, act: OperatorAct, what: dict[str, Any]) -> bool:
    operations, by = at.operations(), act.by
    match verb:
        case OperatorVerb.UNAPPROVE:
            return await operations.unapprove(act.subject, operator=by, reason=what["reason"])
        case OperatorVerb.REJECT:
            because = RejectionReason(what["because"])
            await operations.reject(act.subject, operator=by, reason=what["reason"], because=because)
        case OperatorVerb.CANCEL if what.get(KEEP_DONE):
            await operations.stop_here(act.subject, operator=by, reason=what["reason"])
        case OperatorVerb.CANCEL:
            await operations.cancel(act.subject, operator=by, reason=what["reason"])
        case OperatorVerb.HOLD:
            hold = partial(operations.hold_after, step=what[AFTER]) if AFTER in what else operations.hold
            await hold(act.subject, operator=by, reason=what["reason"])
        case OperatorVerb.RESUME:
            await operations.resume(act.subject, operator=by)
        case OperatorVerb.REVIEW_TAKE:
            await operations.assign(act.subject, owner=by, operator=by, take_over=False)
        case OperatorVerb.REVIEW_ASSIGN:
            await operations.assign(act.subject, owner=what["owner"], operator=by, take_over=True)
        case OperatorVerb.FREEZE_ON:
            freeze = partial(authority.restrict, reason=what["reason"], by=by, now_ms=at.clock.now_ms())
            return await at.store.transact(lambda conn: freeze(conn, act.subject))
        case OperatorVerb.FREEZE_OFF | OperatorVerb.REINSTATE:
            lifted: bool = await at.store.transact(lambda conn: authority.lift(conn, act.subject))
            if not lifted and verb is OperatorVerb.FREEZE_OFF:
                check_scope_is_known(at, act.subject)
            return lifted
        case _:
            raise ValueError(f"carry_out does not handle {verb}")
    return True


async def start_withdrawal(at: Installation, act: OperatorAct) -> AcceptedProposal:
    """Record a signed request to withdraw an article, and propose the withdrawal. Raises CommandFailed."""
    from server.operations.repair import proposals

    async with recording_act(at, act):
        return await proposals.withdraw(at, act.subject, operator=act.by, reason=json.loads(act.what)["reason"])


async def start_step_run(at: Installation, act: OperatorAct) -> AcceptedProposal:
    """Record a signed request to run an article's steps, and propose the run. Raises CommandFailed."""
    from server.operations.repair.step_runs import run_steps

    what = json.loads(act.what)
    async with recording_act(at, act):
        return await run_steps(at, act.subject, what["steps"], operator=act.by, reason=what["reason"])


async def check_ruling(at: Installation, operator: str, review_id: str, verdict: str) -> None:
    """Raise CommandFailed if workers would refuse this verdict from this operator."""
    review = (await find_review(at, review_id)).review
    is_offered = verdict in review.verdicts.split(",")  # any other has its own error
    if is_offered and review.root_id and (saga := await at.status.saga(review.root_id)):
        require(at.config.settings, operator, ruling_action(saga.root, review, verdict), saga.root)


async def _request_ruling(at: Installation, act: OperatorAct, what: dict[str, Any]) -> None:
    await at.operations().request_ruling(
        act.subject,
        verdict=Verdict(what["verdict"]),
        reason=what["reason"],
        operator=act.by,
        at_ms=act.at_ms,
        signature=act.signature,
    )


def freeze_scopes(at: Installation) -> tuple[str, ...]:
    """Return the valid freeze scopes, such as `freeze:all` and `freeze:site:blog`."""
    kinds = {
        "site": at.config.settings.places(),
        "system": at.catalog.systems,
        "tenant": (at.tenant,),
    }
    return (f"{FREEZE}:all", *(f"{FREEZE}:{kind}:{name}" for kind, names in kinds.items() for name in sorted(names)))


def check_scope_is_known(at: Installation, restriction: str) -> None:
    """Raise CommandFailed for an unknown scope, so that nobody relies on a freeze that blocks nothing."""
    kind, known = _check_scope_kind(restriction), freeze_scopes(at)
    if restriction not in known:
        others = [name.removeprefix(f"{FREEZE}:") for name in known if name.split(":")[1] == kind]
        fix = f"Nothing was changed. Use one of: {', '.join(others)}."
        raise CommandFailed(
            f"unknown_{kind}", f'Unknown {kind} "{restriction.split(":", 2)[-1]}".', fix, ExitCode.USAGE
        )


def _check_scope_kind(restriction: str) -> str:
    verb, _, scope = restriction.partition(":")
    kind = scope.partition(":")[0]
    if verb != FREEZE or kind not in KINDS:
        fix = "Use --all, or --scope with site:NAME (a site, service or place), system:NAME or tenant:NAME."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid freeze scope "{scope}".', fix, ExitCode.USAGE)
    return kind
