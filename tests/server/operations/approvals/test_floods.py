"""A flood of proposals is grouped in listings and alerts, while each approval still covers one hash."""

import json
import sqlite3
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import Any

import pytest
import typer

from execution.store.access.token_replays import ReplayedToken, record_replay
from execution.store.errors import StoreUnavailable
from server.app import open_for_inspection, open_installation
from server.cli.approvals import bulk as bulk_approvals
from server.configuration.loader import load_config
from server.gateway import gateway
from server.gateway.tools import IncomingToolCall
from server.jobs.alerts import digest
from tests.support.desk import OPERATOR, Desk
from tests.support.engine.proposals import flood
from tests.system.integration.world import PROPOSER, World, decided, proposal

ARTICLE = {"version": 1, "site": "blog", "title": "Coffee", "content": "# Fresh water", "wait_seconds": 0}
PERIOD_MS = 15 * 60_000
LOW = {"risk_class": "low", "uses_max": 1_000}


def key_of_olivia(office: Desk) -> tuple[str, str]:
    return "--operator-key", str(office.home / "operators" / f"{OPERATOR}.pem")


@asynccontextmanager
async def agent(desk: Desk) -> AsyncIterator[Callable[..., Awaitable[str]]]:
    """Proposes with the token in the writer's file; answers with a code or the command's id."""
    config = load_config(desk.home, token_file=desk.home / "tokens" / "writer")
    async with open_installation(config) as at:
        tools = at.tools()

        async def ask(**changes: str) -> str:
            given = {**ARTICLE, **changes}
            call = IncomingToolCall(name="propose_publish", arguments=given, caller=at.token_file(), envelope=given)
            answer = (await tools.call(call)).result.model_dump(mode="json", exclude_none=True)
            return str(answer.get("code") or answer["command_id"])

        yield ask


def asked_anew(world: World, command_id: str) -> None:
    """What a worker does when the ground under a question has changed: another subject, another hash."""
    with sqlite3.connect(world.database) as journal:
        change = (
            "UPDATE approvals SET subject = replace(subject, 'coffee', 'poison'), content_hash = ? WHERE root_id = ?"
        )
        assert journal.execute(change, ("0" * 64, command_id)).rowcount == 1
    journal.close()


def states(world: World) -> dict[str, str]:
    with sqlite3.connect(world.database) as journal:
        found = dict(journal.execute("SELECT root_id, state FROM approvals").fetchall())
    journal.close()
    return found


@pytest.mark.behaviour("incident.71")
@pytest.mark.behaviour("questions.grouped")
async def test_similar_approval_requests_are_grouped_without_hiding_others(world: World, office: Desk) -> None:
    await decided(world, **LOW)
    other = await world.until_approval(proposal(), replace(PROPOSER, principal="agent:other", decision_id="dec_other"))
    await flood(world, 6)
    await flood(world, 2, first=6, approvals_required=2, decision_id="dec_two")
    await decided(world, **LOW, decision_id="dec_two")
    listed = (await office.asks("ls")).document
    assert [(each["principal"], each["count"], each["asked"]) for each in listed["waiting"]] == [
        ("agent:other", 1, "APPROVAL"),
        ("agent:writer", 6, "APPROVAL"),
        ("agent:writer", 2, "APPROVAL"),
    ]
    assert len(listed["commands"]) == 9
    told = (await office.asks("ls", as_json=False)).stdout
    assert f"`remit approve {other} --home {office.home}`" in told
    assert f"`remit approve --many --access {PROPOSER.decision_id} --home {office.home}`" in told
    assert f"`remit approve {listed['waiting'][2]['example']} --home" in told, "--many excludes two-person approvals"
    assert (told.count("flood-"), "and 3 more" in told) == (5, True)
    for options in (["--state", "awaiting_approval"], ["--limit", "200"]):
        asked_for = (await office.asks("ls", *options, as_json=False)).stdout
        assert [each for each in listed["commands"] if each["command_id"] not in asked_for] == []


