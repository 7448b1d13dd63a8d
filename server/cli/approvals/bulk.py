"""`remit approve --many`: approves several low-risk proposals at once.

Each proposal is listed with its target, size, changes and hash, and is signed separately. A proposal that changed or
arrived after the list was shown is not approved. Proposals with details a list cannot show, such as hidden characters
or removed text, must be approved one at a time. The usual rules on who may approve apply to each.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import typer
from rich.console import RenderableType

from capabilities.issuer import RiskClass
from execution.core.calls.order import proposal_order
from execution.core.calls.risk_kinds import Lists, Risk
from execution.store.access import authority
from execution.store.approvals import pending
from execution.store.commands import registry
from server.cli.approvals.outcome import show_outcomes
from server.cli.output import Output, on_terminal, render_fields, text_line
from server.exits import CommandFailed, ExitCode
from server.operations.approvals import approvals
from server.operations.approvals.by_itself import OUT_OF_DATE, Candidate, Exclusion, why_by_itself
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.recheck import is_outdated, recheck_selection, with_note_unless_compared
from server.operations.approvals.revisions import compare_with_rejected
from server.operations.approvals.selection import Selection

if TYPE_CHECKING:
    from capabilities.keys import OperatorKey
    from execution.core.command import Command
    from execution.store.approvals.pending import ApprovalFilter
    from execution.store.connection import Connection
    from server.operations.approvals.approvals import RequestScreen
    from server.runtime.installation import Installation

_FOLLOWS_OUTDATED: Final = Exclusion("follows_outdated_call", "It may depend on an earlier call that is out of date.")
_FOLLOWS_SKIPPED: Final = "follows_skipped_call"
_RISK_LABELS: Final = {"label": "effect", "note": "note"}
"""By gravity. Any other risk is a warning."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkApprovalItem:
    """A pending approval. `apart` is the code of the reason it cannot be approved in bulk, if any."""

    shown: RequestScreen
    apart: str | None
    why_apart: str = ""
    risks: Sequence[Risk] = ()

    @property
    def content_hash(self) -> str:
        """The hash that the approval signs."""
        return self.shown.approval.content_hash

    def document(self) -> dict[str, Any]:
        """Return the summary shown in the list."""
        subject, changed = self.shown.subject, self.shown.diff(whole=True)[2:]
        target = subject.get("target") or {"mode": subject["intent"], "url": subject["place"]}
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
            "new_categories": subject.get("new_categories") or [],
            "steps": self.shown.added_step_names(),
            "new_tags": subject.get("new_tags") or [],
            "content_hash": self.content_hash,
            "by_itself": self.apart,
            "by_itself_because": self.why_apart or None,
            "risks": [risk.document() for risk in sorted(self.risks, key=lambda risk: risk.gravity)],
            "details": [row for rows in self.shown.sections().values() for row in rows],
            "diff": self.shown.diff(whole=True) if self.shown.sections() and not self.apart else [],
            "notes": list(self.shown.notes),
            "text_notes": subject.get("text_notes") or [],
        }


@dataclass(slots=True, kw_only=True)
class _Progress:
    """How far the approvals have got. `unknown` is the command whose approval is being recorded."""

    untried: deque[BulkApprovalItem]
    refused: list[dict[str, str]]
    approved: list[str] = field(default_factory=list)
    blocked: dict[str, list[str]] = field(default_factory=dict)
    unknown: str | None = None

    @property
    def has_stopped_early(self) -> bool:
        return self.unknown is not None or bool(self.untried)

    def document(self) -> dict[str, Any]:
        stopped = None
        if self.has_stopped_early:
            stopped = {"unknown": self.unknown, "not_tried": [item.shown.approval.root_id for item in self.untried]}
        return {"approved": self.approved, "refused": self.refused, "blocked_by": self.blocked, "stopped": stopped}

    def lines(self) -> Iterator[RenderableType]:
        for each in self.refused:
            yield text_line(f"Not approved: {each['content_hash']}: {each['code'].replace('_', ' ')}", "yellow")
        for command_id, reasons in self.blocked.items():
            yield from (text_line(f"{command_id}: {reason}", "yellow") for reason in reasons)
        if not self.has_stopped_early:
            return
        yield text_line("Stopped before the end of the list.", "bold yellow")
        for command_id in self.approved:
            yield text_line(f"Approved: {command_id}")
        if self.unknown is not None:
            yield text_line(f"It is not known whether {self.unknown} was approved. Run `remit status {self.unknown}`.")
        for item in self.untried:
            yield text_line(f"Not approved: {item.shown.approval.root_id}", "yellow")


