"""Keeps freezes, holds and revocations in force until an operator signs their removal.

Anyone who can write to the database can delete a restriction. A worker therefore remembers the signed actions behind
them, checks each fence against that memory, and restores rows that disappear. An automatic freeze has no signature, but
lifting it needs one.
"""

import json
import logging
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from execution.core.events import canonical
from execution.core.states import Blocker
from execution.core.stop_here import AFTER
from execution.policy import signed_acts
from execution.policy.fence import hold_scope
from execution.policy.people import Approvers
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.acts import OperatorAct, newest_ms, recent_with_verbs, record
from execution.store.commands.units import FREEZING
from execution.store.connection import Connection
from execution.store.writer import Store

_LOG: Final = logging.getLogger("remit.restraints")
OF_ONE_COMMAND: Final = frozenset({"hold", "resume"})
"""Verbs whose subject is a root command id. For other verbs the subject is the restriction."""
IMPOSING: Final = frozenset({"freeze on", "hold", "revoke", "token revoke"})
ENDING: Final = frozenset({"freeze off", "resume", "reinstate"})
_ENDING_ACCESS: Final = frozenset({"people remove", "decision close", "rule revoke"})
ITSELF: Final = "remit"
"""The actor recorded for an automatic freeze."""
COPIED_OR_RESTORED: Final = "the journal is a copy or was restored"
"""The stored reason of the freeze that follows a change of incarnation."""
PUT_BACK: Final = "restored automatically: it was removed without an operator's signature"


@dataclass(frozen=True, slots=True, kw_only=True)
class RestrictionSnapshot:
    """Restrictions read from the journal. `signed` is None if nothing relevant has changed."""

    revision: int
    in_force: frozenset[str]
    signed: tuple[OperatorAct, ...] | None


def freeze_everything(conn: Connection, act_id: str, *, reason: str, now_ms: int) -> None:
    """Freeze everything until an operator signs an unfreeze."""
    scope = authority.FROZEN_ALL
    authority.restrict(conn, scope, reason=reason, by=ITSELF, now_ms=now_ms)
    at_ms = max(now_ms, newest_ms(conn, (scope,), IMPOSING | ENDING) + 1)
    what = canonical({"reason": reason})
    record(conn, OperatorAct(act_id=act_id, verb="freeze on", subject=scope, by=ITSELF, at_ms=at_ms, what=what))


def lost_events_act_id(incarnation: str) -> str:
    """Return the ID of the freeze which records that this incarnation began with events provably missing."""
    return f"act_{incarnation.removeprefix('inc_')}"


def is_automatic_act(act: OperatorAct) -> bool:
    """Whether the act is automatic and needs no signature."""
    return act.by == ITSELF and act.verb in IMPOSING | _ENDING_ACCESS


def restriction_of(act: OperatorAct) -> str:
    """Return the restriction that the act imposes or lifts."""
    return hold_scope(act.subject) if act.verb in OF_ONE_COMMAND else act.subject


def acts_in_force(
    signed: Iterable[OperatorAct], operators: Approvers, known: Mapping[str, OperatorAct]
) -> dict[str, OperatorAct]:
    """Return the acts still in force, keyed by restriction.

    `known` holds the acts previously in force, even if their rows have since changed. Lifting one of those requires
    an authorized operator's signature. For other restrictions any lift counts, because its signer's key may since
    have been removed.
    """
    every = tuple(signed)
    remembered = {(scope, _pausing_approver(act, operators)): act for scope, act in known.items()}
    begun = dict(remembered)
    lifts: dict[str, list[OperatorAct]] = {}
    for act in every:
        scope = restriction_of(act)
        if act.verb in ENDING:
            lifts.setdefault(scope, []).append(act)
            continue
        # An approver's pause is kept apart, so that pausing and resuming cannot lift someone else's hold.
        key = (scope, _pausing_approver(act, operators))
        is_newer = key not in begun or begun[key].at_ms < act.at_ms
        if act.verb in IMPOSING and is_newer and (is_automatic_act(act) or not signed_acts.act_refusal(act, operators)):
            begun[key] = act
    in_force: dict[str, OperatorAct] = {}
    for (scope, approver), act in begun.items():
        later = [lift for lift in lifts.get(scope, ()) if lift.at_ms >= act.at_ms]
        if (scope, approver) in remembered:
            later = [lift for lift in later if _may_lift(lift, act, operators)]
        if not later and (scope not in in_force or not approver):
            in_force[scope] = act
    return in_force


