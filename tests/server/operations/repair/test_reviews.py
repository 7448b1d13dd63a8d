"""`remit review`: details, assignment, and single and bulk rulings."""

import asyncio
import json
import sqlite3

import pytest

from execution.admin.operations import OperationRefused
from execution.core.next_action import VERDICTS
from execution.core.reviews.verdicts import describe_verdict
from execution.core.states import ReviewKind, Verdict
from server.simulation.sandbox.faults import FaultKind
from tests.server.console.visitor import Visitor, text
from tests.support.desk import Desk
from tests.support.engine.reviews import ask_again, lost_mail
from tests.system.integration.passage import CREATE, NOTIFY
from tests.system.integration.world import World, proposal


async def lost_draft(world: World, article: str) -> str:
    """A draft whose answer was lost and that cannot be read back until a person is asked."""
    world.sandbox.faults.clear()
    command_id = await world.accepted(proposal(article=article, slug=article))

    async def unreadable() -> None:
        world.arm("GET /wp-json/wp/v2/", FaultKind.STATUS_BEFORE, left=0, status=503)

    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_AFTER)
    world.passage.after_send[CREATE] = unreadable
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    return command_id


async def test_review_ls_shows_step_cause_and_age(world: World, office: Desk) -> None:
    command_id = await lost_mail(world)
    (listed,) = (await office.asks("review", "ls")).document["reviews"]
    assert (listed["command_id"], listed["step"], listed["kind"]) == (
        command_id,
        "SEND_NOTIFICATION",
        "OUTCOME_UNKNOWN",
    )
    assert listed["cause"] == "cannot_be_asked"
    assert listed["object"] == "article-0028 v1 on blog"
    assert listed["age_s"] >= 0
    assert (await office.asks("review", "ls", "--kind", "DRIFT")).document["reviews"] == []
    assert (await office.asks("review", "ls", "--kind", "DRIFTS")).error == "usage"


@pytest.mark.behaviour("review.case")
async def test_review_show_gives_the_details_needed_for_a_ruling(world: World, office: Desk) -> None:
    command_id = await lost_mail(world)
    review = await world.review(command_id)
    auditor = f'[operator.pat]\nkey = "{office.staffed("pat")}"\nroles = ["audit"]\n'
    office.rewrite("[operator.olivia]\n", f"{auditor}[operator.olivia]\n")
    shown = (await office.asks("review", "show", review.review_id)).document
    saga = await world.saga(command_id)
    mail = await world.step(command_id, "SEND_NOTIFICATION")
    assert (shown["tenant"], shown["key"], shown["may_rule"]) == ("acme", mail.idempotency_key, ["olivia"])
    assert shown["object"] == {"kind": "article", "id": "article-0028", "version": 1, "site": "blog"}
    actions = {action["step"]: action for action in shown["actions"]}
    assert actions["SEND_NOTIFICATION"]["attempts"][0]["settlement"] == "OPEN"
    assert actions["SEND_NOTIFICATION"]["again"].startswith("no: it is irreversible")
    assert actions["PUBLISH_WORDPRESS_POST"]["direction"] == "forward"
    records = {record["step"]: record for record in shown["records"]}
    post = records["PUBLISH_WORDPRESS_POST"]
    assert (post["verdict"], post["system"]) == ("PRESENT", "wordpress")
    assert post["seen_version"] == post["recorded_version"]
    assert post["asked_at_ms"] <= world.clock.now_ms()
    assert [verdict["verdict"] for verdict in shown["verdicts"]] == list(VERDICTS[ReviewKind.OUTCOME_UNKNOWN])
    assert all(verdict["would"] for verdict in shown["verdicts"])
    told = (await office.asks("review", "show", review.review_id, as_json=False)).stdout
    assert told.startswith(f"{shown['asks']}\n")
    assert shown["asks"].startswith("Remit cannot tell whether step SEND_NOTIFICATION took effect")
    for word in (saga.root.command_id, "SEND_NOTIFICATION", "cannot check this system", "present", "absent", "abandon"):
        assert word in told
    (may_rule,) = [line.split() for line in told.splitlines() if line.strip().startswith("who can rule")]
    assert may_rule == ["who", "can", "rule", "olivia"]


