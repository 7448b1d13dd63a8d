"""Keeps the bytes of an email that an earlier release has attempted."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from execution.core.request import Prepared
from execution.ports.mail import MailMessage, MailSender


def prepare_as_attempted(
    relay: MailSender, message: MailMessage, former: Iterable[MailMessage], attempt_digests: Collection[str]
) -> Prepared:
    """Prepare the message, or the form of releases up to 0.11.0 that has an earlier attempt's digest."""
    current = relay.send(message)
    if not any(attempt_digests) or current.request_digest in attempt_digests:
        return current
    for form in former:
        earlier = relay.send(replace(form, has_former_subject=True))
        if earlier.request_digest in attempt_digests:
            return earlier
    return current
