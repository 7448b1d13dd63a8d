"""Deliberate bugs in the guards of plans under rules, which their simulation must detect."""

from dataclasses import replace

from capabilities.details import RULE_OR_HUMAN
from execution.core.plans.groups import Reversibility
from execution.engine.approval import rule_approval
from execution.plans import approval, gates, hooks
from execution.plans.under_rules import calls, forecast
from execution.policy import approval_rules
from execution.store.objects import tool_calls
from server.simulation.engine.monitors.witness import Invariant


def takes_the_start_of_a_plan_for_an_approval(patch):
    patch.setattr(hooks, "is_call_under_rules", lambda _: False)
    patch.setattr(approval, "_coverage_problem", lambda *_: None)


def lets_any_rule_cover_plans(patch):
    patch.setattr(approval_rules, "link_of", lambda _: None)


def lets_any_token_start_a_plan(patch):
    patch.setattr(rule_approval, "rule_permission", lambda *_: RULE_OR_HUMAN)


def foresees_each_call_with_a_whole_budget(patch):
    foresee = forecast.foresee_rule
    patch.setattr(
        forecast, "foresee_rule", lambda call, request, people, _, conn: foresee(call, request, people, {}, conn)
    )


def trusts_the_forecast_of_the_budget(patch):
    patch.setattr(approval_rules.ApprovalRule, "is_within_budget", lambda *_: True)


def checks_a_calls_rule_only_before_the_fence(patch):
    patch.setattr(rule_approval, "_recheck_rule_before_sending", lambda *_: None)


def checks_a_calls_plan_only_before_the_fence(patch):
    patch.setattr(hooks, "verify_call_under_rules", rule_approval.verify_rule_approval)


def goes_on_after_the_start_was_withdrawn(patch):
    patch.setattr(calls, "start_lapse_reason", lambda *_: None)


def forgets_a_rejected_plan(patch):
    patch.setattr(tool_calls, "was_in_rejected_plan", lambda *_, **__: False)


def lets_a_plan_repeat_without_the_right(patch):
    patch.setattr(calls, "call_needs_person", lambda *_: None)
    patch.setattr(forecast, "call_needs_person", lambda *_: None)


def rolls_back_a_plan_under_rules(patch):
    state_of = gates._state_of

    def with_undos(saga, now):
        state = state_of(saga, now)
        return replace(state, reversibility=(Reversibility.UNDOABLE,) * len(state.reversibility))

    patch.setattr(gates, "_state_of", with_undos)


def cancels_a_begun_call_for_its_agent(patch):
    patch.setattr(gates, "outlives_withdrawal", lambda *_: False)


def refuses_the_next_step_for_its_agent(patch):
    patch.setattr(calls, "outlives_withdrawal", lambda *_: False)


PLAN_RULE_MUTANTS = {
    takes_the_start_of_a_plan_for_an_approval: Invariant.RULES_COVER_CALLS,
    lets_any_rule_cover_plans: Invariant.RULES_COVER_CALLS,
    lets_any_token_start_a_plan: Invariant.RULES_COVER_CALLS,
    foresees_each_call_with_a_whole_budget: Invariant.RULES_COVER_CALLS,
    trusts_the_forecast_of_the_budget: Invariant.RULES_COVER_CALLS,
    checks_a_calls_rule_only_before_the_fence: Invariant.RULES_COVER_CALLS,
    checks_a_calls_plan_only_before_the_fence: Invariant.RULES_COVER_CALLS,
    goes_on_after_the_start_was_withdrawn: Invariant.RULES_COVER_CALLS,
    forgets_a_rejected_plan: Invariant.RULES_COVER_CALLS,
    lets_a_plan_repeat_without_the_right: Invariant.RULES_COVER_CALLS,
    rolls_back_a_plan_under_rules: Invariant.RULES_UNDO_NOTHING,
    cancels_a_begun_call_for_its_agent: Invariant.RULES_UNDO_NOTHING,
    refuses_the_next_step_for_its_agent: Invariant.RULES_UNDO_NOTHING,
}
FIRST_PLAN_RULE_SEEDS = {
    lets_any_token_start_a_plan: 13,
    trusts_the_forecast_of_the_budget: 6,
    forgets_a_rejected_plan: 29,
    lets_a_plan_repeat_without_the_right: 26,
    rolls_back_a_plan_under_rules: 20,
    cancels_a_begun_call_for_its_agent: 69,
    refuses_the_next_step_for_its_agent: 235,
}
