"""Implements the engine's protocols for plans. `execution.engine._hooks` describes each method."""

from __future__ import annotations

from functools import partial

from execution._plans.approval import approve_by_group, verify_group_approval
from execution._plans.gates import preview_plan_again, run_group_gate
from execution._plans.restored_state import objection_to_continuing, read_plan, settle_restored_plan
from execution._plans.sizes import measure_proposed_plan, measure_running_plan
from execution.core._plans.groups import link_of
from execution.core.command import Command
from execution.engine._hooks import ApprovalCheck
from execution.engine.leased_saga import LeasedSaga
from execution.store.errors import FenceRefused


class PlanApproval:
    """The `ApprovalSource` of a plan's calls and their undos."""

    approve = staticmethod(approve_by_group)

    def claims(self, root: Command) -> bool:
        return link_of(root) is not None

    async def prepare_check(self, leased: LeasedSaga, step_id: str) -> ApprovalCheck:
        """The journal has all that the check needs."""
        return partial(verify_group_approval, leased)

    async def handle_refusal(self, leased: LeasedSaga, step_id: str, refused: FenceRefused) -> None:
        """The guard refuses only for reasons that the engine handles."""


class Plans:
    """The `Composite` whose commands are a plan's calls."""

    run_gate = staticmethod(run_group_gate)
    preview_again = staticmethod(preview_plan_again)
    measure = staticmethod(measure_proposed_plan)
    measure_running = staticmethod(measure_running_plan)
    read_state = staticmethod(read_plan)
    settle_after_restore = staticmethod(settle_restored_plan)
    object_to_ruling = staticmethod(objection_to_continuing)
