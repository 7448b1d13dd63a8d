"""A real SMTP server on loopback whose handlers a test can replace."""

import base64
from contextlib import contextmanager

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from adapters.notify.mail import SmtpMail, SmtpSecurity
from tests.support.intents.built_in import SENDER
from tests.support.services import free_port


class Relay:
    def __init__(self):
        self.port, self.token, self.envelopes, self.greetings = free_port(), "t1", [], []

    def client(self, sender=SENDER, security=SmtpSecurity.NONE, **options):
        return SmtpMail("127.0.0.1", self.port, sender, security=security, **options)

    async def handle_EHLO(self, server, session, envelope, hostname, responses):
        session.host_name = hostname
        self.greetings.append(hostname)
        return ["421 4.7.0 Try again later"] if hostname == "localhost" else responses

    async def auth_XOAUTH2(self, server, args):
        expected = f"user={SENDER}\x01auth=Bearer {self.token}\x01\x01"
        return AuthResult(success=base64.b64decode(args[1]).decode() == expected, handled=False)

    async def handle_DATA(self, server, session, envelope):
        self.envelopes.append(envelope)
        return "250 OK"


@contextmanager
def running(**options):
    relay = Relay()
    controller = Controller(relay, hostname="127.0.0.1", port=relay.port, **options)
    controller.start()
    try:
        yield relay
    finally:
        controller.stop()
