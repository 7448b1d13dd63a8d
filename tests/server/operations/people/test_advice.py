"""What errors, pages and alerts tell the people on a shared server."""

import json
import re
import shlex

from adapters.notify.chat import slack_body
from execution.ports import WebhookEvent
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import in_both, rename
from tests.support.access.people import due_alerts


async def test_the_advised_invitation_has_the_terms_of_the_one_that_failed(team):
    for command in (
        "people invite cat --system shop --use",
        "people invite cat --system shop --system crm --approve --ttl 1h",
        "people invite cat --role audit --role approve --system shop.sql --site default",
        "people invite ann --add-device",
    ):
        name = command.split()[2]
        await team.run(*command.split())
        file = team.desk.home / f"invitations/{name}.json"
        first = json.loads(file.read_text())
        file.write_text(json.dumps(first | {"expires_at_ms": 1}))
        refused = await team.desk.asks("people", "confirm", name, "0000")
        await team.run(*shlex.split(re.search("`remit (.*?)`", refused.stdout)[1]))
        second = json.loads(file.read_text())
        assert second["secret"] != first["secret"]
        assert (second["section"], second["valid_s"]) == (first["section"], first["valid_s"])
    assert "invite eve" not in (await team.desk.asks("people", "confirm", "eve", "0000")).stdout


async def test_an_alert_has_links_and_no_ids_or_commands(team):
    agent = await team.agent("ann.codex")
    waiting = [await agent.propose("shop_sql", rename("x")), await agent.plan(*in_both("y", 2))]
    (alert,) = await due_alerts(team, "questions.open")
    assert {line.partition(",")[0] for line in alert.lines} == {
        "1 change in shop for ann.codex",
        "1 plan for ann.codex",
    }
    assert [page[1:] for page in alert.pages] == [("approvals", each["command_id"]) for each in waiting]
    data = {"summary": alert.summary, "lines": "\n".join([*alert.lines, *(page[0] for page in alert.pages)])}
    message = slack_body(WebhookEvent(event_id="alert_1", kind=f"remit.{alert.kind}", data=data))
    assert not re.search("[_`]|agent:|[A-Z]{3}", message["text"])


async def test_a_removal_is_explained_on_open_pages_and_raises_no_token_alert(team):
    agent, other, ben = await team.agent("ann.codex"), await team.agent("ben.codex"), await team.console("ben")
    status = await agent.propose("shop_sql", rename("x"))
    page = await ben.proposal(status)
    await team.run("people", "remove", "ann")
    refused = await ben.submit(page, f"/approvals/{status['command_id']}")
    for said in (refused.json()["say"], text(await ben.command(status))):
        assert "by Remit, because ann was removed" in said

    await team.run("revoke", "agent", "ben.codex", "--reason", "stolen", "--operator", "olivia")
    for each in (agent, other):
        assert (await each.read("shop_sql", sql="SELECT 1"))["code"] == "revoked"
    (alert,) = await due_alerts(team, "tokens.returned")
    assert ["ben.codex" in line for line in alert.lines] == [True]


async def test_the_reason_for_a_cancellation_is_shown_as_text_and_only_to_people(team):
    agent = await team.agent("ann.codex")
    status = await agent.propose("shop_sql", rename("x"))
    await team.run("cancel", status["command_id"], "--reason", "<b>mistaken</b>", "--operator", "olivia")
    assert "mistaken" not in str(await agent.ended(status))
    assert "by olivia: &lt;b&gt;mistaken" in (await (await team.console("ben")).command(status)).text


async def test_a_repeated_or_misdirected_command_names_the_persons_state(team):
    invited = [await team.run("people", "invite", "cat", as_json=False) for _ in range(2)]
    assert ["no longer works" in each.stdout for each in invited] == [False, True]
    assert "not confirmed yet" in (await team.desk.asks("people", "set", "cat", "--no-use")).stdout
    assert "already on this server" in (await team.desk.asks("people", "confirm", "ann", "0000")).stdout
    assert (await team.desk.asks("people", "set", "", "--no-approve")).error == "usage"
