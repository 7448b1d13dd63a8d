"""Builds the result of a check that shows the approver what a write will change."""

from __future__ import annotations

import hashlib
import json
from typing import Any, Final

from execution.api.model import Context, Result
from execution.api.redaction import mask_secrets, secrets_of
from execution.core._check_fields import DIFF_FIELD as DIFF_FIELD
from execution.core.outcomes import Receipt
from execution.text._line_diff import mark_tabs_and_crlf, unified_diff

DIFF_CHARS_MAX: Final = 65_536


class _Comparison(Result):
    def receipt(self) -> Receipt:
        """`compare` has limited its size, and a diff needs more room than other results."""
        return Receipt(resource_id=self.id, data=dict(self.data))


def compare(ctx: Context[Any, Any], current: object, proposed: object) -> Result:
    """Return this from a check to show the approver a diff. The check fails if `current` changes before the write.

    Args:
        ctx: The check's context. The intent's secrets are removed from the diff.
        current: The text or JSON value that the system holds now, or None if there is none.
        proposed: The value after the write, or None for a deletion.

    Example:
        >>> Check("file_changed", lambda ctx: compare(ctx, ctx.client.read(ctx.args.path), ctx.args.text))
    """
    before, after, secrets = _as_diffable_text(current), _as_diffable_text(proposed), secrets_of(ctx.settings)
    sides = ("current (missing or unreadable)" if current is None else "current", "proposed")
    old, new = (mark_tabs_and_crlf(mask_secrets(text, secrets)) for text in (before, after))
    diff = "\n".join(unified_diff(old, new, sides, whole=True))
    if len(diff) > DIFF_CHARS_MAX:
        kept = diff[:DIFF_CHARS_MAX].rpartition("\n")[0]
        diff = f"{kept}\n… {len(diff) - len(kept)} more characters of this diff are not shown"
    if not diff:
        diff = "(no difference)" if current == proposed else "(the values differ in a way that cannot be shown)"
    digest = hashlib.sha256(json.dumps([ctx.key, current is None, before]).encode()).hexdigest()
    return _Comparison(ctx.step, data={DIFF_FIELD: diff, "digest": digest})


def _as_diffable_text(value: object) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False, default=str)
