"""What a person's roles and limits refuse, tested without the checks that usually come first."""

from dataclasses import replace

import pytest

from capabilities.access_limits import AccessLimits
from execution.core.calls.changes import ChangeList
from execution.core.command import receipt_from_json
from execution.core.states import ReviewKind, State, Verdict
from execution.policy import permissions
from execution.policy.people import Approver, distinct_approvers
from execution.policy.permissions import CONNECT_OWN_AGENT, Action, Place
from execution.policy.restrictions import ITSELF, acts_in_force, is_automatic_act, restriction_of
from execution.policy.write_limits import limit_problem
from tests.execution.core.rows import saga
from tests.execution.engine.sagas import review
from tests.support.engine.variants import check_result, with_params
from tests.support.operators import Known, acting

BEN = "operator:ben"
CHANGE = with_params(saga(command_type="SHOP.SQL"), four_eyes=False, plan={}, person="dan").root


def ben(*verbs, **limits):
    """Return the people of a shared server."""
    return {BEN: Approver(key=None, may=frozenset(verbs), self_approval=(), **limits)}


@pytest.mark.parametrize(
    ("people", "action", "target", "code"),
    [
        (ben("approve", systems=("shop",)), Action.APPROVE, CHANGE, None),
        (ben("approve", systems=("crm",)), Action.APPROVE, CHANGE, "outside_limits"),
        ({}, Action.READ, CHANGE, "unknown_operator"),
        (ben("review rule", has_ended=True), Action.RULE, CHANGE, "access_ended"),
        (ben(CONNECT_OWN_AGENT), Action.READ, CHANGE, "role_missing"),
        (ben("approve", sites=("us",)), Action.READ, CHANGE, "outside_limits"),
        (ben("approve", intents=("crm",)), Action.READ, CHANGE, "outside_limits"),
        (ben("approve"), Action.APPROVE_IN_EMERGENCY, CHANGE, "no_emergency_access"),
        (ben("audit"), Action.UNDO, CHANGE, "role_missing"),
        (ben("audit", has_emergency_access=True), Action.APPROVE_IN_EMERGENCY, CHANGE, "role_missing"),
        (ben(CONNECT_OWN_AGENT, use_systems=("shop",)), Action.PROPOSE, Place("shop", "eu"), None),
        (ben(CONNECT_OWN_AGENT, use_systems=("crm",)), Action.PROPOSE, Place("shop", "eu"), "outside_limits"),
        (ben(CONNECT_OWN_AGENT), Action.PROPOSE, CHANGE, "outside_limits"),
    ],
)
def test_an_action_is_refused_with_its_cause(people, action, target, code):
    assert permissions.refusal(people, BEN, action, target) == code


def test_a_person_who_is_gone_neither_approves_nor_reads():
    ended = ben("approve", has_ended=True)
    assert permissions.approver_refusal(ended, BEN, CHANGE) == "access_ended"
    assert not permissions.reads_everything(ended[BEN])
    assert permissions.approver_refusal({}, BEN, CHANGE) == "unknown_approver"
    assert distinct_approvers([BEN, "operator:gone"], ben("approve")) == (BEN,)


def test_an_emergency_approval_is_reviewed_by_another_known_person():
    assert permissions.emergency_review_refusal(ben("approve"), BEN, "operator:dan", CHANGE) is None
    assert permissions.emergency_review_refusal(ben("approve"), BEN, BEN, CHANGE) == "role_missing"
    assert permissions.emergency_review_refusal({}, BEN, "operator:dan", CHANGE) == "role_missing"


@pytest.mark.parametrize(
    ("state", "kind", "verdict", "action"),
    [
        (State.SUCCESS, ReviewKind.DUPLICATE, Verdict.CONTINUE, Action.RULE),
        (State.SUCCESS, ReviewKind.DUPLICATE, Verdict.COMPENSATE, Action.RULE_TO_WRITE),
        (State.SUCCESS, ReviewKind.DEAD_LETTER, Verdict.CONTINUE, Action.RULE_TO_WRITE),
        (State.RUNNING, ReviewKind.DUPLICATE, Verdict.CONTINUE, Action.RULE_TO_WRITE),
    ],
)
def test_only_acknowledging_a_finding_of_a_finished_command_sends_nothing(state, kind, verdict, action):
    assert permissions.ruling_action(replace(CHANGE, state=state), review("cmd_1", kind), verdict) is action


def table_problem(limits, **changes):
    preview = {"facts_json": '{"tables": ["orders"]}', "changes_json": ChangeList().to_json()} | changes
    return limit_problem("shop", {}, limits, [receipt_from_json(check_result(**preview))], now_s=10)


@pytest.mark.parametrize(
    ("preview", "cause"),
    [
        ({"facts_json": "{}"}, "cannot tell"),
        ({"facts_json": '{"tables": ["orders", "users"]}'}, "would change users"),
        ({"changes_json": ChangeList(reach=("users",)).to_json()}, "triggers can change users"),
        ({"changes_json": ChangeList(is_complete=False).to_json()}, "other tables"),
        ({"is_unseen": True}, "other tables"),
    ],
)
def test_a_limit_on_tables_refuses_a_call_that_may_reach_others(preview, cause):
    limits = AccessLimits(writes=("shop:orders",))
    assert table_problem(limits) is None
    assert cause in table_problem(limits, **preview)


def test_nothing_is_written_for_a_person_who_has_lost_the_system():
    assert "has ended" in table_problem(AccessLimits(until_s=10))
    assert "no longer allows" in table_problem(AccessLimits(writes=()))


def test_remit_itself_can_impose_a_restriction_but_not_lift_one():
    freeze = replace(acting("olivia", "freeze on", 1)("freeze:all"), by=ITSELF)
    assert is_automatic_act(freeze)
    assert not is_automatic_act(replace(freeze, verb="freeze off"))


@pytest.mark.parametrize(("name", "is_held"), [("olivia", False), ("pat", True)])
def test_an_approver_resumes_only_their_own_pause(name, is_held):
    verbs = frozenset({"approve", "hold", "resume"})
    approvers = {known: replace(person, may=verbs) for known, person in Known().items()}
    hold = acting("olivia", "hold", 1)("cmd_root")
    resume = acting(name, "resume", 2)("cmd_root")
    assert bool(acts_in_force([hold, resume], approvers, {restriction_of(hold): hold})) is is_held
