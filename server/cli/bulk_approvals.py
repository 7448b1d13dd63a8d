"""Many approvals at once, for the routine of agents whose decisions were opened at low risk.

Every item is shown with its target, its size, what it changes and its hash, and every one is signed by itself, for that
hash: what changed between the look and the yes is not approved, and neither is what came meanwhile. What a list cannot
show (hidden characters, text that was taken out) has to be looked at by itself, and whoever may not approve one of them
may not do it here either.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import typer
from rich.console import RenderableType

from capabilities.issuer import RiskClass
from execution.policy.approvers import needed
from execution.store import authority, pending
from server.admin import approvals
from server.cli.output import Output, fields, line, on_terminal
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from capabilities.keys import OperatorKey
    from execution.store.pending import Chosen
    from server.admin.approvals import Shown
    from server.app import Installation

_OWN_LOOK: Final = ("hidden", "removed")
_WHY: Final = {
    "risk_not_low": "its risk is not low, by its decision or by [policy]",
    "needs_own_look": "there is more to see than a list shows",
    "needs_others": "several people must approve it",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """One request for approval, and why it is approved by itself or not at all."""

    shown: Shown
    apart: str | None

    @property
    def content_hash(self) -> str:
        """What a yes to it is for."""
        return self.shown.approval.content_hash

    def document(self) -> dict[str, Any]:
        """What a yes in a list has to go by."""
        subject, changed = self.shown.subject, self.shown.diff(whole=True)[2:]
        target = subject["target"]
        return {
            "command_id": self.shown.approval.root_id,
            "article": self.shown.about,
            "title": subject.get("title"),
            "does": target["mode"],
            "address": target.get("url"),
            "bytes": subject.get("content_bytes"),
            "lines_added": sum(text.startswith("+") for text in changed),
            "lines_removed": sum(text.startswith("-") for text in changed),
            "also_changes": list(self.shown.changes()),
            "stored_differently": subject.get("difference") or [],
            "content_hash": self.content_hash,
            "by_itself": self.apart,
        }


async def approve_many(
    at: Installation,
    chosen: Chosen,
    limit: int,
    hashes: Collection[str],
    key: Callable[[], OperatorKey] | None,
    output: Output,
) -> int:
    """Show them, and approve those that were looked at; exit code 1 when one was refused.

    hashes: of which, as they were shown; without them a person is asked. key: None to show only.
    """
    waiting = await at.store.read(lambda conn: pending.awaiting(conn, at.tenant, chosen, limit))
    items = [await _item(at, command_id) for command_id in waiting]
    documents = [item.document() for item in items]
    if key is None or not items:
        output.show({"items": documents}, *_rendered(documents))
        return Exit.OK
    wanted = [item for item in items if item.content_hash in hashes] if hashes else _asked(items, documents, output)
    missing = set(hashes) - {item.content_hash for item in wanted}
    refused = [{"content_hash": lost, "code": "not_as_shown"} for lost in sorted(missing)]
    approved: list[str] = []
    signing = key()
    try:
        for item in wanted:
            why = item.apart or await _approved(at, item, signing)
            if why is None:
                approved.append(item.shown.approval.root_id)
            else:
                refused.append({"content_hash": item.content_hash, "code": why})
    finally:  # also when somebody breaks it off: what was signed is signed
        told = [
            line(f"Not approved: {each['content_hash']}: {each['code'].replace('_', ' ')}", "yellow")
            for each in refused
        ]
        done = line(f"{len(approved)} approved by operator:{signing.name}, each by itself.", "bold green")
        output.show({"items": documents, "approved": approved, "refused": refused}, *told, done)
    return Exit.FAILED if refused else Exit.OK


async def _item(at: Installation, command_id: str) -> Item:
    shown = await approvals.pending(at, command_id)
    root = shown.saga.root
    decision = await at.store.read(lambda conn: authority.find_decision(conn, root.decision_id))
    least = at.catalog.least(root).risk
    if decision is None or {decision.risk_class, least} != {RiskClass.LOW}:
        return Item(shown=shown, apart="risk_not_low")
    if needed(shown.saga) > 1:
        return Item(shown=shown, apart="needs_others")
    return Item(shown=shown, apart="needs_own_look" if any(map(shown.subject.get, _OWN_LOOK)) else None)


async def _approved(at: Installation, item: Item, key: OperatorKey) -> str | None:
    """None when it is; else why not."""
    try:
        await approvals.approve(at, item.shown, item.content_hash, key.name, approvals.signed(item.shown, key))
    except CommandFailed as error:
        return error.code
    return None


def _asked(items: Sequence[Item], documents: list[dict[str, Any]], output: Output) -> list[Item]:
    """Those that a person says yes to after they have seen all of them."""
    routine = [item for item in items if item.apart is None]
    if output.as_json or not on_terminal():
        fix = "Look at them with --show, then name each that you approve: --hash HASH --hash HASH …"
        raise CommandFailed("hash_needed", "Nothing was approved: no hash is named.", fix, Exit.USAGE)
    output.show({}, *_rendered(documents))
    if not routine:
        raise CommandFailed("nothing_routine", "None of these is approved in a list.", "Approve each by itself.")
    if typer.prompt(f"Type {len(routine)} to approve {len(routine)} of {len(items)}") != str(len(routine)):
        raise CommandFailed("not_confirmed", "Nothing was approved.")
    return routine


def _rendered(documents: list[dict[str, Any]]) -> list[RenderableType]:
    if not documents:
        return [line("Nothing that is meant here waits for an approval.")]
    told = [part for place, each in enumerate(documents, 1) for part in _one(place, len(documents), each)]
    apart = any(each["by_itself"] for each in documents)
    return (
        [*told, line("What is not approved in a list is approved by itself: `remit approve COMMAND`.")]
        if apart
        else told
    )


def _one(place: int, count: int, each: dict[str, Any]) -> tuple[RenderableType, ...]:
    changes = f"+{each['lines_added']} −{each['lines_removed']} lines"
    if each["also_changes"]:
        changes += f"; also {', '.join(each['also_changes'])}"
    facts = [
        ("command", each["command_id"]),
        ("title", each["title"]),
        ("does", f"{each['does']}: {each['address']}"),
        ("bytes", each["bytes"]),
        ("changes", changes),
        ("stored differently", ", ".join(each["stored_differently"]) or None),
        ("hash", each["content_hash"]),
        ("not in a list", _WHY.get(each["by_itself"] or "")),
    ]
    return line(f"\n{place} of {count}: {each['article']}", "bold"), fields(facts), line("")
