"""Checks that each open decision matches what an operator signed."""

from functools import partial
from typing import Final

from execution.ports import Severity, Symptom
from execution.store.access import authority
from execution.store.commands import acts
from execution.store.connection import Connection
from server.configuration.roles import OperatorVerb
from server.jobs.alerts.reminders import access_reminders
from server.operations.access.tokens import is_signed
from server.permissions.operators import known_operators
from server.runtime.installation import Installation

LOOKED_AT_MAX: Final = 1_000
NAMED_MAX: Final = 5


async def check_decisions(at: Installation) -> tuple[Symptom, ...]:
    """Check the decisions' signatures, and warn of access that needs a renewal."""
    reminders = await at.store.read(partial(access_reminders, at.config.settings, at.clock.now_ms()))
    ending = [
        Symptom(code="access_ending", severity=Severity.WARNING, detail=each.headline, fix=each.fix)
        for each in reminders
    ]
    return (*await _check_signatures(at), *ending)


async def _check_signatures(at: Installation) -> tuple[Symptom, ...]:
    """Reports nothing if none of them can issue a token."""

    now_ms = at.clock.now_ms()

    def read_journal(conn: Connection) -> tuple[tuple[authority.StoredDecision, ...], dict[str, acts.OperatorAct]]:
        signed = {act.act_id: act for act in acts.recent_with_verbs(conn, {OperatorVerb.DECISION_OPEN.value})}
        return authority.list_decisions(conn, at.tenant, LOOKED_AT_MAX, open_at_ms=now_ms), signed

    known, signed = await at.store.read(read_journal)
    believed = known_operators(at.config.settings)
    opened = [decision for decision in known if decision.tokens_max]
    if not opened:
        return ()
    strange = [d.decision_id for d in opened if not is_signed(d, signed.get(d.decision_id), believed)]
    if not strange:
        return (Symptom(code="decisions_signed", detail=f"{len(opened)} open"),)
    detail = f"{len(strange)} open decisions have no valid operator signature: {', '.join(strange[:NAMED_MAX])}"
    fix = "Check them with `remit access show`, then run `remit access close` and `remit access open`."
    return (Symptom(code="decision_not_signed", severity=Severity.WARNING, detail=detail, fix=fix),)
