"""mcp-atlassian as it is installed, in front of a mock of Jira and Confluence.

Each start of the server takes seconds, so one test runs several checks on the same server.
"""

import json

import pytest

from tests.support.sampling import sampled
from tests.support.wrapping.vendors import working, wrap
from tests.testbeds.third_party.atlassian import POINTS, REGION, USERS, Atlassian

pytestmark = [pytest.mark.slow, pytest.mark.services]
RUNBOOK = (
    '<ac:structured-macro ac:name="toc"/><h2>Steps</h2><p>Restart at noon.</p>'
    '<ac:structured-macro ac:name="code"><ac:plain-text-body><![CDATA[make up]]></ac:plain-text-body>'
    '</ac:structured-macro><h2>Afterwards</h2><p><ac:link><ri:page ri:content-title="Escalation"/></ac:link></p>'
    "<ac:task-list><ac:task><ac:task-status>incomplete</ac:task-status><ac:task-body>Check</ac:task-body></ac:task>"
    "</ac:task-list>"
)
MENTION = '<p>Ask <ac:link><ri:user ri:userkey="ben"/></ac:link></p>'
LOST = "is lost, although the diff does not show it"


async def test_jira_and_confluence(desk, monkeypatch):
    with Atlassian().serving() as site:
        await wrap(desk, monkeypatch, site)
        if sampled(False, full=True):
            await check_review_finds_no_update(desk)
        async with working(desk) as work:
            await check_links_are_readable(work, site)
            await check_story_points(work, site)
            await check_cascading_list(work, site, REGION)
            await check_deleted_issue_is_saved(work, site)
            await check_plain_page(work, site)
            await check_losses_are_named(work, site)
            await check_hidden_edit_stops_the_call(work, site)
            await check_section(work, site)
            for check in sampled((), full=FURTHER_CHECKS):
                await check(work, site)
    assert site.unknown == []


async def check_review_finds_no_update(desk):
    """The server orders a default differently at each start."""
    file = desk.home / "intents/work.toml"
    reviewed = file.read_text()
    await desk.wrapped("work")
    assert file.read_text() == reviewed


def update(work, key, **fields):
    return work.propose("jira_update_issue", issue_key=key, fields=json.dumps(fields))


async def check_links_are_readable(work, site):
    key = site.add_issue(description=f"The token is {site.variables['JIRA_PERSONAL_TOKEN']}")
    result = str(await work.agent.read("work_jira_get_issue", issue_key=key))
    assert f"{site.url}/browse/{key}" in result
    assert "The token is [redacted]" in result


async def check_fields_are_shown_and_put_back(work, site):
    key = site.add_issue(labels=["auth"])
    before = dict(site.issues[key])
    proposal = await update(work, key, summary="Login is slow", labels=["speed"], duedate="2027-03-01")
    assert "Login fails" in proposal.lines("-")
    assert "cascading" not in proposal.page
    done = await work.approve(proposal)
    assert (done["verified"], site.issues[key]["labels"]) == (True, ["speed"])
    assert (await work.undo(done))["state"] == "SUCCESS"
    assert site.issues[key] == before


async def check_story_points(work, site):
    key = site.add_issue(**{POINTS: 3.0})
    proposal = await update(work, key, **{POINTS: 5})
    assert "cascading" not in proposal.page
    done = await work.approve(proposal)
    assert (done["verified"], site.issues[key][POINTS]) == (True, 5)
    assert (await work.undo(done))["state"] == "SUCCESS"
    assert site.issues[key][POINTS] == 3

    proposal = await update(work, key, **{POINTS: 13})
    site.issues[key][POINTS] = 8.0
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert site.issues[key][POINTS] == 8


async def check_cascading_list(work, site, name="region"):
    key = site.add_issue(**{REGION: {"value": "EMEA", "child": {"value": "France"}}})
    proposal = await update(work, key, **{name: {"value": "APAC"}})
    assert "the child that this call replaces: Region." in proposal.page
    done = await work.approve(proposal)
    assert (await work.undo(done)).get("state") != "SUCCESS", "it would put back EMEA without France"
    assert site.issues[key][REGION] == {"value": "APAC"}


