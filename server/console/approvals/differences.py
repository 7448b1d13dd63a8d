"""Compares an article with the live post word by word, for its page and its row in the inbox."""

import json

from server.console.layout.content_diff import content_diffs
from server.console.layout.word_diff import DiffPassage, word_diff
from server.operations.approvals import approvals
from server.operations.approvals.stored_wording import new_and_old


def diffs_against_live(shown: approvals.RequestScreen) -> dict[str, list[DiffPassage]]:
    """Compare the content and each changed field with the live article."""
    if shown.live is None:
        return {}
    fields = {}
    for name in shown.changes():
        old, new = shown.live.fields.get(name), shown.subject.get(name)
        if isinstance(old, list) and isinstance(new, list):
            old, new = _kept_first(old, new) if name in ("categories", "tags") else (old, new)
            texts = json.dumps(old, ensure_ascii=False)[1:-1], json.dumps(new, ensure_ascii=False)[1:-1]
        else:
            texts = shown.live_and_proposed_text(name)
        fields[approvals.field_label(name)] = word_diff(*texts)
    fields |= _restored_terms(shown)
    others = {label: diff for label, diff in fields.items() if not label.startswith("structured data")}
    is_corrected = "content_ref" in shown.subject.get("revision", ())
    return others | content_diffs(shown.live.content, _with_picture_names(shown), is_corrected=is_corrected)


def _restored_terms(shown: approvals.RequestScreen) -> dict[str, list[DiffPassage]]:
    """An undo writes terms by their IDs, so it signs their names only as one of its settings."""
    diffs = {}
    for name in ("categories", "tags"):
        new, old = new_and_old(shown.subject.get("settings", {}).get(name, ""))
        if old is not None and name not in shown.changes():
            sides = _kept_first(old.split(", "), new.split(", "))
            diffs[approvals.field_label(name)] = word_diff(*map(", ".join, sides))
    return diffs


def _kept_first(old: list[str], new: list[str]) -> tuple[list[str], list[str]]:
    """Terms have no order. Those that stay come first on both sides, so that the diff strikes none of them out."""
    kept = [term for term in old if term in new]
    before, after = ([*kept, *(term for term in side if term not in kept)] for side in (old, new))
    return before, after


def _with_picture_names(shown: approvals.RequestScreen) -> str:
    """Return the content with the number under which the page shows each stored picture, instead of its hash."""
    html = shown.proposed
    for number, picture in enumerate(shown.changed_pictures(), start=1):
        if picture.source.startswith("artifact://"):
            html = html.replace(f'"{picture.source}"', f'"new picture {number}"')
    return html
