"""Loads what a command read when it asked a person for approval. After a restore, that predates any lost write."""

from collections.abc import Iterable
from dataclasses import replace

from sqlalchemy import Connection

from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.readings import Readings, from_document
from execution.core.plans.groups import call_link_of, progress_of
from execution.store.commands import attachments, registry
from execution.store.commands.groups import load_document
from execution.store.commands.saved_values import SavedValues, load_saved_values


def load_proposed_state(conn: Connection, root_id: str) -> Readings | None:
    """Return the command's readings. A call of a plan has its plan's digests, as the earlier calls left them."""
    if (own := _load_readings(conn, root_id)) is not None:
        return own
    root = registry.find(conn, root_id)
    link = call_link_of(root) if root else None
    if link is None:
        return None
    proposed = readings_of_call(_load_readings(conn, link.group_id) or {}, link.position)
    if not proposed:
        return None
    earlier_calls = progress_of(registry.load_saga(conn, link.group_id)).calls[: link.position - 1]
    return after_writes(proposed, (load_saved_values(conn, each) for each in earlier_calls if each))


def call_reading_name(position: int, name: str) -> str:
    """Return the name under which a plan stores a reading of one of its calls."""
    return f"{position}.{name}"


def readings_of_call(of_plan: Readings, position: int) -> Readings:
    """Select one call's readings from those of its plan."""
    prefix = call_reading_name(position, "")
    return {name.removeprefix(prefix): each for name, each in of_plan.items() if name.startswith(prefix)}


def after_writes(readings: Readings, writes: Iterable[SavedValues]) -> Readings:
    """Return the readings as these writes have left them. A write counts only if it found the object as expected."""
    expected = dict(readings)
    for write in writes:
        after = from_document(write.after) or {}
        for key, before in (from_document(write.before) or {}).items():
            for name, each in expected.items():
                if key in after and each.object and (each.object, each.digest) == (before.object, before.digest):
                    expected[name] = replace(after[key], object=each.object)
    return expected


def _load_readings(conn: Connection, root_id: str) -> Readings | None:
    newest = attachments.newest_digests(conn, root_id).get((root_id, AttachmentKind.PROPOSED))
    document = load_document(conn, newest) if newest else None
    return from_document(document["readings"]) if document else None
