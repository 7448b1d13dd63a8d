"""Requests for changes, the approval queue and the export of approvals."""

import csv
import io
import re
from dataclasses import replace

import pytest

from tests.server.console.visitor import forms, text
from tests.support.console.signing import selection
from tests.support.engine.proposals import waiting
from tests.support.pictures import png
from tests.system.integration.world import PROPOSER, decided, proposal

COMMENT = "Make it <b>15</b> percent"


async def test_the_next_version_shows_the_comment_and_what_changed(world, office, olivia):
    first = await world.until_approval(proposal(content="Save 10 percent."))
    await olivia.does(await olivia.get(f"/approvals/{first}"), "reject", because="changes_requested", reason=COMMENT)
    returned = await world.settle(first)
    assert (returned.state, returned.next_action, returned.next_version) == ("COMPENSATED", "fix_input", 2)
    assert re.search(f"Sent back by olivia ?: {COMMENT}", text(await olivia.get(f"/commands/{first}")))

    second = await world.until_approval(proposal(content="Save 15 percent.", version=2, excerpt="Unasked"))
    assert (await world.view(first)).next_action == "stop"
    page = await olivia.get(f"/approvals/{second}")
    assert COMMENT in text(page)
    assert re.findall("<(?:del|ins)>(.*?)<", page.text) == ["Unasked", "10", "15"]
    assert "-<p>Save 10" in (await office.asks("approve", second, "--show", as_json=False)).stdout
    assert f"approve-{second}" not in (await olivia.get("/queue")).text

    await world.approve(second)
    await world.settle(second)
    third = await world.until_approval(proposal(content="Sold out.", version=3))
    assert "revises" not in (await office.asks("approve", third, "--show")).document


@pytest.mark.parametrize("is_same_picture", [True, False])
async def test_a_revision_lists_a_picture_only_if_it_is_another_one(world, office, is_same_picture):
    async def article(version, picture):
        cover, inline = await world.stored(png(picture)), await world.stored(png(9))
        content = f"Version {version}.\n\n![A bed]({inline})"
        return proposal(content=content, version=version, featured_image=cover, tags=["cherries", "summer"])

    first = await world.until_approval(await article(1, picture=1))
    await office.asks("request-changes", first, "--comment", COMMENT)
    await world.settle(first)
    await world.published(proposal(article="other", title="Other", tags=["summer"]))
    second = await world.until_approval(await article(2, picture=1 if is_same_picture else 2))

    changes = (await office.asks("approve", second, "--show")).document["revises"]["changes"]
    changed_lines = [line for line in changes.pop("content") if line.startswith(("-<", "+<"))]
    assert changed_lines == ["-<p>Version 1.</p>", "+<p>Version 2.</p>"]
    assert set(changes) == (set() if is_same_picture else {"image", "image on the site", "picture"})


async def test_a_rejection_without_a_reason_quotes_none(world, olivia):
    (command_id,) = await waiting(world, "One")
    await olivia.does(await olivia.get(f"/approvals/{command_id}"), "reject", reason="")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert "Reason given" not in text(await olivia.get(f"/commands/{command_id}"))


async def test_an_unchanged_revision_is_pointed_out(world, office, olivia):
    first = await world.until_approval()
    assert (await office.asks("request-changes", first, "--comment", " ")).error == "usage"
    await office.asks("request-changes", first, "--comment", COMMENT)
    await world.settle(first)
    second = await world.until_approval(proposal(version=2))
    assert "Nothing has changed" in text(await olivia.get(f"/approvals/{second}"))


async def test_console_opens_the_next_proposal_after_each_decision(world, olivia):
    one, two, three = (f"/approvals/{each}" for each in await waiting(world, "One", "Two", "Three"))
    assert (await olivia.submit(await olivia.get(one), one)).json()["go"] == two
    assert (await olivia.does(await olivia.get(two), "reject", reason="no")).json()["go"] == three
    assert (await olivia.submit(await olivia.get(three), three)).json()["go"].startswith("/commands/")


