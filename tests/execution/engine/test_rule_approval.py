"""A rule never overrules an operator or repeats a call that may have had an effect, and each fence checks it again."""

import json
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from execution.core.calls.attachments import SEALED, document_digest
from execution.core.calls.order import CHANGED_BY, SHIFTED_BY, WriteOrder
from execution.core.calls.refusals import MASKS
from execution.core.calls.requests import FOLLOWS
from execution.core.events import canonical
from execution.core.states import ApprovalState, State
from execution.engine.approval import rule_approval as checks
from execution.policy.approval_rules import RULE_AMOUNT, parse_rules
from execution.store.errors import FenceRefused
from server.app import open_installation
from server.configuration.loader import load_config
from tests.execution.engine.sagas import approval, saga
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.access.waiting_writes import NAME, WaitingWrite, call_under_a_rule
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.connectors import connected
from tests.support.engine.variants import check_result, holding, with_params
from tests.testbeds.tools_mcp import Upstream, tool

RULE = ("rule", "add", "notes", "--intent", "notes.save", "--count", "9", "--repeats", "--request-ids")


@pytest.fixture
async def notes_server(desk, tmp_path):
    server = Upstream(tmp_path / "server", tool("save", {"text": {"type": "string"}, "error": {"type": "string"}}))
    await desk.wrapped("notes", command=server.command)
    desk.edit("notes", "save", unknown="text == 'timeout'")
    return server


async def operator(desk, *words):
    done = await desk.asks(*words)
    assert done.code == 0, done.stdout


async def why_manual(agent, arguments, **options):
    status = await agent.propose("notes_save", arguments, **options)
    assert status.get("state") == "AWAITING_APPROVAL", status
    return status["approval"]["why_manual"]


async def test_a_rule_does_not_run_a_request_that_an_operator_cancelled(desk, notes_server, monkeypatch):
    async with connected(desk, "--allow-rules") as agent:
        cancelled = await agent.propose("notes_save", {"text": "a"}, request_id="T-1")
        await operator(desk, "cancel", cancelled["command_id"], "--reason", "wrong customer")
        await agent.ended(cancelled)
        await operator(desk, *RULE)
        assert "for this request" in await why_manual(agent, {"text": "reworded"}, request_id="T-1")
        assert "the same values" in await why_manual(agent, {"text": "a"}, request_id="invented")
        # Enough invented IDs push the cancelled command out of those that are examined.
        recent = checks.same_values.recent_with_values
        monkeypatch.setattr(checks.same_values, "recent_with_values", lambda *given: recent(*given)[:2])
        assert "the same values" in await why_manual(agent, {"text": "a"}, request_id="invented again")
        await agent.propose("notes_save", {"text": "unrelated"}, request_id="T-2")
    assert [each["arguments"] for each in notes_server.received()] == [{"text": "unrelated"}]


async def test_a_rule_does_not_approve_a_reworded_call_after_a_rejection(desk, notes_server):
    async with connected(desk, "--allow-rules") as agent:
        rejected = await agent.propose("notes_save", {"text": "a"})
        await operator(desk, "reject", rejected["command_id"])
        await operator(desk, *RULE)
        assert "after a rejection" in await why_manual(agent, {"text": "reworded"})
    assert notes_server.received() == []


async def test_a_rule_does_not_repeat_a_call_that_returned_an_error(desk, notes_server):
    await operator(desk, *RULE)
    async with connected(desk, "--allow-rules") as agent:
        failed = await agent.propose("notes_save", {"error": "half done"})
        assert "returned an error" in await why_manual(agent, {"error": "half done"}, repeat_of=failed["command_id"])
        assert "did not succeed" in await why_manual(agent, {"error": "half done"}, request_id="invented")
    assert len(notes_server.received()) == 1


