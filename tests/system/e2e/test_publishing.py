"""An agent proposes, a person approves, Remit publishes: through real processes, counted in the sandbox."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from tests.support.pictures import GIF, png
from tests.support.services import wait_until
from tests.system.e2e.world import ARTICLE, Agent, Home, agent, answer


def published(home: Home) -> list[str]:
    return [post["slug"] for post in home.sandbox.effects()["posts"] if post["status"] == "publish"]


@pytest.mark.parametrize("mode", ["legacy", "2026-07-28"])
async def test_a_proposal_is_published_once_after_a_person_approved_it(home: Home, mode: str) -> None:
    home.issue("--uses", "3")
    async with agent(home, mode=mode) as writer:
        proposed = await writer.propose(notify=["team"], wait_seconds=20)
        command_id = proposed["command_id"]
        waiting = await writer.settled(command_id)
        assert (waiting["state"], waiting["live"], waiting["next_action"]) == ("AWAITING_APPROVAL", False, "tell_user")
        assert home.remit("status", command_id).code == 6
        assert published(home) == []

        assert home.approve(command_id).code == 0
        done = await writer.settled(command_id)
        assert (done["state"], done["live"], done["done"]) == ("SUCCESS", True, True)

        again = await writer.propose(notify=["team"])
        assert (again["command_id"], again["deduplicated"]) == (command_id, True)
        effects = home.sandbox.effects()
        assert published(home) == ["how-to-brew-coffee"]
        assert len(effects["posts"]) == len(effects["messages"]) == 1
        assert home.remit("status", command_id).code == 0
        assert home.remit("verify").document["ok"] is True


def audited(home: Home) -> tuple[str, str]:
    """What is known of the worker's audits: a code, and the findings."""
    symptoms = home.remit("doctor", "--offline").document["symptoms"]
    (found,) = [symptom for symptom in symptoms if symptom["code"].startswith("audit")]
    return found["code"], found["detail"].rpartition(": ")[2]


async def test_why_stops_suggesting_approval_once_approved_with_no_worker_running(home: Home) -> None:
    home.issue()
    async with agent(home) as writer:
        command_id = (await writer.settled((await writer.propose())["command_id"]))["command_id"]
    assert home.remit("why", command_id).code == 6
    assert home.approve(command_id).code == 0
    told = home.remit("why", command_id)
    assert (told.code, "remit approve" in told.document["next"]) == (0, False)


async def test_rejected_proposal_can_be_repeated_by_an_operator_or_a_permitted_token(home: Home) -> None:
    home.issue("--uses", "9")
    async with agent(home) as writer:
        first = (await writer.settled((await writer.propose())["command_id"]))["command_id"]
        early = home.remit("repeat", first)
        assert (early.code, early.document["error"]["code"]) == (1, "not_repeatable_yet")
        assert home.remit("reject", first).code == 0
        ended = await writer.settled(first)
        assert (ended["state"], ended["live"]) == ("COMPENSATED", False)
        assert [post["status"] for post in home.sandbox.effects()["posts"]] == ["trash"]
        again = await writer.propose()
        assert (again["command_id"], f"repeat_of={first}" in again["to_repeat"]) == (first, True)
        refused = await writer.refused("propose_publish", **ARTICLE, repeat_of=first)
        assert refused["code"] == "repeat_not_granted"

        second = home.remit("repeat", first).document["command_id"]
        assert home.remit("repeat", first).document == {"command_id": second, "repeats": first, "deduplicated": True}
        assert (await writer.settled(second))["state"] == "AWAITING_APPROVAL"
        assert home.remit("cancel", second).code == 0
        await writer.settled(second)
        home.issue("--repeat")
        third = (await writer.propose(repeat_of=second))["command_id"]
        assert len({first, second, third}) == 3
        await writer.settled(third)
        assert home.approve(third).code == 0
        assert (await writer.settled(third))["live"] is True
        assert published(home) == ["how-to-brew-coffee"]


