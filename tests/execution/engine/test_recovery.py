"""Crashes, lost leases and restores neither lose commands nor resend requests that may have landed."""

import asyncio
import json
import shutil
import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from execution.admission.intake import Intake
from execution.articles.publishing.gates.gates import APPROVAL
from execution.articles.publishing.saga import SEO_ARTICLE_PUBLISH_V6
from execution.articles.publishing.steps.mail import NOTIFY
from execution.catalog import Catalog
from execution.core.definition import CheckFinding, CheckGate
from execution.core.states import CANCELLED, NOT_RUN, CommandKind, State, Verdict
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.engine.orchestrator import run_saga
from execution.proposal import CommandView
from execution.store.access import authority
from server.app import SystemClock, UlidGenerator, open_installation
from server.configuration.loader import load_config
from server.gateway.records import StoreRecords
from server.setup.installing.init_home import create_home
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.backups import answer, backed_up, looked
from tests.system.integration.passage import CREATE, PUBLISH, PURGE, RECORD, STAGE
from tests.system.integration.world import PROPOSER, Process, World, eventually, person, proposal, world_at


@pytest.mark.behaviour("law.late-answer")
async def test_late_response_after_a_lost_lease_is_recorded_and_used(world: World) -> None:
    command_id = await world.until_approval()
    await world.approve(command_id)
    patient = replace(world.settings.looks, attempts_max=1_000)  # a slow machine looks more often before the answer
    async with world.another(looks=patient) as second:

        async def overtaken() -> None:
            """The answer is in this worker's hands; its lease runs out, and another worker takes the saga over."""
            world.clock.move_on(world.settings.lease_s + 1)
            world.arm("GET /wp-json/wp/v2/posts", FaultKind.STATUS_BEFORE, left=0, status=503)
            await run_saga(second.worker.env, command_id)
            world.sandbox.faults.clear()

        world.passage.after_send[PUBLISH] = overtaken
        await run_saga(world.first.worker.env, command_id)
        facts = await world.facts(command_id)
        assert facts.index("TAKEN_OVER") < facts.index("LATE_ANSWER")
        view = await world.settle(command_id, second)
    assert (view.state, view.live) == ("SUCCESS", True)
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]
    assert "sent" not in view.say_to_user.replace(view.command_id, "")


@pytest.mark.behaviour("incident.7")
async def test_failed_read_back_is_retried_without_publishing_again(
    world: World,
) -> None:
    command_id = await world.until_approval()
    await world.approve(command_id)

    async def unreadable() -> None:
        world.arm("GET /wp-json/wp/v2/", FaultKind.STATUS_BEFORE, left=3, status=503)

    world.passage.after_send[PUBLISH] = unreadable
    view = await world.settle(command_id)
    assert (view.state, view.live) == ("SUCCESS", True)
    log: Any = dict(world.sandbox.faults.to_json())["log"]
    assert [kind for kind, _ in log] == ["status_before"] * 3
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]


@pytest.mark.behaviour("incident.48")
async def test_only_the_failed_purge_batch_is_retried(tmp_path: Path) -> None:
    pages = ("{url}", *(f"https://blog.example/page/{number}/" for number in range(74)))
    async with world_at(tmp_path, purge=pages) as world:
        command_id = await world.until_approval()
        await world.approve(command_id)

        async def fail_the_second() -> None:
            world.arm("POST /cloudflare/", FaultKind.STATUS_BEFORE, status=503)

        world.passage.after_send[PURGE] = fail_the_second
        view = await world.settle(command_id)
        assert (view.state, view.live) == ("SUCCESS", True)
        purges: Any = world.sandbox.effects()["purges"]
        assert sorted(len(purge["addresses"]) for purge in purges) == [15, 30, 30]
        assert len({address for purge in purges for address in purge["addresses"]}) == 75
        assert world.passage.sent.count(PURGE) == 4