async def test_a_rule_approves_nothing_while_an_earlier_outcome_is_unknown(desk, notes_server):
    await operator(desk, *RULE)
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.propose("notes_save", {"error": "timeout"}, request_id="T-1"))["state"] == "NEEDS_REVIEW"
        assert "unknown outcome" in await why_manual(agent, {"text": "reworded"})
        retry = await agent.propose("notes_save", {"error": "timeout"}, request_id="T-2")
    # From another agent, only the values would give this retry away.
    async with open_installation(load_config(desk.home)) as at:
        root = (await at.status.saga(retry["command_id"])).root
        assert "unknown outcome" in await at.store.read(lambda conn: checks._same_values_need_person(conn, root, 0))
    assert len(notes_server.received()) == 1


async def test_a_rule_does_not_approve_a_call_that_a_later_one_has_overtaken(stepped_home, monkeypatch):
    write = await call_under_a_rule(stepped_home)
    stepped_home.fault(f"down-{NAME}")
    await write.run()
    leased = await stepped_home.leased(write.command_id)
    monkeypatch.setattr(leased.env.catalog, "write_order", lambda root: WriteOrder.PER_AGENT)
    assert await leased.env.store.read(partial(checks._order_needs_person, leased=leased)) is None
    monkeypatch.setattr(checks, "overtaken_by", lambda conn, root: "cmd_later")
    assert "cmd_later" in checks._order_needs_person(None, leased)


def request_with(subject):
    return replace(approval(ApprovalState.PENDING), subject=canonical(subject))


@pytest.mark.parametrize(
    ("subject", "cause"),
    [
        ({"facts": {"READ": check_result(warning="It may delete a folder.")}}, "destroy"),
        ({"facts": {"READ": check_result(is_cut_off=True)}}, "cuts"),
        ({"arguments": {"password": MASKS[0]}}, "mask"),
    ],
)
def test_a_rule_does_not_approve_a_possible_loss(subject, cause):
    leased = Mock(saga=saga(), env=Mock(catalog=Mock(servers={})))
    assert checks._risk_needs_person(leased, request_with({"facts": {"READ": check_result()}})) is None
    assert cause in checks._risk_needs_person(leased, request_with(subject))


def test_a_rule_does_not_approve_what_may_be_a_reworded_part_of_the_same_request():
    assert checks._continuation_needs_person(with_params(saga()).root) is None
    assert "cmd_first" in checks._continuation_needs_person(with_params(saga(), **{FOLLOWS: "cmd_first"}).root)


@pytest.mark.parametrize(("prefix", "cause"), [(CHANGED_BY, "the same values"), (SHIFTED_BY, "another part")])
def test_a_rule_does_not_approve_again_after_another_command_changed_the_object(prefix, cause):
    outdated = replace(saga(), approvals=(approval(ApprovalState.VOID, reason=f"{prefix}cmd_other"),))
    assert cause in checks._history_needs_person(None, outdated)


@pytest.mark.parametrize(("identity", "needs_person"), [("first note", False), ("second note", True)])
def test_a_repeat_must_lead_to_the_object_of_the_last_call_that_ran(monkeypatch, identity, needs_person):
    def showing(shown):
        return request_with({"facts": {"READ": check_result(guard_terms={"identity": shown})}})

    earlier = {
        "cmd_done": replace(saga(state=State.SUCCESS), approvals=(showing("first note"),)),
        "cmd_withdrawn": saga(state=State.FAILED, repeat_of="cmd_done"),
    }
    monkeypatch.setattr(checks.registry, "load_saga", lambda conn, root_id: earlier[root_id])
    reason = checks._other_object_needs_person(None, saga(repeat_of="cmd_withdrawn"), showing(identity))
    assert bool(reason) is needs_person


