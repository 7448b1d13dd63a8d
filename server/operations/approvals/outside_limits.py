"""Judges a waiting command by limits on writes, as a worker will after its approval."""

from capabilities.access_limits import AccessLimits
from execution.core.command import Command
from execution.core.outcomes import Receipt
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import Kind
from execution.policy.people import system_of, systems_of
from execution.policy.write_limits import limit_problem
from execution.store.connection import Connection
from server.operations.approvals.all_changes import load_signed_results
from server.operations.approvals.request import RequestScreen


def systems_outside(
    conn: Connection, root: Command, shown: RequestScreen | None, limits: AccessLimits, now_s: int
) -> list[str]:
    """Return the systems whose changes the limits forbid. Without a request, only a whole system can be judged."""
    if shown is None:
        return sorted(system for system in systems_of(root) if limits.tables_of(system) == ())
    systems = [(0, system) for system in systems_of(root)]
    if root.saga_kind is Kind.PLAN:
        systems = list(enumerate((system_of(call["definition"], call["site"]) for call in listed_calls(root)), start=1))
    outside = set()
    for position, system in systems:
        results = load_signed_results(conn, shown, position) if limits.tables_of(system) else []
        if limit_problem(system, {}, limits, [Receipt(resource_id="", data=data) for data in results], now_s):
            outside.add(system)
    return sorted(outside)
