"""The shipped mail and webhook intents, against a real SMTP server and a receiver that checks signatures."""

import asyncio
import base64
import hashlib
import hmac

import pytest

from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import (
    applied,
    code_of,
    enable,
    fault_test,
    page,
    propose,
    stored_outside_secrets,
    try_to_enable,
)
from tests.testbeds.vendors.base import Vendor

MESSAGE = {"message_id": "m1", "to": ["Ann@example.com"], "subject": "新文章", "text": "It is live.\n.\nRead it."}
URL_TOKEN = "T0Xq7mZr41KpVw9sLb2NcYd8"
UNKNOWN = ("lost-request", "lost-response", "late-commit", "kill-before", "kill-after")


class Receiver(Vendor):
    """Checks a delivery as Standard Webhooks specifies, and keeps duplicates."""

    def __init__(self):
        super().__init__()
        self.key, self.delivered = b"", []
        self.reply = {}

    def respond(self, request):
        signed = f"{request.headers['webhook-id']}.{request.headers['webhook-timestamp']}.".encode() + request.body
        signature = base64.b64encode(hmac.digest(self.key, signed, hashlib.sha256)).decode()
        if request.headers["webhook-signature"] != f"v1,{signature}":
            return 401, {}
        self.delivered.append(request.json)
        return 200, self.reply


def mail_settings(smtp):
    relay = {"host": smtp.host, "port": smtp.port, "tls": "none", "sender": "remit@example.net"}
    return relay | {"recipients": "ann@example.com, @team.example"}


@pytest.fixture
def mail(desk, smtp):
    enable(desk, "mail", mail_settings(smtp))
    assert smtp.messages == ()
    return desk


@pytest.fixture
def receiver():
    with Receiver() as running:
        yield running


def enable_webhook(desk, receiver, **settings):
    enable(desk, "webhook", {"url": f"{receiver.url}/hooks/{URL_TOKEN}", "label": "The CRM", **settings})
    receiver.key = base64.b64decode((desk.home / "secrets/webhook.secret").read_text().removeprefix("whsec_"))
    assert receiver.requests == []


def asks_a_person_after_each_lost_response(scenarios):
    return all(scenarios[f"send:{fault}"]["rulings"] for fault in UNKNOWN)


def test_mail_passes_the_fault_test_and_never_resends_by_itself(mail, smtp):
    scenarios = fault_test(mail, "mail", MESSAGE | {"message_id": "{id}", "subject": "{id}"})
    assert [each["Subject"] for each in smtp.messages] == [each["subject"] for each in applied(scenarios)]
    assert asks_a_person_after_each_lost_response(scenarios)


def test_the_mail_setup_keeps_an_existing_relay_and_reports_more_recipients(mail, smtp):
    done = enable(mail, "mail", {"recipients": "ann@example.com,@all.example"})
    assert "Wider access for agents on mail: @all.example." in done.stderr
    before = mail.settings.read_text()
    assert try_to_enable(mail, "mail", {"tls": "starttls"}).error == "setup_failed"
    assert (mail.settings.read_text(), f"port = {smtp.port}" in before) == (before, True)


async def test_the_mail_page_shows_what_is_sent_and_the_status_names_a_refused_recipient(mail, smtp):
    smtp.refused.add("gone@team.example")
    async with serving(mail) as agent:
        waiting = await propose(agent, "mail", **MESSAGE | {"to": ["Ann@example.com", "gone@team.example"]})
        shown = await page(mail, waiting)
        for part in (
            "Ann@example.com",
            "gone@team.example",
            "新文章",
            "Read it.",
            "remit@example.net",
            f":{smtp.port}",
        ):
            assert part in shown
        assert "overwritten" not in shown
        done = await approved(agent, waiting)
    assert (done["state"], "refused gone@team.example" in done["say_to_user"]) == ("SUCCESS", True), done
    (message,) = smtp.messages
    assert (message["Subject"], message.get_content().splitlines()) == ("新文章", MESSAGE["text"].splitlines())


async def test_an_agent_cannot_add_a_recipient_or_a_header(mail, smtp):
    others = ["ben@example.com", "ann@example.com.evil.example", "a@sub.team.example", "a@evilteam.example"]
    others += ["ann+x@example.com"]
    malformed = ["ann@example.com\nBcc: a@evil.example", "ann@example.com\n", "a@evil.example,b@team.example"]
    malformed += ["a%evil.example@team.example", "evil.example!a@team.example", '"a@evil.example"@team.example']
    malformed += ["a@evil.example@team.example", "Ann <ann@example.com>", "\u0430nn@example.com", "a@team.example."]
    subjects = ["Hi\r\nBcc: a@evil.example", "Hi\n", "Hi\u2028Bcc: a", "Hi\x85Bcc: a", "=?utf-8?q?Hi=0ABcc:_a?="]
    invalid = [{"to": [each]} for each in malformed] + [{"subject": each} for each in subjects]
    async with serving(mail) as agent:
        for number, address in enumerate(others):
            arguments = MESSAGE | {"message_id": f"m{number}", "to": ["ann@example.com", address]}
            assert code_of(await propose(agent, "mail", **arguments)) == "recipient_not_allowed"
        for arguments in (*invalid, {"bcc": ["a@evil.example"]}):
            assert "command_id" not in await propose(agent, "mail", **MESSAGE | {"message_id": "x"} | arguments)
    assert smtp.messages == ()