@pytest.mark.behaviour("incident.71")
@pytest.mark.behaviour("questions.told")
async def test_pending_approvals_are_batched_into_one_alert_per_period(world: World, office: Desk) -> None:
    def now(later_ms: int = 0) -> int:
        return world.clock.now_ms() + digest.WRITTEN_WITHIN_MS + later_ms

    async with (
        open_for_inspection(load_config(office.home)) as one,
        open_for_inspection(load_config(office.home)) as two,
    ):
        assert await digest.claim_due_alerts(one, now()) == ()
        await flood(world, 3)
        told_at = now(1)
        (alert,) = await digest.claim_due_alerts(one, told_at)
        assert (alert.kind, alert.summary) == ("questions.open", "3 approvals or reviews waiting, 3 new")
        (line,) = alert.lines
        assert line.startswith("3 changes in blog for writer, waiting for approval since ")
        assert "Run `remit approve " in line
        await flood(world, 2, first=3)
        for worker in (one, two):
            assert await digest.claim_due_alerts(worker, told_at + PERIOD_MS - 1) == ()
        (alert,) = await digest.claim_due_alerts(two, told_at + PERIOD_MS)
        assert alert.summary == "5 approvals or reviews waiting, 2 new"
        assert await digest.claim_due_alerts(one, told_at + 3 * PERIOD_MS) == (), "what was told is not told again"


@pytest.mark.behaviour("questions.told")
async def test_alerts_continue_after_a_clock_that_ran_ahead_is_corrected(world: World, office: Desk) -> None:
    async with open_for_inspection(load_config(office.home)) as at:
        await flood(world, 1)
        assert len(await digest.claim_due_alerts(at, world.clock.now_ms() + 365 * 86_400_000)) == 1
        await flood(world, 1, first=1)
        now_ms = world.clock.now_ms() + digest.WRITTEN_WITHIN_MS
        (alert,) = await digest.claim_due_alerts(at, now_ms)
        assert alert.summary == "2 approvals or reviews waiting, 2 new"
        assert await digest.claim_due_alerts(at, now_ms + 1) == (), "once"


@pytest.mark.behaviour("incident.71")
@pytest.mark.behaviour("approve.many")
async def test_bulk_approval_covers_only_unchanged_hashes_that_were_shown(world: World, office: Desk) -> None:
    await decided(world, **LOW)
    kept, changed, cancelled = await flood(world, 3)
    look = ("approve", "--many", "--agent", "writer")
    items = (await office.asks(*look, "--show")).document["items"]
    assert [item["command_id"] for item in items] == [kept, changed, cancelled]
    assert all(item["bytes"] and item["lines_added"] and "flood-" in item["address"] for item in items)
    asked_anew(world, changed)
    await world.operations.cancel(cancelled, operator="operator:olivia", reason="no")
    late = (await flood(world, 1, first=3))[0]
    named = [word for item in items for word in ("--hash", item["content_hash"])]
    done = await office.asks(*look, *named, *key_of_olivia(office))
    assert (done.code, done.document["approved"]) == (1, [kept])
    assert {each["code"] for each in done.document["refused"]} == {"not_as_shown"}
    assert len(done.document["refused"]) == 2
    found = states(world)
    assert (found[kept], found[changed], found[late]) == ("APPROVED", "PENDING", "PENDING")
    assert (await world.settle(kept)).state == "SUCCESS", "the worker believes each signature"
    assert [post["slug"] for post in world.reality().live] == ["flood-0"]


