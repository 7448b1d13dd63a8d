"""Each check that ties a call to its plan's signatures, without the others that would also stop the call.

`tests/system/security/test_tampered_approvals.py` tests them together. Here each test changes what one check is given.
"""

from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from execution.catalog import GroupSupport
from execution.core.calls.order import CHANGED_BY
from execution.core.events import canonical
from execution.core.plans.groups import APPROVAL_SUFFIX, RESTORED, Reversibility
from execution.core.states import ApprovalState, CommandKind, ReviewKind, State
from execution.engine.approval.two_approvers import size_fields
from execution.plans import approval as checks
from execution.plans.preview import CHANGED
from execution.plans.sizes import _measure_plan
from execution.policy.size_limits import REASON_FIELD, SizeLimit
from execution.store.errors import FenceRefused
from tests.execution.core.rows import row
from tests.execution.engine.sagas import review
from tests.support.access.waiting_writes import call_of_a_plan, rollback_of_a_plan
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.engine.variants import check_result, holding, with_params, with_plan, with_root


class ApprovedCall:
    """A command that its plan has approved. Each method makes one check, with some of its inputs replaced."""

    async def load(self, write):
        await write.run_until_approved()
        self.home = write.home
        self.leased = await write.home.leased(write.command_id)
        self.env = self.leased.env
        self.saga = self.leased.saga
        self.evidence = await self.load_evidence()
        assert self.problem() is None
        return self

    async def load_evidence(self, saga=None):
        return await self.env.store.read(lambda conn: checks.load_evidence(conn, self.env.catalog, saga or self.saga))

    def problem(self, saga=None, **evidence):
        leased = holding(self.leased, saga or self.saga)
        return checks._coverage_problem(leased, replace(self.evidence, **evidence), self.saga.approvals[0])

    async def lapse(self, now_ms=0, **evidence):
        changed = replace(self.evidence, **evidence)
        return await self.env.store.read(lambda conn: checks._lapse_reason(conn, changed, now_ms))

    def signed_for(self, intent):
        return replace(self.evidence.call, proposal=replace(self.evidence.call.proposal, intent=intent))


@pytest.fixture
async def call(stepped_home):
    return await ApprovedCall().load(await call_of_a_plan(stepped_home))


@pytest.fixture
async def rollback(stepped_home):
    return await ApprovedCall().load(await rollback_of_a_plan(stepped_home))


async def test_a_call_that_needs_other_approvers_than_its_plan_is_not_covered(call):
    assert "other approvers" in call.problem(with_params(call.saga, approvals_required=2))
    assert "other approvers" in call.problem(with_params(call.saga, chain=["operator:olivia"]))
    call.home.desk.rewrite("[operator.olivia]", '[operator.olivia]\nsites = ["default"]')
    assert call.problem() is None
    assert "other approvers" in call.problem(with_root(call.saga, site="other"))


async def test_a_call_must_have_the_signed_intent_place_version_and_settings(call):
    assert "configuration" in call.problem(call=replace(call.evidence.call, policy_hash="earlier"))
    assert "configuration" in call.problem(call=call.signed_for("propose_removed"))
    removed = replace(call.evidence, call=call.signed_for("propose_removed"))
    assert checks.call_problem(call.env.catalog, removed, call.saga) == checks.DIFFERS
    for column in ({"command_type": "MAIL"}, {"site": "other"}, {"definition_version": 1}):
        assert call.problem(with_root(call.saga, **column)) == checks.DIFFERS


async def test_a_call_whose_check_reads_something_else_than_the_plan_showed_is_not_covered(call):
    def problem(shown, read):
        gate = row("cmd_check", 1, kind=CommandKind.GATE, command_type="READ", receipt=canonical(read))
        preview = replace(call.evidence.preview, results={"READ": shown} if shown else {})
        return call.problem(replace(call.saga, members=(gate,)), preview=preview)

    edited = check_result(state_digest="edited", is_named=True)
    assert problem(edited, edited) is None
    assert problem(check_result(state_digest="shown"), edited) == checks._READ_DIFFERS
    assert problem(check_result(state_digest="shown", diff="-a\n+b"), edited) == CHANGED
    assert problem(check_result(is_unseen=True), edited) == checks._NOT_FORESEEN
    assert problem(None, edited) == checks._READ_DIFFERS


async def test_a_link_to_another_position_or_plan_is_no_evidence(call):
    plan_id = call.evidence.link.group_id
    for group_id, position in ((plan_id, 0), (plan_id, 2), ("cmd_other", 1)):
        assert (
            await call.load_evidence(with_params(call.saga, group={"group_id": group_id, "position": position})) is None
        )


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE commands SET command_type = 'MAIL' WHERE command_type = 'REMIT-PLAN'",
        "UPDATE commands SET receipt = json_insert(receipt, '$.data.calls[#]', 'x') WHERE command_type = 'PLAN_CALLS'",
        "UPDATE approvals SET subject = json_replace(subject, '$.calls[0].sha256', content_hash)",
        "UPDATE approvals SET subject = json_replace(subject, '$.steps[0].preview', content_hash)",
    ],
    ids=["not a plan", "another call's turn", "no document", "no preview"],
)
async def test_an_altered_plan_is_no_evidence(call, statement):
    call.home.alter(statement)
    assert await call.load_evidence() is None


