"""Finds what a person's agents were given, and records the removal of people."""

from collections import defaultdict
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, insert, select

from execution.core.events import canonical
from execution.core.principals import PERSON
from execution.store import schema
from execution.store.access import changes
from execution.store.access.authority import StoredDecision
from execution.store.commands import acts
from execution.store.commands.registry import ROOTS, UNFINISHED, C

REMOVE: Final = "people remove"
_SUBJECT: Final = "people"
_ALIAS: Final = "alias"
_DECISION: Final = "decision"
_KEY: Final = "key"


@dataclass(frozen=True, slots=True, kw_only=True)
class Removal:
    """Says which agents and decisions were a person's, once the configuration no longer does. It grants nothing.

    `keys` are the public keys of their key file and passkeys. Releases up to 0.12.0 recorded none.
    """

    name: str
    at_ms: int
    aliases: tuple[str, ...]
    decisions: tuple[str, ...]
    keys: tuple[str, ...] = ()


def record_removal(conn: Connection, act_id: str, removal: Removal, *, by: str, administrator: str = "") -> None:
    """Store a removal and add it to the audit trail, with the administrator who made it if that is known."""
    details = {"name": removal.name, "aliases": list(removal.aliases), "decisions": list(removal.decisions)}
    if removal.keys:
        details["keys"] = list(removal.keys)
    if administrator:
        details["administrator"] = administrator
    what = canonical(details)
    act = acts.OperatorAct(act_id=act_id, verb=REMOVE, subject=_SUBJECT, by=by, at_ms=removal.at_ms, what=what)
    acts.record(conn, act)
    author = PERSON + administrator if administrator else by
    changes.record(
        conn,
        changes.AccessChange(change_id=act_id, by=author, action=REMOVE, subject=removal.name, at_ms=removal.at_ms),
    )
    conn.execute(insert(schema.REMOVED_PEOPLE).values(removal_id=act_id, name=removal.name, at_ms=removal.at_ms))
    for kind, values in ((_ALIAS, removal.aliases), (_DECISION, removal.decisions), (_KEY, removal.keys)):
        for value in set(values):
            conn.execute(insert(schema.REMOVED_IDENTITIES).values(removal_id=act_id, kind=kind, value=value))


def removals(conn: Connection) -> list[Removal]:
    """Return all removals, oldest first."""
    removed = conn.execute(select(schema.REMOVED_PEOPLE).order_by(schema.REMOVED_PEOPLE.c.at_ms)).all()
    if not removed:
        return []
    identities = defaultdict(list)
    for identity in conn.execute(select(schema.REMOVED_IDENTITIES)):
        identities[identity.removal_id, identity.kind].append(identity.value)
    return [
        Removal(
            name=row.name,
            at_ms=row.at_ms,
            aliases=tuple(sorted(identities[row.removal_id, _ALIAS])),
            decisions=tuple(sorted(identities[row.removal_id, _DECISION])),
            keys=tuple(sorted(identities[row.removal_id, _KEY])),
        )
        for row in removed
    ]


def has_commands(conn: Connection, name: str) -> bool:
    """Whether an agent of this person has proposed anything on a shared server."""
    table = schema.COMMAND_PEOPLE.c
    return conn.scalar(select(table.root_id).where(table.person == name).limit(1)) is not None


def all_decisions(conn: Connection, tenant: str) -> list[StoredDecision]:
    """Return the tenant's decisions, including those that have ended, oldest first."""
    table = schema.DECISIONS
    query = select(table).where(table.c.tenant == tenant).order_by(table.c.opened_at_ms)
    return [StoredDecision(**row._mapping) for row in conn.execute(query)]


def unfinished_root_ids(conn: Connection, tenant: str) -> list[str]:
    """Return the IDs of all unfinished commands, oldest first."""
    return sorted(conn.scalars(select(C.command_id).where(C.tenant == tenant, ROOTS, UNFINISHED)))


def externally_issued_agents(conn: Connection, tenant: str) -> set[str]:
    """Return the agents that have proposed or read under a decision that is not in this journal."""
    known = select(schema.DECISIONS.c.decision_id)
    found: set[str] = set()
    for table, agent in ((schema.GRANTS, schema.GRANTS.c.sub), (schema.READS, schema.READS.c.principal)):
        query = select(agent).where(table.c.tenant == tenant, table.c.decision_id.not_in(known))
        found.update(conn.scalars(query.where(agent.startswith("agent:")).distinct()))
    return found
