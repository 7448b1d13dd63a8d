"""Says in a status that Remit is still reading, and how far it has come."""

from dataclasses import replace

from execution.core.command import SagaState
from execution.proposal import CommandView
from execution.store.commands import preview_progress
from execution.store.commands.preview_progress import REPORT_INTERVAL_S, PreviewProgress
from execution.store.connection import Connection
from execution.views.messages import WORKING


def with_preview_progress(conn: Connection, view: CommandView, saga: SagaState, now_ms: int) -> CommandView:
    """Replace the general sentence about ongoing work, which would suggest that Remit is writing."""
    root = saga.root
    if root.ending is not None or now_ms - root.created_at_ms < REPORT_INTERVAL_S * 1000:
        return view
    progress = preview_progress.find(conn, root.command_id, now_ms)
    if progress is None:
        return view
    purpose = "before it writes" if saga.approvals else "to prepare the preview"
    sentence = f"Remit is reading the system {purpose} ({_describe(progress, now_ms)})."
    if view.message_parts.activity == WORKING:
        return view.with_message(replace(view.message_parts, activity=sentence))
    return view.with_notes(sentence)


def _describe(progress: PreviewProgress, now_ms: int) -> str:
    parts = [f"{max(0, now_ms - progress.began_at_ms) // 1000} s so far"]
    if progress.note:
        parts.append(progress.note.rstrip("."))
    elif progress.requests > 1:
        parts.append(f"{progress.requests:,} requests")
    return ": ".join(parts)