@pytest.mark.behaviour("threat.16")
async def test_two_workers_on_one_journal_drive_each_saga_once(world: World) -> None:
    async with world.another() as second:
        stop = asyncio.Event()
        workers = [asyncio.create_task(p.worker.run(stop)) for p in (world.first, second)]
        ids = [await world.accepted(proposal(article=f"article-{n}", slug=f"slug-{n}")) for n in range(6)]

        async def waiting(word: str) -> bool:
            return all([(await world.view(c)).state == word for c in ids])

        try:
            await eventually(lambda: waiting("AWAITING_APPROVAL"), "approvals asked for")
            await asyncio.gather(*(world.approve(c) for c in ids))
            await eventually(lambda: waiting("SUCCESS"), "published")
        finally:
            stop.set()
            await asyncio.gather(*workers)
    assert {name: world.passage.sent.count(name) for name in (CREATE, STAGE, PUBLISH, RECORD)} == {
        CREATE: 6,
        STAGE: 6,
        PUBLISH: 6,
        RECORD: 6,
    }


async def test_valid_lease_is_respected_and_an_expired_one_is_taken_over(world: World) -> None:
    command_id = await world.accepted()
    async with world.another() as second:

        async def not_yet() -> None:
            until_ms = (await world.saga(command_id)).root.lease_until_ms
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(world.clock, "now_ms", lambda: until_ms - 1)
                assert await run_saga(second.worker.env, command_id) is None
            assert (await world.saga(command_id)).root.lease_owner == "worker-1"

        world.passage.before_fence[CREATE] = not_yet
        await world.turn(command_id)
        assert (await world.saga(command_id)).root.lease_epoch == 1
    assert world.passage.sent[:1] == [CREATE]


@pytest.mark.behaviour("law.incarnation")
@pytest.mark.parametrize("approved", [False, True])
async def test_copied_journal_opens_reviews_and_sends_nothing(world: World, approved: bool) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    if approved:
        await world.approve(command_id)
    copy = world.path / "copy"
    copy.mkdir()
    world.store_copied_to(copy / "remit.db")
    sent = list(world.passage.sent)
    async with world.another("c", copy / "remit.db") as restored:
        assert restored.changed
        for _ in range(12):
            await run_saga(restored.worker.env, command_id)
            world.clock.move_on(3600)
        view = await restored.status.view(command_id)
    assert view is not None
    assert world.passage.sent == sent
    assert (view.state, view.answers.executed, view.live) == ("NEEDS_REVIEW", "unknown", False)
    assert "not known" in view.say_to_user
    assert {review.kind for review in view.reviews} >= {"OUTCOME_UNKNOWN"}
    assert view.phase == "POST_PIVOT"