@pytest.mark.behaviour("audit.scheduled")
@pytest.mark.behaviour("publish.image")
async def test_a_stored_image_is_published_with_the_article_and_audits_find_nothing(home: Home) -> None:
    home.issue()
    assert audited(home)[0] == "audit_to_come"
    ref = home.stored("cup.png", png(1, width=64))
    async with agent(home) as writer:
        await asyncio.to_thread(wait_until, lambda: audited(home)[0] == "audited", timeout_s=30)
        assert audited(home) == ("audited", "0 findings")
        command_id = (await writer.propose(featured_image=ref))["command_id"]
        assert (await writer.settled(command_id))["state"] == "AWAITING_APPROVAL"
        shown = home.remit("approve", command_id, "--show")
        assert (shown.document["subject"]["featured_image"], shown.document["subject"]["image_type"]) == (
            ref,
            "image/png",
        )
        assert ref in home.remit("approve", command_id, "--show", as_json=False).stdout.replace("\n", "")
        assert home.approve(command_id).code == 0
        assert (await writer.settled(command_id))["state"] == "SUCCESS"
        effects = home.sandbox.effects()
        ((image,), (post,)) = (effects["media"], effects["posts"])
        assert f"artifact://sha256/{image['sha256']}" == ref
        assert (post["status"], post["featured_media"], image["alt"]) == ("publish", image["id"], ARTICLE["title"])
        done = home.remit("audit", "--pace", "0")
        assert (done.code, done.document["commands"], done.document["findings"]) == (0, 1, [])


async def test_missing_or_invalid_featured_image_is_refused_without_a_command(home: Home) -> None:
    home.issue()
    svg = home.stored("logo.svg", b"<svg xmlns='http://www.w3.org/2000/svg'><script>x()</script></svg>")
    async with agent(home) as writer:
        missing = await writer.refused("propose_publish", **ARTICLE, featured_image="artifact://sha256/" + "0" * 64)
        assert (missing["code"], missing["field"]) == ("payload_missing", "featured_image")
        refused = await writer.refused("propose_publish", **ARTICLE, featured_image=svg)
        assert (refused["code"], refused["field"]) == ("not_an_image", "featured_image")
        unknown_upload = await writer.refused("propose_publish", **ARTICLE, featured_image="artifact://pictures/a")
        assert (unknown_upload["code"], unknown_upload["field"]) == ("payload_missing", "featured_image")
        for wrong in ("/home/me/a.png", "artifact://sha256/0"):
            refused = await writer.refused("propose_publish", **ARTICLE, featured_image=wrong)
            assert (refused["code"], refused["field"]) == ("invalid_argument", "featured_image")
        assert home.remit("ls").document["commands"] == []


def test_a_file_that_is_too_large_is_not_stored(home: Home, tmp_path: Path) -> None:
    for name, content, limit in (
        ("text.md", b"x" * 1_048_577, 1_048_576),
        ("a.gif", GIF + bytes(26_214_400), 26_214_400),
    ):
        (tmp_path / name).write_bytes(content)
        refused = home.remit("artifact", "put", str(tmp_path / name))
        assert (refused.code, refused.document["error"]["code"]) == (1, "too_long")
        assert str(limit) in refused.document["error"]["fix"]


