"""Applies a signed operator action. The command line and the console both use this path.

The signature is verified, the action is recorded, and then it is applied. Rulings and approvals are stored with their
review or command, and workers verify those signatures again.
"""

from __future__ import annotations

import json
from functools import partial
from typing import Any, Final

from execution.core.states import Because, Verdict
from execution.proposal import Accepted
from execution.store import authority
from execution.store.acts import Act
from server.admin.approvals import operating
from server.admin.lookup import question_of, saga_of
from server.admin.signing import believe, recorded
from server.configuration.roles import Verb
from server.exits import CommandFailed, Exit
from server.installation import Installation

FREEZE: Final = "freeze"
KINDS: Final = ("all", "site", "system", "tenant")
"""Freeze scopes. Holds and revocations are lifted by other commands."""


async def carry_out(at: Installation, act: Act) -> bool:
    """Apply the action and return whether anything changed. On CommandFailed, at most the action is recorded."""
    what, verb = json.loads(act.what), Verb(act.verb)
    async with operating():
        if verb in (Verb.REVIEW_TAKE, Verb.REVIEW_ASSIGN, Verb.REVIEW_RULE):
            await question_of(at, act.subject)
        if verb is Verb.REVIEW_RULE:
            believe(at, act)
            await _rule(at, act, what)
            return True
        if verb is Verb.FREEZE_ON:
            check_known(at, act.subject)
        if verb is Verb.FREEZE_OFF:
            _check_kind(act.subject)
        if verb is Verb.HOLD and (await saga_of(at, act.subject)).root.is_terminal:
            return await _done(at, verb, act, what)  # refused without a record: workers enforce recorded holds
    async with recorded(at, act), operating():
        return await _done(at, verb, act, what)


async def _done(at: Installation, verb: Verb, act: Act, what: dict[str, Any]) -> bool:
    operations, by = at.operations(), act.by
    match verb:
        case Verb.UNAPPROVE:
            return await operations.unapprove(act.subject, operator=by, reason=what["reason"])
        case Verb.REJECT:
            because = Because(what["because"])
            await operations.reject(act.subject, operator=by, reason=what["reason"], because=because)
        case Verb.CANCEL:
            await operations.cancel(act.subject, operator=by, reason=what["reason"])
        case Verb.HOLD:
            await operations.hold(act.subject, operator=by, reason=what["reason"])
        case Verb.RESUME:
            await operations.resume(act.subject, operator=by)
        case Verb.REVIEW_TAKE:
            await operations.assign(act.subject, owner=by, operator=by, take_over=False)
        case Verb.REVIEW_ASSIGN:
            await operations.assign(act.subject, owner=what["owner"], operator=by, take_over=True)
        case Verb.FREEZE_ON:
            freeze = partial(authority.restrict, reason=what["reason"], by=by, now_ms=at.clock.now_ms())
            return await at.store.transact(lambda conn: freeze(conn, act.subject))
        case Verb.FREEZE_OFF | Verb.REINSTATE:
            lifted: bool = await at.store.transact(lambda conn: authority.lift(conn, act.subject))
            if not lifted and verb is Verb.FREEZE_OFF:
                check_known(at, act.subject)
            return lifted
        case _:
            raise ValueError(f"carry_out does not handle {verb}")
    return True


async def start_withdrawal(at: Installation, act: Act) -> Accepted:
    """Record a signed request to withdraw an article, and propose the withdrawal. Raises CommandFailed."""
    from server.admin import proposals

    async with recorded(at, act):
        return await proposals.withdraw(at, act.subject, operator=act.by, reason=json.loads(act.what)["reason"])


async def _rule(at: Installation, act: Act, what: dict[str, Any]) -> None:
    await at.operations().request_ruling(
        act.subject,
        verdict=Verdict(what["verdict"]),
        reason=what["reason"],
        operator=act.by,
        at_ms=act.at_ms,
        signature=act.signature,
    )


def freezable(at: Installation) -> tuple[str, ...]:
    """Return the valid freeze scopes, such as `freeze:all` and `freeze:site:blog`."""
    kinds = {
        "site": at.config.settings.places(),
        "system": at.catalog.systems,
        "tenant": (at.tenant,),
    }
    return (f"{FREEZE}:all", *(f"{FREEZE}:{kind}:{name}" for kind, names in kinds.items() for name in sorted(names)))


def check_known(at: Installation, restriction: str) -> None:
    """Raise CommandFailed for an unknown scope, so that nobody relies on a freeze that blocks nothing."""
    kind, known = _check_kind(restriction), freezable(at)
    if restriction not in known:
        others = [name.removeprefix(f"{FREEZE}:") for name in known if name.split(":")[1] == kind]
        fix = f"Nothing was changed. Use one of: {', '.join(others)}."
        raise CommandFailed(f"unknown_{kind}", f'Unknown {kind} "{restriction.split(":", 2)[-1]}".', fix, Exit.USAGE)


def _check_kind(restriction: str) -> str:
    verb, _, scope = restriction.partition(":")
    kind = scope.partition(":")[0]
    if verb != FREEZE or kind not in KINDS:
        fix = "Use --all, or --scope with site:NAME (a site, service or place), system:NAME or tenant:NAME."
        raise CommandFailed("usage", f'Invalid freeze scope "{scope}".', fix, Exit.USAGE)
    return kind
