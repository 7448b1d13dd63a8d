"""Alerts link to the console, and an agent's text cannot add links of its own."""

import html
import json
from contextlib import aclosing

import pytest

from adapters.notify.webhook import encode_event
from execution.ports import WebhookEvent
from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.ports import build_adapters
from server.jobs.alerts import digest
from server.jobs.alerts.delivery import AlertSender
from tests.adapters.raw_server import answering, reply, serving
from tests.support.administration import configure
from tests.support.engine.proposals import flood
from tests.support.engine.reviews import ASKING, left_draft, questions
from tests.system.integration.world import proposal

CONSOLE = "https://console.example.org"


def slack_texts(body, kind):
    return [block["text"]["text"] for block in body["blocks"] if block["text"]["type"] == kind]


async def test_slack_teams_and_email_link_to_new_approvals_and_reviews(world, office, olivia, smtp):
    await left_draft(world)
    await office.asks(*ASKING)
    (review,) = await questions(office)
    command_id = await world.until_approval(proposal(article="agent.test", slug="other"))
    paths = [f"/reviews/{review['review_id']}", f"/approvals/{command_id}", "/"]
    office.rewrite(f"port = {world.sandbox.smtp_port}", f"port = {smtp.port}")
    assert (await office.asks("notify", "test")).error == "usage"
    async with serving(answering(reply(200, b"ok"))) as chat:
        for name in ("slack", "teams"):
            configure(office, f'[notify.{name}]\nformat = "{name}"\nurl = "{chat.url}/{name}"')
        configure(office, f'[console]\npublic_url = "{CONSOLE}"\n[alerts]\nnotify = ["slack", "teams", "team"]')
        async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
            (alert,) = await digest.claim_due_alerts(
                at, max(at.clock.now_ms(), world.clock.now_ms()) + digest.WRITTEN_WITHIN_MS
            )
            names = at.config.settings.alerts.notify
            await AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=names).alert(alert)
        assert (await office.asks("notify", "test")).code == 0
    slack, teams, *tests = (json.loads(request.partition(b"\r\n\r\n")[2]) for request in chat.requests)
    mail = smtp.messages[0].get_payload(decode=True).decode()
    for links in (
        [each[1:].partition("|")[0] for each in slack_texts(slack, "mrkdwn")],
        [action["url"] for action in teams["attachments"][0]["content"]["actions"]],
        mail.splitlines(),
    ):
        assert {CONSOLE + path for path in paths} <= set(links)
    assert "agent.test" not in f"{slack}{teams}{mail}"
    assert [CONSOLE in str(each) for each in tests] == [True, True]
    assert [(await olivia.get(path)).status_code for path in paths] == [200] * 3


@pytest.mark.parametrize(("setting", "alerts"), [("", 1), ("every_min = 15", 0)])
async def test_alert_interval_is_shorter_once_operators_have_handled_everything(world, office, setting, alerts):
    configure(office, f"[alerts]\n{setting}")
    async with open_installation(load_config(office.home)) as at:
        (first,) = await flood(world, 1)
        assert await digest.claim_due_alerts(at, world.clock.now_ms() + digest.WRITTEN_WITHIN_MS)
        assert (await office.asks("reject", first, "--reason", "test")).code == 0
        await flood(world, 1, first=1)
        later_ms = world.clock.now_ms() + digest.WRITTEN_WITHIN_MS + digest.CAUGHT_UP_MS
        assert len(await digest.claim_due_alerts(at, later_ms)) == alerts


@pytest.mark.parametrize("title", ["@here <!channel> https://agent.test *now*", "&" * 3_000, "x<" * 1_500], ids=len)
def test_slack_shows_a_title_only_in_plain_text_blocks(title):
    data = {"title": title, "url": "https://blog.test/a|b>", "article_id": "a", "version": 1, "site": "blog"}
    body = json.loads(encode_event(WebhookEvent(event_id="msg_1", kind="article.published", data=data), "slack"))
    plain = slack_texts(body, "plain_text")
    assert title in "".join(map(html.unescape, plain))
    assert all(len(each) <= 3_000 and "<" not in each for each in plain)
    assert slack_texts(body, "mrkdwn") == ["<https://blog.test/a%7Cb%3E|Open the article>"]


def test_a_home_from_init_keeps_the_quick_alerts(desk):
    assert "every_min" not in load_config(desk.home).settings.alerts.model_fields_set
