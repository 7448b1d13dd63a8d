"""Each check that ties an added step to its article's signatures, without the others that would also stop the step.

`tests/system/security/test_tampered_approvals.py` tests them together. Here each test changes what one check is given.
"""

from dataclasses import replace
from functools import partial

import pytest

from execution.articles.added_steps import approval as checks
from execution.articles.added_steps.outdated import article_state, fence
from execution.core.plans.added_steps import STEPS, Occasion
from execution.core.plans.groups import APPROVAL_SUFFIX
from execution.core.states import ApprovalState, EffectClass, Phase, State
from execution.proposal import IntakeRefused
from tests.execution.engine import sagas
from tests.support.access.waiting_writes import added_step
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.engine.variants import holding, with_params, with_root


@pytest.fixture
async def leased_step(stepped_home):
    write = await added_step(stepped_home)
    await write.run_until_approved()
    return await stepped_home.leased(write.command_id)


@pytest.fixture
async def evidence(leased_step):
    return await read(leased_step, checks._load_evidence, leased_step.saga)


async def read(leased, function, *arguments):
    return await leased.env.store.read(lambda conn: function(conn, leased.env.catalog, *arguments))


async def test_a_step_must_be_the_one_that_the_articles_page_showed(leased_step, evidence):
    saga = leased_step.saga

    async def problem(command=saga, **shown):
        changed = replace(evidence, step=replace(evidence.step, **shown))
        return await checks._coverage_problem(holding(leased_step, command), changed, saga.approvals[0])

    assert await problem() is None
    assert await problem(sends={"name": "figs"}) == checks._DIFFERS
    assert await problem(intent="propose_removed") == checks._DIFFERS
    assert await problem(with_root(saga, idempotency_key="a second command")) == checks._DIFFERS
    assert "have changed" in await problem(definition=1)
    assert "have changed" in await problem(policy_hash="earlier")
    assert "of its own" in await problem(with_params(saga, approvals_required=2))


async def test_a_step_on_a_system_of_high_risk_asks_for_its_own_approval(stepped_home):
    write = await added_step(stepped_home)
    stepped_home.desk.rewrite("[intent.item]", '[intent.item]\nrisk = "high"')
    await stepped_home.start(has_worker=False)
    (request,) = (await write.run()).approvals
    assert (request.state, stepped_home.effects()) == (ApprovalState.PENDING, [])
    assert "of its own" in request.reason


async def test_only_the_first_approval_of_a_step_comes_from_its_article(leased_step, evidence):
    (approval,) = leased_step.saga.approvals

    def after(*approvals):
        return holding(leased_step, replace(leased_step.saga, approvals=approvals))

    by_a_person = replace(approval, approval_id=approval.approval_id.removesuffix(APPROVAL_SUFFIX))
    assert await checks.verify_article_approval(after()) == (None, None)
    assert await checks.verify_article_approval(after(by_a_person)) == (None, None)
    assert checks._reason_to_ask_again(after(), evidence) is None
    assert "withdrawn" in checks._reason_to_ask_again(after(approval), evidence)
    assert "was changed" in checks._reason_to_ask_again(after(replace(approval, reason="article_changed")), evidence)


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE commands SET params = replace(params, ?, 'cmd_other') WHERE command_type = 'ITEM'",
        "UPDATE approvals SET subject = json_remove(subject, '$.added_steps') WHERE root_id = ?",
        "UPDATE approvals SET subject = json_set(subject, '$.added_steps.steps[0].name', 'other') WHERE root_id = ?",
    ],
    ids=["no article", "no steps", "another step"],
)
async def test_an_article_that_does_not_list_the_step_is_no_evidence(stepped_home, leased_step, evidence, statement):
    stepped_home.alter(statement, evidence.article.root.command_id)
    altered = await stepped_home.leased(leased_step.saga.root.command_id)
    assert await checks.verify_article_approval(altered) == (None, None)
    assert not await checks.is_signed_step(altered)
    assert await altered.env.store.read(partial(article_state.load_origin, command=altered.saga)) is None


async def test_a_step_counts_as_signed_only_unchanged_and_with_a_valid_signature(stepped_home, leased_step):
    assert await checks.is_signed_step(leased_step)
    assert not await checks.is_signed_step(holding(leased_step, with_root(leased_step.saga, idempotency_key="other")))
    stepped_home.alter("UPDATE approvals SET decided_by = 'operator:pat'")
    assert not await checks.is_signed_step(leased_step)