async def test_operator_withdraws_an_article_and_a_later_version_republishes_it(
    home: Home,
) -> None:
    home.issue("--uses", "3", "--open", "2")
    person = home.path / "tokens" / "anna"
    issued = home.remit("token", "issue", "--agent", "anna", "--query-only", "--any", "--out", str(person))
    assert issued.code == 0
    async with agent(home) as writer, agent(home, "--no-worker", "--token-file", str(person)) as reader:
        first = (await writer.propose(notify=["team"]))["command_id"]
        await writer.settled(first)
        assert home.approve(first).code == 0
        assert (await writer.settled(first))["live"] is True

        down = home.remit("withdraw", first, "--reason", "a wrong name").document["command_id"]
        assert home.remit("withdraw", first, "--reason", "a wrong name").document["deduplicated"] is True
        assert (await reader.settled(down))["state"] == "AWAITING_APPROVAL"
        shown = home.remit("approve", down, "--show")
        assert (shown.document["subject"]["target"]["mode"], shown.document["subject"]["reason"]) == (
            "withdraw",
            "a wrong name",
        )
        assert published(home) == ["how-to-brew-coffee"]
        refused = await writer.refused("propose_publish", **{**ARTICLE, "version": 2, "title": "Better"})
        assert refused["code"] == "withdrawal_under_way"
        assert home.approve(down).code == 0
        assert (await reader.settled(down))["state"] == "SUCCESS"
        assert published(home) == []
        told = await status(writer, first)
        assert (told["live"], told["say_to_user"]) == (
            False,
            "article-0028 version 1 was published. It was withdrawn since.",
        )
        second = (await writer.propose(version=2, title="Better"))["command_id"]
        await writer.settled(second)
        assert home.approve(second).code == 0
        assert (await writer.settled(second))["live"] is True
        assert published(home) == ["how-to-brew-coffee"]
        assert home.remit("verify").document["ok"] is True
        late = home.remit("withdraw", first, "--reason", "again")
        assert (late.code, late.document["error"]["code"]) == (1, "idempotency_conflict")


async def test_preview_creates_no_command(home: Home) -> None:
    home.issue()
    async with agent(home) as writer:
        shown = await writer.propose(preview=True)
        assert shown["accepted"] is False
        assert "PUBLISH_WORDPRESS_POST" in [step["name"] for step in shown["steps"]]
        assert answer(await writer.call("query_command_status"))["commands"] == []


async def test_idempotency_conflict_lists_the_differing_fields(home: Home) -> None:
    home.issue("--uses", "2")
    async with agent(home, "--no-worker") as writer:
        await writer.propose(wait_seconds=0)
        refused = await writer.refused("propose_publish", **{**ARTICLE, "title": "Another"})
        assert (refused["code"], refused["differing"]) == ("idempotency_conflict", ["title"])
        assert "Another" not in repr(refused)


async def test_an_approval_needs_the_hash_and_a_configured_key(home: Home) -> None:
    home.issue()
    async with agent(home) as writer:
        command_id = (await writer.propose())["command_id"]
        await writer.settled(command_id)
        key = ("--operator-key", str(home.operator_key))
        assert home.remit("approve", command_id).code == 2
        assert home.remit("approve", command_id, "--hash", "0" * 64).code == 4
        assert home.remit("approve", command_id, "--hash", "0" * 64, *key).document["error"]["code"] == "hash_differs"
        stranger = home.operator_key.with_name("mallory.pem")
        stranger.write_bytes(home.operator_key.read_bytes())
        stranger.chmod(0o600)
        shown = home.remit("approve", command_id, "--show").document["content_hash"]
        assert home.remit("approve", command_id, "--hash", shown, "--operator-key", str(stranger)).code == 4
        assert (await status(writer, command_id))["approval"]["state"] == "PENDING"


async def test_proposer_cannot_approve_their_own_proposal(home: Home) -> None:
    home.issue(agent="olivia")
    async with agent(home) as writer:
        command_id = (await writer.propose())["command_id"]
        await writer.settled(command_id)
        refused = home.approve(command_id)
        assert (refused.code, refused.document["error"]["code"]) == (4, "proposer_cannot_approve")


async def test_freeze_blocks_proposals_until_it_is_lifted(home: Home) -> None:
    home.issue()
    async with agent(home, "--no-worker") as writer:
        assert home.remit("freeze", "on", "--reason", "incident").code == 0
        assert (await writer.refused("propose_publish", **ARTICLE))["code"] == "frozen"
        assert [found["scope"] for found in home.remit("freeze", "ls").document["restrictions"]] == ["freeze:all"]
        assert home.remit("freeze", "off").code == 0
        assert (await writer.propose(wait_seconds=0))["command_id"]


async def status(writer: Agent, command_id: str) -> dict[str, Any]:
    return answer(await writer.call("query_command_status", command_id=command_id))
