"""Apply the text changes of an edit to the post that the agent read. No I/O."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from html import unescape
from typing import Any, Final

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import parse_footnotes
from execution.articles.ports.site_parts import PLAIN_KINDS
from execution.articles.publishing.content.content import ContentRefused, RenderedContent, render
from execution.articles.publishing.planning.appendices import (
    append_to_body,
    edited_appendices,
    still_kept,
    with_appendices_of,
)
from execution.articles.text.escaping import escape_text
from execution.articles.text.notices import ContentNotice, quote_excerpt
from execution.articles.text.replacements import (
    EditedHtml,
    ReplacementRefused,
    TextReplacement,
    apply_replacements,
    check_markup,
    prepend_html,
)
from execution.articles.text.search import TextSearch, searchable_text
from execution.articles.text.visible_text import Span
from execution.catalog import NOTHING_DERIVED
from execution.core.calls.refusals import CUT_TEXT
from execution.core.events import canonical
from execution.proposal import IntakeRefused, Proposal
from execution.text.diffs.cut_text import is_cut_copy
from execution.text.html_tokens import ELEMENTS, HtmlTag, tokenize_with_source

CHANGES: Final = "content_is_changes"
"""An argument that marks a proposal's content as JSON with `replacements`, `prepend` and `append`."""
_KEPT_TEXT: Final = "edited_text"
_MARK: Final = re.compile(r'data-fn="([^"]++)"')


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedText:
    """The new content with the renderer's reports, and the spans of the base that stay.

    footnotes: their new JSON, if they change. shown: each changed note, for the approver.
    warnings: sentences about copies of the replaced text that remain.
    """

    content: RenderedContent
    kept: tuple[Span, ...] = ()
    footnotes: str | None = None
    shown: tuple[tuple[str, str], ...] = ()
    warnings: tuple[str, ...] = ()

    def to_derived(self) -> dict[str, Any]:
        """Return what a plan keeps, so that its call does not depend on the renderer of a later release."""
        return {_KEPT_TEXT: asdict(self)}

    @staticmethod
    def from_derived(derived: Mapping[str, Any]) -> EditedText:
        """Parse a result of `to_derived`, after it was stored as JSON."""
        text = derived[_KEPT_TEXT]
        content = text["content"]
        notices = tuple(ContentNotice(**each) for each in content["warnings"])
        return EditedText(
            content=RenderedContent(
                html=content["html"],
                removed=tuple(content["removed"]),
                warnings=notices,
                removed_layout=tuple(content.get("removed_layout", ())),
            ),
            kept=tuple((start, end) for start, end in text["kept"]),
            footnotes=text["footnotes"],
            shown=tuple((name, note) for name, note in text["shown"]),
            warnings=tuple(text["warnings"]),
        )


def edited_text(base: LivePost, proposal: Proposal) -> EditedText:
    """Return the text that a plan has kept for this call, or else make it. Raises IntakeRefused."""
    if _KEPT_TEXT in proposal.derived:
        return EditedText.from_derived(proposal.derived)
    text = _edited_body(base, proposal)
    return replace(
        text,
        content=edited_appendices(text.content, proposal.arguments),
        kept=still_kept(text.kept, base.content, proposal.arguments),
    )


def _edited_body(base: LivePost, proposal: Proposal) -> EditedText:
    arguments, content = proposal.arguments, proposal.content or b""
    notes, patterns = parse_footnotes(base.footnotes), (proposal.base or {}).get("patterns") or ()
    texts = [note["content"] for note in notes]
    try:
        if not arguments.get(CHANGES):
            _refuse_cut_text("content", content.decode(errors="replace"), base.content)
            whole = _render(content, base, proposal, title=arguments.get("title") or unescape(base.title))
            whole = replace(whole, html=with_appendices_of(base.content, whole.html))
            return _with_footnotes(EditedText(content=whole), base, texts)
        changes = json.loads(content)
        replacements = [TextReplacement(**each) for each in changes.get("replacements", ())]
        for text_to_add in (*(each.new for each in replacements), changes.get("prepend"), changes.get("append")):
            _refuse_cut_text("replacements", text_to_add or "")
        edited = apply_replacements(base.content, replacements, texts)
        elsewhere = [
            f"{quote_excerpt(each.old)} is also in {place}"
            for each in replacements
            if each.all
            for place in _other_places(each.old, base, arguments, patterns)
        ]
        text = EditedText(
            content=_with_additions(edited, changes, base, proposal),
            kept=edited.kept,
            warnings=(*edited.warnings, *elsewhere),
        )
        return _with_footnotes(text, base, edited.footnotes)
    except ContentRefused as refused:
        raise IntakeRefused(f"content_{refused.code}", field="content") from None
    except ReplacementRefused as refused:
        places = [f"It is in {each}" for each in _other_places(refused.missing, base, {}, patterns)]
        unread = [each["post_id"] for each in patterns if "content" not in each and refused.missing]
        if unread:
            places.append(f"It may be in a synced pattern that the post shows: {', '.join(unread)}.")
        raise IntakeRefused(refused.code, field="replacements", detail=" ".join((str(refused), *places))) from None