async def test_only_selected_current_and_signed_proposals_are_published(world, office, olivia):
    good, rejected, missigned, _ = every = await waiting(world, "Good", "Rejected", "Missigned", "Unselected")
    fields = await selection(olivia, good, rejected, missigned)
    await office.asks("reject", rejected)
    await olivia.post("/queue", fields | {f"signature-{missigned}": fields[f"signature-{good}"]})
    shown = text(await olivia.get("/queue"))
    assert all(part in shown for part in ("Approved 1 of 3", "“Rejected” was skipped", "“Missigned” was skipped"))
    states = [(await world.settle(each)).state for each in every]
    assert states == ["SUCCESS", "COMPENSATED", "AWAITING_APPROVAL", "AWAITING_APPROVAL"]
    assert len(world.reality().live) == 1
    assert (await olivia.post("/queue", await selection(olivia))).json()["error"] == "usage"


@pytest.mark.parametrize(("risk", "content"), [("high", "Plain."), ("medium", "Hid\u200bden.")])
async def test_high_risk_and_warnings_cannot_be_approved_in_a_selection(world, olivia, risk, content):
    proposer = replace(
        PROPOSER, decision_id=(await decided(world, risk_class=risk, opened_by="operator:other")).decision_id
    )
    command_id = await world.until_approval(proposal(content=content), proposer)
    assert "Open it to decide" in text(await olivia.get("/queue"))
    form = next(form for form in forms(await olivia.get(f"/approvals/{command_id}")) if form.message)
    signature = olivia.signature(form.message)["signature"]
    fields = form.fields | {f"approve-{command_id}": form.fields["hash"], f"signature-{command_id}": signature}
    assert "own page" in (await olivia.post("/queue", fields)).json()["say"]
    assert (await world.view(command_id)).approval.state == "PENDING"


async def test_csv_export_is_complete_and_escapes_spreadsheet_formulas(world, office, olivia, monkeypatch):
    monkeypatch.setattr("execution.store.approvals.log.PAGE_ROWS", 2)
    titles = ["=1+1", "007", 'Café, 糖 9";@SUM(1)']
    first, second, third, _ = await waiting(world, *titles, "Undecided")
    await world.approve(first)
    await office.asks("reject", second, "--reason", " +1\n-2")
    await office.asks("request-changes", third, "--comment", "10 more")
    rows = (await olivia.get("/approvals.json")).json()["approvals"]
    assert rows == (await office.asks("approvals", "--since", "1d")).document["approvals"]
    day = rows[0]["decided_at"][:10]
    for start in (day, f"{day}T00:00", f"{day}T08:00+08:00"):
        assert rows == (await office.asks("approvals", "--since", start)).document["approvals"]
    assert (await office.asks("approvals", "--since", "0s")).document["approvals"] == []
    for start in ("", "yesterday", "2030-13-01", "9999-01-01"):
        assert (await office.asks("approvals", "--since", start)).error == "usage"
    assert [(row["title"], row["by"]) for row in rows] == [(title, "operator:olivia") for title in titles]
    table = (await olivia.get("/approvals.csv")).content.decode()
    assert table.splitlines() == (await office.asks("approvals", "--csv", as_json=False)).stdout.splitlines()
    assert [(row["decision"], row["title"], row["comment"]) for row in csv.DictReader(io.StringIO(table))] == [
        ("approved", "'=1+1", ""),
        ("rejected", "'007", "' +1\n'-2"),
        ("changes_requested", "Café, 糖 9\";'@SUM(1)", "10 more"),
    ]
    olivia.cookie = ""
    assert (await olivia.get("/approvals.csv")).status_code == 303


async def test_a_proposal_that_expired_while_remit_was_stopped_opens_no_review(world):
    command_id = await world.until_approval()
    world.clock.move_on(32 * 86_400)
    ended = await world.settle(command_id)
    assert (ended.state, ended.ending) == ("COMPENSATED", "approval_expired")
    assert (await world.saga(command_id)).reviews == ()
