"""Orphan reviews can be listed, assigned, ruled on and closed like other reviews."""

import sqlite3
from pathlib import Path

import pytest

from execution.audit import AuditScope
from execution.audit.stalled import find_stalled_work
from execution.policy.signed_acts import TAKING
from execution.store.commands import acts
from server.app import open_for_inspection, open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.jobs.alerts import digest
from server.simulation.sandbox import github
from server.simulation.sandbox.faults import FaultKind
from tests.server.console.visitor import Visitor, text
from tests.support.desk import Desk, furnish
from tests.support.engine.reviews import ASKING, AUDIT, LEFT, left_draft, lost_mail, questions
from tests.support.pictures import png
from tests.support.wordpress.content import picture, uploaded
from tests.system.conformance.beds import carry_out
from tests.system.conformance.repositories import archived, asking_for, fresh_version, standing_in
from tests.system.integration.world import INSTALLATION, World, person, proposal, world_at

REPOSITORY = """\
[github]
url = "{url}/github"
owner = "remit"
repo = "archive"
token_file = "secrets/github.token"
"""


@pytest.mark.behaviour("audit.orphans")
async def test_audit_reports_only_unowned_images_branches_and_pull_requests_as_orphans(tmp_path: Path) -> None:
    async with world_at(tmp_path, archive=True, pull_request=True) as world:
        office = furnish(tmp_path, installation=INSTALLATION, url=world.sandbox.url, smtp_port=world.sandbox.smtp_port)
        token = tmp_path / "secrets" / "github.token"
        token.touch(mode=0o600)
        token.write_text(github.TOKEN)
        office.settings.write_text(office.settings.read_text() + REPOSITORY.format(url=world.sandbox.url))
        await world.published(proposal(featured_image=await world.stored(png(1))))
        done = await office.asks(*AUDIT)
        assert (done.code, done.document["findings"]) == (0, []), done.stdout
        (image, content), version = picture(), fresh_version()
        receipt = await uploaded(world.ports.media["blog"], image, content)
        async with standing_in(world.sandbox).repository() as repository:
            request = asking_for(version, await archived(repository, version))
            await carry_out(repository.open_pull_request(request))
        found = (await office.asks(*AUDIT)).document["findings"]
        assert {(finding["kind"], finding["about"]) for finding in found} == {
            ("ORPHAN", f"media blog {receipt.resource_id}"),
            ("ORPHAN", f"media shop {receipt.resource_id}"),
            ("ORPHAN", f"repository {version.branch}"),
            ("ORPHAN", "repository #2"),
        }
        refusal = '{"message":"Resource not accessible by personal access token"}'
        world.arm("GET /github/repos/remit/archive/pulls", FaultKind.STATUS_BEFORE, left=0, status=403, body=refusal)
        seen = (await office.asks(*AUDIT)).document["findings"]  # a token for contents alone
        listed = {finding["about"] for finding in seen if finding["kind"] == "ORPHAN"}
        assert {finding["about"] for finding in found} - listed == {"repository #2"}
        assert "repository" not in {finding["about"] for finding in seen}


@pytest.mark.behaviour("audit.orphans")
async def test_accepted_orphan_is_not_reviewed_again_until_it_changes(world: World, office: Desk) -> None:
    await world.until_approval(proposal())
    post = await left_draft(world)
    assert (await office.asks(*AUDIT)).code == 1
    assert await questions(office) == []  # nothing is written unless it is told to
    first = (await office.asks(*ASKING)).document["findings"]
    again = (await office.asks(*ASKING)).document["findings"]
    assert [(f["kind"], f["known"]) for f in first] == [("ORPHAN", False)] * 2  # each of the two sites has its own
    assert [(f["review_id"], f["known"]) for f in again] == [(f["review_id"], True) for f in first]
    (asked,) = await questions(office)
    assert (asked["object"], asked["command_id"], asked["verdicts"]) == (
        f"{post} on wordpress blog",
        None,
        ["continue"],
    )
    review_id = str(asked["review_id"])
    refused = await office.asks("review", "rule", review_id, "compensate", "--reason", "away with it")
    assert refused.error == "verdict_not_offered"
    ruled = await office.asks("review", "rule", review_id, "continue", "--reason", "it is the old server's")
    assert ruled.code == 0, ruled.stdout
    assert (await office.asks("review", "rule", review_id, "continue", "--reason", "x")).error == "already_decided"
    await office.asks(*ASKING)
    assert await questions(office) == []
    shown = (await office.asks("review", "show", review_id)).document
    said = (shown["ruling"], shown["by"], shown["reason"], shown["closed"])
    assert said == ("continue", "operator:olivia", "it is the old server's", True)
    acts = (await office.asks("acts")).document["acts"]
    assert [act["signature"] for act in acts if act["subject"] == review_id] == ["holds"]
    assert world.reality().posts[str(post)]["status"] == "draft"
    await person(world.sandbox.url, post, {"status": "pending"})
    await office.asks(*ASKING)
    (changed,) = await questions(office)
    assert changed["review_id"] != review_id