@pytest.mark.behaviour("approve.many")
async def test_bulk_approval_skips_a_request_that_changes_during_confirmation(
    world: World, office: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    await decided(world, **LOW)
    kept, changed = await flood(world, 2)

    def reading(question: str) -> str:
        assert question == "Type 2 to approve 2 of 2"
        asked_anew(world, changed)
        return "2"

    monkeypatch.setattr(bulk_approvals, "on_terminal", lambda: True)
    monkeypatch.setattr("server.cli.approvals.outcome.WAIT_S", 0)  # no worker runs meanwhile
    monkeypatch.setattr(typer, "prompt", reading)
    done = await office.asks("approve", "--many", *key_of_olivia(office), as_json=False)
    assert (done.code, "1 approved" in done.stdout, "hash differs" in done.stdout) == (1, True, True), done
    assert (states(world)[kept], states(world)[changed]) == ("APPROVED", "PENDING")


async def test_answering_no_leaves_the_proposal_waiting_and_says_how_to_reject_it(
    world: World, office: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    await decided(world, **LOW)
    (waiting,) = await flood(world, 1)
    monkeypatch.setattr("server.cli.approvals.approve.on_terminal", lambda: True)
    monkeypatch.setattr(typer, "prompt", lambda _: "n")
    done = await office.asks("approve", waiting, *key_of_olivia(office), as_json=False)
    said = " ".join(done.stderr.split())
    assert (done.code, states(world)[waiting]) == (1, "PENDING")
    assert "you did not answer yes" in said
    assert f"`remit reject {waiting} " in said


@pytest.mark.behaviour("approve.many")
async def test_bulk_approval_shows_its_progress_and_says_where_it_stopped(
    world: World, office: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    await decided(world, **LOW)
    first, second, third, fourth = await flood(world, 4)
    approve = bulk_approvals.Selection.approve
    lost_at = {second, third}

    async def approve_and_lose_the_journal(selection: Any, shown: Any, *signed: str) -> Any:
        recorded = await approve(selection, shown, *signed)
        if shown.approval.root_id in lost_at:
            raise StoreUnavailable("the connection was lost")
        return recorded

    monkeypatch.setattr(bulk_approvals.Selection, "approve", approve_and_lose_the_journal)
    items = (await office.asks("approve", "--many", "--show")).document["items"]
    named = [word for item in items for word in ("--hash", item["content_hash"])]
    done = await office.asks("approve", "--many", *named, *key_of_olivia(office), as_json=False)
    assert (done.code != 0, f"Approved 1 of 4: {first}" in done.stderr) == (True, True), done
    told = (f"Approved: {first}", f"not known whether {second}", f"Not approved: {third}", f"Not approved: {fourth}")
    assert all(each in done.stdout for each in told), done.stdout
    assert [states(world)[each] for each in (first, third, fourth)] == ["APPROVED", "PENDING", "PENDING"]

    done = await office.asks("approve", "--many", *named[4:], *key_of_olivia(office))
    result, _ = json.JSONDecoder().raw_decode(done.stdout)  # the error follows it
    assert (result["approved"], result["stopped"]) == ([], {"unknown": third, "not_tried": [fourth]})


def of_medium_risk(office: Desk) -> dict[str, Any]:
    return {"risk_class": "medium"}


def of_medium_risk_by_configuration(office: Desk) -> dict[str, Any]:
    office.settings.write_text(f'{office.settings.read_text()}\n[policy]\npublish = "medium"\n')
    return LOW


def of_their_own_agent(office: Desk) -> dict[str, Any]:
    office.rewrite(f"[operator.{OPERATOR}]\n", f'[operator.{OPERATOR}]\naliases = ["agent:writer"]\n')
    return LOW


def without_the_role(office: Desk) -> dict[str, Any]:
    office.rewrite(f"[operator.{OPERATOR}]\n", f'[operator.{OPERATOR}]\nroles = ["repair"]\n')
    return LOW


@pytest.mark.behaviour("threat.50")
@pytest.mark.behaviour("approve.many")
@pytest.mark.parametrize(
    ("arrange", "code"),
    [
        (of_medium_risk, "risk_not_low"),
        (of_medium_risk_by_configuration, "risk_not_low"),
        (of_their_own_agent, "proposer_cannot_approve"),
        (without_the_role, "role_missing"),
    ],
)
async def test_bulk_approval_enforces_the_same_rules_as_single_approval(
    world: World, office: Desk, arrange: Callable[[Desk], dict[str, Any]], code: str
) -> None:
    await decided(world, **arrange(office))
    (command_id,) = await flood(world, 1)
    (item,) = (await office.asks("approve", "--many", "--show")).document["items"]
    refused = await office.asks("approve", "--many", "--hash", item["content_hash"], *key_of_olivia(office))
    assert refused.document["refused"] == [{"content_hash": item["content_hash"], "code": code}]
    assert (refused.code, states(world)) == (1, {command_id: "PENDING"})


@pytest.mark.behaviour("threat.5")
@pytest.mark.behaviour("token.returns")
async def test_spent_or_revoked_token_alerts_once_without_revealing_the_token(desk: Desk) -> None:
    desk.rewrite("# every_min = 15", "every_min = 0.0001")
    file = desk.home / "tokens" / "writer"

    async def propose(article: str) -> str:
        async with agent(desk) as ask:
            return await ask(article_id=article)

    async def told() -> list[str]:
        async with open_installation(load_config(desk.home)) as at:
            alerts = await digest.claim_due_alerts(at, at.clock.now_ms() + digest.WRITTEN_WITHIN_MS)
            return [line for alert in alerts for line in alert.lines]

    issue = ("token", "issue", "--agent", "writer", "--uses", "1", "--open", "9", "--out", str(file))
    issued = (await desk.asks(*issue)).document
    command_id = await propose("first")
    assert await told() == []
    assert [await propose(f"other-{number}") for number in range(3)] == ["token_exhausted"] * 3
    (line,) = await told()
    assert all(name in line for name in (issued["token_id"], "agent:writer", "client mcp-host:writer", command_id))
    assert file.read_text().strip().rpartition(".")[2] not in line
    assert await propose("again") == "token_exhausted"
    assert (await desk.asks("revoke", "token", issued["token_id"])).code == 0
    assert (await propose("first"), await told()) == ("revoked", [])
    issued = (await desk.asks(*issue)).document
    assert (await desk.asks("revoke", "token", issued["token_id"])).code == 0
    assert await propose("first") == "revoked"
    (line,) = await told()
    assert f"{issued['token_id']} of agent:writer" in line
    assert "accepted with it: none" in line


@pytest.mark.behaviour("token.returns")
async def test_token_reuse_alerts_give_the_total_and_list_each_token_once(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(digest, "TOKENS_MAX", 3)
    async with open_installation(load_config(desk.home)) as at:
        now_ms = at.clock.now_ms()
        for number in range(8):
            token = ReplayedToken(
                iss="i",
                jti=f"tok_{number}",
                tenant=at.tenant,
                sub="agent:writer",
                client_id="c",
                code="revoked",
                at_ms=now_ms + number // 4,  # four in one millisecond
            )
            await at.store.transact(partial(record_replay, returned=token))
        told = [await digest.claim_due_alerts(at, now_ms + turn * PERIOD_MS) for turn in range(1, 4)]
    first, second = (alert for alerts in told for alert in alerts)
    assert first.summary.startswith("8 tokens presented after being used up or revoked; 4 of them")
    assert [line.split()[0] for line in (*first.lines, *second.lines)] == [f"tok_{number}" for number in range(8)]


async def test_flood_of_refusals_does_not_hide_reuse_of_a_spent_token(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gateway, "AGENT_FILED_MAX", 2)
    issue = ("token", "issue", "--agent", "writer", "--uses", "1", "--open", "9", "--out")
    await desk.asks(*issue, str(desk.home / "tokens" / "writer"))
    async with agent(desk) as ask:
        noise = [await ask(article_id="first", site="elsewhere") for _ in range(5)]
        assert set(noise) == {"resource_not_granted"}
        assert (await ask(article_id="first")).startswith("cmd_")
        assert [await ask(article_id=f"other-{number}") for number in range(3)] == ["token_exhausted"] * 3
    with sqlite3.connect(desk.home / "remit.db") as journal:
        filed = journal.execute("SELECT code, count(*) FROM refusals GROUP BY code ORDER BY code").fetchall()
        returned = journal.execute("SELECT sub, client_id, code FROM returned_tokens").fetchall()
    journal.close()
    assert filed == [("resource_not_granted", 2), ("token_exhausted", 1)]
    assert returned == [("agent:writer", "mcp-host:writer", "token_exhausted")]


@pytest.mark.parametrize(
    "words", [("approve",), ("approve", "cmd_x", "--many"), ("approve", "cmd_x", "--site", "blog")]
)
def test_ambiguous_approve_arguments_are_a_usage_error(desk: Desk, words: tuple[str, ...]) -> None:
    refused = desk.remit(*words)
    assert (refused.code, refused.error) == (2, "usage"), refused.stdout