async def test_review_shows_a_manual_edit_as_a_version_mismatch(world: World, office: Desk) -> None:
    first = await world.published()
    post_id = (await world.step(first, "PUBLISH_WORDPRESS_POST")).external_resource_id
    second = await world.until_approval(proposal(version=2, content="# Second"))
    await world.approve(second)
    await world.edit(int(post_id or 0), content="by hand")
    assert (await world.settle(second)).state == "NEEDS_REVIEW"
    review = await world.review(second)
    before = (await office.asks("review", "show", review.review_id)).document
    now = (await office.asks("review", "show", review.review_id, "--look")).document
    assert now["versions"]["expected"] != now["versions"]["seen"]
    assert ["seen"] in now["agreeing"]
    asked = {record["step"]: record.get("asked_at_ms", 0) for record in before["records"]}
    looked = {record["step"]: record for record in now["records"]}
    draft = looked["CREATE_WORDPRESS_DRAFT"]
    assert (draft["query"], draft["verdict"]) == ("person", "PRESENT")
    assert draft["asked_at_ms"] > asked["CREATE_WORDPRESS_DRAFT"]


async def test_review_lookup_without_credentials_is_a_configuration_error(world: World, office: Desk) -> None:
    review = await world.review(await lost_mail(world))
    (office.home / "secrets" / "blog.password").unlink()
    assert (await office.asks("review", "show", review.review_id)).code == 0
    refused = await office.asks("review", "show", review.review_id, "--look")
    assert (refused.code, refused.error) == (1, "config_invalid")


async def test_taken_review_keeps_its_owner_until_reassigned(world: World, office: Desk) -> None:
    review = await world.review(await lost_mail(world))
    office.rewrite("[operator.olivia]\n", f'[operator.pat]\nkey = "{office.staffed("pat")}"\n[operator.olivia]\n')
    take = ("review", "take", review.review_id, "--operator")
    assert (await office.asks(*take, "olivia")).document["owner"] == "operator:olivia"
    assert (await office.asks(*take, "olivia")).code == 0
    refused = await office.asks(*take, "pat")
    assert (refused.code, refused.error) == (1, "already_taken")
    assert "olivia" in refused.document["error"]["message"]
    assigned = await office.asks("review", "assign", review.review_id, "pat", "--operator", "olivia")
    assert assigned.document["owner"] == "operator:pat"
    assert (await office.asks("review", "assign", review.review_id, "nobody", "--operator", "olivia")).code == 4
    mine = await office.asks("review", "ls", "--owner", "pat")
    assert [item["review_id"] for item in mine.document["reviews"]] == [review.review_id]
    events = await world.events(review.root_id)
    moves = [json.loads(event.body) for event in events if event.type == "REVIEW_ASSIGNED"]
    assert [(move["from"], move["to"]) for move in moves][-1] == ("operator:olivia", "operator:pat")


async def test_loser_of_concurrent_review_takes_gets_an_error_naming_the_owner(world: World, office: Desk) -> None:
    review = await world.review(await lost_mail(world))
    operations = world.operations

    async def take(name: str) -> str:
        try:
            owner = f"operator:{name}"
            await operations.assign(review.review_id, owner=owner, operator=owner, take_over=False)
        except OperationRefused as error:
            return str(error)
        return "took it"

    answers = await asyncio.gather(take("olivia"), take("pat"))
    first = (await world.review(review.root_id)).owner
    assert sorted(answers) == [f"already_taken: by {first}", "took it"]


async def test_review_beyond_the_list_limit_is_still_counted_and_can_be_found(
    world: World, office: Desk, olivia: Visitor
) -> None:
    await lost_mail(world)
    ask_again(world, "OUTCOME_UNKNOWN", times=600)
    ask_again(world, "DRIFT", times=1, later_ms=1)
    every = (await office.asks("review", "ls")).document
    assert (every["matched"], len(every["reviews"])) == (602, 500)
    assert "the oldest 500 of 602" in (await office.asks("review", "ls", as_json=False)).stdout
    (drift,) = (await office.asks("review", "ls", "--kind", "DRIFT")).document["reviews"]
    chosen = ("review", "rule", "--as", "present", "--dry-run", "--kind")
    for kind, count in (("OUTCOME_UNKNOWN", 601), ("DRIFT", 1)):
        assert (await office.asks(*chosen, kind)).document["matched"] == count
    overview = await olivia.get("/")
    assert f"/reviews/{drift['review_id']}" in overview.text
    assert "and 598 more like these" in text(overview)


@pytest.mark.behaviour("incident.90")
async def test_bulk_ruling_previews_counts_and_requires_confirmation(world: World, office: Desk) -> None:
    for article in ("first", "second", "third"):
        await lost_mail(world, article)
    chosen = ("review", "rule", "--kind", "OUTCOME_UNKNOWN", "--as", "present", "--limit", "2")
    preview = (await office.asks(*chosen, "--dry-run")).document
    assert (preview["matched"], preview["selected"]) == (3, 2)
    assert preview["by_cause"] == {"OUTCOME_UNKNOWN cannot_be_asked": 2}
    assert preview["requested"] == []
    refused = await office.asks(*chosen)
    assert (refused.code, refused.error) == (2, "confirmation_needed")
    assert all(question["ruling"] is None for question in (await office.asks("review", "ls")).document["reviews"])


