"""The `MailSender` port over an SMTP relay. A sent message cannot be looked up, so outcomes follow from the dialogue:

    any error before the text is sent   not accepted (RFC 5321 §4.1.1.4)
    4xx or 5xx after the text           refused, except 421: a relay that is shutting down proves nothing
    250 after the text                  accepted for the recipients that RCPT accepted
    anything else after the text        Lost, and never resent automatically

If a recipient is rejected permanently (5xx), the others still get the message and the receipt lists the rejected ones.
If one is deferred (4xx), nothing is sent and all are retried together. A message is never split, so nothing is sent
if the relay takes fewer recipients. Each message has its own connection, because a late 250 would be taken for the
response to the next command.
"""

import asyncio
import contextlib
import hashlib
import re
import socket
import struct
from dataclasses import dataclass, field
from email.charset import BASE64, Charset
from email.message import EmailMessage
from email.policy import SMTP as SMTP_POLICY
from email.policy import SMTPUTF8
from email.utils import formatdate
from enum import StrEnum
from itertools import repeat
from typing import Final

import aiosmtplib
import idna
from aiosmtplib import (
    SMTPException,
    SMTPRecipientRefused,
    SMTPResponseException,
)

from _remit.error_codes import ErrorCode
from _remit.progress import timed_request
from _remit.tls import client_tls_context
from _remit.urls import LOOPBACK
from adapters.http.network import is_certificate_error
from adapters.http.oauth import AccessTokens
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, Unprepared, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.intents.excerpts import excerpt, truncate_outcome
from execution.ports import MailMessage, Severity, Symptom

CONNECT_S: Final = 20.0
"""Some relays delay their greeting to deter spammers. The engine gives a connection no longer than this."""
QUIT_S: Final = 1.0
RECIPIENTS_MAX: Final = 100
TEXT_CHARS_MAX: Final = 1024 * 1024
TCP_USER_TIMEOUT_S: Final = 30
MARKER_HEADER: Final = "X-Remit-Message-ID"
_LOCAL_PART: Final = re.compile(r"[A-Za-z0-9.!#$%&'*+/=?^_`{|}~\xa1-\U0010ffff-]{1,64}")
_DOMAIN: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9.-]{0,252}[A-Za-z0-9])?")
_MESSAGE_ID: Final = re.compile(r"<([A-Za-z0-9.!#$%&'*+/=?^_`{|}~-]+)@(.+)>")
_LEADING_DOT: Final = re.compile(rb"(?m)^\.")
_UNFIT_FOR_A_HEADER: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f\ud800-\udfff]")
_PLAIN_SUBJECT: Final = re.compile(r"([!-~]+( [!-~]+)*)?")
_PLAIN_SUBJECT_CHARS_MAX: Final = 998 - len("Subject: ")
_ENCODED_WORD_CHARS_MAX: Final = 76 - len("Subject: ")
_ABORT: Final = struct.pack("ii", 1, 0)
_FIXES: Final = {
    "certificate_invalid": "The relay's certificate is not valid for host. For a private CA, set ca_file in [mail].",
    "connect_failed": "Check host, port and tls in [mail] and that the relay is reachable from this machine.",
    "ehlo_refused": "The relay rejected the EHLO name. Set client_name in [mail] to one of your domain names.",
    "not_authenticated": "The login was rejected. Check user and password_file in [mail].",
    "oauth_required": 'The relay accepts only OAuth logins. Set auth = "xoauth2" in [mail].',
    "oauth_unavailable": "Check token_url in [mail.oauth] and that it is reachable from this machine.",
    "tls_or_login_not_offered": "The relay lacks this encryption or login. Check tls, auth and port in [mail].",
}
_SERVICE_GOES_AWAY: Final = 421
_TOO_MANY_RECIPIENTS: Final = re.compile(
    r"^[45]\.5\.3\b|too many (recipients|rcpt)|recipients? limit|max(imum|\.)? (number of )?recipients", re.IGNORECASE
)
"""The code is 452, or 552 on older relays (RFC 5321 §4.5.3.1.10). Both also stand for a full disk or mailbox."""
_RATE_LIMIT: Final = re.compile(r"\b(rate|minutes?|hour(s|ly)?|day|daily|today)\b", re.IGNORECASE)
_PASSWORDS_DISABLED: Final = re.compile(r"basic authentication is (not supported|disabled)", re.IGNORECASE)
"""Microsoft 365 still offers a password login, and then refuses it with 5.7.30 or 5.7.139."""


