"""The `withdraw`, `repeat`, `hold`, `resume`, `cancel` and `freeze` commands."""

import json
import shlex
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
import typer

from execution.text.timestamps import format_timestamp
from server.cli.approvals import approve as deciding
from server.gateway.results import status_result
from tests.support.desk import OPERATOR, Desk, Finished
from tests.system.integration.passage import PUBLISH, UNPUBLISH
from tests.system.integration.world import PROPOSER, World, proposal


def leaves(value: Any) -> Iterator[str]:
    """Every single thing in it, as it stands on a screen."""
    match value:
        case dict():
            yield from (leaf for inner in value.values() for leaf in leaves(inner))
        case list():
            yield from (leaf for inner in value for leaf in leaves(inner))
        case str():
            yield value
        case None:
            return
        case _:
            yield json.dumps(value)


EXCERPT = "Everything about fresh water."
WITH_EVERYTHING: dict[str, Any] = {
    "sources": ["https://water.example/study"],
    "notify": ["team", "board"],
}


@pytest.mark.behaviour("approve.whole-subject")
async def test_approval_screen_shows_metadata_changes(world: World, office: Desk) -> None:
    await world.published(proposal(excerpt=EXCERPT, **WITH_EVERYTHING))
    changed = {**WITH_EVERYTHING, "sources": ["https://prize.example/"]}
    link = "x" * 161 + " https://evil.example/"
    command_id = await world.until_approval(proposal(version=2, content="# Second", excerpt=link, **changed))
    found = (await office.asks("approve", command_id, "--show")).document
    assert set(found["changes"]) == {"excerpt", "sources"}
    assert (f"-{EXCERPT}" in found["changes"]["excerpt"], found["subject"]["excerpt"]) == (True, link)
    told = (await office.asks("approve", command_id, "--show", "--full", as_json=False)).stdout
    close = "".join(told.split())
    assert [leaf for leaf in leaves(found["subject"]) if "".join(leaf.split()) not in close] == []
    assert all(part in told for part in ("| -Everything about", "https://evil.example/", '+ "https://prize.example/"'))


