"""Carries a new passkey from the console to the person who sent the invitation. These rows grant nothing."""

from typing import NamedTuple

from sqlalchemy import Connection, delete, insert, select, update

from execution.store.schema import INVITATIONS


class InvitationRow(NamedTuple):
    """`registration` and `proof` come from the invited person's browser, and are None until the link is used."""

    invitation_id: str
    operator: str
    expires_at_ms: int
    registration: str | None = None
    proof: str | None = None


def add(conn: Connection, row: InvitationRow) -> None:
    """Store an invitation in place of any earlier one for that operator."""
    remove(conn, row.operator)
    conn.execute(insert(INVITATIONS).values(row._asdict()))


def find(conn: Connection, invitation_id: str) -> InvitationRow | None:
    """Return an invitation, even if it was used or has expired."""
    found = conn.execute(select(INVITATIONS).where(INVITATIONS.c.invitation_id == invitation_id)).mappings().first()
    return None if found is None else InvitationRow(**found)


def use(conn: Connection, invitation_id: str, registration: str, proof: str) -> bool:
    """Store the browser's response. Return False if the invitation was already used or no longer exists."""
    unused = (INVITATIONS.c.invitation_id == invitation_id) & INVITATIONS.c.registration.is_(None)
    return conn.execute(update(INVITATIONS).where(unused).values(registration=registration, proof=proof)).rowcount == 1


def remove(conn: Connection, operator: str) -> None:
    """Delete the operator's invitation, if there is one."""
    conn.execute(delete(INVITATIONS).where(INVITATIONS.c.operator == operator))