async def test_a_rule_sends_mail_to_listed_addresses_and_leaves_any_other_to_a_person(desk, smtp):
    await asyncio.to_thread(enable, desk, "mail", mail_settings(smtp) | {"recipients": "@team.example, *"})
    added = await desk.asks("rule", "add", "notes", "--intent", "mail", "--count", "9")
    assert added.code == 0, added.stdout
    async with serving(desk, "--allow-rules") as agent:
        assert (await propose(agent, "mail", **MESSAGE | {"to": ["bo@team.example"]}))["state"] == "SUCCESS"
        mixed = MESSAGE | {"message_id": "m2", "to": ["bo@team.example", "Cy@shop.example"]}
        waiting = await propose(agent, "mail", **mixed)
        assert waiting["state"] == "AWAITING_APPROVAL"
        assert "a person must approve: cy@shop.example." in await page(desk, waiting)
        assert len(smtp.messages) == 1
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert len(smtp.messages) == 2


async def test_waiting_mail_is_not_sent_once_its_recipient_has_left_the_list(desk, smtp):
    await asyncio.to_thread(enable, desk, "mail", mail_settings(smtp) | {"recipients": "ann@example.com, *"})
    async with serving(desk) as agent:
        waiting = await propose(agent, "mail", **MESSAGE)
    await asyncio.to_thread(enable, desk, "mail", {"recipients": "*"})
    async with serving(desk) as agent:
        assert code_of(await approved(agent, waiting)) == "recipient_not_allowed"
    assert smtp.messages == ()


def test_the_webhook_passes_the_fault_test_and_never_resends_by_itself(desk, receiver):
    enable_webhook(desk, receiver)
    scenarios = fault_test(desk, "webhook", {"event_id": "{id}", "text": "Hello"})
    assert [each["data"]["event_id"] for each in receiver.delivered] == [
        each["event_id"] for each in applied(scenarios)
    ]
    assert asks_a_person_after_each_lost_response(scenarios)


async def test_a_webhook_goes_only_where_its_page_said_and_hides_its_url(desk, receiver):
    await asyncio.to_thread(enable_webhook, desk, receiver)
    async with serving(desk) as agent:
        assert "command_id" not in await propose(agent, "webhook", event_id="e0", text="Hi", url="http://127.0.0.1/")
        waiting = await propose(agent, "webhook", event_id="e1", text="新文章 is live", data={"type": "x", "n": [1]})
        shown = await page(desk, waiting)
        assert [each for each in (receiver.url.removeprefix("http://"), "The CRM", "新文章") if each not in shown] == []
        assert (await approved(agent, waiting))["state"] == "SUCCESS"

        waiting = await propose(agent, "webhook", event_id="e2", text="Hi")
        (desk.home / "secrets/webhook.url").write_text(f"{receiver.url}/hooks/another")
        assert code_of(await approved(agent, waiting)) == "destination"
    (delivered,) = receiver.delivered
    assert delivered["type"] == "agent.message"
    assert delivered["data"] == {"event_id": "e1", "text": "新文章 is live", "values": {"type": "x", "n": [1]}}
    assert (URL_TOKEN in shown, stored_outside_secrets(desk, URL_TOKEN)) == (False, [])


async def test_a_chat_message_is_plain_text_and_is_never_cut(desk, receiver):
    await asyncio.to_thread(enable_webhook, desk, receiver, format="slack")
    async with serving(desk) as agent:
        for number, more in enumerate(({"text": "a" * 3_500}, {"text": "Hi", "data": {"a": 1}})):
            assert code_of(await propose(agent, "webhook", event_id=f"e{number}", **more)) == "message_too_long"
        await approved(agent, await propose(agent, "webhook", event_id="e3", text="<!channel> Hi"))
    (delivered,) = receiver.delivered
    assert delivered["text"].startswith("From an agent: &lt;!channel&gt; Hi")


async def test_an_error_in_a_200_is_shown_and_is_neither_a_success_nor_sent_again(desk, receiver):
    errors = [{"errcode": 310000}, {"code": 19002, "msg": "params error"}, {"ok": False}, {"status": "failure"}]
    await asyncio.to_thread(enable_webhook, desk, receiver)
    async with serving(desk) as agent:

        async def send(reply):
            receiver.reply = reply
            event_id = f"e{len(receiver.delivered)}"
            return await approved(agent, await propose(agent, "webhook", event_id=event_id, text="Hi"))

        for reply in errors:
            status = await send(reply)
            assert status["state"] == "NEEDS_REVIEW", status
            assert all(str(value).lower() in str(status["untrusted"]).lower() for value in reply.values())
        quoting = await send({"error": f"no hook {URL_TOKEN}"})
        assert ("no hook" in str(quoting), URL_TOKEN in str(quoting)) == (True, False)
        assert (await send({"errcode": 0, "errmsg": "ok"}))["state"] == "SUCCESS"
    assert (len(receiver.delivered), stored_outside_secrets(desk, URL_TOKEN)) == (len(errors) + 2, [])
