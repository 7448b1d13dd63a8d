"""Pages take their facts from the engine, so a user's text stays as it is even if it looks like Remit's own."""

import re

import pytest

from capabilities.details import GrantAction
from execution.proposal import CallView
from server.console.layout.field_tables import FieldTable, field_tables
from server.operations.approvals.articles.post_edits import post_edit
from tests.server.console.visitor import text
from tests.support.connectors import call
from tests.support.console.busy_home import LIMITED_APPROVER, busy_home
from tests.system.integration.world import proposal

LOOKALIKE = "Due 2027-03-01T09:00:00Z or 2 Mar 2027, 09:00 UTC: `remit review ls` {step}"


def paragraph(page, css_class):
    return re.search(rf'<p class="{css_class}"[^>]*>(.*?)</p>', page.text)[1]


def update(title, value="1"):
    return {"statements": [{"sql": f"UPDATE customer SET credit = {value} WHERE id = 1", "rows": 1}], "title": title}


@pytest.mark.slow
async def test_a_status_keeps_its_title_and_formats_only_its_own_facts(tmp_path):
    async with busy_home(tmp_path) as home:
        async with home.agent() as agent:
            done = await agent.run("shop_sql", update(LOOKALIKE))
            refused = await agent.propose("shop_sql", update("Typo", "no_such_column"))
            title = f"It was refused with {refused['error_code']}, so retry"
            refused = await agent.propose("shop_sql", update(title, "nor_this_one"))
        async with home.console() as operator:
            success = paragraph(await operator.get(f"/commands/{done['command_id']}"), "lead")
            refusal = paragraph(await operator.get(f"/commands/{refused['command_id']}"), "lead")
    assert LOOKALIKE in success
    assert "Last checked at <time" in success
    assert title in refusal
    assert refusal.endswith("was refused, and nothing was changed.")
    assert f"was refused with {refused['error_code']}, and" in refused["say_to_user"]


@pytest.mark.slow
async def test_a_note_is_hidden_for_a_hidden_command_and_not_for_an_id_in_a_title(tmp_path):
    async with busy_home(tmp_path) as home:
        async with home.agent() as agent:
            visible = await agent.run("shop_sql", update("Fix cmd_line"), request_id="T-1")
            after_visible = await agent.plan(call("shop_sql", **update("Again", "2")), request_id="T-1")
            calls = call("shop_sql", **update("Credit", "3")), call("files_write_file", path="a.md")
            hidden = await agent.plan(*calls, request_id="T-2")
            after_hidden = await agent.propose("shop_sql", update("Again", "4"), request_id="T-2")
        settings = home.desk.settings
        settings.write_text(settings.read_text().replace('["shop", "files", "publish"]', '["shop"]'))
        with home.shared():
            async with home.console(LIMITED_APPROVER) as operator:
                assert f"“Fix cmd_line” ({visible['command_id']})" in text(await operator.proposal(after_visible))
                page = text(await operator.proposal(after_hidden))
    assert "which you cannot see" in page
    assert f"({hidden['command_id']})" not in page


async def test_the_notice_of_an_approval_keeps_the_title(world, office, olivia):
    command_id = await world.until_approval(proposal(title=LOOKALIKE, slug="how-to-brew-coffee"))
    place = f"/approvals/{command_id}"
    await olivia.submit(await olivia.get(place), place, slug="how-to-brew-coffee")
    assert paragraph(await olivia.get("/"), "told") == f"Approved “{LOOKALIKE}”."


async def test_a_reason_is_shown_although_the_status_has_the_same_words(world, office, olivia):
    command_id = await world.until_approval()
    await olivia.does(await olivia.get(f"/approvals/{command_id}"), "reject", reason="not published")
    await world.settle(command_id)
    assert "Reason given: not published" in text(await olivia.get(f"/commands/{command_id}"))


def test_an_unchanged_value_is_not_shown_as_a_change():
    values = {"URL": "https://blog.example/jam", "title": "Plum jam (was: Jam)", "excerpt, unchanged": "$5 (was: $9)"}
    call = CallView(
        position=1, tool="", intent=GrantAction.PUBLISH.action, site="", title="", state="", arguments=values
    )
    assert [(each.new, each.old) for each in post_edit(call).fields] == [("Plum jam", "Jam"), ("$5 (was: $9)", None)]


def test_the_name_of_a_row_does_not_mark_a_diff_as_cut():
    change = ["-credit: 0", "+credit: 5"]
    lines = ["@@ change row 1 @@", *change, "@@ change row 2 (more characters of this diff are not shown) @@", *change]
    assert [type(each) for each in field_tables(lines)] == [FieldTable]
