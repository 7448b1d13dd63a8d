"""Formats the review of an orphan: an external object that belongs to no command."""

import json
from typing import Any

from rich.console import RenderableType

from execution.core.reviews.orphan import BY_HAND, OPTIONS, Orphan
from execution.text.timestamps import format_age
from server.cli.output import render_fields, text_line
from server.configuration.roles import OperatorRole
from server.gateway.results import format_time
from server.permissions.operators import operators_with_role
from server.runtime.installation import Installation


def orphan_review_json(orphan: Orphan, at: Installation, now: str | None) -> dict[str, Any]:
    """Return the review as JSON data. `now` is the object's current state, if it was looked up."""
    found, now_ms = orphan.review, at.clock.now_ms()
    record = {"system": orphan.system, "resource_id": orphan.resource_id}
    record |= {"seen": now or json.loads(found.facts)["state"]}
    return {
        "review_id": found.review_id,
        "command_id": None,
        "kind": found.kind.value,
        "cause": found.cause,
        "tenant": orphan.tenant,
        "owner": found.owner,
        "opened_at_ms": found.opened_at_ms,
        "age_s": ((found.closed_at_ms or now_ms) - found.opened_at_ms) / 1000,
        "may_rule": list(operators_with_role(at.config.settings, OperatorRole.REPAIR)),
        "facts": json.loads(found.facts),
        "records": [{**record, "asked_at_ms": now_ms if now else orphan.seen_at_ms}],
        "verdicts": [{"verdict": verdict.value, "would": would} for verdict, would in OPTIONS.items()],
        "by_hand": BY_HAND,
        "ruling": found.verdict,
        "by": found.closed_by,
        "reason": found.reason,
        "closed": found.closed_at_ms is not None,
    }


def render_orphan_review(document: dict[str, Any]) -> list[RenderableType]:
    """Format the review for the terminal."""
    (record,), facts = document["records"], document["facts"]
    ended = f"{document['ruling'] or document['reason']} by {document['by']}" if document["closed"] else None
    head = [
        ("review", f"{document['kind']} ({document['cause']})"),
        ("about", f"{record['resource_id']} on {record['system']}, tenant {document['tenant']}"),
        ("key", f"unknown: no step in this journal has the marker {facts['marker']}"),
        ("state when found", facts["state"]),
        ("last seen", f"{record['seen']}, {format_time(record['asked_at_ms'])}, listed by {record['system']}"),
        ("owner", f"{document['owner']}, open for {format_age(document['age_s'])}"),
        ("who can rule", ", ".join(document["may_rule"])),
        ("closed", ended),
        ("reason", document["reason"] if document["ruling"] else None),
    ]
    verdicts = [(option["verdict"], option["would"]) for option in document["verdicts"]]
    return [
        render_fields(head),
        text_line("\nVerdicts", "bold"),
        render_fields(verdicts),
        text_line(f"\n{document['by_hand']}"),
    ]