def _pausing_approver(act: OperatorAct, operators: Approvers) -> str:
    """Return who signed a hold or resume, if they did so as an approver and lack the repair role."""
    signer = operators.get(act.by) if act.verb in OF_ONE_COMMAND else None
    if signer is not None and "approve" in signer.may and "freeze off" not in signer.may:
        return act.by
    return ""


def _may_lift(lift: OperatorAct, imposed: OperatorAct, operators: Approvers) -> bool:
    return signed_acts.act_refusal(lift, operators) is None and _pausing_approver(lift, operators) in ("", imposed.by)


def restriction_acts(conn: Connection) -> tuple[OperatorAct, ...]:
    """Return every act that imposed or lifted a restriction.

    Holds on nonexistent commands are skipped: they were refused, but may have been stored. So are those that only set a
    pause point, which is no restriction.
    """
    every = (act for act in recent_with_verbs(conn, IMPOSING | ENDING) if not _sets_pause_point(act))
    return tuple(a for a in every if a.verb not in OF_ONE_COMMAND or registry.find(conn, a.subject) is not None)


def _sets_pause_point(act: OperatorAct) -> bool:
    """The text may have been altered, so it need not be valid. Its signature is checked only later."""
    if act.verb != "hold":
        return False
    try:
        return AFTER in json.loads(act.what)
    except TypeError, ValueError:
        return False


def lifted_without_signature(conn: Connection, operators: Approvers) -> tuple[str, ...]:
    """Return operator restrictions that disappeared without a lift signed by one of these operators."""
    signed = restriction_acts(conn)
    begun = acts_in_force((act for act in signed if act.verb in IMPOSING), operators, {})
    in_force = {restriction.scope for restriction in authority.restrictions(conn)}
    return tuple(sorted(acts_in_force(signed, operators, begun).keys() - in_force))


def restrictions_with_effect(conn: Connection) -> tuple[authority.Restriction, ...]:
    """Return the restrictions to show to people. A hold ends with its command, once that has nothing left to write.

    Its row stays, because workers restore a restriction that disappears without a signed `resume`.
    """
    return tuple(each for each in authority.restrictions(conn) if not _is_ended_hold(conn, each.scope))


def _is_ended_hold(conn: Connection, scope: str) -> bool:
    if not scope.startswith(hold_scope("")):
        return False
    root = registry.find(conn, scope.removeprefix(hold_scope("")))
    # An article's hold also covers its added steps, which can run after it has ended.
    if root is None or not root.is_terminal or root.saga_kind.writes_article:
        return False
    return Blocker.HELD not in root.blocked_by


class RestrictionCache:
    """One worker's memory of the restrictions in force."""

    def __init__(self, operators: Approvers) -> None:
        self._operators = operators
        self._standing: dict[str, OperatorAct] = {}
        self._revision = -1

    def restricted_among(self, scopes: Collection[str]) -> frozenset[str]:
        """Return which of these scopes are remembered as restricted."""
        return frozenset(self._standing.keys() & scopes)

    def revoked_ms(self, scopes: Collection[str]) -> int:
        """Return the time of the latest remembered revocation among these scopes, or 0."""
        return max(
            (self._standing[s].at_ms for s in self.restricted_among(scopes) if not s.startswith(FREEZING)), default=0
        )

    def read_snapshot(self, conn: Connection) -> RestrictionSnapshot:
        """Read the restrictions in force, and the signed acts too if the restrictions changed."""
        there = frozenset(r.scope for r in authority.restrictions(conn))
        revision = authority.restrictions_revision(conn)  # last, because a rehearsal ends here
        same = revision == self._revision and self._standing.keys() <= there
        return RestrictionSnapshot(revision=revision, in_force=there, signed=None if same else restriction_acts(conn))

    async def apply_snapshot(self, seen: RestrictionSnapshot, store: Store, now_ms: int) -> None:
        """Remember the restrictions, recheck held commands, and restore any removed without a signed act."""
        if seen.signed is None:
            return
        self._standing = acts_in_force(seen.signed, self._operators, self._standing)
        self._revision = seen.revision
        gone = [act for scope, act in self._standing.items() if scope not in seen.in_force]
        if gone:
            _LOG.error("restriction_gone", extra={"scopes": ", ".join(map(restriction_of, gone))})
            await store.transact(lambda conn: _restore_restrictions(conn, gone, now_ms))
        await store.transact(lambda conn: authority.wake_blocked_roots(conn, now_ms))


def _restore_restrictions(conn: Connection, gone: Iterable[OperatorAct], now_ms: int) -> None:
    for act in gone:
        authority.restrict(conn, restriction_of(act), reason=PUT_BACK, by=act.by, now_ms=now_ms)