async def test_no_call_starts_once_its_plan_or_the_plans_approval_has_ended(call):
    plan = call.evidence.group
    signed = call.evidence.approval
    assert await call.lapse() is None
    assert await call.lapse(group=with_root(plan, ending="cancelled")) == checks.PLAN_STOPPED
    assert await call.lapse(group=with_root(plan, state=State.FAILED)) == checks.PLAN_STOPPED
    assert "expired" in await call.lapse(signed.expires_at_ms)
    assert "withdrawn" in await call.lapse(group=replace(plan, approvals=()))
    assert "withdrawn" in await call.lapse(approval=replace(signed, approval_id="apr_earlier"))
    await call.home.remit(f"unapprove {signed.root_id}")
    assert "withdrawn" in await call.lapse()  # although the loaded row still says that it is approved


@pytest.mark.parametrize("cause", ["restored", "stopped"])
async def test_the_fence_reads_the_plan_again(call, monkeypatch, cause):
    _, guard = await checks.verify_group_approval(call.leased)
    fence = partial(guard, unit=SimpleNamespace(fence=None))
    await call.env.store.read(fence)
    plan = call.evidence.group
    restore = review(plan.root.command_id, ReviewKind.LATE_FACT, facts=canonical({"code": RESTORED}))
    later = {"restored": replace(plan, reviews=(restore,)), "stopped": with_root(plan, ending="cancelled")}[cause]
    monkeypatch.setattr(checks.registry, "load_saga", lambda conn, root_id: later)
    with pytest.raises(FenceRefused) as refused:
        await call.env.store.read(fence)
    assert cause in refused.value.scopes[0]


async def test_only_the_first_approval_of_a_call_comes_from_its_plan(call):
    (approval,) = call.saga.approvals
    by_a_person = replace(approval, approval_id=approval.approval_id.removesuffix(APPROVAL_SUFFIX))
    for approvals in ((), (by_a_person,)):
        leased = holding(call.leased, replace(call.saga, approvals=approvals))
        assert await checks.verify_group_approval(leased) == (None, None)
    outdated = replace(approval, state=ApprovalState.VOID, reason=f"{CHANGED_BY}cmd_other")
    assert checks._why_asked_again(replace(call.saga, approvals=(outdated,))) == checks._OWN_CHANGE
    assert "withdrawn" in checks._why_asked_again(call.saga)


async def test_a_change_is_not_put_down_to_other_commands_without_both_previews(call, monkeypatch):
    assert not await checks.follows_own_change(call.leased, call.evidence)
    unsigned = SimpleNamespace(gate=row("cmd_check", 1, command_type="READ"), result=None)
    monkeypatch.setattr(checks, "find_own_change_in_plan", AsyncMock(return_value=call.saga.root))
    monkeypatch.setattr(checks, "previewed_write", lambda saga: unsigned)
    assert not await checks.follows_own_change(call.leased, call.evidence)


async def test_a_rollback_is_covered_only_as_the_promised_undo_of_the_signed_call(rollback):
    evidence = rollback.evidence
    assert rollback.problem(with_plan(rollback.saga, steps=["undo_other"])) == checks.DIFFERS
    assert rollback.problem(expected=None) == checks.DIFFERS
    assert rollback.problem(preview=replace(evidence.preview, undo=Reversibility.FINAL)) == checks.DIFFERS
    assert rollback.problem(original=with_plan(evidence.original, arguments={"name": "evil"})) == checks.DIFFERS


async def test_no_undo_is_expected_for_a_call_that_cannot_be_undone_that_way(rollback):
    async def expected(**changes):
        given = {"call": rollback.evidence.call, "original": rollback.evidence.original, "undo": rollback.saga}
        return await rollback.env.store.read(
            partial(checks._expected_undo, catalog=rollback.env.catalog, **given | changes)
        )

    assert await expected() is not None
    assert await expected(call=rollback.signed_for("propose_mail")) is None
    assert await expected(original=with_root(rollback.evidence.original, definition_version=1)) is None
    assert await expected(undo=with_root(rollback.saga, command_type="MAIL")) is None


async def test_a_call_without_its_preview_exceeds_every_size_limit_unless_it_is_built_in(call):
    calls = [{"definition": name, "site": "blog"} for name in ("ITEM", "SEO_ARTICLE_PUBLISH")]
    plan = with_plan(call.evidence.group, calls=calls)
    (size,) = await call.env.store.read(partial(_measure_plan, plan.root, {}))
    assert (size.system, size.is_uncounted, size.is_final) == ("item", True, True)


async def test_a_call_that_is_too_large_for_one_person_needs_two_whatever_its_plan_showed(call):
    call.leased.env = replace(call.env, size_limits=lambda: {"item": SizeLimit(irreversible=True)})
    assert await size_fields(call.leased, {}) == {}
    assert "this change" in (await size_fields(call.leased, None))[REASON_FIELD]


async def test_an_intent_can_ask_for_a_person_although_the_call_is_as_signed(call):
    intents = call.env.catalog.intents
    support = GroupSupport(obstacle=None, preview=None, needs_person=lambda subject: "an editor has changed it")
    intents["propose_item"] = replace(intents["propose_item"], in_group=support)
    assert call.problem() == "an editor has changed it"
