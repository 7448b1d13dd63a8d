"""Tells a provider's outage from the end of a person's access, so that clients keep their refresh tokens."""

from execution.core.principals import PERSON
from execution.store.access import authority
from server.exits import CommandFailed
from server.machine import SystemClock
from server.runtime.installation import Installation


class SignOnOverdue(Exception):
    """The decision's signer has no access until a check with the single sign-on provider succeeds."""


async def check_not_overdue(at: Installation, decision_id: str) -> None:
    """Raise SignOnOverdue if that is why the decision does not verify."""
    settings = at.config.settings
    if settings.sso is None:
        return
    from server.configuration.sso.memberships import Standing, read_memberships, standing_of

    decision = await at.store.read(lambda conn: authority.find_decision(conn, decision_id))
    name = decision.opened_by.removeprefix(PERSON) if decision else ""
    if name not in settings.operator or not settings.operator[name].is_locked_out:
        return
    try:
        standing = standing_of(settings, read_memberships(at.config.home), name, SystemClock().now_ms())
    except CommandFailed:
        raise SignOnOverdue from None
    if standing in (Standing.OVERDUE, Standing.REFUSED):
        raise SignOnOverdue