async def check_assignment(work, site):
    key = site.add_issue(assignee=USERS["ben"])
    proposal = await work.propose("jira_assign_issue", issue_key=key, assignee="cy")
    assert "ben" in proposal.lines("-").lower()
    site.issues[key]["assignee"] = USERS["ann"]
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert site.issues[key]["assignee"] == USERS["ann"]


async def check_comment(work, site):
    key = site.add_issue(comment={"comments": [{"id": "70", "body": "First"}, {"id": "71", "body": "Seen on Monday"}]})
    proposal = await work.propose("jira_edit_comment", issue_key=key, comment_id="71", body="Seen daily")
    assert "Seen on Monday" in proposal.lines("-")
    comment = site.issues[key]["comment"]["comments"][1]
    comment["body"] = "Fixed"
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert comment["body"] == "Fixed"


async def check_deleted_issue_is_saved(work, site):
    key = site.add_issue(description="Only on Safari")
    proposal = await work.propose("jira_delete_issue", issue_key=key)
    assert "Only on Safari" in await work.download(proposal)
    assert (await work.approve(proposal))["verified"]
    assert key not in site.issues


def replace(work, page_id, content, **options):
    return work.propose("confluence_update_page", page_id=page_id, title="Runbook", content=content, **options)


async def check_plain_page(work, site):
    page_id = site.add_page('<p>Restart at <strong>noon</strong>, see <a href="/faq">this</a>.</p>')
    proposal = await replace(work, page_id, "Restart at **one**, see [this](/faq).")
    assert "**noon**" in proposal.lines("-")
    assert LOST not in proposal.page
    assert (await work.approve(proposal))["state"] == "SUCCESS"
    assert "<strong>one</strong>" in site.pages[page_id]["storage"]


async def check_losses_are_named(work, site):
    proposal = await replace(work, site.add_page(RUNBOOK), "Restart at one.")
    assert f"{LOST}: code blocks, the table of contents, links to pages or attachments" in proposal.page
    assert "task lists" in proposal.page
    unknown = '<ac:structured-macro ac:name="roadmap"/><p style="color: red">H<sub>2</sub>O</p>'
    proposal = await replace(work, site.add_page(unknown), "Water")
    for name in ("the macro roadmap", "the element sub", "the attribute style"):
        assert name in proposal.page


async def check_hidden_edit_stops_the_call(work, site):
    page_id = site.add_page(RUNBOOK)
    proposal = await replace(work, page_id, "Restart at one.")
    edited = RUNBOOK.replace("Escalation", "Rota")
    site.edit_page(page_id, storage=edited)
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert site.pages[page_id]["storage"] == edited


async def check_storage_format(work, site):
    page_id = site.add_page(RUNBOOK)
    proposal = await replace(work, page_id, RUNBOOK.replace("noon", "one"), content_format="storage")
    assert LOST not in proposal.page
    assert (await work.approve(proposal))["state"] == "SUCCESS"
    assert site.pages[page_id]["storage"] == RUNBOOK.replace("noon", "one")


async def check_section(work, site):
    page_id = site.add_page(RUNBOOK + MENTION)
    section = {"page_id": page_id, "heading_text": "Steps", "new_content": "Restart at one."}
    proposal = await work.propose("confluence_update_page_section", **section)
    assert "also outside the section: mentions." in proposal.page
    site.edit_page(page_id, storage=RUNBOOK.replace("noon", "six") + MENTION)
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert "six" in site.pages[page_id]["storage"]

    section["new_content"] = "Restart at two."
    await work.approve(await work.propose("confluence_update_page_section", **section))
    assert "<p>Ask @Ben Roy</p>" in site.pages[page_id]["storage"], "as the page warned"


async def check_deleted_page(work, site):
    page_id = site.add_page(RUNBOOK)
    proposal = await work.propose("confluence_delete_page", page_id=page_id)
    assert "Escalation" in await work.download(proposal)
    assert (await work.approve(proposal))["verified"]
    assert page_id not in site.pages


FURTHER_CHECKS = (
    check_fields_are_shown_and_put_back,
    check_cascading_list,
    check_assignment,
    check_comment,
    check_storage_format,
    check_deleted_page,
)