async def approve_many(
    at: Installation,
    chosen: ApprovalFilter,
    limit: int,
    hashes: Collection[str],
    key: Callable[[], OperatorKey] | None,
    output: Output,
    home: Path | None = None,
) -> int:
    """List the proposals and approve the confirmed ones. Return exit code 1 if any is refused.

    Without `hashes`, prompt for confirmation. Without `key`, only list them.
    """
    waiting = await at.store.read(lambda conn: pending.awaiting_approval(conn, at.tenant, chosen, limit))
    compared = await recheck_selection(at, waiting)
    items = _hold_after_outdated(at, [await _load_item(at, command_id) for command_id in waiting])
    items = [_with_comparison_note(item, compared) for item in items]
    documents = [item.document() for item in items]
    if key is None or not items:
        output.show({"items": documents}, *_render_items(documents))
        return ExitCode.OK
    wanted = (
        [item for item in items if item.content_hash in hashes] if hashes else _confirm_items(items, documents, output)
    )
    missing = set(hashes) - {item.content_hash for item in wanted}
    progress = _Progress(
        untried=deque(sorted(wanted, key=lambda item: proposal_order(item.shown.saga.root))),
        refused=[{"content_hash": lost, "code": "not_as_shown"} for lost in sorted(missing)],
    )
    skipped = await _missing_commands(at, missing, [item for item in items if item.content_hash not in hashes])
    signing = key()
    try:
        await _approve_in_turn(at, progress, skipped, signing, output)
    finally:  # report the approvals already given, even after Ctrl-C
        done = text_line(f"{len(progress.approved)} approved by {signing.name}.", "bold green")
        output.show({"items": documents, **progress.document()}, *progress.lines(), done)
    if not output.as_json and on_terminal():
        await show_outcomes(at, [each for each in progress.approved if not progress.blocked[each]], output, home)
    return ExitCode.FAILED if progress.refused else ExitCode.OK


async def _missing_commands(
    at: Installation, missing: Collection[str], unselected: Sequence[BulkApprovalItem]
) -> list[Command]:
    """Return the commands that were selected by a hash which no waiting request has."""
    if not missing:
        return []

    def read_journal(conn: Connection) -> list[Command]:
        command_ids = pending.roots_by_hash(conn, at.tenant, missing)
        found = [root for each in command_ids.values() if (root := registry.find(conn, each))]
        if len(command_ids) < len(missing):  # a mistyped hash may have meant any of the others
            found += [item.shown.saga.root for item in unselected]
        return found

    return await at.store.read(read_journal)


async def _approve_in_turn(
    at: Installation, progress: _Progress, skipped: Sequence[Command], key: OperatorKey, output: Output
) -> None:
    selection = Selection(at)
    total = len(progress.untried)
    while progress.untried:
        item = progress.untried.popleft()
        command_id = item.shown.approval.root_id
        root = item.shown.saga.root
        for earlier in skipped:
            if proposal_order(earlier) < proposal_order(root):
                selection.skip(earlier)
        progress.unknown = command_id
        why = item.apart or await _approve_item(selection, item, key)
        progress.unknown = None
        if why is not None:
            if why != OUT_OF_DATE:  # the list has already excluded the calls that may depend on it
                selection.skip(root)
            progress.refused.append({"content_hash": item.content_hash, "code": why})
            continue
        progress.approved.append(command_id)
        output.note(f"Approved {len(progress.approved)} of {total}: {command_id}")
        progress.blocked[command_id] = await approvals.remaining_blockers(at, item.shown)


async def _load_item(at: Installation, command_id: str) -> BulkApprovalItem:
    shown = await approvals.load_pending_approval(at, command_id)
    root = shown.saga.root
    decision = await at.store.read(lambda conn: authority.find_decision(conn, root.decision_id))
    least = at.catalog.risk_minimum(root).risk
    candidate = Candidate(
        shown=shown,
        risks=[] if isinstance(shown, PlanApprovalScreen) else shown.risks(),  # a plan is always approved by itself
        is_outdated=await is_outdated(at, shown),
        revision=await compare_with_rejected(at, shown),
        is_low_risk=decision is not None and {decision.risk_class, least} == {RiskClass.LOW},
    )
    item = BulkApprovalItem(shown=shown, apart=None, risks=candidate.risks)
    exclusion = why_by_itself(candidate, Lists.TERMINAL)
    return _excluded(item, exclusion) if exclusion else item


