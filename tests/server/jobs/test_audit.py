"""`remit audit` compares the journal with external systems, reports differences and opens reviews."""

import asyncio
import contextlib
import json
import sqlite3
from collections.abc import AsyncIterator
from typing import Any

import pytest

from execution.core.states import Verdict
from execution.engine.observer import step_context
from execution.engine.scheduling.throttle import Throttle
from execution.ports import Ports
from execution.ports.alerts import Alert
from execution.store import incarnation
from server.app import Installation, open_for_inspection
from server.configuration.loader import load_config
from server.intents.ports import build_adapters
from server.jobs.alerts.delivery import AlertSender
from server.jobs.audit import audit_and_alert, audit_periodically
from server.simulation.sandbox.faults import FaultKind
from server.simulation.sandbox.webhooks import SECRET
from tests.support.desk import Desk, Finished
from tests.support.engine.heartbeats import record_heartbeat
from tests.support.engine.reviews import AUDIT, ask_again, lost_mail
from tests.system.integration.passage import CREATE, UPDATE
from tests.system.integration.world import World, person, proposal


def findings(done: Finished) -> list[tuple[str, str, str | None]]:
    return [(f["kind"], f["code"], f.get("step")) for f in done.document["findings"]]


async def test_audit_has_no_findings_when_external_state_is_unchanged(world: World, office: Desk) -> None:
    first = await world.published(proposal(notify=["team"]))
    await world.published(proposal(version=2, content="# Second"))
    rejected = await world.until_approval(proposal(article="other", slug="other"))
    await world.operations.reject(rejected, operator="operator:olivia", reason="no")
    await world.settle(rejected)
    before = world.reality()
    done = await office.asks(*AUDIT)
    assert (done.code, done.document["findings"], done.document["commands"]) == (0, [], 3), done.stdout
    assert done.document["looks"] >= 8
    replaced = await office.asks(*AUDIT, "--command", first)
    assert (replaced.code, replaced.document["commands"]) == (0, 1), "a later version is not drift"
    assert world.reality() == before


async def test_audit_has_no_findings_for_an_archived_command(world: World, office: Desk) -> None:
    world.clock.move_on(-3600)
    # Operator actions are dated no earlier than the journal's clock high-water mark, so that must go back too.
    await world.store.transact(lambda conn: incarnation.lower_clock_high_water(conn, world.clock.now_ms()))
    rejected = await world.until_approval(proposal(content="Rejected."))
    await world.operations.reject(rejected, operator="operator:olivia", reason="no")
    await world.settle(rejected)
    world.clock.move_on(3600)
    await world.until_approval(proposal(article="other", slug="other"))
    assert (await office.asks("archive", "--older-than", "1s")).code == 0
    assert await world.events(rejected) == ()
    done = await office.asks(*AUDIT)
    assert (done.code, findings(done)) == (0, [])


async def vanished(world: World) -> str:
    command_id = await world.published()
    post = (await world.step(command_id, "PUBLISH_WORDPRESS_POST")).external_resource_id
    await person(world.sandbox.url, int(post or 0), {}, "DELETE")
    return command_id


@pytest.mark.behaviour("audit.finds")
async def test_audit_of_a_deleted_post_opens_a_review_and_clears_its_live_status(world: World, office: Desk) -> None:
    command_id = await vanished(world)
    done = await office.asks(*AUDIT)
    assert (done.code, findings(done)) == (1, [("DRIFT", "gone", "PUBLISH_WORDPRESS_POST")])
    reported = await world.view(command_id)
    assert (reported.live, reported.answers.diverged, reported.reviews) == (False, True, ())
    asked = await office.asks(*AUDIT, "--open-reviews")
    (finding,) = asked.document["findings"]
    view = await world.view(command_id)
    assert [(review.review_id, review.kind) for review in view.reviews] == [(finding["review_id"], "DRIFT")]
    assert (view.state, view.live, view.done, view.answers.diverged) == ("SUCCESS", False, False, True)
    assert "no longer matches what was approved" in view.say_to_user
    events = [e for e in await world.events(command_id) if e.type == "OBSERVED"]
    assert json.loads(events[-1].body)["query"] == "audit"
    assert events[-1].actor == "operator:olivia"


