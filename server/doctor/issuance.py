"""Checks that every accepted token is in the issuer's log. A missing one suggests a stolen key."""

from collections.abc import Sequence
from typing import Final

from capabilities.revocation import RevocationKind, RevocationScope
from execution.ports import Severity, Symptom
from execution.store.access import authority
from execution.store.connection import Connection
from server.configuration.home_role import has_role
from server.operations.access.tokens import ISSUED_LINES_MAX, issued_log_file, read_issued_log
from server.runtime.installation import Installation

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
    if await at.store.read(lambda conn: _have_revoked_keys(at, conn, strange)):
        fix = "Their key is revoked. Cancel or undo what they proposed, if you have not yet."
        return (Symptom(code="token_never_issued", severity=Severity.WARNING, detail=detail, fix=fix),)
    fix = (
        "The signing key may be stolen. Run `remit revoke key KID`, `remit keys rotate` and `remit keys "
        "retire KID --now`."
    )
    if at.config.uses_postgresql:
        copy = issued_log_file(at).with_name("issued-HOST.jsonl")
        fix = f"If another home also issues tokens, copy its issued.jsonl to {copy} and check again first. {fix}"
    return (Symptom(code="token_never_issued", severity=Severity.PROBLEM, detail=detail, fix=fix),)


def _have_revoked_keys(at: Installation, conn: Connection, jtis: Sequence[str]) -> bool:
    """Only a command records the key, so a token that has proposed none may have any."""
    signed = authority.keys_of_tokens(conn, at.config.settings.gateway.issuer, jtis)
    if {jti for jti, _ in signed} != set(jtis):
        return False
    scopes = (RevocationScope(kind=RevocationKind.KEY, value=kid, tenant=at.tenant) for _, kid in signed)
    keys = set(map(authority.revocation_key, scopes))
    return set(authority.restricted_scopes(conn, tuple(keys))) == keys
