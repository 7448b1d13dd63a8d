"""Does each open decision say what its opener signed? It is a row, and tokens are issued for whatever it says."""

from __future__ import annotations

from typing import Final

from execution.ports import Severity, Symptom
from execution.store import acts, authority
from execution.store.connection import Connection
from server.admin.tokens import is_signed
from server.configuration.roles import Verb
from server.installation import Installation
from server.operators import known_operators

LOOKED_AT_MAX: Final = 1_000
NAMED_MAX: Final = 5


async def symptoms(at: Installation) -> tuple[Symptom, ...]:
    """Nothing while no token can be issued under any."""

    now_ms = at.clock.now_ms()

    def read(conn: Connection) -> tuple[tuple[authority.Decision, ...], dict[str, acts.Act]]:
        signed = {act.act_id: act for act in acts.of_verbs(conn, {Verb.DECISION_OPEN.value})}
        return authority.decisions(conn, at.tenant, LOOKED_AT_MAX, open_at_ms=now_ms), signed

    known, signed = await at.store.read(read)
    believed = known_operators(at.config.settings)
    opened = [decision for decision in known if decision.tokens_max]
    if not opened:
        return ()
    strange = [d.decision_id for d in opened if not is_signed(d, signed.get(d.decision_id), believed)]
    if not strange:
        return (Symptom(code="decisions_signed", detail=f"{len(opened)} open"),)
    detail = f"{len(strange)} say what no operator of today signed: {', '.join(strange[:NAMED_MAX])}"
    fix = "See `remit decision show` and `remit acts`; close them (`remit decision close`) and open them anew."
    return (Symptom(code="decision_not_signed", severity=Severity.WARNING, detail=detail, fix=fix),)
