"""Mail through a real SMTP server that is configured like the relays people use."""

import asyncio
import base64
import json
import time
from email import message_from_bytes
from types import SimpleNamespace
from urllib.parse import parse_qs

import pytest
from aiosmtpd.smtp import SMTP, AuthResult

from adapters.http.oauth import AccessTokens
from adapters.notify.mail import SmtpLogin, SmtpSecurity
from execution.bundled.notifications import prepare_mail
from execution.core.outcomes import FailureClass, Landed, Refused, Unsent
from execution.ports import MailMessage
from tests.adapters.raw_server import answering, reply, self_signed, serving
from tests.support.intents.built_in import SENDER, message
from tests.support.mail_relay import Relay, running
from tests.system.conformance.beds import carry_out

OAUTH_ONLY = {"auth_require_tls": False, "auth_exclude_mechanism": ["LOGIN", "PLAIN"]}


async def test_ehlo_name_defaults_to_the_sender_domain_and_a_rejection_is_reported():
    with running() as relay:
        assert isinstance(await carry_out(relay.client().send(message())), Landed)
        assert await carry_out(relay.client(client_name="localhost").send(message())) == Unsent(code="ehlo_refused")
    assert relay.greetings == ["example.test", "localhost"]


async def test_lines_that_begin_with_a_dot_arrive_unchanged():
    with running() as relay:
        await carry_out(relay.client().send(message(text=".\n..a\r.\r\nQUIT\n.")))
    assert relay.envelopes[0].content.endswith(b"\r\n\r\n.\r\n..a\r\n.\r\nQUIT\r\n.\r\n")


async def test_a_shutdown_before_the_text_is_sent_can_be_retried(monkeypatch):
    async def shutting_down(server, arg):
        await server.push("421 4.3.2 shutting down")

    monkeypatch.setattr(SMTP, "smtp_DATA", shutting_down)
    with running() as relay:
        result = await carry_out(relay.client().send(message()))
    assert result == Refused(failure=FailureClass.TRANSIENT, code="message_refused")


async def test_international_domains_need_no_support_from_the_relay():
    sent = message(recipients=("info@Müller.example", "a@straße.example"), message_id="<1@müller.example>")
    with running(enable_SMTPUTF8=False) as relay:
        await carry_out(relay.client("remit@müller.example").send(sent))
    (envelope,) = relay.envelopes
    assert envelope.mail_from == "remit@xn--mller-kva.example"
    assert envelope.rcpt_tos == ["info@xn--mller-kva.example", "a@xn--strae-oqa.example"]
    assert envelope.content.isascii()


async def test_an_international_mailbox_uses_smtputf8_where_it_is_offered():
    one, two = message(recipients=("jürgen@x.test",)), message(recipients=("jürgen@x.test", "a@x.test"))
    with running(enable_SMTPUTF8=True) as relay:
        await carry_out(relay.client().send(one))
    assert (relay.envelopes[0].smtp_utf8, relay.envelopes[0].rcpt_tos) == (True, ["jürgen@x.test"])
    assert "To: jürgen@x.test".encode() in relay.envelopes[0].content
    with running(enable_SMTPUTF8=False) as relay:
        assert (await carry_out(relay.client().send(one))).code == "smtputf8_not_offered"
        assert (await carry_out(relay.client().send(two))).receipt.data["refused_recipients"] == "jürgen@x.test"
    assert [envelope.rcpt_tos for envelope in relay.envelopes] == [["a@x.test"]]


@pytest.mark.parametrize(
    ("password", "xoauth2", "code"),
    [("t1", True, "relay_ready"), ("old", True, "not_authenticated"), ("t1", False, "oauth_required")],
)
async def test_probe_reports_the_login_result_of_an_xoauth2_only_relay(password, xoauth2, code):
    with running(**OAUTH_ONLY) as relay:
        (symptom,) = await relay.client(login=SmtpLogin(username=SENDER, password=password, xoauth2=xoauth2)).probe()
    assert symptom.code == code