async def test_restore_marker_covers_the_fence_of_a_sent_email(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    noted = json.loads(await asyncio.to_thread(Path(f"{world.database}.incarnation").read_text))["position"]
    with closing(sqlite3.connect(world.database)) as conn, conn:
        fenced = "SELECT max(position) FROM events WHERE type = 'FENCED'"
        assert noted >= conn.execute(fenced).fetchone()[0]


@pytest.mark.behaviour("threat.45")
async def test_a_restored_journal_adopts_what_was_published_after_the_backup(world: World) -> None:
    command_id = await world.until_approval()
    await world.approve(command_id)
    backup = world.path / "backup.db"
    with closing(sqlite3.connect(world.database)) as conn, closing(sqlite3.connect(backup)) as target:
        conn.backup(target)
    await world.settle(command_id)
    sent = list(world.passage.sent)
    async with world.another("r", backup) as restored:
        assert restored.changed
        for _ in range(6):
            await run_saga(restored.worker.env, command_id)
            world.clock.move_on(60)
        view = await restored.status.view(command_id)
    assert view is not None
    assert (view.live, view.phase) == (True, view.phase)
    assert view.phase != "PRE_PIVOT"
    assert world.passage.sent == sent


@pytest.mark.behaviour("law.overtaken")
@pytest.mark.parametrize("asked", [False, True])
async def test_journal_restored_from_before_approval_adopts_the_post_without_review(world: World, asked: bool) -> None:
    """From before the draft, or while a person was asked for the approval."""
    command_id = await world.accepted()
    backup = None if asked else backed_up(world)
    await world.settle(command_id)
    backup = backup or backed_up(world)
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    sent = list(world.passage.sent)
    async with world.another("r", backup) as restored:
        assert restored.changed
        view = await looked(world, restored, command_id)
    assert (view.state, view.live, view.done, view.ending) == ("SUCCESS", True, True, "completed")
    assert (view.reviews, view.follow_ups) == ((), ())
    assert view.approval.state == ("VOID" if asked else "NOT_REQUESTED")
    assert APPROVAL not in view.answers.succeeded
    assert '"Human approval" is on record' in view.say_to_user
    gates = [step.state for step in view.steps if step.kind is CommandKind.GATE]
    assert gates == ([State.SUCCESS, CANCELLED] if asked else [NOT_RUN, NOT_RUN])
    assert world.passage.sent == sent
    assert len(world.reality().posts) == 1


@pytest.mark.parametrize("asked", [False, True])
async def test_a_restored_journal_adopts_an_update_whose_working_copy_is_deleted(world: World, asked: bool) -> None:
    await world.published()
    command_id = await world.accepted(proposal(version=2, content="Second."))
    backup = None if asked else backed_up(world)
    await world.settle(command_id)
    backup = backup or backed_up(world)
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    sent = list(world.passage.sent)
    async with world.another("r", backup) as restored:
        view = await looked(world, restored, command_id)
    assert (view.state, view.live, view.reviews) == ("SUCCESS", True, ())
    assert world.passage.sent == sent
    assert len(world.reality().posts) == 1


async def answered(world: World, restored: Process, view: CommandView, verdict: Verdict) -> CommandView:
    """A person answers the one question, and the restored journal's worker goes on."""
    (asked,) = view.reviews
    await answer(world, restored, asked.review_id, verdict)
    return await looked(world, restored, view.command_id)


@pytest.mark.behaviour("law.overtaken")
async def test_a_message_that_a_restored_journal_would_send_waits_for_an_approval(world: World) -> None:
    command_id = await world.accepted(proposal(notify=["team"]))
    backup = backed_up(world)
    await world.settle(command_id)
    await world.approve(command_id)
    await world.settle(command_id)
    sent = list(world.passage.sent)
    async with world.another("r", backup) as restored:
        view = await looked(world, restored, command_id)
        (doubt,) = view.reviews
        assert (doubt.step, view.approval.state) == (NOTIFY, "NOT_REQUESTED")
        view = await answered(world, restored, view, Verdict.ABSENT)
        assert (view.state, view.live) == ("AWAITING_APPROVAL", True)
        world.clock.move_on(80 * 3600)
        view = await looked(world, restored, command_id)
    assert (view.state, view.answers.direction, view.approval.state) == ("AWAITING_APPROVAL", "forward", "PENDING")
    assert world.passage.sent == sent


async def test_restored_command_can_be_abandoned_while_a_later_version_is_live(world: World) -> None:
    """The backup knows the first version alone; both were published since."""
    first = await world.until_approval()
    backup = backed_up(world)
    await world.approve(first)
    assert (await world.settle(first)).state == "SUCCESS"
    await world.published(proposal(version=2, content="# Second"))
    async with world.another("r", backup) as restored:
        view = await looked(world, restored, first)
        assert [(asked.kind, asked.step) for asked in view.reviews] == [("CONFLICT", "PUBLISH_WORDPRESS_POST")]
        view = await answered(world, restored, view, Verdict.ABANDON)
        assert sorted(asked.step for asked in view.reviews) == ["CANCEL_PUBLICATION_RECORD", "TRASH_WORDPRESS_DRAFT"]
        for asked in view.reviews:
            await answer(world, restored, asked.review_id, Verdict.ABANDON)
        view = await looked(world, restored, first)
    assert (view.done, view.ending, view.live) == (True, "abandoned", False)
    assert "someone else made the article public" in view.say_to_user
    (post,) = world.reality().live
    assert "Second" in post["content"]


@pytest.mark.parametrize("verdict", [Verdict.ABANDON, Verdict.CONTINUE])
async def test_cancelling_after_a_restore_keeps_the_effects_of_a_lost_command(tmp_path: Path, verdict: Verdict) -> None:
    """The backup is from before the command, which is proposed anew and then called off."""
    async with world_at(tmp_path, archive=True) as world:
        backup = backed_up(world)
        await world.published()
        before = world.sandbox.effects()
        async with world.another("r", backup) as restored:
            again = (await restored.intake.propose(proposal(), PROPOSER)).command_id
            view = await answered(world, restored, await looked(world, restored, again), verdict)
            if not view.done:
                await restored.operations.cancel(again, operator="operator:olivia", reason="it is there")
                view = await looked(world, restored, again)
        assert (view.done, view.state) == (True, "FAILED")
        assert [world.sandbox.effects()[name] for name in ("branches", "posts")] == [
            before["branches"],
            before["posts"],
        ]
        assert before["branches"]


@pytest.mark.behaviour("law.answers")
async def test_reopened_review_shows_the_earlier_ruling_and_can_be_abandoned(world: World) -> None:
    """A restored journal would tell people of an article that lies in the trash by now: nobody can be shown it."""
    command_id = await world.accepted(proposal(notify=["team"]))
    backup = backed_up(world)
    await world.settle(command_id)
    await world.approve(command_id)
    await world.settle(command_id)
    sent = list(world.passage.sent)
    async with world.another("r", backup) as restored:
        view = await looked(world, restored, command_id)
        await person(world.sandbox.url, 1, None, "DELETE")
        view = await answered(world, restored, view, Verdict.ABSENT)
        assert [(asked.kind, asked.step) for asked in view.reviews] == [("STUCK", APPROVAL)]
        view = await answered(world, restored, view, Verdict.CONTINUE)
        saga = await restored.status.saga(command_id)
        assert saga is not None
        assert json.loads(saga.reviews[-1].facts) == {"code": "draft_trashed", "answered_before": "continue"}
        view = await answered(world, restored, view, Verdict.ABANDON)
    assert (view.state, view.ending, view.reviews) == ("SUCCESS", "completed_with_gaps", ())
    assert world.passage.sent == sent


async def test_worker_skips_commands_whose_definition_it_lacks(world: World) -> None:
    command_id = await world.accepted()
    before = await world.saga(command_id)
    async with world.another() as other:
        other.worker.env = replace(other.worker.env, catalog=Catalog([]))
        await other.worker.sweep()
        assert await run_saga(other.worker.env, command_id) is None
    assert await world.saga(command_id) == before
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


class Killed(BaseException):
    """The process ends here."""


async def killed_at(world: World, command_id: str, step: str) -> None:
    async def die() -> None:
        raise Killed

    world.passage.before_fence[step] = die
    with pytest.raises(Killed):
        await run_saga(world.first.worker.env, command_id)
    world.clock.move_on(world.settings.lease_s + 1)


@pytest.mark.behaviour("incident.33")
@pytest.mark.behaviour("incident.36")
@pytest.mark.behaviour("law.poison")
async def test_command_that_keeps_crashing_its_worker_is_quarantined_while_others_run(world: World) -> None:
    poison = await world.accepted()
    for _ in range(world.settings.claims_max):
        await killed_at(world, poison, CREATE)
    view = await world.settle(poison)
    assert (view.state, [r.kind for r in view.reviews]) == ("NEEDS_REVIEW", ["POISON"])
    assert world.passage.sent == []
    await world.published(proposal(article="article-2", slug="two"))
    world.passage.before_fence.clear()
    assert (await world.rule(poison, Verdict.CONTINUE)).state == "AWAITING_APPROVAL"


async def test_a_check_that_kills_its_worker_again_and_again_is_quarantined(world: World) -> None:
    async def kills(ports: object, context: object) -> tuple[CheckFinding, ...]:
        raise Killed

    parts = tuple(
        replace(part, check=kills) if isinstance(part, CheckGate) else part for part in SEO_ARTICLE_PUBLISH_V6.parts
    )
    env = world.first.worker.env
    intent = env.catalog.intents[SEO_ARTICLE_PUBLISH_V6.intent]
    poisoned = Catalog([replace(intent, definition=replace(SEO_ARTICLE_PUBLISH_V6, parts=parts))])
    world.first.worker.env = replace(env, catalog=poisoned)
    command_id = await world.accepted()
    for _ in range(world.settings.claims_max + 2):
        try:
            await run_saga(world.first.worker.env, command_id)
        except Killed:
            world.clock.move_on(world.settings.lease_s + 1)
    view = await world.view(command_id)
    assert (view.state, [r.kind for r in view.reviews]) == ("NEEDS_REVIEW", ["POISON"])


async def test_crashes_below_the_claim_limit_do_not_quarantine_a_command(world: World) -> None:
    command_id = await world.accepted()
    for _ in range(world.settings.claims_max - 2):
        await killed_at(world, command_id, CREATE)
    world.passage.before_fence.clear()
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


async def test_worker_crash_after_sending_is_reconciled_without_a_resend(world: World) -> None:
    command_id = await world.until_approval()
    await world.approve(command_id)

    async def die() -> None:
        raise Killed

    world.passage.after_send[PUBLISH] = die
    with pytest.raises(Killed):
        await run_saga(world.first.worker.env, command_id)
    assert (await world.check(command_id)).answers.executed == "unknown"
    world.clock.move_on(world.settings.lease_s + 1)
    async with world.another() as second:
        view = await world.settle(command_id, second)
    assert (view.state, view.live) == ("SUCCESS", True)
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]


