"""Checks that every accepted token is in the issuer's log. A missing one suggests a stolen key."""

from __future__ import annotations

from typing import Final

from execution.ports import Severity, Symptom
from execution.store._access import authority
from server._access.tokens import ISSUED_LINES_MAX, issued_log_file, read_issued_log
from server.configuration.home_role import has_role
from server.installation import Installation

USED_MAX: Final = 10_000
"""How many of the most recently used tokens are checked."""
NAMED_MAX: Final = 5


async def check_issuance(at: Installation) -> tuple[Symptom, ...]:
    """Check token issuance. Reports nothing if tokens are issued elsewhere."""
    settings = at.config.settings
    if settings.issuer is None or not has_role(at.config.home, "issuer"):
        return ()
    logs = [read_issued_log(file) for file in issued_log_file(at).parent.glob("issued*.jsonl")]
    known = {line["jti"] for log in logs for line in log}
    since_ms = max((log[0]["iat"] * 1000 for log in logs if len(log) == ISSUED_LINES_MAX), default=0)
    used = await at.store.read(
        lambda conn: authority.tokens_used(conn, settings.gateway.issuer, since_ms=since_ms, limit=USED_MAX)
    )
    strange = [jti for jti in used if jti not in known]
    if not strange:
        return (Symptom(code="tokens_all_issued_here", detail=f"{len(used)} used, {len(known)} issued"),)
    detail = f"{len(strange)} accepted tokens are not in the issuer's log: {', '.join(strange[:NAMED_MAX])}"
    fix = (
        "The signing key may be stolen. Run `remit revoke key KID`, `remit keys rotate` and `remit keys "
        "retire KID --now`."
    )
    if at.config.uses_postgresql:
        copy = issued_log_file(at).with_name("issued-HOST.jsonl")
        fix = f"If another home also issues tokens, copy its issued.jsonl to {copy} and check again first. {fix}"
    return (Symptom(code="token_never_issued", severity=Severity.PROBLEM, detail=detail, fix=fix),)
