"""Lets the preview of an undo see a post as the earlier undos of its plan will leave it."""

from collections.abc import Iterable, Mapping
from typing import Any

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import TEXTS
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.planning.edit_summary import label_of
from execution.articles.publishing.planning.edit_undo import post_to_restore
from execution.core.calls.changes import field_json
from execution.core.plans.undo_notes import Restoration, active_notes, report_edit
from execution.core.plans.undo_projection import active_undo_projection
from execution.proposal import Proposal
from execution.text.diffs.line_diff import unified_diff


def restored_fields(site: str, post_id: str | None) -> dict[str, Any]:
    """Return the values that the earlier undos will write to a post. A preview that passes adds its own."""
    return active_undo_projection().fields.setdefault((site, post_id or ""), {})


def project_undo(proposal: Proposal, params: PublishParams, found: Mapping[str, Any]) -> None:
    """Record what the undo of an edit writes. `found` has the fields that it will find."""
    earlier = post_to_restore(proposal)
    named = {name: getattr(earlier, name) for name in params.named}
    further = (params.edit or {})["writes"]
    restored = restored_fields(params.site, params.post_id)
    restored.update(named | further)
    if named.keys() & set(TEXTS):
        # Only the site's adapter computes this hash, so it is known only for texts that were once read together.
        is_as_read = all(named.get(name, found.get(name)) == getattr(earlier, name) for name in TEXTS)
        restored["raw_hash"] = earlier.raw_hash if is_as_read else ""
    notes = active_notes()
    if notes is not None and not further:  # those are IDs, which only the call's own preview explains
        left = LivePost.from_json(proposal.base or {})
        before = {name: getattr(left, name) for name in named}
        key = (params.site, left.post_id)
        notes.restorations.append(Restoration(key=key, name=left.url, before=before, after=named, draw=_diff))


def report_edited_fields(
    proposal: Proposal, params: PublishParams, post: Mapping[str, Any], names: Iterable[str]
) -> None:
    """Report the texts among the fields that someone has changed since the edit."""
    earlier = post_to_restore(proposal)
    left = LivePost.from_json(proposal.base or {})
    for name in names:
        if name in (*params.named, "status", "slug"):
            values = {"earlier": getattr(earlier, name), "written": getattr(left, name), "present": post.get(name)}
            report_edit(left.url, label_of(name), **values)


def describe_edited_fields(names: Iterable[str]) -> str:
    """Say which fields stop an undo."""
    return f"The post was changed ({', '.join(map(label_of, names))}) after this command."


def _diff(before: Mapping[str, str], after: Mapping[str, str]) -> str:
    lines = []
    for name in before:
        if name != "content" and before[name] != after[name]:
            lines.append(f"-{label_of(name)}: {field_json(before[name])}")
            lines.append(f"+{label_of(name)}: {field_json(after[name])}")
    lines += unified_diff(before.get("content", ""), after.get("content", ""), ("live", "proposed"), whole=True)[2:]
    return "\n".join(["--- live", "+++ proposed", *lines]) if lines else "(no difference)"
