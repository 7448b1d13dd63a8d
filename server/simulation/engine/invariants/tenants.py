"""Checks that two tenants of one installation neither see nor block each other."""

from typing import Final

from execution.admission.history import ObjectHistory, load_object_history
from execution.catalog import PreviousVersion
from execution.core import identity
from execution.core.command import SagaState
from execution.core.identity import workflow_id
from execution.core.states import State
from execution.store.connection import Connection
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.scenario import ARTICLE, BLOG, OTHER, SHOP, TENANT

UNDISTURBED_S: Final = 45.0
"""The time limit for a publication without faults."""


def check_tenant_isolation(conn: Connection, at: ScheduleEnvironment, sagas: list[SagaState]) -> None:
    """Check that the fault-free tenant publishes on time, and that neither tenant sees the other's data."""
    theirs = [offer for offer in at.scenario.offers if offer.tenant == OTHER]
    if not theirs:
        return
    known = {id(offer): accepted.command_id for accepted, offer in at.actors.accepted}
    by_id = {saga.root.command_id: saga.root for saga in sagas}
    for offer in theirs:
        root = by_id.get(known.get(id(offer), ""))
        took_s = None if root is None else ((root.completed_at_ms or 0) - root.created_at_ms) / 1000
        undisturbed = root is not None and root.state is State.SUCCESS and 0 <= (took_s or 0.0) <= UNDISTURBED_S
        state = "refused" if root is None else f"{root.state} {root.blockers} after {took_s} s"
        at.witness.expect(Invariant.TENANTS_APART, undisturbed, f"an article with no injected faults is {state}")
    for tenant, site in ((OTHER, BLOG), (TENANT, SHOP)):
        found = load_object_history(conn, tenant, workflow_id(tenant, identity.ARTICLE, site, ARTICLE))
        nothing = found == ObjectHistory(previous=PreviousVersion(), unfinished=())
        at.witness.expect(Invariant.TENANTS_APART, nothing, f"{tenant} can see another tenant's data on {site}")
