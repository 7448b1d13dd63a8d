"""Sends one email through the relay in `[mail]`, to recipients that the operator has allowed.

SMTP cannot tell whether a message was accepted once the response is lost. The step therefore has no lookup, and a
person decides.
"""

import re
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, Final

from pydantic import AfterValidator, BaseModel, Field

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.findings import Finding, findings_to_json
from execution.core.calls.read_back import NOTICE
from execution.core.calls.risk_kinds import RiskKind
from execution.core.outcomes import Landed, WriteOutcome
from execution.core.request import Prepared, WrappedRequest
from execution.intents.model import Check, Context, Intent, Result, Step
from execution.intents.previews.compare import own_result
from execution.ports import MailMessage, Severity, Symptom
from execution.ports.attempted_mail import prepare_as_attempted
from server.configuration.loader import CONFIG_NAME, Config, ConfigError
from server.configuration.settings import MailSection
from server.intents.shipped.messages import replaces_nothing
from server.machine import SystemClock

if TYPE_CHECKING:
    from adapters.notify.mail import SmtpMail

# Some relays route `a%b@c` and `b!a@c` on to the host b. Other scripts have letters that look like, or fold to, ASCII.
_LOCAL_PART: Final = r"[A-Za-z0-9_+'=-]+(\.[A-Za-z0-9_+'=-]+)*"
_DOMAIN: Final = r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*"
_ANYONE: Final = "*"
_UNFIT_FOR_SUBJECT: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029]|=\?[^?]*\?[bq]\?", re.IGNORECASE)
"""An encoded word would be delivered as other text than the page shows, and can hide a line break."""


def _valid_subject(subject: str) -> str:
    if _UNFIT_FOR_SUBJECT.search(subject):
        raise ValueError("must be one line of plain text, without control characters or encoded words")
    return subject


class Settings(BaseModel):
    """Each of `recipients` is an address, or `@DOMAIN` for every address at exactly that domain.

    `*` allows all other addresses too, but only with a person's approval of each message.
    """

    recipients: list[Annotated[str, Field(pattern=rf"^(\*|({_LOCAL_PART})?@{_DOMAIN})$")]] = Field(min_length=1)


class Arguments(BaseModel):
    message_id: str = Field(
        min_length=1, max_length=200, description="Your name for this message. The same name is sent only once."
    )
    to: list[Annotated[str, Field(pattern=rf"^{_LOCAL_PART}@{_DOMAIN}$", max_length=254)]] = Field(
        min_length=1, max_length=50, description="Plain addresses, without names. Recipients do not see each other."
    )
    subject: Annotated[str, Field(min_length=1, max_length=500), AfterValidator(_valid_subject)]
    text: str = Field(max_length=100_000, description="The message as plain text.")


Call = Context[Arguments, Any]


class _Delivery(WrappedRequest):
    """Says so if the relay accepted the message for only some of its recipients."""

    async def send(self, deadline_s: float) -> WriteOutcome:
        outcome = await super().send(deadline_s)
        if not isinstance(outcome, Landed) or not outcome.receipt.data["refused"]:
            return outcome
        data = outcome.receipt.data
        notice = f"The mail server refused {data['refused_recipients']}. Only the other recipients get the message."
        return Landed(receipt=replace(outcome.receipt, data={**data, NOTICE: notice}))


def _section(config: Config) -> MailSection:
    if config.settings.mail is None:
        where = f"{config.home / CONFIG_NAME}, [intent.mail]"
        raise ConfigError(where, "this intent needs the section [mail]", "Run `remit wrap mail`, which asks for it.")
    return config.settings.mail


def _relay(config: Config) -> SmtpMail:
    """It keeps no connection. Building it for each message picks up a rotated password."""
    from server.intents.ports import mail_adapter  # only workers get here

    return mail_adapter(config, SystemClock(), _section(config))


async def probe(config: Config, settings: Settings) -> tuple[Symptom, ...]:
    """Connect and log in, without sending a message."""
    return await _relay(config).probe()


async def _is_relay_up(config: Config, ctx: Call) -> bool:
    return all(symptom.severity is not Severity.PROBLEM for symptom in await _relay(config).probe())


async def _are_recipients_allowed(ctx: Call) -> bool | Result:
    """check that the operator allows the recipients"""
    listed = {entry.lower() for entry in ctx.settings.recipients}
    addresses = dict.fromkeys(map(str.lower, ctx.args.to))
    unlisted = [each for each in addresses if listed.isdisjoint((each, each[each.index("@") :]))]
    if not unlisted:
        return True
    if _ANYONE not in listed:
        return False
    text = f"Not on the list of recipients, so a person must approve: {', '.join(unlisted)}."
    findings = findings_to_json([Finding(RiskKind.UNLISTED_RECIPIENT, text)])
    return own_result(ctx, PreviewData(findings_json=findings).stored())


async def _describe_sender(config: Config, ctx: Call) -> Result:
    section = _section(config)
    return Result("sender", data={"from": section.sender, "through": f"{section.host}:{section.port}"})


async def _send(config: Config, ctx: Call) -> Prepared:
    message_id = f"<{ctx.key}@{_section(config).sender.rpartition('@')[2]}>"
    message = MailMessage(
        message_id=message_id,
        marker=message_id,
        recipients=tuple(ctx.args.to),
        subject=ctx.args.subject,
        text=ctx.args.text,
        date_ms=ctx.approved_at_ms or ctx.accepted_at_ms,
    )
    former = replace(message, date_ms=ctx.accepted_at_ms)
    return _Delivery(prepare_as_attempted(_relay(config), message, [former], ctx.sent_digests))


def intent(config: Config) -> Intent:
    """Return the intent. Raises ConfigError if the home enables it without a relay."""
    if "mail" in config.settings.intent:
        _section(config)
    return Intent(
        "mail",
        summary="Send a plain-text email to recipients that the operator has allowed",
        arguments=Arguments,
        key="message_id",
        settings=Settings,
        title=lambda args: f"Email to {', '.join(args.to)}: {args.subject}",
        noun="email",
        past="sent",
        erasable=True,
        checks=[
            Check(
                "recipient_not_allowed", _are_recipients_allowed, message="The operator has not allowed a recipient."
            ),
            Check("sender", partial(_describe_sender, config), message="The sender or the mail server has changed."),
            replaces_nothing("An email cannot be recalled."),
        ],
        steps=[
            Step(
                "send",
                prepare=partial(_send, config),
                probe=partial(_is_relay_up, config),
                summary="send the email",
                manual="search the mail server's log for a Message-ID that starts with the key",
            )
        ],
    )