async def test_audit_opens_one_review_per_manual_edit(world: World, office: Desk) -> None:
    command_id = await world.published()
    post = int((await world.step(command_id, "PUBLISH_WORDPRESS_POST")).external_resource_id or 0)
    await world.edit(post, content="by hand")
    first = await office.asks(*AUDIT, "--open-reviews")
    assert findings(first) == [("DRIFT", "changed", "PUBLISH_WORDPRESS_POST")]
    again = (await office.asks(*AUDIT, "--open-reviews")).document["findings"]
    assert [(f["known"], f["review_id"]) for f in again] == [(True, first.document["findings"][0]["review_id"])]
    assert (await world.rule(command_id, Verdict.CONTINUE, "we like it so")).done
    settled = (await office.asks(*AUDIT, "--open-reviews")).document["findings"]
    assert [finding["known"] for finding in settled] == [True]
    assert len((await world.saga(command_id)).reviews) == 1
    await world.edit(post, content="by hand, again")
    assert not (await office.asks(*AUDIT, "--open-reviews")).document["findings"][0]["known"]
    assert len((await world.saga(command_id)).reviews) == 2


async def test_ruling_marks_a_manually_restored_post_as_live_again(world: World, office: Desk) -> None:
    command_id = await world.published()
    step = await world.step(command_id, "PUBLISH_WORDPRESS_POST")
    content = world.reality().posts[step.external_resource_id or ""]["content"]
    await world.edit(int(step.external_resource_id or 0), content="by hand")
    await office.asks(*AUDIT, "--open-reviews")
    assert not (await world.view(command_id)).live
    await world.edit(int(step.external_resource_id or 0), content=content)
    view = await world.rule(command_id, Verdict.CONTINUE, "put it back")
    assert (view.live, view.done, view.answers.diverged) == (True, True, False)
    await world.edit(int(step.external_resource_id or 0), content="by hand")
    assert not (await office.asks(*AUDIT)).document["findings"][0]["known"]