def _refuse_cut_text(field: str, text: str, stored: str = "") -> None:
    if is_cut_copy(text, stored):
        detail = (
            "This is only the part that a read or a status showed of a longer text, so the rest would be lost. Send "
            "`replacements` with only the words that change, or `undo` to reverse an earlier edit."
        )
        raise IntakeRefused(CUT_TEXT, field=field, detail=detail)


def with_kept_markup(proposed: str, stored: str, field: str) -> str:
    """Return the HTML for a title or excerpt. It is plain text, except for tags that it already had.

    Raises IntakeRefused.
    """
    if proposed.split() == unescape(stored).split() and proposed.count("\n") == stored.count("\n"):
        return stored
    tags = {
        unescape(source): source
        for piece, source in tokenize_with_source(stored)
        if isinstance(piece, HtmlTag) and piece.name in ELEMENTS
    }
    parts = re.split(f"({'|'.join(map(re.escape, tags))})", proposed) if tags else [proposed]
    html = "".join(tags[part] if at % 2 else escape_text(part) for at, part in enumerate(parts))
    try:
        check_markup(stored, html)
    except ReplacementRefused:
        detail = f"`{field}` is plain text, except for the tags that it has now. Keep each pair as it is, or remove it."
        raise IntakeRefused("markup_broken", field=field, detail=detail) from None
    return html


def _render(
    source: bytes, base: LivePost, proposal: Proposal, title: str = "", *, is_part: bool = False
) -> RenderedContent:
    """An agent that has read block markup often answers in it and leaves `content_format` at its default."""
    chosen = str(proposal.arguments.get("content_format") or "markdown")
    if base.post_type in PLAIN_KINDS:
        chosen = "html"
    elif chosen == "markdown" and source.lstrip().startswith(b"<!-- wp:") and source.rstrip().endswith(b"-->"):
        chosen = "blocks"
    # A plan of 0.11.0 or earlier kept only the hash of its text, so its lines must be joined as they were then.
    is_old_plan = proposal.derived == NOTHING_DERIVED
    return render(source, chosen, title=title, is_part=is_part, assume_wrapped=is_old_plan)


def _with_additions(
    edited: EditedHtml, changes: Mapping[str, Any], base: LivePost, proposal: Proposal
) -> RenderedContent:
    result = RenderedContent(html=edited.html)
    for name, add in (("prepend", prepend_html), ("append", append_to_body)):
        if name in changes:
            addition = _render(changes[name].encode(), base, proposal, is_part=True)
            result = result.followed_by(addition, add(result.html, addition.html))
    return result


def _with_footnotes(text: EditedText, base: LivePost, texts: Sequence[str]) -> EditedText:
    """A note goes with its mark."""
    before = parse_footnotes(base.footnotes)
    removed = set(_MARK.findall(base.content)) - set(_MARK.findall(text.content.html))
    after, shown = [], []
    for number, (note, new) in enumerate(zip(before, texts, strict=True), start=1):
        if note["id"] not in removed:
            after.append(note | {"content": new})
        if note["id"] in removed or new != note["content"]:
            shown.append(
                (f"footnote {number}", f"{'removed' if note['id'] in removed else new} (was: {note['content']})")
            )
    return replace(text, footnotes=canonical(after), shown=tuple(shown)) if shown else text


def _other_places(
    old: str, base: LivePost, arguments: Mapping[str, Any], patterns: Sequence[Mapping[str, str]]
) -> Iterator[str]:
    """Name the texts of the page that replacements do not reach, and how to change each."""
    if not old.strip():
        return
    wanted = TextSearch.of(old[:1_000]).phrase
    for name in ("title", "excerpt", "meta_description"):
        if name not in arguments and wanted.search(searchable_text(getattr(base, name))):
            yield f"the {name.replace('_', ' ')}. To change that, send `{name}`."
    if "title" not in arguments.get("seo", ()) and wanted.search(searchable_text(base.seo.get("title", ""))):
        yield "the SEO title. To change that, send `seo.title`."
    for pattern in patterns:
        if wanted.search(searchable_text(pattern.get("content", ""))):
            yield f'a synced pattern that the post shows. To change that, read and edit post="{pattern["post_id"]}".'