class SmtpSecurity(StrEnum):
    """How the connection is protected. NONE is for a relay on loopback."""

    NONE = "none"
    STARTTLS = "starttls"
    TLS = "tls"


@dataclass(frozen=True, slots=True, kw_only=True)
class SmtpLogin:
    """Credentials for AUTH. With `xoauth2`, the access token comes from `tokens`, or else is `password`."""

    username: str
    password: str = field(repr=False)
    xoauth2: bool = False
    tokens: AccessTokens | None = None


class SmtpMail:
    """One relay. `sender` is the From and envelope address; its domain is the default EHLO name."""

    system: Final = "mail"

    def __init__(
        self,
        host: str,
        port: int,
        sender: str,
        *,
        bounds: Bounds | None = None,
        security: SmtpSecurity = SmtpSecurity.STARTTLS,
        login: SmtpLogin | None = None,
        client_name: str = "",
        connect_s: float = CONNECT_S,
        ca_file: str | None = None,
    ) -> None:
        sender = _ascii_mailbox(sender)
        if not sender:
            raise ValueError("sender must be a plain address such as remit@example.org")
        client_name = client_name or sender.rpartition("@")[2]
        if security is SmtpSecurity.NONE and host not in LOOPBACK:
            raise ValueError("a relay on another machine requires encryption: set tls to starttls or tls")
        self._host, self._port, self._sender = host, port, sender
        self._bounds = bounds or Bounds()
        self._security, self._login, self._client_name = security, login, client_name
        self._connect_s = connect_s
        self._tls = client_tls_context(ca_file=ca_file) if security is not SmtpSecurity.NONE else None

    @property
    def bounds(self) -> Bounds:
        return self._bounds

    def send(self, message: MailMessage) -> Prepared:
        """Prepare the message. Raises Unprepared for an invalid header or address."""
        recipients = unique_recipients(message.recipients)
        return SmtpWrite(
            self, self._sender, recipients, message.message_id, encode_message(message, self._sender, recipients)
        )

    async def probe(self) -> tuple[Symptom, ...]:
        """Connect and log in without sending a message."""
        opened, response = await self._open()
        if not isinstance(opened, aiosmtplib.SMTP):
            code = "connect_failed" if isinstance(opened, Landed) else opened.code
            detail = f"the relay responded: {response}" if response else ""
            fix = _FIXES.get(code, _FIXES["connect_failed"])
            return (Symptom(code=code, severity=Severity.PROBLEM, detail=detail, fix=fix),)
        await _send_quit(opened)
        _reset_connection(opened)
        login = "logged in" if self._login else "no login"
        return (Symptom(code="relay_ready", detail=f"encryption: {self._security}, {login}"),)

    async def open(self) -> aiosmtplib.SMTP | WriteOutcome:
        """Return a connection that is ready for MAIL, or the reason why there is none."""
        opened, _ = await self._open()
        return opened

    async def _open(self) -> tuple[aiosmtplib.SMTP | WriteOutcome, str]:
        """Also return the relay's error response, for which `Unsent` has no field."""
        tokens = self._login.tokens if self._login else None
        token = await tokens.get() if tokens else None
        if isinstance(token, Unsent):
            return token, ""
        client = aiosmtplib.SMTP(
            hostname=self._host,
            port=self._port,
            local_hostname=self._client_name,
            timeout=self._connect_s,
            use_tls=self._security is SmtpSecurity.TLS,
            start_tls=False,
            tls_context=self._tls,
        )
        try:
            async with timed_request(self._connect_s):
                await self._greet_and_start_tls(client)
                if self._login is not None:
                    await _log_in(client, self._login, token)
        except (SMTPException, OSError, TimeoutError, ValueError) as error:
            _reset_connection(client)
            if tokens and isinstance(error, aiosmtplib.SMTPAuthenticationError):
                tokens.discard()
            secrets = [self._login.password, token or ""] if self._login else []
            response = _response_text(error) if isinstance(error, SMTPResponseException) else ""
            return truncate_outcome(_classify_connect_error(error), secrets), excerpt(response, secrets)
        _limit_retransmission(client)
        return client, ""

    async def _greet_and_start_tls(self, client: aiosmtplib.SMTP) -> None:
        await client.connect()
        await client.ehlo()
        if self._security is SmtpSecurity.STARTTLS:
            if not client.supports_extension("starttls"):
                raise aiosmtplib.SMTPNotSupported("starttls")
            await client.starttls()
            await client.ehlo()


