"""Implements the engine's protocols for plans. `execution.engine.hooks` describes each method."""

from functools import partial

from execution.core.command import Approval, Command
from execution.core.next_action import Next
from execution.core.plans.groups import is_call_under_rules
from execution.engine.hooks import ApprovalCheck, RecordRequest
from execution.engine.leased_saga import LeasedSaga
from execution.plans.approval import approve_by_group, verify_group_approval
from execution.plans.gates import preview_plan_again, run_group_gate
from execution.plans.restored_state import objection_to_continuing, read_plan, settle_restored_plan
from execution.plans.sizes import measure_proposed_plan, measure_running_plan
from execution.plans.under_rules.calls import approve_call_under_rules, verify_call_under_rules
from execution.plans.under_rules.forecast import request_plan_approval
from execution.store.errors import FenceRefused


class PlanApproval:
    """The `ApprovalSource` of a plan's calls and their undos."""

    def claims(self, root: Command) -> bool:
        return root.role.is_in_plan

    async def approve(self, leased: LeasedSaga, request: Approval, record: RecordRequest) -> Next:
        if is_call_under_rules(leased.saga.root):
            return await approve_call_under_rules(leased, request, record)
        return await approve_by_group(leased, request, record)

    async def prepare_check(self, leased: LeasedSaga, step_id: str) -> ApprovalCheck:
        """The journal has all that the check needs."""
        if is_call_under_rules(leased.saga.root):
            return partial(verify_call_under_rules, leased)
        return partial(verify_group_approval, leased)

    async def handle_refusal(self, leased: LeasedSaga, step_id: str, refused: FenceRefused) -> None:
        """The guard refuses only for reasons that the engine handles."""


class Plans:
    """The `Composite` whose commands are a plan's calls."""

    run_gate = staticmethod(run_group_gate)
    request_approval = staticmethod(request_plan_approval)
    preview_again = staticmethod(preview_plan_again)
    measure = staticmethod(measure_proposed_plan)
    measure_running = staticmethod(measure_running_plan)
    read_state = staticmethod(read_plan)
    settle_after_restore = staticmethod(settle_restored_plan)
    object_to_ruling = staticmethod(objection_to_continuing)