async def test_an_access_token_is_reused_until_it_expires_or_is_rejected():
    async def issue(server, reader, writer):
        await server.request(reader)
        writer.write(reply(200, json.dumps({"access_token": f"t{len(server.requests)}", "expires_in": 3600}).encode()))

    now, codes = [0], []
    async with serving(issue) as issuer:
        tokens = AccessTokens(f"{issuer.url}/token", "app", "s&cret", "smtp", lambda: now[0])
        with running(**OAUTH_ONLY) as relay:
            mail = relay.client(login=SmtpLogin(username=SENDER, password="", xoauth2=True, tokens=tokens))
            for seconds, valid in ((0, "t1"), (60, "t1"), (3500, "t2"), (3501, "t3"), (3502, "t3")):
                now[0], relay.token = seconds, valid
                codes += [symptom.code for symptom in await mail.probe()]
    assert codes == ["relay_ready"] * 3 + ["not_authenticated", "relay_ready"]
    assert parse_qs(issuer.requests[0].partition(b"\r\n\r\n")[2])[b"client_secret"] == [b"s&cret"]


@pytest.mark.parametrize(
    ("status", "code"), [(401, "not_authenticated"), (503, "oauth_unavailable"), (200, "oauth_unavailable")]
)
async def test_a_failed_token_request_means_that_nothing_was_sent(status, code):
    async with serving(answering(reply(status))) as issuer:
        assert await AccessTokens(issuer.url, "app", "secret", "smtp", time.time).get() == Unsent(code=code)


async def test_a_private_certificate_authority_has_to_be_configured(tmp_path):
    context, ca_file = self_signed(tmp_path)
    with running(tls_context=context) as relay:
        found = [await relay.client(security=SmtpSecurity.STARTTLS, ca_file=file).probe() for file in (None, ca_file)]
    assert [symptom.code for (symptom,) in found] == ["certificate_invalid", "relay_ready"]


@pytest.mark.parametrize(
    ("response", "code"),
    [
        ("550 5.7.30 Basic authentication is not supported for Client Submission.", "oauth_required"),
        ("534 5.7.9 Application-specific password required", "not_authenticated"),
    ],
)
async def test_a_refused_login_has_the_relays_message_without_the_password(response, code):
    def refuse(server, session, envelope, mechanism, login):
        echoed = f"{login.password.decode()} {base64.b64encode(login.password).decode()}"
        return AuthResult(success=False, handled=False, message=f"{response} {echoed}")

    with running(auth_require_tls=False, authenticator=refuse) as relay:
        mail = relay.client(login=SmtpLogin(username=SENDER, password="tulip-garden"))
        (symptom,) = await mail.probe()
        refused = await carry_out(mail.send(message()))
    assert symptom.code == refused.code == code
    assert refused.message == f"{response} [redacted] [redacted]"
    assert refused.message in symptom.detail


@pytest.mark.parametrize("command", ["MAIL", "RCPT", "DATA"])
async def test_a_refused_message_has_the_relays_reason_without_the_recipients(monkeypatch, command):
    async def refuse(*arguments):
        return "554 Quota exceeded for ann@x.test"

    monkeypatch.setattr(Relay, f"handle_{command}", refuse, raising=False)
    with running() as relay:
        refused = await carry_out(relay.client().send(message(recipients=("ann@x.test",))))
    assert refused.message == "554 Quota exceeded for [redacted]"


async def test_mail_to_several_people_has_an_address_in_its_to_header_and_names_none_of_them():
    with running() as relay:
        await carry_out(relay.client().send(message(recipients=("a@x.test", "b@x.test"))))
    (envelope,) = relay.envelopes
    assert envelope.rcpt_tos == ["a@x.test", "b@x.test"]
    assert message_from_bytes(envelope.content)["To"] == SENDER
    assert b"x.test" not in envelope.content


