"""Webhook bodies and error responses of Slack and Microsoft Teams.

Events carry text that agents wrote, such as article titles. It is sent as plain text, so that it cannot mention a
channel, apply formatting or hide a link behind other words.
"""

from __future__ import annotations

import html
import re
from typing import Any, Final

from adapters.transport.responses import Reply, Unreadable, parse_object, text
from execution.core.outcomes import FailureClass, Refused
from execution.ports import Event

TEXT_CHARS_MAX: Final = 3_500
LINES_MAX: Final = 50
"""Together these keep a message below the size that Slack truncates and Teams rejects."""
_HEADINGS: Final = {"article.published": "Published", "article.withdrawn": "Withdrawn"}
_SLACK_ERRORS: Final = {
    "not_authenticated": ("invalid_token", "no_service", "no_service_id", "no_active_hooks", "no_team"),
    "receiver_gone": ("channel_not_found", "channel_is_archived", "user_not_found", "team_disabled"),
    "not_permitted": ("action_prohibited", "posting_to_general_channel_denied"),
    "message_refused": ("invalid_payload", "no_text", "missing_text_or_fallback_or_attachments"),
}
_INSIDE_CARD_FUNCTION: Final = re.compile(r"(?<=\{)(?=\{(?:DATE|TIME)\()")


def slack_body(event: Event) -> dict[str, Any]:
    """Return a message for an incoming webhook. Slack reads &, < and > as markup even with formatting off."""
    escaped = html.escape("\n".join(_lines(event)), quote=False)
    return {"text": escaped, "mrkdwn": False, "link_names": False, "unfurl_links": False, "unfurl_media": False}


def teams_body(event: Event) -> dict[str, Any]:
    """Return an Adaptive Card for a Teams workflow.

    A TextRun, unlike a TextBlock, is not read as Markdown. It does expand {{DATE(…)}}, so that is split over two runs.
    """
    lines = ([{"type": "TextRun", "text": run} for run in _INSIDE_CARD_FUNCTION.split(line)] for line in _lines(event))
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [{"type": "RichTextBlock", "inlines": runs} for runs in lines],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return {"type": "message", "attachments": [attachment]}


def slack_refusal(reply: Reply) -> Refused | None:
    """Recognize Slack's documented errors, which mean that nothing was posted."""
    error = reply.body.strip().decode("ascii", "replace") if 400 <= reply.status <= 499 else ""
    code = next((code for code, errors in _SLACK_ERRORS.items() if error in errors), None)
    return None if code is None else Refused(failure=FailureClass.PERMANENT, code=code)


def teams_refusal(reply: Reply) -> Refused | None:
    """Recognize the JSON error with which Power Automate declines to start a workflow."""
    code = {400: "message_refused", 401: "not_authenticated", 404: "receiver_gone"}.get(reply.status)
    try:
        text(parse_object(reply.body), "error", "code")
    except Unreadable:
        return None
    return None if code is None else Refused(failure=FailureClass.PERMANENT, code=code)


def _lines(event: Event) -> list[str]:
    """The last line is the event id, which an operator searches for when a delivery's outcome is unknown."""
    data = event.data
    if event.kind in _HEADINGS:
        article = f"{data['article_id']}, version {data['version']}, on {data['site']}"
        whole = f"{_HEADINGS[event.kind]}: {data['title']}\n{data['url']}\n{article}"
    elif "summary" in data:
        whole = f"Remit: {data['summary']}\n{data.get('lines', '')}"
    else:
        whole = "\n".join([event.kind, *(f"{name}: {value}" for name, value in data.items())])
    lines = whole[:TEXT_CHARS_MAX].splitlines()
    truncated = ["(truncated)"] if len(whole) > TEXT_CHARS_MAX or len(lines) > LINES_MAX else []
    return [*filter(None, lines[:LINES_MAX]), *truncated, f"ID: {event.event_id}"]