async def test_orphan_review_shows_details_and_closes_when_the_object_is_deleted(world: World, office: Desk) -> None:
    post = await left_draft(world)
    await office.asks(*ASKING)
    (asked,) = await questions(office)
    show = ("review", "show", str(asked["review_id"]))
    shown = (await office.asks(*show)).document
    assert (shown["facts"]["state"], shown["facts"]["marker"]) == ("draft", LEFT.removeprefix("remit-"))
    assert "delete it in the external system" in " ".join((await office.asks(*show, as_json=False)).stdout.split())
    assert (await office.asks("review", "take", str(asked["review_id"]))).code == 0
    assert [question["owner"] for question in await questions(office)] == ["operator:olivia"]
    await person(world.sandbox.url, post, {}, "DELETE")
    now = (await office.asks(*show, "--look")).document
    assert [(record["seen"], now["closed"]) for record in now["records"]] == [("gone", False)]
    await office.asks(*ASKING)
    assert await questions(office) == []
    ended = (await office.asks(*show)).document
    assert (ended["closed"], ended["ruling"], ended["reason"], ended["by"]) == (True, None, "gone", "operator:olivia")


async def test_orphan_review_closes_when_a_command_claims_the_object(world: World, office: Desk) -> None:
    """As after a journal was restored from an older copy, and from a newer one then."""
    await world.until_approval(proposal())
    with sqlite3.connect(world.database) as database:
        database.execute("UPDATE commands SET generation = '#other'")
    database.close()
    await office.asks(*ASKING)
    (asked,) = await questions(office)
    with sqlite3.connect(world.database) as database:
        database.execute("UPDATE commands SET generation = ''")
    database.close()
    await office.asks(*ASKING)
    assert (await office.asks("review", "show", str(asked["review_id"]))).document["reason"] == "claimed"


async def test_orphan_review_can_be_ruled_on_in_the_console(world: World, office: Desk, olivia: Visitor) -> None:
    await left_draft(world)
    await office.asks(*ASKING)
    (asked,) = await questions(office)
    assert "Object has no matching command" in text(await olivia.get("/"))
    place = f"/reviews/{asked['review_id']}"
    page = await olivia.get(place)
    assert "delete it in the external system" in text(page)
    assert (await olivia.does(page, "review take")).json() == {"go": place}
    ruled = await olivia.does(await olivia.get(place), "review rule", verdict="continue", reason="somebody needs it")
    assert ruled.json() == {"go": place}
    assert "olivia answered “Keep it”: somebody needs it" in text(await olivia.get(place))
    assert await questions(office) == []


async def test_orphan_review_appears_in_alerts_and_neglected_review_findings(world: World, office: Desk) -> None:
    post = await left_draft(world)
    await office.asks(*ASKING)
    (asked,) = await questions(office)
    async with open_for_inspection(load_config(office.home)) as at:
        (alert,) = await digest.claim_due_alerts(at, at.clock.now_ms() + digest.WRITTEN_WITHIN_MS + 1)
        assert (await office.asks("review", "take", str(asked["review_id"]))).code == 0
        taken_ms = await at.store.read(lambda conn: acts.newest_ms(conn, (str(asked["review_id"]),), TAKING))
        wanted = AuditScope(tenant=at.tenant, review_old_s=86_400.0)
        old_ms = taken_ms + 86_400_000 - 1
        left = await at.store.read(lambda conn: find_stalled_work(conn, wanted, old_ms, at.catalog.known_definitions))
        both = await at.store.read(
            lambda conn: find_stalled_work(conn, wanted, old_ms + 1, at.catalog.known_definitions)
        )
    assert alert.summary == "2 approvals or reviews waiting, 2 new"
    assert alert.lines[0].startswith("1 object in wordpress blog, waiting for a review (object has no matching")
    assert alert.lines[0].endswith("`remit review ls --kind ORPHAN`.")
    assert [(found.code, found.about) for found in left] == [("orphan", f"{post} on wordpress shop")]
    assert len(both) == 2


async def test_review_id_that_is_unknown_or_from_another_tenant_is_refused(world: World, office: Desk) -> None:
    await left_draft(world)
    lost = await world.review(await lost_mail(world))
    await office.asks(*ASKING)
    (asked,) = await questions(office)
    before = (await office.asks("review", "ls")).document["reviews"]
    done = (await office.asks("acts")).document["acts"]
    office.rewrite('tenant = "acme"', 'tenant = "other"')
    assert (await office.asks("review", "ls")).document["reviews"] == []
    for named in (str(asked["review_id"]), lost.review_id, "rev_none"):
        for said in (
            ("show", named),
            ("take", named),
            ("assign", named, "olivia"),
            ("rule", named, "continue", "--reason", "x"),
        ):
            refused = await office.asks("review", *said)
            assert (refused.code, refused.error) == (1, "unknown_review"), said
    async with open_installation(load_config(office.home)) as at:
        stranger = Visitor(console_app(at))
        await stranger.logs_in()
        assert "Object has no matching command" not in text(await stranger.get("/"))
        assert (await stranger.get(f"/reviews/{asked['review_id']}")).status_code == 404
    office.rewrite('tenant = "other"', 'tenant = "acme"')
    after = (await office.asks("review", "ls")).document["reviews"]
    assert [one | {"age_s": 0} for one in after] == [one | {"age_s": 0} for one in before]
    assert len(after) == 3
    assert (await office.asks("acts")).document["acts"] == done
