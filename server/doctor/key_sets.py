"""Compares the token signing keys with the journal.

A swapped key set is detected, even if it was swapped back, from the digest journaled with each accepted proposal.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from capabilities.errors import KeyFileError
from execution.policy.signed_acts import signature_problem
from execution.ports import Severity, Symptom
from execution.store.commands import acts, journal
from execution.store.commands.acts import OperatorAct
from execution.store.connection import Connection
from server.configuration.home_role import exported_role, has_role
from server.configuration.roles import OperatorVerb
from server.gateway.results import format_time
from server.operations.access.key_advice import ROTATE_REVOKED_KEY
from server.operations.access.key_rotation import key_set_digest, signing_kid
from server.operations.access.revocations import revoked_names
from server.permissions.operators import known_operators
from server.runtime.installation import Installation

ACCEPTED_MAX: Final = 10_000
"""How many of the most recent acceptances are checked."""
ACTS_MAX: Final = 1_000
NAMED_MAX: Final = 3
SLACK_MS: Final = 60_000
"""An operator signs before the set changes; what is accepted in between is still under the old one."""
_CHANGES_IT: Final = frozenset({OperatorVerb.KEYS_ROTATE.value, OperatorVerb.KEYS_RETIRE.value})


@dataclass(frozen=True, slots=True, kw_only=True)
class KeySetPeriod:
    """A set that was in force at a time."""

    at_ms: int
    digest: str


async def check_key_set_changes(at: Installation) -> tuple[Symptom, ...]:
    """Check key set changes. An unreadable set is reported by the key checks instead."""
    try:
        now = KeySetPeriod(at_ms=at.clock.now_ms(), digest=key_set_digest(at.config))
    except KeyFileError:
        return ()
    seen, signed = await at.store.read(_load_history)
    believed = known_operators(at.config.settings)
    ordered = [act.at_ms for act in signed if act.verb in _CHANGES_IT and signature_problem(act, believed) is None]
    unordered = tuple(_unsigned_changes((*seen, now), ordered))
    if not unordered:
        return (Symptom(code="key_sets_accounted_for", detail=f"{now.digest}, {len(seen)} accepted commands"),)
    named = "; ".join(
        f"{before.digest} until {format_time(before.at_ms)}, then {after.digest}"
        for before, after in unordered[:NAMED_MAX]
    )
    fix = (
        "If you did not replace the key set, forged tokens may have been accepted. Compare `remit keys ls` "
        "with the issuer's machine, run `remit revoke key KID` for each unknown key, and restore the "
        "issuer's key set."
    )
    if at.config.uses_postgresql:
        fix = f"An exported gateway that got a new key set later than another one causes this too. {fix}"
    detail = f"{len(unordered)} changes to the key set were not made by `remit keys`: {named}"
    return (Symptom(code="key_set_swapped", severity=Severity.WARNING, detail=detail, fix=fix),)


async def check_signing_key_revocation(at: Installation) -> tuple[Symptom, ...]:
    """Check that the key which signs this home's tokens is not revoked."""
    kid = signing_kid(at.config)
    if kid is None or not has_role(at.config.home, "issuer") or kid not in await revoked_names(at, "key"):
        return ()
    fix = ROTATE_REVOKED_KEY
    if exported_role(at.config.home):
        fix = "Rotate the key in the operator's home. Export the gateways again, and then this issuer."
    detail = f"{kid} is revoked, so no token can be issued"
    return (Symptom(code="issuer_key_revoked", severity=Severity.PROBLEM, detail=detail, fix=fix),)


def _load_history(conn: Connection) -> tuple[tuple[KeySetPeriod, ...], tuple[OperatorAct, ...]]:
    found = (
        (event.at_ms, json.loads(event.body).get("key_set")) for event in journal.recent_acceptances(conn, ACCEPTED_MAX)
    )
    seen = tuple(KeySetPeriod(at_ms=at_ms, digest=digest) for at_ms, digest in found if digest)
    return seen, acts.recent(conn, ACTS_MAX)


def _unsigned_changes(
    seen: tuple[KeySetPeriod, ...], ordered_ms: list[int]
) -> Iterator[tuple[KeySetPeriod, KeySetPeriod]]:
    """Yield key set changes with no signed act. Each act accounts for only one change."""
    waiting = ordered_ms
    for before, after in pairwise(seen):
        if before.digest == after.digest:
            continue
        if not any(before.at_ms - SLACK_MS <= at_ms <= after.at_ms for at_ms in waiting):
            yield before, after
        waiting = [at_ms for at_ms in waiting if at_ms > after.at_ms]