class _OAuthRequired(SMTPException):
    """The relay offers XOAUTH2 and no password login."""


async def _log_in(client: aiosmtplib.SMTP, login: SmtpLogin, token: str | None) -> None:
    offers_oauth = "xoauth2" in client.server_auth_methods
    if login.xoauth2 and offers_oauth:
        await client.auth_xoauth2(login.username, token or login.password)
    elif not login.xoauth2 and client.supported_auth_methods:
        await client.login(login.username, login.password)
    else:
        raise _OAuthRequired("auth") if offers_oauth else aiosmtplib.SMTPNotSupported("auth")


def _classify_connect_error(error: Exception) -> WriteOutcome:
    match error:
        case aiosmtplib.SMTPAuthenticationError():
            return _classify_smtp_error(error, ErrorCode.NOT_AUTHENTICATED)
        case _OAuthRequired():
            return Refused(failure=FailureClass.PERMANENT, code="oauth_required")
        case aiosmtplib.SMTPNotSupported():
            return Refused(failure=FailureClass.PERMANENT, code="tls_or_login_not_offered")
        case aiosmtplib.SMTPHeloError():
            return Unsent(code="ehlo_refused")
        case _:
            return Unsent(code=ErrorCode.CERTIFICATE_INVALID if is_certificate_error(error) else "connect_failed")


class SmtpWrite:
    """One message (`execution.core.definition.Prepared`)."""

    def __init__(
        self, relay: SmtpMail, sender: str, recipients: tuple[str, ...], message_id: str, content: bytes
    ) -> None:
        self._relay, self._sender, self._recipients = relay, sender, recipients
        self._message_id, self._content = message_id, content
        self._client: aiosmtplib.SMTP | None = None
        envelope = "\n".join((sender, *recipients, "")).encode()
        self._digest = hashlib.sha256(envelope + content).hexdigest()

    @property
    def request_digest(self) -> str:
        return self._digest

    @property
    def bounds(self) -> Bounds:
        return self._relay.bounds

    async def connect(self) -> WriteOutcome | None:
        await self.close()
        opened = await self._relay.open()
        if not isinstance(opened, aiosmtplib.SMTP):
            return opened
        self._client = opened
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        client, progress = self._client, _SendProgress()
        if client is None:
            return Unsent(code=ErrorCode.NO_CONNECTION)
        try:
            async with asyncio.timeout(deadline_s):
                answer = await self._run_smtp_transaction(client, progress)
            if isinstance(answer, Landed):
                await _send_quit(client)
        except SMTPException, OSError, TimeoutError:
            answer = Lost(code="no_answer_after_data") if progress.data else Unsent(code="lost_before_data")
        finally:
            await self.close()
        return truncate_outcome(answer, self._recipients)  # an agent sees the message, and knows lists only by name

    async def close(self) -> None:
        client, self._client = self._client, None
        if client is not None:
            _reset_connection(client)

    async def _run_smtp_transaction(self, client: aiosmtplib.SMTP, progress: _SendProgress) -> WriteOutcome:
        utf8 = not "".join((self._sender, *self._recipients)).isascii()
        if utf8 and not client.supports_extension("smtputf8"):
            if not self._content.isascii():  # the sender or the only recipient needs it
                return Refused(failure=FailureClass.PERMANENT, code="smtputf8_not_offered")
            utf8 = False
        try:
            await client.mail(self._sender, options=["SMTPUTF8", "BODY=8BITMIME"] if utf8 else [], encoding="utf-8")
        except SMTPResponseException as error:
            return _classify_smtp_error(error, "sender_refused")
        refused: list[str] = []
        reason = ""
        for recipient in self._recipients:
            if not (utf8 or recipient.isascii()):
                refused.append(recipient)
                continue
            try:
                await client.rcpt(recipient, encoding="utf-8")
            except SMTPRecipientRefused as error:
                if _has_too_many_recipients(error) or not 500 <= error.code <= 599:
                    return _classify_smtp_error(error, ErrorCode.RECIPIENT_DEFERRED)
                reason = _response_text(error)
                refused.append(recipient)
        if len(refused) == len(self._recipients):
            return Refused(failure=FailureClass.PERMANENT, code="recipients_refused", message=reason)
        return await self._send_message_text(client, progress) or Landed(receipt=self._delivery_receipt(refused))

    async def _send_message_text(self, client: aiosmtplib.SMTP, progress: _SendProgress) -> WriteOutcome | None:
        """Send the text; None if it was accepted. `SMTP.data` would hide whether an error came before or after it."""
        ready = await client.execute_command(b"DATA")
        if ready.code != aiosmtplib.SMTPStatus.start_input or client.protocol is None:
            return _classify_smtp_error(ready, "message_refused")
        progress.data = True
        client.protocol.write(_LEADING_DOT.sub(b"..", self._content).removesuffix(b"\r\n") + b"\r\n.\r\n")
        response = await client.protocol.read_response()
        code = response.code
        if code == aiosmtplib.SMTPStatus.completed:
            return None
        known = 400 <= code <= 599 and code != _SERVICE_GOES_AWAY
        return _classify_smtp_error(response, "message_refused") if known else Lost(code="unexpected_answer")

    def _delivery_receipt(self, refused: list[str]) -> Receipt:
        accepted = len(self._recipients) - len(refused)
        return Receipt(
            resource_id=self._message_id,
            data={"accepted": accepted, "refused": len(refused), "refused_recipients": ",".join(refused)},
        )