@pytest.mark.parametrize("accepted", ["y", "how-to-brew-coffee"])
async def test_terminal_approval_must_be_confirmed_with_yes_or_the_slug(
    world: World, office: Desk, monkeypatch: pytest.MonkeyPatch, accepted: str
) -> None:
    command_id = await world.until_approval()
    monkeypatch.setattr(deciding, "on_terminal", lambda: True)
    monkeypatch.setattr("server.cli.approvals.outcome.WAIT_S", 0)  # no worker runs meanwhile
    for typed, code in (("article-0028", 1), ("n", 1), (accepted, 0)):
        monkeypatch.setattr(typer, "prompt", lambda question, answer=typed: answer)
        assert (await office.asks("approve", command_id, as_json=False)).code == code
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("approve.next")
async def test_command_suggested_by_the_approval_screen_approves_the_request(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    key = str(office.home / "operators" / f"{OPERATOR}.pem")
    told = (await office.asks("approve", command_id, "--show", "--operator-key", key, as_json=False)).stdout
    assert told.index("Use fresh water") < told.index("To approve exactly this:"), "the text comes before the answer"
    _, _, after = told.partition("To approve exactly this:")
    approve, _, reject = after.partition("To reject")
    typed = shlex.split(approve.replace("\\\n", ""))
    assert typed[:3] == ["remit", "approve", command_id]
    assert f"remit reject {command_id}" in reject
    assert key not in (await office.asks("approve", command_id)).stdout, "an agent with a shell may be reading"
    refused = (await office.asks("approve", command_id, "--operator-key", key)).document["error"]
    assert shlex.split(refused["fix"].partition("then run: ")[2]) == typed, "and so does who forgets the hash"
    assert (await office.asks(*typed[1:])).document["approved"] is True
    assert (await world.settle(command_id)).live


async def approved(world: World, office: Desk, command_id: str) -> Finished:
    shown = (await office.asks("approve", command_id, "--show")).document
    key = ("--operator-key", str(office.home / "operators" / f"{OPERATOR}.pem"))
    done = await office.asks("approve", command_id, "--hash", shown["content_hash"], *key)
    await world.settle(command_id)
    return done


async def test_sole_operator_can_request_and_approve_a_withdrawal(world: World, office: Desk) -> None:
    publication = await world.published(proposal(notify=["team"]))
    asked = await office.asks("withdraw", publication, "--reason", "a wrong name")
    command_id = asked.document["command_id"]
    assert asked.document == {"command_id": command_id, "withdraws": publication, "deduplicated": False}
    assert (await office.asks("withdraw", publication, "--reason", "a wrong name")).document["deduplicated"] is True
    other = await office.asks("withdraw", publication, "--reason", "another")
    assert (other.error, "with a different reason" in other.stdout) == ("idempotency_conflict", True)
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    again = (await office.asks("withdraw", publication, "--reason", "a wrong name", as_json=False)).stdout
    assert f"{command_id} is AWAITING_APPROVAL" in again
    assert f"remit approve {command_id}" in again
    planned = (await office.asks("preview", "withdraw", publication)).document
    assert (planned["command_id"], command_id in planned["say_to_user"]) == (command_id, True)
    standing = (await office.asks("status", command_id, as_json=False)).stdout
    assert ("PUBLISHED (live)" in standing, "not live" in standing) == (True, False)

    shown = await office.asks("approve", command_id, "--show")
    assert shown.document["cautions"]["Copies elsewhere stay"] == ["The notification of team cannot be recalled."]
    assert (shown.document["subject"]["target"]["mode"], shown.document["subject"]["reason"]) == (
        "withdraw",
        "a wrong name",
    )
    assert "-<p>Use fresh water.</p>" in shown.document["diff"]
    told = await office.asks("approve", command_id, "--show", "--full", as_json=False)
    assert [leaf for leaf in leaves(shown.document["subject"]) if leaf not in told.stdout] == []
    assert (await approved(world, office, command_id)).code == 0
    assert world.reality().live == []
    status = (await office.asks("status", publication)).document
    assert (status["state"], status["live"], status["say_to_user"]) == (
        "SUCCESS",
        False,
        "article-0028 version 1 was published. It was withdrawn since.",
    )
    said = (await office.asks("status", command_id)).document["say_to_user"]
    assert "is withdrawn and verified. Last checked at" in said
    assert (await office.asks("audit", "--pace", "0")).document["findings"] == []

    open_now = [d for d in (await office.asks("access", "ls")).document["decisions"] if d["open"]]
    (decision,) = [d for d in open_now if d["intents"] == ["withdraw"]]
    assert (decision["evidence"], decision["tokens"], decision["opened_by"]) == (
        ["a wrong name"],
        "0/0",
        "operator:olivia",
    )
    issued = await office.asks("token", "issue", "--agent", "writer", "--access", decision["decision_id"])
    assert issued.code != 0


async def test_requester_cannot_approve_a_withdrawal_when_another_operator_exists(world: World, office: Desk) -> None:
    office.rewrite("[operator.olivia]", f'[operator.pat]\nkey = "{_key(office)}"\n[operator.olivia]')
    publication = await world.published()
    asked = await office.asks("withdraw", publication, "--operator", "olivia")
    command_id = asked.document["command_id"]
    await world.settle(command_id)
    refused = await approved(world, office, command_id)
    assert (refused.code, refused.error) == (4, "proposer_cannot_approve")
    assert len(world.reality().live) == 1


def _key(office: Desk) -> str:
    lines = office.settings.read_text().splitlines()
    return next(line for line in lines if line.startswith("key = ")).split('"')[1]


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (("withdraw", "cmd_none"), "unknown_command"),
        (("repeat", "cmd_none"), "unknown_command"),
        (("hold", "cmd_none"), "unknown_command"),
        (("resume", "cmd_none"), "unknown_command"),
    ],
)
async def test_unknown_command_id_is_reported(world: World, office: Desk, words: tuple[str, ...], code: str) -> None:
    done = await office.asks(*words)
    assert (done.code, done.error) == (1, code)


async def test_invalid_operation_reports_its_error_and_sends_nothing(world: World, office: Desk) -> None:
    waiting = await world.until_approval()
    assert (await office.asks("withdraw", waiting)).error == "not_live"
    assert (await office.asks("repeat", waiting)).error == "not_repeatable_yet"
    assert (await office.asks("resume", waiting)).error == "not_held"
    assert (await office.asks("freeze", "on", "--scope", "system:wordpress")).code == 0
    assert (await office.asks("freeze", "on")).code == 0
    await world.approve(waiting)
    await world.turn(waiting)
    assert (await office.asks("freeze", "off")).code == 0
    assert (await office.asks("freeze", "off", "--scope", "system:wordpress")).code == 0
    assert (await world.settle(waiting)).live
    late = await office.asks("cancel", waiting)
    assert (late.code, late.error, "PUBLISH_WORDPRESS_POST succeeded on 1" in late.stdout) == (1, "already_ended", True)
    retried = await office.asks("repeat", waiting)
    assert (await world.settle(retried.document["command_id"])).error_code == "still_published"
    await office.asks("freeze", "on", "--scope", "site:blog")
    assert (await office.asks("withdraw", waiting)).error == "frozen"
    assert world.passage.sent.count(PUBLISH) == 1
    assert UNPUBLISH not in world.passage.sent