@pytest.mark.parametrize(
    "digest",
    [
        "53a4afb21a7a005da1294f34a62792ab1296875b654b2b2716e71ee8c923c869",
        "e205b671350813b1fc28d6e537e67076be1464b428f1d68c9a1f69d4bbc44a62",
    ],
    ids=["without a date", "with a date"],
)
def test_mail_that_a_release_has_attempted_keeps_its_bytes(digest):
    mail = MailMessage(message_id="<1@x.test>", recipients=("a@x.test", "b@x.test"), subject="Hello", text="Hello")
    context = SimpleNamespace(attempt_digests=(digest,), pivot_at_ms=1000)
    assert prepare_mail(SimpleNamespace(mail=Relay().client("r@x.test")), context, mail).request_digest == digest


def test_a_subject_that_release_0_11_has_attempted_keeps_its_bytes():
    digest = "e4fbdf574e8cdb03e60e2dddc55e5f2a2433daeb538390e0f23b87a9a5b8dfa3"
    mail = MailMessage(
        message_id="<1@x.test>", recipients=("a@x.test", "b@x.test"), subject="Вышла статья про Remit", text="Hello"
    )
    ports = SimpleNamespace(mail=Relay().client("r@x.test"))
    fresh = prepare_mail(ports, SimpleNamespace(attempt_digests=(), pivot_at_ms=1000), mail).request_digest
    assert fresh != digest
    for attempted in (digest, fresh):
        context = SimpleNamespace(attempt_digests=(attempted,), pivot_at_ms=1000)
        assert prepare_mail(ports, context, mail).request_digest == attempted


async def test_a_relay_may_greet_after_15_seconds(monkeypatch):
    loop = asyncio.get_running_loop()
    now = loop.time

    async def run_ready_callbacks():
        for _ in range(50):
            await asyncio.sleep(0)

    class LateGreeting(SMTP):
        async def push(self, status):
            if status.startswith("220 "):
                await run_ready_callbacks()  # the client now waits for the greeting
                monkeypatch.setattr(loop, "time", lambda: now() + 15)
                await run_ready_callbacks()
            await super().push(status)

    relay = Relay()
    async with await loop.create_server(lambda: LateGreeting(relay, hostname="relay"), "127.0.0.1", relay.port):
        (symptom,) = await relay.client().probe()
    assert symptom.code == "relay_ready"


@pytest.mark.parametrize(
    ("response", "code"),
    [
        ("452 too many recipients", "no_or_too_many_recipients"),
        ("452 4.5.3 Domain policy size per transaction exceeded", "no_or_too_many_recipients"),
        ("552 Too many recipients", "no_or_too_many_recipients"),
        ("550 5.5.3 Not so many", "no_or_too_many_recipients"),
        ("452 4.3.1 Insufficient system storage", "recipient_deferred"),
        ("452 4.2.2 The mailbox is over its quota", "recipient_deferred"),
        ("452 Too many recipients received this hour", "recipient_deferred"),
        ("552 5.2.2 Mailbox full", None),
    ],
)
async def test_a_message_with_too_many_recipients_is_neither_split_nor_retried(monkeypatch, response, code):
    async def take_two(self, server, session, envelope, address, options):
        if len(envelope.rcpt_tos) == 2:
            return response
        envelope.rcpt_tos.append(address)
        return "250 OK"

    monkeypatch.setattr(Relay, "handle_RCPT", take_two, raising=False)
    with running() as relay:
        outcome = await carry_out(relay.client().send(message(recipients=("a@x.test", "b@x.test", "c@x.test"))))
    if code is None:
        assert (outcome.receipt.data["refused_recipients"], len(relay.envelopes)) == ("c@x.test", 1)
        return
    failure = FailureClass.TRANSIENT if code == "recipient_deferred" else FailureClass.PERMANENT
    assert (outcome, relay.envelopes) == (Refused(failure=failure, code=code), [])
    assert response in outcome.message