@dataclass(slots=True, kw_only=True)
class _SendProgress:
    """Whether the text has been sent. From then on, a missing response means an unknown outcome."""

    data: bool = False


def unique_recipients(recipients: tuple[str, ...]) -> tuple[str, ...]:
    """Return each mailbox once, ignoring case. Raises Unprepared for an invalid address."""
    unique: dict[str, str] = {}
    for recipient in map(_ascii_mailbox, recipients):
        if not recipient:
            raise Unprepared(FailureClass.PERMANENT, "malformed_recipient")
        unique.setdefault(recipient.lower(), recipient)
    if not 1 <= len(unique) <= RECIPIENTS_MAX:
        raise Unprepared(FailureClass.PERMANENT, "no_or_too_many_recipients")
    return tuple(unique.values())


def encode_message(message: MailMessage, sender: str, recipients: tuple[str, ...]) -> bytes:
    """Return the message's bytes, which are always the same. Recipients do not see each other."""
    if _UNFIT_FOR_A_HEADER.search(message.subject):
        raise Unprepared(FailureClass.PERMANENT, "malformed_header")
    if len(message.text) > TEXT_CHARS_MAX:
        raise Unprepared(FailureClass.BUSINESS, "message_too_long")
    to = _to_header(message, sender, recipients)
    policy = SMTP_POLICY if (sender + to).isascii() else SMTPUTF8
    mail = EmailMessage(policy=policy.clone(refold_source="none"))
    mail["From"] = sender
    mail["To"] = to
    if message.has_former_subject:
        mail["Subject"] = message.subject
    else:
        mail.set_raw("Subject", _subject_header(message.subject))
    mail["Message-ID"] = _message_id(message.message_id)
    if message.date_ms is not None:
        mail["Date"] = formatdate(message.date_ms / 1000, usegmt=True)
    mail["Auto-Submitted"] = "auto-generated"
    mail.set_content(message.text, cte="quoted-printable" if message.text.isascii() else "base64")
    # Added by hand, because the email package would encode a long value and a search could no longer find it.
    marker = f"{MARKER_HEADER}: {_message_id(message.marker)}\r\n" if message.marker else ""
    return marker.encode() + mail.as_bytes()