@pytest.fixture
async def approved_call(stepped_home):
    """A call of which a rule has counted an amount of 5, as the worker holds it before the fence."""
    await stepped_home.open("--intent item --allow-rules")
    rule = await stepped_home.remit("rule add small --intent item --amount after --total 10")
    write = WaitingWrite(stepped_home, await stepped_home.submit("propose_item", name=NAME, after=5), rule["rule_id"])
    await write.run_until_approved()
    return await stepped_home.leased(write.command_id)


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("UPDATE decisions SET risk_class = 'high'", "high-risk"),
        ("UPDATE grants SET details = replace(details, 'rule_or_human', 'human:1')", "does not allow"),
        ("UPDATE grants SET details = replace(details, 'rule_or_human', 'short_rule_or_human')", "at most an hour"),
    ],
    ids=["risk", "no rules", "only short rules"],
)
async def test_the_fence_checks_again_that_the_token_allows_the_rule(stepped_home, approved_call, statement, cause):
    _, guard = await checks.verify_rule_approval(approved_call)
    stepped_home.alter(statement)
    with pytest.raises(FenceRefused) as refused:
        await approved_call.env.store.transact(partial(guard, unit=SimpleNamespace(fence=None)))
    assert cause in refused.value.scopes[0]


def with_subject(request, **values):
    subject = canonical(json.loads(request.subject) | values)
    return replace(request, subject=subject, content_hash=document_digest(subject))


async def test_an_approval_must_count_its_whole_amount_against_its_own_rule(approved_call):
    (given,) = approved_call.saga.approvals
    assert (await checks.verify_rule_approval(approved_call))[0] == given.approval_id
    (rule,) = parse_rules(approved_call.rule)

    def after(*approvals):
        return holding(approved_call, replace(approved_call.saga, approvals=approvals))

    def mismatch(first, request):
        return checks._rule_mismatch(rule, after(first), request, approved_call.env.approvers)

    understated = with_subject(given, **{RULE_AMOUNT: "1"})
    assert "same amount" in mismatch(understated, given)
    assert "same amount" in mismatch(replace(given, approval_id="apr_other_1"), given)
    assert "missing" in mismatch(given, with_subject(given, **{SEALED: "erased"}))
    recomputed = replace(given, state=ApprovalState.VOID, reason="recomputed_after:cmd_other")
    for approvals in ((), (recomputed, understated), (replace(given, decided_by="operator:olivia"),)):
        assert await checks.verify_rule_approval(after(*approvals)) == (None, None)


async def test_no_rule_is_offered_or_accepted_for_a_call_of_a_plan(approved_call):
    env = approved_call.env
    (request,) = approved_call.saga.approvals
    alone = replace(approved_call.saga, approvals=())
    in_plan = holding(approved_call, with_params(alone, group={"group_id": "cmd_plan", "position": 1}))
    assert "plans" in checks._reason_to_need_person(in_plan, "[]", None)
    assert await env.store.read(partial(checks._matching_rules, in_plan, request, env.approvers, int)) == ([], [])


async def test_each_reason_to_need_a_person_keeps_a_matching_rule_from_approving(approved_call, monkeypatch):
    env = approved_call.env
    (request,) = approved_call.saga.approvals
    unapproved = holding(approved_call, replace(approved_call.saga, approvals=()))
    find_rules = partial(checks._matching_rules, unapproved, request, env.approvers, env.clock.now_ms)
    assert len((await env.store.read(find_rules))[0]) == 1
    names = [name for name in vars(checks) if name.endswith(("_need_person", "_needs_person"))]
    assert names
    for name in names:
        with monkeypatch.context() as patch:
            patch.setattr(checks, name, lambda *given: "a reason")
            assert await env.store.read(find_rules) == ([], ["a reason"]), name


async def test_the_approver_is_told_that_the_only_rule_was_revoked(stepped_home):
    write = await call_under_a_rule(stepped_home)
    await stepped_home.remit("rule revoke fruit")
    (request,) = (await write.run()).approvals
    assert (request.state, stepped_home.effects()) == (ApprovalState.PENDING, [])
    assert "revoked" in request.reason