def _with_comparison_note(item: BulkApprovalItem, compared: Collection[str]) -> BulkApprovalItem:
    if item.apart:  # its diff is not listed
        return item
    return replace(item, shown=with_note_unless_compared(item.shown, compared))


def _excluded(item: BulkApprovalItem, exclusion: Exclusion) -> BulkApprovalItem:
    return replace(item, apart=exclusion.code, why_apart=exclusion.text)


def _hold_after_outdated(at: Installation, items: Sequence[BulkApprovalItem]) -> list[BulkApprovalItem]:
    """Exclude the calls that a selection of the whole list would skip because an earlier one is out of date."""
    selection = Selection(at)
    held = set()
    for item in sorted(items, key=lambda item: proposal_order(item.shown.saga.root)):
        root = item.shown.saga.root
        if item.apart == OUT_OF_DATE:
            selection.skip_outdated(item.shown)
        elif selection.follows_skipped(root) or selection.needs_outdated(item.shown):
            selection.skip(root)
            held.add(root.command_id)
    return [
        _excluded(item, _FOLLOWS_OUTDATED) if item.apart is None and item.shown.approval.root_id in held else item
        for item in items
    ]


async def _approve_item(selection: Selection, item: BulkApprovalItem, key: OperatorKey) -> str | None:
    """Approve one proposal. Return the error code if it is refused, else None."""
    if selection.follows_skipped(item.shown.saga.root):
        return _FOLLOWS_SKIPPED
    try:
        await selection.approve(item.shown, item.content_hash, key.name, approvals.sign_with_local_key(item.shown, key))
    except CommandFailed as error:
        return error.code
    return None


def _confirm_items(
    items: Sequence[BulkApprovalItem], documents: list[dict[str, Any]], output: Output
) -> list[BulkApprovalItem]:
    """Show the list, prompt for confirmation, and return the confirmed items."""
    routine = [item for item in items if item.apart is None]
    if output.as_json or not on_terminal():
        fix = "List the proposals with --show, then pass --hash HASH for each one you approve."
        raise CommandFailed(
            "hash_needed", "Nothing was approved: --hash is required in non-interactive use.", fix, ExitCode.USAGE
        )
    output.show({}, *_render_items(documents))
    if not routine:
        raise CommandFailed(
            "nothing_routine",
            "None of these proposals can be approved with --many.",
            "Approve them one at a time with the commands above.",
        )
    if typer.prompt(f"Type {len(routine)} to approve {len(routine)} of {len(items)}") != str(len(routine)):
        raise CommandFailed("not_confirmed", f"Nothing was approved, because you did not type {len(routine)}.")
    return routine


def _render_items(documents: list[dict[str, Any]]) -> list[RenderableType]:
    if not documents:
        return [text_line("No matching proposals are awaiting approval.")]
    told = [part for place, each in enumerate(documents, 1) for part in _render_item(place, len(documents), each)]
    apart = [text_line(f"  remit approve {each['command_id']}") for each in documents if each["by_itself"]]
    return [*told, text_line("These must be approved one at a time:"), *apart] if apart else told


def _render_item(place: int, count: int, each: dict[str, Any]) -> tuple[RenderableType, ...]:
    changes = f"+{each['lines_added']} −{each['lines_removed']} lines"
    if each["also_changes"]:
        changes += f"; also {', '.join(each['also_changes'])}"
    facts = [
        ("command", each["command_id"]),
        ("title", each["title"]),
        ("action", f"{each['does']}: {each['address']}"),
        ("bytes", each["bytes"]),
        *([(f"  {name}", value) for name, value in each["details"]] or [("changes", changes)]),
        *(("" if number else "diff", line) for number, line in enumerate(each["diff"])),
        *(("note", note) for note in each["notes"]),
        *((_RISK_LABELS.get(risk["gravity"], "warning"), risk["text"]) for risk in each["risks"]),
        ("creates categories", ", ".join(each["new_categories"]) or None),
        ("creates tags", ", ".join(each["new_tags"]) or None),
        ("followed by", ", ".join(each["steps"]) or None),
        ("not stored as proposed", ", ".join(each["stored_differently"]) or None),
        ("hash", each["content_hash"]),
        ("excluded because", each["by_itself_because"]),
    ]
    return text_line(f"\n{place} of {count}: {each['article']}", "bold"), render_fields(facts), text_line("")