async def test_saga_past_its_deadline_opens_a_review_and_can_be_abandoned(tmp_path: Path) -> None:
    async with world_at(tmp_path, deadline_s=3600.0) as world:
        command_id = await world.until_approval()
        world.clock.move_on(3601)
        view = await world.settle(command_id)
        assert (view.state, [r.kind for r in view.reviews]) == ("AWAITING_APPROVAL", ["STUCK"])
        assert view.answers.human is not None
        view = await world.rule(command_id, Verdict.ABANDON)
        assert (view.state, view.ending, view.done) == ("COMPENSATED", "abandoned", True)


@pytest.mark.behaviour("incident.85")
async def test_a_journal_locked_for_a_while_loses_nothing(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    blocker = sqlite3.connect(world.database, isolation_level=None, check_same_thread=False)

    async def lock() -> None:
        blocker.execute("BEGIN IMMEDIATE")
        asyncio.get_running_loop().call_later(0.5, blocker.execute, "COMMIT")

    world.passage.after_send[PUBLISH] = lock
    world.passage.after_send[RECORD] = lock
    view = await world.settle(command_id)
    blocker.close()
    assert view.state == "SUCCESS"
    assert [world.passage.sent.count(name) for name in (CREATE, STAGE, PUBLISH, RECORD)] == [1, 1, 1, 1]


async def test_marking_outcomes_unknown_after_a_restore_is_idempotent(world: World) -> None:
    command_id = await world.until_approval()
    ids = world.first.worker.env.ids
    for incarnation in ("inc_x", "inc_y"):
        await mark_all_outcomes_unknown(world.store, world.clock, ids, incarnation)
    saga = await world.saga(command_id)
    assert {row.state for row in saga.members if row.command_type == "PUBLISH_WORDPRESS_POST"} == {
        State.OUTCOME_UNKNOWN
    }
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    assert world.passage.sent == [CREATE, STAGE]


@pytest.mark.behaviour("threat.45")
async def test_opening_a_copied_home_freezes_it_and_marks_only_its_outcomes_unknown(tmp_path: Path) -> None:
    home, clock = tmp_path / "home", SystemClock()
    await asyncio.to_thread(create_home, home, clock=clock, ids=UlidGenerator(), tenant="acme", operator="olivia")
    async with open_installation(load_config(home)) as at:
        intake = Intake(at.store, at.catalog, clock, at.ids, at.engine)
        command_id = (await intake.propose(proposal(), PROPOSER)).command_id
    shutil.copytree(home, tmp_path / "copy")
    issued_s = clock.now_ms() // 1000 - 60

    async def states(where: Path) -> set[str]:
        async with open_installation(load_config(where)) as at:
            saga = await at.status.saga(command_id)
            assert saga is not None
            return {row.state for row in saga.members if row.kind is CommandKind.STEP}

    async def stands(where: Path) -> tuple[list[str], bool]:
        """What is frozen, and whether a token of before is refused."""
        async with open_installation(load_config(where)) as at:
            frozen = [each.scope for each in await at.store.read(authority.restrictions)]
            why = await StoreRecords(at.store, clock).why_not(frozenset(), issued_s=issued_s, expires_s=issued_s + 900)
            return frozen, why == "issued_before_restore"

    assert await states(home) == {State.AUTHORIZED}
    assert await states(tmp_path / "copy") == {State.OUTCOME_UNKNOWN}
    assert await states(tmp_path / "copy") == {State.OUTCOME_UNKNOWN}
    assert await stands(tmp_path / "copy") == (["freeze:all"], True)
    assert await stands(home) == ([], False)
