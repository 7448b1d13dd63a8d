"""Finds what a person's agents were given, and records the removal of people."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, select

from execution.core.events import canonical
from execution.store import schema
from execution.store._access.authority import StoredDecision
from execution.store._commands import acts
from execution.store._commands.registry import ROOTS, UNFINISHED, C

REMOVE: Final = "people remove"
_SUBJECT: Final = "people"
"""All removals share a subject, because acts are indexed by it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Removal:
    """Says which agents and decisions were a person's, once the configuration no longer does. It grants nothing."""

    name: str
    at_ms: int
    aliases: tuple[str, ...]
    decisions: tuple[str, ...]


def record_removal(conn: Connection, act_id: str, removal: Removal, *, by: str, administrator: str = "") -> None:
    """Store a removal among the operators' actions, with the administrator who made it if that is known."""
    details = {"name": removal.name, "aliases": list(removal.aliases), "decisions": list(removal.decisions)}
    if administrator:
        details["administrator"] = administrator
    what = canonical(details)
    act = acts.OperatorAct(act_id=act_id, verb=REMOVE, subject=_SUBJECT, by=by, at_ms=removal.at_ms, what=what)
    acts.record(conn, act)


def removals(conn: Connection) -> list[Removal]:
    """Return all removals, oldest first."""
    act = schema.ACTS.c
    query = select(act.at_ms, act.what).where(act.subject == _SUBJECT, act.verb == REMOVE)
    return [_parse_removal(at_ms, what) for at_ms, what in sorted(conn.execute(query))]


def _parse_removal(at_ms: int, text: str) -> Removal:
    what = json.loads(text)
    return Removal(name=what["name"], at_ms=at_ms, aliases=tuple(what["aliases"]), decisions=tuple(what["decisions"]))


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