async def test_a_step_takes_only_a_short_value_from_an_earlier_one(leased_step, evidence, monkeypatch):
    monkeypatch.setattr(checks, "_result_of", lambda conn, command: {"id": "7", "text": "unseen " * 1000})

    async def scope_with(field):
        step = replace(evidence.step, reads=[(STEPS, "item", field)])
        return await read(leased_step, checks.load_scope, evidence.article, evidence.listed, step)

    assert (await scope_with("id"))[STEPS]["item"]["id"] == "7"
    with pytest.raises(IntakeRefused) as refused:
        await scope_with("text")
    assert refused.value.code == "reference_missing"


async def test_no_step_is_sent_once_its_approval_or_its_occasion_has_lapsed(leased_step, evidence):
    article = evidence.article
    listed = evidence.listed

    async def lapse(state=article, **changes):
        return await read(leased_step, article_state.lapse_reason, state, replace(listed, **changes))

    assert await lapse() is None
    assert "withdrawn" in await lapse(approval=replace(listed.approval, state=ApprovalState.VOID))
    assert "withdrawn" in await lapse(approval=replace(listed.approval, approval_id="apr_without_events"))
    assert "public again" in await lapse(preview=replace(listed.preview, occasion=Occasion.WITHDRAWAL))
    (pivot,) = (row for row in article.members if row.effect_class is EffectClass.PIVOT)
    for never_published in (
        replace(article, members=(replace(pivot, state=State.FAILED),)),
        replace(article, members=()),
        with_root(article, command_type="MAIL"),
        with_root(article, workflow_id="wf_other"),
    ):
        assert "not public" in await lapse(never_published)


async def test_no_step_is_sent_for_a_change_that_was_undone(leased_step, evidence, monkeypatch):
    monkeypatch.setattr(article_state, "undone_by", lambda conn, root: "cmd_undo")
    assert "undone" in await read(leased_step, article_state.lapse_reason, evidence.article, evidence.listed)


async def test_the_fence_holds_a_step_while_its_article_is_outdated_or_being_changed(
    leased_step, evidence, monkeypatch
):
    saga = leased_step.saga
    check = partial(fence._check_article, leased=leased_step, step_id=saga.members[-1].command_id, approval_id=None)
    await leased_step.env.store.read(check)
    monkeypatch.setattr(article_state, "lapse_reason", lambda *given: "the article is not public")
    with pytest.raises(fence.StepOutdated):
        await leased_step.env.store.read(check)
    monkeypatch.setattr(fence, "unsettled_write", lambda conn, article: evidence.article.root)
    with pytest.raises(fence.ArticleUnsettled):
        await leased_step.env.store.read(check)


@pytest.mark.parametrize(
    ("pivot", "phase", "is_unsettled"),
    [
        (State.OUTCOME_UNKNOWN, Phase.POST_PIVOT, True),
        (State.SUCCESS, Phase.POST_PIVOT, False),
        (State.QUEUED, Phase.PRE_PIVOT, False),
    ],
)
def test_an_edit_is_unsettled_from_its_fence_until_its_outcome(monkeypatch, pivot, phase, is_unsettled):
    edit = sagas.saga(publish=pivot, phase=phase)
    monkeypatch.setattr(article_state, "unfinished_roots", lambda *given: [edit.root])
    monkeypatch.setattr(article_state.registry, "load_saga", lambda conn, root_id: edit)
    assert bool(article_state.unsettled_write(None, edit.root)) is is_unsettled


async def test_a_step_asks_again_if_its_article_was_sent_from_another_copy_of_the_journal(leased_step, evidence):
    attempts = tuple(replace(each, incarnation="before the restore") for each in evidence.article.attempts)
    restored = replace(evidence, article=replace(evidence.article, attempts=attempts))
    assert "restored" in checks._reason_to_ask_again(leased_step, restored)


async def test_only_a_harmless_step_that_may_have_arrived_outlasts_its_article(leased_step, evidence, monkeypatch):
    monkeypatch.setattr(article_state, "lapse_reason", lambda *given: "the article is not public")

    async def check(is_harmless, *attempts):
        step = replace(evidence.step, is_harmless=is_harmless)
        monkeypatch.setattr(fence, "load_origin", lambda conn, saga: (evidence.article, evidence.listed, step))
        leased = holding(leased_step, replace(leased_step.saga, attempts=attempts))
        await leased.env.store.read(lambda conn: fence._check_article(conn, leased, "cmd_1", "apr_other"))

    await check(True, sagas.attempt("cmd_1"))
    with pytest.raises(fence.StepOutdated):
        await check(True)
    with pytest.raises(fence.StepOutdated):
        await check(False, sagas.attempt("cmd_1"))