async def test_hold_and_resume_appear_in_status_and_journal(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    assert (await office.asks("hold", command_id, "--reason", "ask the lawyer")).document["held"] is True
    status = (await office.asks("status", command_id)).document
    assert status["state"] == "HELD"
    events = (await office.asks("journal", command_id)).document["events"]
    (begun,) = [e["at_ms"] for e in events if e["type"] == "BLOCKED" and e["body"]["blocker"] == "HELD"]
    assert status["waiting_for"]["since"] == format_timestamp(begun)
    (found,) = (await office.asks("freeze", "ls")).document["restrictions"]
    assert (found["scope"], found["reason"]) == (f"freeze:command:{command_id}", "ask the lawyer")
    why = await office.asks("why", command_id)
    assert f"remit resume {command_id}" in why.document["next"]
    assert (await office.asks("resume", command_id)).document["held"] is False
    assert (await office.asks("freeze", "ls")).document["restrictions"] == []
    events = (await office.asks("journal", command_id)).document["events"]
    noted = [event["type"] for event in events if event["actor"] == "operator:olivia"]
    assert noted == ["HOLD_REQUESTED", "BLOCKED", "RESUME_REQUESTED", "UNBLOCKED"]
    assert "ask the lawyer" in json.dumps(events)


@pytest.mark.behaviour("reject.because")
async def test_rejection_reaches_the_agent_with_its_code_and_reason(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    no = ("reject", command_id, "--reason", "Coffee is no tea.", "--because")
    assert (await office.asks(*no, "taste")).error == "usage"
    assert (await world.view(command_id)).approval.state == "PENDING"
    assert (await office.asks(*no, "factual_error")).document["because"] == "factual_error"
    answer = status_result(await world.settle(command_id))
    assert (answer.error_code, answer.approval.rejection) == ("rejected_factual_error", "Coffee is no tea.")
    assert "rejected it because of a factual error" in answer.say_to_user
    (act,) = (await office.asks("acts")).document["acts"]
    assert (act["signature"], "factual_error" in json.dumps(act)) == ("holds", True)


async def test_cancelled_command_can_be_repeated_from_the_cli(world: World, office: Desk) -> None:
    first = await world.until_approval()
    assert (await office.asks("cancel", first)).code == 0
    await world.settle(first)
    second = (await office.asks("repeat", first, "--reason", "on second thoughts")).document["command_id"]
    assert (await office.asks("repeat", first)).document == {
        "command_id": second,
        "repeats": first,
        "deduplicated": True,
    }
    await world.settle(second)
    document = (await office.asks("status", second)).document
    assert (document["proposed_by"], document["repeat_of"]) == ("operator:olivia for agent:writer", first)
    ended = (await office.asks("status", first, as_json=False)).stdout
    assert ("NOT_RUN" in ended, "CANCELLED" in ended, "FAILED" in ended) == (True, True, False)
    assert (await approved(world, office, second)).code == 0
    assert len(world.reality().live) == 1
    assert (await office.asks("approvals")).document["approvals"][-1]["proposed_by"] == document["proposed_by"]


async def test_reauthorize_resumes_a_command_whose_grant_expired(world: World, office: Desk) -> None:
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposer=lapsing)
    world.clock.move_on(3700)
    await world.approve(command_id)
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "AWAITING_AUTHORIZATION"
    assert f"remit reauthorize {command_id}" in (await office.asks("why", command_id, as_json=False)).stdout
    assert (await office.asks("reauthorize", command_id, "--for", "8d")).error == "usage"
    signed = await office.asks("reauthorize", command_id, "--for", "12h", "--reason", "looked at it")
    assert signed.document["steps"] == ["PUBLISH_WORDPRESS_POST", "RECORD_PUBLICATION"]
    done = (await office.asks("acts")).document["acts"]
    assert {(act["verb"], act["what"]["step"], act["signature"]) for act in done} == {
        ("reauthorize", step, "holds") for step in signed.document["steps"]
    }
    assert (await world.settle(command_id)).live, "under the same rules the same yes counts"
    assert (await office.asks("reauthorize", command_id)).error == "already_ended"
    assert (await office.asks("reauthorize", "cmd_nothing")).error == "unknown_command"


@pytest.mark.behaviour("authority.anew")
async def test_revocation_voids_an_earlier_reauthorization(world: World, office: Desk) -> None:
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposer=lapsing)
    world.clock.move_on(3700)
    await world.approve(command_id)
    for held in (True, False):
        assert (await office.asks("reauthorize", command_id, "--for", "12h")).code == 0
        if held:
            told = (await office.asks("revoke", "key", PROPOSER.key_id)).document
            assert told["held"] == [command_id]
        for _ in range(4):
            await world.turn(command_id)
            world.clock.move_on(10)
        assert ((await world.view(command_id)).state == "HELD", len(world.reality().live)) == (held, int(not held))


async def test_unapprove_withdraws_an_approval_from_the_cli(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    assert (await office.asks("unapprove", command_id)).error == "not_approved"
    await world.approve(command_id)
    assert (await office.asks("unapprove", command_id)).document["asked_anew"] is True
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    assert (await approved(world, office, command_id)).code == 0
    assert (await office.asks("unapprove", command_id)).document["asked_anew"] is False
