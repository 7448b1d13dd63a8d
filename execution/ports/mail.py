"""The port for sending email."""

from dataclasses import dataclass
from typing import Protocol

from execution.core.quiescence import Bounds
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True, kw_only=True)
class MailMessage:
    """A plain-text email.

    message_id: `<local@domain>`. date_ms: the Date header in Unix milliseconds, taken from the journal so that every
    attempt sends the same bytes; None omits the header. marker: the X-Remit-Message-ID header, which identifies the
    message after a relay such as Amazon SES has replaced its Message-ID. to_empty_group: with several recipients,
    the To header is `undisclosed-recipients:;` instead of the sender. has_former_subject: the subject is folded as in
    releases up to 0.11.0, which can add or drop spaces.
    """

    message_id: str
    recipients: tuple[str, ...]
    subject: str
    text: str
    date_ms: int | None = None
    marker: str = ""
    to_empty_group: bool = False
    has_former_subject: bool = False


class MailSender(Protocol):
    """An SMTP relay. SMTP has no way to look up a sent message, so there is no `observe`."""

    @property
    def bounds(self) -> Bounds: ...

    def send(self, message: MailMessage) -> Prepared: ...