async def test_a_second_object_under_the_same_marker_is_a_duplicate(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    draft = await world.step(command_id, "CREATE_WORDPRESS_DRAFT")
    slug = world.reality().posts[draft.external_resource_id or ""]["slug"]
    await world.approve(command_id)
    await world.settle(command_id)
    await person(world.sandbox.url, None, {"title": "ghost", "slug": slug, "status": "draft"})
    done = await office.asks(*AUDIT, "--open-reviews")
    assert ("DUPLICATE", "several_rows", "CREATE_WORDPRESS_DRAFT") in findings(done)
    assert "DUPLICATE" in [review.kind for review in (await world.view(command_id)).reviews]


async def test_a_draft_that_was_taken_out_of_the_trash_is_found(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    draft = (await world.step(command_id, "CREATE_WORDPRESS_DRAFT")).external_resource_id
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    await world.edit(int(draft or 0), status="publish")
    assert ("DRIFT", "live", "TRASH_WORDPRESS_DRAFT") in findings(await office.asks(*AUDIT))


async def test_a_row_that_somebody_changed_in_the_table_is_found(world: World, office: Desk) -> None:
    await world.published()
    world.table.execute("UPDATE remit_publications SET status = 'cancelled'")
    assert findings(await office.asks(*AUDIT)) == [("DRIFT", "already_cancelled", "RECORD_PUBLICATION")]


async def test_audit_skips_an_article_with_an_update_in_progress(world: World, office: Desk) -> None:
    await world.published()
    second = await world.until_approval(proposal(version=2, content="# Second"))
    await world.approve(second)
    world.arm("POST /wp-json/wp/v2/posts/1", FaultKind.DROP_AFTER)

    async def unreadable() -> None:
        world.arm("GET /wp-json/wp/v2/", FaultKind.STATUS_BEFORE, left=0, status=503)

    world.passage.after_send[UPDATE] = unreadable
    await world.turn(second)
    assert (await world.view(second)).answers.unknown
    world.sandbox.faults.clear()
    done = await office.asks(*AUDIT)
    assert (done.code, done.document["in_motion"]) == (0, 1), done.stdout


async def test_audit_reports_an_unreadable_site_without_opening_reviews(world: World, office: Desk) -> None:
    for article in ("first", "second", "third"):
        await world.published(proposal(article=article, slug=article))
    world.arm("GET /wp-json/wp/v2/", FaultKind.STATUS_BEFORE, left=0, status=403)
    done = await office.asks(*AUDIT, "--open-reviews")
    assert {(kind, code) for kind, code, _ in findings(done)} == {("UNREADABLE", "firewall_blocked")}
    by_system = {finding["about"]: finding for finding in done.document["findings"]}
    assert by_system["wordpress"]["facts"]["times"] == 3  # after that it is left alone
    assert {"wordpress blog", "wordpress shop"} < by_system.keys()  # what they list is not known either
    assert done.code == 1
    assert all(not saga.reviews for saga in [await world.saga(c) for c in await _commands(world)])


async def _commands(world: World) -> list[str]:
    return [view.command_id for view in await world.first.status.recent("acme", None, 10)]


async def test_audit_reports_a_neglected_review_until_it_is_assigned(world: World, office: Desk) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    await world.settle(command_id)
    _age(world, "reviews", "opened_at_ms", 5)
    done = await office.asks(*AUDIT)
    assert ("REVIEW_FORGOTTEN", "outcome_unknown", "SEND_NOTIFICATION") in findings(done)
    review = await world.review(command_id)
    assert (await office.asks("review", "take", review.review_id)).code == 0
    assert "REVIEW_FORGOTTEN" not in {kind for kind, _, _ in findings(await office.asks(*AUDIT))}


async def test_single_command_audit_finds_its_review_among_hundreds(world: World, office: Desk) -> None:
    await lost_mail(world)
    ask_again(world, "OUTCOME_UNKNOWN", times=600)
    command_id = await lost_mail(world, "another")
    _age(world, "reviews", "opened_at_ms", 5)
    done = await office.asks(*AUDIT, "--command", command_id)
    assert ("REVIEW_FORGOTTEN", "outcome_unknown", "SEND_NOTIFICATION") in findings(done)


def _age(world: World, table: str, column: str, days: int) -> None:
    with sqlite3.connect(world.database) as database:
        database.execute(f"UPDATE {table} SET {column} = {column} - {days * 86_400_000}")
    database.close()


@pytest.mark.behaviour("incident.33")
async def test_audit_opens_a_review_for_a_stalled_command(world: World, office: Desk) -> None:
    command_id = await world.accepted()
    await world.turn(command_id)
    for table, column in (("events", "at_ms"), ("commands", "created_at_ms")):
        _age(world, table, column, 1)
    with sqlite3.connect(world.database) as database:
        database.execute(
            "UPDATE commands SET next_check_at_ms = NULL, blockers = '', state = 'RUNNING' WHERE parent_id IS NULL"
        )
        database.execute("DELETE FROM approvals")
    database.close()
    done = await office.asks(*AUDIT, "--open-reviews")
    assert findings(done) == [("STUCK", "nothing_is_due", "SEO_ARTICLE_PUBLISH")]
    assert [r.kind for r in (await world.view(command_id)).reviews] == ["GHOST_RUNNING"]


async def test_audit_finds_the_oldest_stalled_command_among_thousands_waiting(world: World, office: Desk) -> None:
    oldest = await world.until_approval()
    for table, column in (("events", "at_ms"), ("commands", "created_at_ms")):
        _age(world, table, column, 1)
    with sqlite3.connect(world.database) as database:
        _copy(database, "commands", oldest, 2_100, "root_id", "idempotency_key")
        database.execute("UPDATE commands SET next_check_at_ms = 1 WHERE command_id = ?", (oldest,))
        database.execute("UPDATE commands SET blockers = '', state = 'RUNNING' WHERE command_id = ?", (oldest,))
        database.execute("DELETE FROM approvals")
    database.close()
    (finding,) = (await office.asks(*AUDIT)).document["findings"]
    assert (finding["code"], finding["command_id"]) == ("due_and_not_done", oldest)

    await record_heartbeat(world.store, world.clock.now_ms(), running=1)
    assert (await office.asks(*AUDIT)).document["findings"] == []  # it is only queued


def _copy(database: sqlite3.Connection, table: str, command_id: str, count: int, *named: str) -> None:
    """So many newer commands like that one."""
    columns = [row[1] for row in database.execute(f"PRAGMA table_info({table})")]
    changed = {name: f"{name} || '_' || value" for name in ("command_id", *named)} | {
        "created_at_ms": "created_at_ms + 1"
    }
    values = ", ".join(changed.get(column, column) for column in columns)
    numbers = f"WITH RECURSIVE n(value) AS (SELECT 1 UNION ALL SELECT value + 1 FROM n WHERE value < {count})"
    database.execute(
        f"{numbers} INSERT INTO {table} SELECT {values} FROM {table}, n WHERE command_id = ?", (command_id,)
    )


async def test_audit_finds_a_stalled_compensation(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    refusal = '{"code":"rest_cannot_delete","message":"no","data":{"status":403}}'
    world.arm("DELETE /wp-json/wp/v2/posts/1", FaultKind.STATUS_BEFORE, status=403, body=refusal)
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    _age(world, "events", "at_ms", 1)
    (finding,) = (await office.asks(*AUDIT)).document["findings"]
    assert (finding["kind"], finding["code"]) == ("COMPENSATION_UNFINISHED", "unwinding_stands_still")
    assert finding["facts"]["steps"] == {"CREATE_WORDPRESS_DRAFT": "FAILED"}
    assert finding["known"]  # a person is asked already


async def test_audit_finds_a_draft_created_late_after_cancellation(world: World, office: Desk) -> None:
    """The declared bounds did not hold: a draft appears although its absence was concluded."""
    command_id = await world.accepted()
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)

    async def cancel() -> None:
        await world.operations.cancel(command_id, operator="operator:olivia", reason="no")

    world.passage.after_send[CREATE] = cancel
    assert (await world.settle(command_id)).state == "FAILED"
    assert findings(await office.asks(*AUDIT)) == []
    saga = await world.saga(command_id)
    slug = await _draft_slug(world, saga)
    await person(world.sandbox.url, None, {"title": "ghost", "slug": slug, "status": "draft"})
    assert findings(await office.asks(*AUDIT)) == [("DUPLICATE", "exists_after_undoing", "CREATE_WORDPRESS_DRAFT")]


@pytest.mark.behaviour("review.removes")
async def test_audit_finds_a_draft_created_after_compensation_and_a_ruling_removes_it(
    world: World, office: Desk
) -> None:
    command_id = await world.until_approval()
    (draft,) = world.reality().posts.values()
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    late = {name: draft[name] for name in ("title", "content", "excerpt", "slug")}
    await person(world.sandbox.url, None, {**late, "status": "draft"})
    assert findings(await office.asks(*AUDIT, "--open-reviews")) == [
        ("DUPLICATE", "exists_after_undoing", "CREATE_WORDPRESS_DRAFT")
    ]
    review_id = (await world.review(command_id)).review_id
    shown = await office.asks("review", "show", review_id)
    offered = {option["verdict"]: option["would"] for option in shown.document["verdicts"]}
    assert offered.keys() == {"compensate", "continue"}
    assert offered["compensate"].startswith("Remove the duplicate 2 ")
    signed = await office.asks("review", "rule", review_id, "compensate", "--reason", "one too many")
    assert [one["id"] for one in signed.document["removes"]] == ["2"]
    view = await world.settle(command_id)
    assert (view.state, view.done, view.answers.compensation) == ("COMPENSATED", True, "done")
    assert [post["status"] for post in world.reality().posts.values()] == ["trash", "trash"]
    assert findings(await office.asks(*AUDIT)) == []


async def _draft_slug(world: World, saga: Any) -> str:
    row = saga.find_part("CREATE_WORDPRESS_DRAFT")
    definition = world.first.worker.env.catalog.definition(saga.root.command_type, saga.root.definition_version)
    plan = json.loads(saga.root.params)["plan"]
    installation = world.first.worker.env.installation
    return f"remit-{step_context(saga, definition, row.command_id, installation=installation, plan=plan).marker}"


def test_audit_fails_with_advice_when_the_sandbox_is_not_running(desk: Desk) -> None:
    refused = desk.remit("audit")
    assert (refused.code, refused.error) == (1, "config_invalid")
    assert "remit sandbox" in refused.document["error"]["fix"]


def test_audit_since_option_must_be_an_age_or_a_past_time(desk: Desk) -> None:
    for start in ("yesterday", "", "9999-01-01"):
        assert desk.remit("audit", "--since", start).code == 2


async def test_audit_since_option_takes_a_day(world: World, office: Desk) -> None:
    command_id = await world.published()
    await world.edit(
        int((await world.step(command_id, "PUBLISH_WORDPRESS_POST")).external_resource_id or 0), content="x"
    )
    assert len(findings(await office.asks(*AUDIT, "--since", "2020-01-31"))) == 1
    assert findings(await office.asks(*AUDIT, "--since", "0s")) == []


async def test_a_row_that_no_command_accounts_for_is_an_orphan(world: World, office: Desk) -> None:
    await world.published()
    world.table.execute(
        "INSERT INTO remit_publications SELECT 'left-by-another-journal', site, article_id, 7, status, title, "
        "content_hash, post_id, url, 'cmd_x', 1, changed_at FROM remit_publications"
    )
    assert findings(await office.asks(*AUDIT)) == [("ORPHAN", "no_command_here", None)]
    (finding,) = (await office.asks(*AUDIT)).document["findings"]
    assert finding["about"] == "publications left-by-another-journal"


async def test_a_draft_that_no_command_accounts_for_is_an_orphan(world: World, office: Desk) -> None:
    await world.published()
    await world.until_approval(proposal(article="other", slug="other"))
    slug = "remit-abcdefghijklmnopqrstuvwx"
    await person(world.sandbox.url, None, {"title": "ghost", "slug": slug, "status": "draft"})
    found = (await office.asks(*AUDIT)).document["findings"]
    about = {(finding["kind"], finding["facts"]["marker"]) for finding in found}
    assert about == {("ORPHAN", slug.removeprefix("remit-"))}  # asked once for each site that is configured


class Heard:
    """A notifier that keeps what it is told."""

    def __init__(self) -> None:
        self.alerts: asyncio.Queue[Alert] = asyncio.Queue()

    async def alert(self, alert: Alert) -> None:
        self.alerts.put_nowait(alert)


@contextlib.asynccontextmanager
async def opened_beside(world: World, office: Desk, section: str) -> AsyncIterator[tuple[Installation, Ports]]:
    office.settings.write_text(office.settings.read_text() + section)
    async with open_for_inspection(load_config(office.home)) as at:
        outside = build_adapters(at)
        try:
            yield at, outside.ports
        finally:
            await outside.aclose()


@pytest.mark.behaviour("incident.33")
@pytest.mark.behaviour("audit.scheduled")
async def test_periodic_audit_alerts_once_per_new_finding(world: World, office: Desk) -> None:
    command_id = await vanished(world)
    async with opened_beside(world, office, "[audit]\nevery_h = 1\npace_s = 0\n") as (at, ports):
        heard = [Heard(), Heard()]
        both = [
            asyncio.create_task(audit_periodically(at, ports, Throttle(at.clock), one)) for one in heard
        ]  # two workers
        done, _ = await asyncio.wait(
            [asyncio.create_task(one.alerts.get()) for one in heard], return_when="FIRST_COMPLETED"
        )
        (alert,) = [task.result() for task in done]
        assert alert.summary == "new audit findings: 1"
        assert command_id in alert.lines[0]
        for task in both:
            task.cancel()
        await asyncio.gather(*both, return_exceptions=True)
        assert [one.alerts.qsize() for one in heard] == [0, 0]
    assert [review.kind for review in (await world.view(command_id)).reviews] == ["DRIFT"]
    symptoms = {s["code"]: s for s in (await office.asks("doctor", "--offline")).document["symptoms"]}
    assert "1 findings" in symptoms["audited"]["detail"]


async def test_orphan_triggers_one_alert_and_another_if_it_reappears(world: World, office: Desk) -> None:
    left = (
        "INSERT INTO remit_publications SELECT 'left', site, article_id, 7, status, title, "
        "content_hash, post_id, url, 'cmd_x', 1, changed_at FROM remit_publications"
    )
    await world.published()
    async with opened_beside(world, office, "[audit]\nevery_h = 1\npace_s = 0\n") as (at, ports):
        heard = Heard()
        told = []
        for change in (left, "SELECT 1", "DELETE FROM remit_publications WHERE key = 'left'", left):
            world.table.execute(change)
            await audit_and_alert(at, ports, Throttle(at.clock), heard)
            told.append(heard.alerts.qsize())
    assert told == [1, 1, 1, 2]


async def test_successive_audits_cycle_through_all_ended_commands(world: World, office: Desk) -> None:
    """One of the newest and one older command each time."""
    names = ("first", "second", "third")
    commands = [await world.published(proposal(article=name, slug=name)) for name in names]
    posts = [(await world.step(command, "PUBLISH_WORDPRESS_POST")).external_resource_id or "" for command in commands]
    heard, found = Heard(), []
    async with opened_beside(world, office, "[audit]\ncommands_max = 1\npace_s = 0\n") as (at, ports):
        for gone in (0, None, None, 1, None, 2):
            if gone is not None:
                await person(world.sandbox.url, int(posts[gone]), {}, "DELETE")
            await audit_and_alert(at, ports, Throttle(at.clock), heard)
            found.append([names[n] for n in range(3) if (await world.saga(commands[n])).reviews])
    assert found == [[], [], ["first"], ["first"], ["first", "second"], list(names)]


async def test_alert_is_emailed_to_each_list_and_relay_failures_are_logged(
    world: World, office: Desk, caplog: pytest.LogCaptureFixture
) -> None:
    async with opened_beside(world, office, "") as (at, ports):
        alerts = AlertSender(ports=ports, ids=at.ids, config=at.config, names=("team", "board"))
        alert = Alert(kind="audit.findings", summary="2 new findings of the audit", lines=("DRIFT gone", "ORPHAN x"))
        await alerts.alert(alert)
        messages = world.reality().messages
        assert sorted(each["recipients"] for each in messages) == [["board@remit.invalid"], ["team@remit.invalid"]]
        assert all("DRIFT gone" in message["content"] for message in messages)
        world.arm("SMTP DATA", FaultKind.STATUS_BEFORE, status=451)
        await alerts.alert(alert)
    assert len(world.reality().messages) == 3
    assert "the alert to list team failed" in caplog.text


async def test_alert_is_delivered_as_a_signed_webhook(world: World, office: Desk) -> None:
    secret = office.home / "secrets" / "hook.secret"
    secret.touch(mode=0o600)
    secret.write_text(SECRET)
    section = f'[notify.hook]\nurl = "{world.sandbox.url}/webhooks/hook"\nsecret_file = "secrets/hook.secret"\n'
    async with opened_beside(world, office, section) as (at, ports):
        alerts = AlertSender(ports=ports, ids=at.ids, config=at.config, names=("hook",))
        await alerts.alert(Alert(kind="audit.findings", summary="1 new findings of the audit", lines=("DRIFT gone",)))
    deliveries: Any = world.sandbox.effects()["webhooks"]
    (taken,) = deliveries
    assert json.loads(taken["body"])["type"] == "remit.audit.findings"
    assert "DRIFT gone" in taken["body"]


def test_unknown_audit_notification_list_is_a_configuration_error(desk: Desk) -> None:
    desk.rewrite("every_h = 24\n", 'notify = ["nobody"]\n')
    refused = desk.remit("ls")
    assert (refused.code, refused.error) == (1, "config_invalid")
    assert "audit.notify" in refused.document["error"]["message"]


@pytest.mark.parametrize("deleted", [False, True])
async def test_a_drift_review_closes_once_a_later_version_is_published(world, office, deleted):
    first = await (vanished(world) if deleted else world.published())
    if not deleted:
        await world.edit(int((await world.step(first, "PUBLISH_WORDPRESS_POST")).external_resource_id), content="x")
    await office.asks(*AUDIT, "--open-reviews")
    second = await world.accepted(proposal(version=2, content="# Second"))
    for _ in range(6):
        if (view := await world.settle(second)).state == "SUCCESS":
            break
        assert [review.kind for review in (await world.view(first)).reviews] == ["DRIFT"]
        await (world.rule(second, Verdict(view.reviews[0].verdicts[0])) if view.reviews else world.approve(second))
    earlier = await world.view(first)
    assert (view.live, earlier.live, earlier.done, earlier.reviews) == (True, False, True, ())
    assert findings(await office.asks(*AUDIT)) == []
    assert (await office.asks("verify")).code == 0


@pytest.mark.parametrize(
    ("match", "kind", "status", "delivered"),
    [
        ("SMTP MAIL", FaultKind.STATUS_BEFORE, 451, 1),
        ("SMTP MAIL", FaultKind.STATUS_BEFORE, 550, 0),
        ("SMTP DATA", FaultKind.DROP_AFTER, 250, 1),
    ],
)
async def test_only_an_alert_that_was_not_sent_is_retried(world, office, monkeypatch, match, kind, status, delivered):
    monkeypatch.setattr("server.jobs.alerts.delivery.RETRY_DELAYS_S", (0,) * 5)
    world.arm(match, kind, status=status, left=3)
    async with opened_beside(world, office, "") as (at, ports):
        alerts = AlertSender(ports=ports, ids=at.ids, config=at.config, names=("team",))
        retrying = asyncio.create_task(alerts.retry_unsent())
        await alerts.alert(Alert(kind="questions.open", summary="1 approval waiting"))
        await asyncio.wait_for(alerts.unsent.join(), 120)
        retrying.cancel()
        await asyncio.wait({retrying})
    assert len(world.reality().messages) == delivered
