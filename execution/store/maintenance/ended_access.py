"""Reads which access has ended from a journal of any released schema, and ends it in another journal."""

import json
from dataclasses import dataclass, field

from sqlalchemy import Connection, inspect, select

from execution.store import schema
from execution.store.access import authority, changes, people, refresh_tokens
from execution.store.commands import acts


@dataclass(frozen=True, slots=True, kw_only=True)
class EndedAccess:
    """What a journal knows about ended access. Each dictionary is keyed by the ID of its entry.

    closed: when and by whom each decision was closed. removals: the acts that removed people.
    """

    revocations: dict[str, authority.Restriction] = field(default_factory=dict)
    closed: dict[str, tuple[int, str]] = field(default_factory=dict)
    disconnected: frozenset[str] = frozenset()
    removals: dict[str, acts.OperatorAct] = field(default_factory=dict)
    trail: dict[str, changes.AccessChange] = field(default_factory=dict)

    def without(self, known: EndedAccess) -> EndedAccess:
        """Return the entries that another journal lacks."""
        recorded = {*known.trail, *known.removals}  # an older schema has a removal only as an act
        return EndedAccess(
            revocations={key: each for key, each in self.revocations.items() if key not in known.revocations},
            closed={key: each for key, each in self.closed.items() if key not in known.closed},
            disconnected=self.disconnected - known.disconnected,
            removals={key: each for key, each in self.removals.items() if key not in known.removals},
            trail={key: each for key, each in self.trail.items() if key not in recorded},
        )

    def removed_names(self) -> set[str]:
        """Return the names of the removed people."""
        names = {json.loads(act.what)["name"] for act in self.removals.values()}
        return names | {each.subject for each in self.trail.values() if each.action == people.REMOVE}


def read(conn: Connection) -> EndedAccess:
    """Return all ended access, and the audit trail if the schema has one."""
    tables, decision, act = set(inspect(conn).get_table_names()), schema.DECISIONS.c, schema.ACTS.c
    closed = select(decision.decision_id, decision.closed_at_ms, decision.closed_by)
    removals = select(schema.ACTS).where(act.verb == people.REMOVE)
    trail = conn.execute(select(schema.ACCESS_CHANGES)) if schema.ACCESS_CHANGES.name in tables else ()
    revocations = (each for each in authority.restrictions(conn) if each.kind is authority.RestrictionKind.REVOCATION)
    return EndedAccess(
        revocations={each.scope: each for each in revocations},
        closed={key: (at_ms, by or "") for key, at_ms, by in conn.execute(closed) if at_ms is not None},
        disconnected=refresh_tokens.all_disconnected(conn) if schema.REFRESH_TOKENS.name in tables else frozenset(),
        removals={row.act_id: acts.OperatorAct(**row._mapping) for row in conn.execute(removals)},
        trail={row.change_id: changes.AccessChange(**row._mapping) for row in trail},
    )


def newest_act_id(conn: Connection) -> str | None:
    """Return the ID of an act that every later state of this journal has too."""
    return next((act.act_id for act in acts.recent(conn, 1)), None)


def apply(conn: Connection, ended: EndedAccess) -> None:
    """End that access here. What this journal already knows is skipped."""
    for each in ended.revocations.values():
        authority.restrict(conn, each.scope, reason=each.reason, by=each.by, now_ms=each.since_ms)
    for decision_id, (at_ms, by) in ended.closed.items():
        authority.close_decision(conn, decision_id, by=by, now_ms=at_ms)
    for decision_id in ended.disconnected:
        refresh_tokens.disconnect(conn, decision_id)
    for act in ended.without(read(conn)).removals.values():
        what = json.loads(act.what)
        removal = people.Removal(
            name=what["name"],
            at_ms=act.at_ms,
            aliases=tuple(what["aliases"]),
            decisions=tuple(what["decisions"]),
            keys=tuple(what.get("keys", ())),
        )
        people.record_removal(conn, act.act_id, removal, by=act.by, administrator=what.get("administrator", ""))
    for change in ended.without(read(conn)).trail.values():
        changes.record(conn, change)
