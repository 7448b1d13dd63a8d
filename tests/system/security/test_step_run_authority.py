"""Who may ask for and approve a run of steps, and what altering its rows achieves."""

from unittest.mock import AsyncMock

import pytest

from execution.core.plans.step_runs import RUN_KIND
from execution.engine import gates
from server.exits import CommandFailed
from server.operations.approvals.approvals import load_pending_approval
from server.operations.approvals.run_time import check_run_time
from tests.support.access.waiting_writes import added_step, pat_key, propose_plan, step_of_a_run
from tests.support.access.waiting_writes import stepped_home as stepped_home


async def ask_as_pat(home, command_id, step="item"):
    return await home.desk.asks("repeat", command_id, "--step", step, "--operator-key", str(pat_key(home)))


async def test_a_refused_request_leaves_the_old_step_alone(stepped_home):
    home = stepped_home
    old = await added_step(home)
    assert "Choose one of: item" in (await ask_as_pat(home, old.signed_id, "mail")).stdout
    await home.remit("freeze on --all --reason incident")
    assert "frozen" in (await ask_as_pat(home, old.signed_id)).stdout
    await home.remit("freeze off --all")
    home.desk.rewrite("[operator.pat]\n", '[operator.pat]\nroles = ["approve"]\n')
    assert "role_missing" in (await ask_as_pat(home, old.signed_id)).stdout
    await old.run()
    assert home.effects() == [old.effect]


async def test_only_an_article_has_steps_to_run(stepped_home):
    assert "not_an_article" in (await ask_as_pat(stepped_home, await propose_plan(stepped_home))).stdout


async def test_a_step_that_follows_only_withdrawals_cannot_be_run(stepped_home):
    article = await added_step(stepped_home, 'on = ["withdrawal"]\n')
    assert "has no step" in (await ask_as_pat(stepped_home, article.signed_id)).stdout


async def test_a_run_is_approved_neither_by_its_requester_nor_for_later(stepped_home):
    home = stepped_home
    run_id = (await ask_as_pat(home, (await added_step(home)).signed_id)).document["command_id"]
    request = (await home.run(run_id)).approvals[-1]
    own = await home.desk.asks("approve", run_id, "--hash", request.content_hash, "--operator-key", str(pat_key(home)))
    assert "proposer_cannot_approve" in own.stdout
    screen = await load_pending_approval(home.at, run_id)
    with pytest.raises(CommandFailed, match="as it is now"):
        check_run_time(home.at, screen, home.at.clock.now_ms() + 3_600_000)


async def test_approval_rules_are_not_considered_for_a_run(stepped_home, monkeypatch):
    home = stepped_home
    article = await added_step(home, token_options="--allow-rules")
    await home.remit("rule add drafts --intent publish --drafts --count 9")
    refused = await home.desk.asks("rule", "add", "runs", "--intent", RUN_KIND, "--count", "9")
    assert "A rule cannot approve" in refused.stdout

    # No rule can name a run, so the worker's own check shows only in that it does not look for one.
    try_rules = AsyncMock(wraps=gates.request_approval)
    monkeypatch.setattr(gates, "request_approval", try_rules)
    run_id = (await ask_as_pat(home, article.signed_id)).document["command_id"]
    (request,) = (await home.run(run_id)).approvals
    assert (request.state, try_rules.call_count, home.effects()) == ("PENDING", 0, [])


async def test_a_run_needs_as_many_approvers_as_its_article(stepped_home):
    home = stepped_home
    home.configure(f'[operator.quinn]\nkey = "{home.desk.staffed("quinn")}"\n')
    quinn_key = home.desk.home / "operators/quinn.pem"

    async def approve_as_quinn(command_id):
        request = (await home.run(command_id)).approvals[-1]
        assert (request.state, len(request.given)) == ("PENDING", 1)
        await home.remit(f"approve {command_id} --hash {request.content_hash} --operator-key {quinn_key}")
        await home.run(command_id)

    article = await added_step(home, token_options="--approvals 2")
    await approve_as_quinn(article.signed_id)
    run_id = (await ask_as_pat(home, article.signed_id)).document["command_id"]
    await home.approve(run_id)
    await approve_as_quinn(run_id)
    assert home.effects() == []
    await home.run(home.newest_command())
    assert home.effects() == [article.effect]


async def test_a_replaced_step_stays_ended_if_its_cancellation_is_removed(stepped_home):
    old = await added_step(stepped_home)
    await old.run_until_approved()
    await ask_as_pat(stepped_home, old.signed_id)
    stepped_home.alter("UPDATE commands SET ending = NULL WHERE command_id = ?", old.command_id)
    assert ((await old.run()).root.ending, stepped_home.effects()) == ("cancelled", [])


async def test_an_altered_plan_of_a_run_covers_no_step(stepped_home):
    write = await step_of_a_run(stepped_home)
    statement = "UPDATE commands SET params = json_set(params, '$.plan.post_id', '9') WHERE command_id = ?"
    stepped_home.alter(statement, write.signed_id)
    assert ([each.state for each in (await write.run()).approvals], stepped_home.effects()) == (["PENDING"], [])


async def test_the_step_of_a_run_asks_again_after_a_restore(stepped_home, monkeypatch):
    write = await step_of_a_run(stepped_home)
    monkeypatch.setattr(
        "execution.articles.added_steps.outdated.article_state.current_incarnation", lambda *_: "restored"
    )
    (request,) = (await write.run()).approvals
    assert ("may have been sent" in request.reason, stepped_home.effects()) == (True, [])


async def test_a_step_is_not_sent_unless_its_run_has_succeeded(stepped_home):
    write = await step_of_a_run(stepped_home)
    await write.run_until_approved()
    stepped_home.alter("UPDATE commands SET state = 'FAILED' WHERE command_id = ?", write.signed_id)
    assert ((await write.run()).root.ending, stepped_home.effects()) == ("cancelled", [])