def _subject_header(subject: str) -> str:
    """Return a value that every reader decodes to exactly the subject.

    The email package adds or drops spaces where it folds between encoded and plain words. So a subject is either one
    plain line, or encoded as a whole with its spaces.
    """
    if len(subject) <= _PLAIN_SUBJECT_CHARS_MAX and _PLAIN_SUBJECT.fullmatch(subject) and "=?" not in subject:
        return subject
    charset = Charset("utf-8")
    charset.header_encoding = BASE64
    words = charset.header_encode_lines(subject, repeat(_ENCODED_WORD_CHARS_MAX))
    return "\r\n ".join(filter(None, words))


def _to_header(message: MailMessage, sender: str, recipients: tuple[str, ...]) -> str:
    """Some relays, such as Resend, require an address here. The sender's reveals no recipient."""
    if len(recipients) == 1:
        return recipients[0]
    return "undisclosed-recipients:;" if message.to_empty_group else sender


def _ascii_mailbox(address: str) -> str:
    """Return the address with its domain in ASCII, or an empty string if it is invalid."""
    local, _, domain = address.rpartition("@")
    domain = _ascii_domain(domain)
    return f"{local}@{domain}" if domain and _LOCAL_PART.fullmatch(local) and local.isprintable() else ""


def _message_id(value: str) -> str:
    parts = _MESSAGE_ID.fullmatch(value)
    if parts is None or not (domain := _ascii_domain(parts[2])):
        raise Unprepared(FailureClass.PERMANENT, "malformed_header")
    return f"<{parts[1]}@{domain}>"


def _ascii_domain(domain: str) -> str:
    """Encode with IDNA 2008. Python's own codec would turn straße.example into strasse.example, another domain."""
    try:
        encoded = domain if domain.isascii() else idna.encode(domain, uts46=True).decode()
    except UnicodeError:
        return ""
    return encoded if _DOMAIN.fullmatch(encoded) else ""


def _response_text(response: aiosmtplib.SMTPResponse | SMTPResponseException) -> str:
    return f"{response.code} {response.message}"


def _has_too_many_recipients(response: aiosmtplib.SMTPResponse | SMTPResponseException) -> bool:
    """Whether the relay limits the recipients of one message. A temporary limit for a period passes by itself."""
    if response.code < 500 and _RATE_LIMIT.search(response.message):
        return False
    return response.code >= 400 and _TOO_MANY_RECIPIENTS.search(response.message) is not None


def _classify_smtp_error(response: aiosmtplib.SMTPResponse | SMTPResponseException, name: str) -> WriteOutcome:
    message = _response_text(response)
    if _has_too_many_recipients(response):
        message = f"The message has too many recipients for the relay, and was sent to nobody: {message}"
        return Refused(failure=FailureClass.PERMANENT, code="no_or_too_many_recipients", message=message)
    if 400 <= response.code <= 499:
        return Refused(failure=FailureClass.TRANSIENT, code=name, message=message)
    if 500 <= response.code <= 599:
        code = "oauth_required" if _PASSWORDS_DISABLED.search(message) else name
        return Refused(failure=FailureClass.PERMANENT, code=code, message=message)
    return Unsent(code="unexpected_answer")


async def _send_quit(client: aiosmtplib.SMTP) -> None:
    """Send QUIT as a courtesy. The message is already accepted."""
    with contextlib.suppress(SMTPException, OSError, TimeoutError):
        async with asyncio.timeout(QUIT_S):
            await client.quit()


def _reset_connection(client: aiosmtplib.SMTP) -> None:
    """Reset the connection, so that nothing that is still queued is delivered later."""
    transport = client.transport
    if transport is not None:
        with contextlib.suppress(OSError, AttributeError):
            transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _ABORT)
        if isinstance(transport, asyncio.Transport):
            transport.abort()
    client.close()


def _limit_retransmission(client: aiosmtplib.SMTP) -> None:
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        raw = client.get_transport_info("socket")
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, TCP_USER_TIMEOUT_S * 1000)
