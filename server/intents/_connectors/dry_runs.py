"""Turns the `dry_run` of a connector's write into a read, so that it has a read's permission, quota and record."""

from __future__ import annotations

import json
from functools import partial
from typing import Any, Final

from execution.api._connector import Call, Preview, Read, Write
from execution.api.user_code import call_user_code
from execution.core._changes import Change
from execution.core._tools import dry_run_name
from execution.views._change_lists import count_changes

_CHANGES_MAX: Final = 10
_CHANGE_CHARS_MAX: Final = 4_000


def dry_run_read(write: Write) -> Read:
    """Return the read of a write that has a `dry_run`."""
    return Read(dry_run_name(write.name), partial(_run, write), summary=write.summary, arguments=write.arguments)


async def _run(write: Write, call: Call[Any, Any]) -> dict[str, Any]:
    assert write.dry_run is not None
    preview: Preview = await call_user_code(f"the dry run of {write.name}", partial(write.dry_run, call), threads=True)
    listed = preview.changes
    cautions = [f"{each.name}: {each.caution}." for each in listed.changes if each.caution]
    losses = [each.irreversible for each in listed.changes]
    warnings = dict.fromkeys(filter(None, [preview.warning, *losses, *cautions[:_CHANGES_MAX]]))
    return {
        "counts": f"{count_changes([listed])} {listed.unlisted}".rstrip(),
        "summary": list(listed.summary),
        "warnings": list(warnings),
        "notes": list(listed.notes),
        "first_changes": [_entry(change) for change in listed.changes[:_CHANGES_MAX]],
    }


def _entry(change: Change) -> dict[str, Any]:
    """Long values are left out and not cut, because a cut credential would not be recognized and masked."""
    entry = {"action": change.action.value, "name": change.name}
    values = json.dumps({"before": change.before, "after": change.after}, ensure_ascii=False, default=str)
    if len(values) > _CHANGE_CHARS_MAX:
        return {**entry, "note": "Its values are too long for a preview."}
    return {**entry, **json.loads(values)}
