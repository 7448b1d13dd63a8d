"""Webhook bodies and error responses of Slack, Microsoft Teams and ntfy.

Events carry text that agents wrote, such as article titles. It is sent as plain text, so that it cannot mention a
channel, apply formatting or add a link.
"""

import html
import re
from functools import partial
from typing import Any, Final
from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, UnreadableResponse, parse_object, text_field
from execution.core.outcomes import FailureClass, Refused
from execution.ports import WebhookEvent

TEXT_CHARS_MAX: Final = 3_500
LINES_MAX: Final = 50
"""Together these keep a message below the size that Slack truncates and Teams rejects."""
NTFY_BYTES_MAX: Final = 1_500
"""ntfy limits a request to 4,096 bytes, and JSON can double a text."""
AGENT_MESSAGE: Final = "agent.message"
"""The kind of an event whose text an agent wrote. It must not look like one of Remit's alerts."""
_HEADINGS: Final = {"article.published": "Published", "article.withdrawn": "Withdrawn"}
_SLACK_ERRORS: Final = {
    "not_authenticated": ("invalid_token", "no_service", "no_service_id", "no_active_hooks", "no_team"),
    "receiver_gone": ("channel_not_found", "channel_is_archived", "user_not_found", "team_disabled"),
    "not_permitted": ("action_prohibited", "posting_to_general_channel_denied"),
    "message_refused": ("invalid_payload", "no_text", "missing_text_or_fallback_or_attachments"),
}
_SLACK_SECTION: Final = re.compile(r".{1,2900}(?:\n|\Z)|.{1,2900}(?:\w{0,3};)?", re.DOTALL)
"""A section holds 3,000 characters. Split at the end of a line if possible, and never inside an entity."""
_INSIDE_CARD_FUNCTION: Final = re.compile(r"(?<=\{)(?=\{(?:DATE|TIME)\()")


def slack_body(event: WebhookEvent) -> dict[str, Any]:
    """Return a message for an incoming webhook.

    Slack turns URLs in `text` into links, so the message is shown from plain-text blocks and `text` serves only for
    notifications. It reads &, < and > as markup even with formatting off.
    """
    escape = partial(html.escape, quote=False)
    sections = _SLACK_SECTION.findall(escape("\n".join(_message_lines(event))))
    texts = [{"type": "plain_text", "text": section, "emoji": False} for section in sections]
    for label, url in _message_links(event):
        texts.append({"type": "mrkdwn", "text": f"<{escape(url)}|{escape(label)}>", "verbatim": True})
    return {
        "text": "\n".join([sections[0], *(escape(url) for _, url in event.links)]),
        "blocks": [{"type": "section", "text": each} for each in texts],
        "parse": "none",
        **dict.fromkeys(("mrkdwn", "link_names", "unfurl_links", "unfurl_media"), False),
    }


def teams_body(event: WebhookEvent) -> dict[str, Any]:
    """Return an Adaptive Card for a Teams workflow.

    A TextRun, unlike a TextBlock, is not read as Markdown. It does expand {{DATE(…)}}, so that is split over two runs.
    """
    lines = (
        [{"type": "TextRun", "text": run} for run in _INSIDE_CARD_FUNCTION.split(line)]
        for line in _message_lines(event)
    )
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [{"type": "RichTextBlock", "inlines": runs} for runs in lines],
        "actions": [{"type": "Action.OpenUrl", "title": label, "url": url} for label, url in _message_links(event)],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return {"type": "message", "attachments": [attachment]}


def ntfy_body(event: WebhookEvent) -> dict[str, Any]:
    """Return a message for ntfy, without its topic. A tap opens the only waiting item, or else the console."""
    title, *lines = _message_lines(event)
    links = [url for _, url in _message_links(event)]
    message = "\n".join(lines or [title]).encode()[:NTFY_BYTES_MAX].decode(errors="ignore")
    return {"title": title[:200], "message": message} | ({"click": links[-1 if links[2:] else 0]} if links else {})


def ntfy_refusal(reply: Reply) -> Refused | None:
    """Recognize the JSON error with which ntfy declines a message."""
    code = {400: "message_refused", 401: ErrorCode.NOT_AUTHENTICATED, 403: ErrorCode.NOT_AUTHENTICATED}.get(
        reply.status
    )
    try:
        text_field(parse_object(reply.body), "error")
    except UnreadableResponse:
        return None
    return None if code is None else Refused(failure=FailureClass.PERMANENT, code=code)


def slack_refusal(reply: Reply) -> Refused | None:
    """Recognize Slack's documented errors, which mean that nothing was posted."""
    error = reply.body.strip().decode("ascii", "replace") if 400 <= reply.status <= 499 else ""
    code = next((code for code, errors in _SLACK_ERRORS.items() if error in errors), None)
    return None if code is None else Refused(failure=FailureClass.PERMANENT, code=code)


def teams_refusal(reply: Reply) -> Refused | None:
    """Recognize the JSON error with which Power Automate declines to start a workflow."""
    code = {400: "message_refused", 401: ErrorCode.NOT_AUTHENTICATED, 404: "receiver_gone"}.get(reply.status)
    try:
        text_field(parse_object(reply.body), "error", "code")
    except UnreadableResponse:
        return None
    return None if code is None else Refused(failure=FailureClass.PERMANENT, code=code)


def _message_links(event: WebhookEvent) -> tuple[tuple[str, str], ...]:
    """Return the clickable links: Remit's own, or the URL that the site gave a published article."""
    url = quote(str(event.data.get("url", "")), safe="%/:?=&#+")
    if event.kind == "article.published" and url.startswith(("https://", "http://")):
        return (("Open the article", url),)
    return event.links


def is_truncated(event: WebhookEvent) -> bool:
    """Whether a message for Slack or Teams would have only the start of the event's text."""
    whole = _message_text(event)
    return len(whole) > TEXT_CHARS_MAX or len(whole.splitlines()) > LINES_MAX


def _message_text(event: WebhookEvent) -> str:
    data = event.data
    if event.kind in _HEADINGS:
        article = f"{data['article_id']}, version {data['version']}, on {data['site']}"
        return f"{_HEADINGS[event.kind]}: {data['title']}\n{data['url']}\n{article}"
    if event.kind == AGENT_MESSAGE:
        return f"From an agent: {data['text']}"
    if "summary" in data:
        return f"Remit: {data['summary']}\n{data.get('lines', '')}"
    return "\n".join([event.kind, *(f"{name}: {value}" for name, value in data.items())])


def _message_lines(event: WebhookEvent) -> list[str]:
    truncated = ["(truncated)"] if is_truncated(event) else []
    return [*_text_lines(event), *truncated, *_reference_lines(event)]


def _text_lines(event: WebhookEvent) -> list[str]:
    lines = _message_text(event)[:TEXT_CHARS_MAX].splitlines()
    return list(filter(None, lines[:LINES_MAX]))


def _reference_lines(event: WebhookEvent) -> list[str]:
    """The review of an unknown delivery names the event ID. An alert has no review, and so no ID."""
    return [] if event.kind.startswith("remit.") else [f"ID: {event.event_id}"]
