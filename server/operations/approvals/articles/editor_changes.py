"""Compares an editor's version of a waiting draft with what the agent proposed."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

from execution.articles.ports.custom_fields import added_field_label
from execution.articles.ports.post_fields import FOOTNOTES, META, parse_footnotes
from execution.articles.text.corrections import COVER, TERM_FIELDS, TEXT_FIELDS, ValueChange, plain_text_of
from execution.articles.text.json_ld.documents import (
    all_nodes,
    documents_in,
    short_name,
    values_of,
)
from execution.articles.text.json_ld.page_text import readable
from execution.articles.text.lint import running_shortcodes
from execution.articles.text.notices import notice_listing, quote_excerpt
from execution.core.command import SagaState, parse_params
from execution.core.editor_changes import UNAPPLIED, corrected_fields, latest_revision, with_terms_after_upkeep
from execution.engine.gates import approval_subject
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from server.operations.approvals.articles.live_article import content_as_saved, read_referenced_text, with_revision
from server.operations.approvals.diff import GONE
from server.runtime.installation import Installation

_STALE_DATA_MAX: Final = 5
_UNAPPLIED_LABELS: Final = {"format": "post format", "menu_order": "order", "ping_status": "pingbacks"}


def read_editor_changes(at: Installation, conn: Connection, saga: SagaState) -> dict[str, ValueChange]:
    """Return the texts, terms and featured image that an editor changed, by their names in a proposal."""
    names = corrected_fields(latest_revision(saga))
    if not names:
        return {}
    signed = approval_subject(saga.approvals[-1])
    revised = with_revision(signed)
    proposed = with_terms_after_upkeep({**signed, **_values_kept_by_edit(signed)}, latest_revision(saga))
    changes: dict[str, ValueChange] = {}
    for name in (*TEXT_FIELDS, *TERM_FIELDS, COVER):
        if name in names and name != "content":
            changes[name] = ValueChange(proposed.get(name) or "", revised.get(name) or "")
        elif name in names:
            after = read_referenced_text(conn, revised["content_ref"])
            before = content_as_saved(at, conn, saga, signed["content_ref"])
            changes |= {} if GONE in (before, after) else {name: ValueChange(before, after)}
    return changes


def read_footnote_change(conn: Connection, saga: SagaState) -> ValueChange | None:
    """Return the footnotes before and after an editor's change, each as an HTML list."""
    values = latest_revision(saga).get("values", {})
    if FOOTNOTES not in values:
        return None
    edit = parse_params(saga.root.params)["plan"].get("edit") or {}
    before = edit.get("writes", {}).get(FOOTNOTES)
    if before is None and "read_sha256" in edit:
        before = (load_document(conn, edit["read_sha256"]) or {}).get("footnotes")
    return ValueChange(_footnote_list(before), _footnote_list(values[FOOTNOTES]))


def _footnote_list(stored: object) -> str:
    items = "".join(f"<li>{note['content']}</li>" for note in parse_footnotes(stored))
    return f"<ol>{items}</ol>" if items else ""


def unapplied_changes(saga: SagaState) -> list[str]:
    """Return a sentence that names the fields of the draft which the post will not get, if an editor changed any."""
    labels = []
    for name in latest_revision(saga).get(UNAPPLIED, ()):
        labels.append(_UNAPPLIED_LABELS.get(name) or added_field_label(name) or name.replace(META, "custom field ", 1))
    return [f"{', '.join(labels)}. Change that in the article itself after the approval."] if labels else []


def new_shortcodes(changes: Mapping[str, ValueChange]) -> list[str]:
    """Name the shortcodes that run only since the correction. The editor decodes the brackets of a changed block."""
    if "content" not in changes:
        return []
    before = Counter(running_shortcodes(changes["content"].before))
    after = Counter(running_shortcodes(changes["content"].after))
    message = (
        "The site will now run these shortcodes, whose output this page does not show: {}. "
        "To show one as text, double its brackets in WordPress."
    )
    return [notice.message for notice in notice_listing(after - before, "shortcode", message)]


def _values_kept_by_edit(subject: Mapping[str, Any]) -> dict[str, Any]:
    """The draft of an edit began with the live values of the fields that the edit does not write."""
    if "edits" not in subject:
        return {}
    written = {name.replace("featured_media", COVER) for name in subject["edits"]}
    return {name: value for name, value in subject.get("replaces", {}).items() if name not in written}


def outdated_structured_data(changes: Mapping[str, ValueChange], html: str) -> list[str]:
    """Name the values of the content's JSON-LD that repeat what the editor has changed. Remit rewrites none."""
    texts = {name: changes[name] for name in TEXT_FIELDS if name in changes}
    values = dict.fromkeys(_text_values(html))
    if not texts or not values:
        return []
    before = " ".join(_comparable(plain_text_of(name, each.before)) for name, each in texts.items())
    after = " ".join(_comparable(plain_text_of(name, each.after)) for name, each in texts.items())
    warnings = []
    for key, value in values:
        text = _comparable(value)
        is_old_headline = key == "headline" and "title" in texts and text != _comparable(texts["title"].after)
        if is_old_headline or (text in before and text not in after):
            warnings.append(f"Its {key} is still {quote_excerpt(value)}.")
    return warnings[:_STALE_DATA_MAX]


def _text_values(html: str) -> Iterator[tuple[str, str]]:
    for _, node in all_nodes(documents_in(html)):
        for key, values in node.items():
            texts = (readable(each) for each in values_of(values) if isinstance(each, str))
            yield from ((short_name(key), text) for text in texts if text and not key.startswith("@"))


def _comparable(text: str) -> str:
    return " ".join(text.split())