@pytest.mark.behaviour("incident.90")
@pytest.mark.behaviour("review.many")
async def test_bulk_ruling_rules_on_each_review_up_to_the_limit(world: World, office: Desk) -> None:
    commands = [await lost_mail(world, article) for article in ("first", "second", "third")]
    chosen = ("review", "rule", "--cause", "cannot_be_asked", "--as", "present", "--limit", "2", "--pace", "0")
    done = (await office.asks(*chosen, "--yes", "--reason", "asked the team")).document
    assert (len(done["requested"]), done["refused"]) == (2, [])
    states = [(await world.settle(command_id)).state for command_id in commands]
    assert states == ["SUCCESS", "SUCCESS", "NEEDS_REVIEW"]
    assert world.passage.sent.count(NOTIFY) == 3


async def test_worker_refuses_bulk_rulings_that_contradict_external_state(world: World, office: Desk) -> None:
    commands = [await lost_draft(world, article) for article in ("first", "second")]
    world.sandbox.faults.clear()
    chosen = ("review", "rule", "--kind", "OUTCOME_UNKNOWN", "--as", "absent", "--pace", "0", "--yes")
    assert len((await office.asks(*chosen)).document["requested"]) == 2
    for command_id in commands:
        assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    listed = (await office.asks("review", "ls")).document["reviews"]
    assert [question["last"] for question in listed] == ["refused: seen_there", "refused: seen_there"]
    assert world.passage.sent.count(CREATE) == 2


@pytest.mark.parametrize(
    "words",
    [
        ("review", "rule"),
        ("review", "rule", "rev_x"),
        ("review", "rule", "rev_x", "present", "--as", "present"),
        ("review", "rule", "rev_x", "present", "--kind", "DRIFT"),
        ("review", "rule", "rev_x", "--as", "present", "--kind", "DRIFT"),
        ("review", "rule", "--as", "present"),
        ("review", "rule", "--as", "perhaps", "--kind", "DRIFT"),
        ("review", "rule", "--as", "present", "--kind", "NO_SUCH_KIND"),
        ("review", "rule", "--as", "present", "--kind", "DRIFT", "--older-than", "soon"),
        ("review", "rule", "--as", "present", "--kind", "DRIFT", "--newer-than", "soon"),
        ("review", "rule", "rev_x", "present", "--newer-than", "1d"),
    ],
)
def test_ambiguous_review_rule_arguments_are_a_usage_error(desk: Desk, words: tuple[str, ...]) -> None:
    refused = desk.remit(*words)
    assert (refused.code, refused.error) == (2, "usage"), refused.stdout


async def test_verdict_is_accepted_as_an_argument_or_an_option(world: World, office: Desk) -> None:
    for article, *verdict in (("first", "present"), ("second", "--as", "present")):
        command_id = await lost_mail(world, article)
        ruled = await office.asks("review", "rule", (await world.review(command_id)).review_id, *verdict)
        assert (ruled.code, ruled.document["verdict"]) == (0, "present"), ruled.stdout
        assert (await world.settle(command_id)).state == "SUCCESS"


def test_verdict_given_twice_is_a_usage_error(desk: Desk) -> None:
    refused = desk.remit("review", "rule", "rev_x", "present", "--as", "absent").document["error"]
    assert (refused["code"], refused["message"]) == ("usage", "The verdict is given twice.")


async def test_bulk_ruling_filters_reviews_by_age(world: World, office: Desk) -> None:
    await lost_mail(world)
    chosen = ("review", "rule", "--kind", "OUTCOME_UNKNOWN", "--as", "present", "--dry-run")

    async def matched(*ages: str) -> int:
        count: int = (await office.asks(*chosen, *ages)).document["matched"]
        return count

    assert [await matched("--older-than", "1h"), await matched("--newer-than", "1h")] == [0, 1]
    with sqlite3.connect(world.database) as database:
        database.execute("UPDATE reviews SET opened_at_ms = opened_at_ms - 7200000")
    database.close()
    assert [await matched("--older-than", "1h"), await matched("--newer-than", "1h")] == [1, 0]
    assert await matched("--older-than", "1h", "--newer-than", "1d") == 1


async def test_every_offered_verdict_has_a_description_of_its_effect(world: World) -> None:
    command_id = await lost_mail(world)
    saga, review = await world.saga(command_id), await world.review(command_id)
    for kind, verdicts in VERDICTS.items():
        for row in saga.members:
            for verdict in verdicts:
                asked = type(review)(**{**vars(review), "kind": kind, "command_id": row.command_id})
                assert describe_verdict(saga, asked, Verdict(verdict)).endswith("."), (kind, verdict)
