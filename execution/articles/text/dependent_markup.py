"""Markup that must follow an edit: a link that shows its own target, a block's settings, and footnote numbers."""

import json
import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import Final

from execution.articles.text.escaping import escape_attribute
from execution.articles.text.phone_numbers import DIAL_LINK, NumberChange, number_change
from execution.articles.text.text_matches import Splice
from execution.articles.text.visible_text import BREAK, DELIMITER, Span, TextRun, text_runs
from execution.text.html_tokens import HtmlTag, decode_entities, tokenize_with_source

FOOTNOTE_MARK: Final = re.compile(r'<sup [^<>]*?data-fn="(?P<id>[^"<>]++)"[^<>]*+><a [^<>]*+>(?P<number>\d++)</a>')
_TARGET: Final = re.compile(r"""(?:\shref=["']|"url":")(?P<target>[^"']++)""")
_SOURCE: Final = re.compile(r"""<img\b[^<>]*?\ssrc=["']([^"']++)""")
_SCHEME: Final = re.compile(r"\A(?:mailto:|https?://(?:www\.)?|www\.)")
_SIZE: Final = re.compile(r"(?:-\d+x\d+|-scaled)(?=\.\w+\Z)")
_ADDRESS: Final = re.compile(r"[^\s<>\"'\\]+\.[^\s<>\"'\\]+")
_FIRST_TAG: Final = re.compile(r"\s*+<(h[1-6]|[ou]l)\b", re.IGNORECASE)


def spliced(html: str, splices: Sequence[Splice], span: Span | None = None) -> str:
    """Return the HTML, or a span of it, with the sorted splices that lie inside it."""
    position, end = span or (0, len(html))
    parts = []
    for each in splices[bisect_left(splices, position, key=lambda splice: splice.start) :]:
        if each.end > end:
            break
        parts += [html[position : each.start], each.text]
        position = each.end
    return "".join(parts) + html[position:end]


def dial_link_splices(html: str, change: NumberChange, offset: int = 0) -> Iterator[Splice]:
    """Make the links that dial the old number dial the new one."""
    for found in DIAL_LINK.finditer(html):
        if number := change.applied_to(found["number"]):
            yield Splice(offset + found.start("number"), offset + found.end("number"), number)


def link_splices(html: str, splices: Sequence[Splice]) -> Iterator[Splice]:
    """Update each link whose changed text or picture was its own target."""
    for (start, end), label in _links(html):
        before, after = html[label[0] : label[1]], spliced(html, splices, label)
        target = _TARGET.search(html, start, end)
        if before == after or target is None:
            continue
        old, new = _shown_text(before), _shown_text(after)
        if change := number_change(old, new):
            yield from dial_link_splices(target["target"], change, target.start("target"))
        address = decode_entities(target["target"]).replace("\\/", "/").partition("?")[0]
        if _ADDRESS.fullmatch(new) and old != new and _bare(address) == _bare(old) and ("@" in old) == ("@" in new):
            scheme = "" if "://" in new else "mailto:" if "@" in new else address.partition("//")[0] + "//"
            query = "".join(target["target"].partition("?")[1:]) if "@" in new else ""
            yield Splice(*target.span("target"), scheme + escape_attribute(new) + query)
        was, now = _SOURCE.search(before), _SOURCE.search(after)
        if was and now and was[1] != now[1] and _SIZE.sub("", was[1]) == _SIZE.sub("", target["target"]):
            yield Splice(*target.span("target"), _SIZE.sub("", now[1]))


def _links(html: str) -> Iterator[tuple[Span, Span]]:
    """Yield where each link has its target and its label. A menu item has both in its block's settings."""
    at, opening = 0, None
    for piece, source in tokenize_with_source(html):
        span = (at, at + len(source))
        if isinstance(piece, HtmlTag) and piece.name == "a":
            if piece.ends and opening:
                yield opening, (opening[1], at)
            opening = None if piece.ends else span
        elif source.startswith("<!--") and '"url":' in source and '"label":' in source:
            yield span, span
        at = span[1]


def _shown_text(html: str) -> str:
    body, *others = text_runs(re.sub(r"(?<=\} )-->\Z", "/-->", html))
    return (body.text.strip(BREAK) or " ".join(run.text for run in others if run.kind == "setting")).strip()


def _bare(address: str) -> str:
    return _SCHEME.sub("", address).rstrip("/").lower()


def setting_splices(html: str, changed: Sequence[Span]) -> Iterator[Splice]:
    """Give a heading block the level, and a list block the kind, of the tag that the edit gave it."""
    at = 0
    for _, source in tokenize_with_source(html):
        start, at = at, at + len(source)
        block = DELIMITER.fullmatch(source) if source.startswith(("<!-- wp:heading ", "<!-- wp:list ")) else None
        tag = _FIRST_TAG.match(html, at) if block else None
        if not block or not tag or not any(first < tag.end() and start < last for first, last in changed):
            continue
        name = tag[1].lower()
        key, value, default = ("level", int(name[1]), 2) if name[0] == "h" else ("ordered", name == "ol", False)
        settings = json.loads(block["settings"] or "{}")
        if (key == "level") == (block["name"] == "heading") and settings.get(key, default) != value:
            settings = {
                each: known for each, known in (settings | {key: value}).items() if each != key or value != default
            }
            encoded = json.dumps(settings, separators=(",", ":"), ensure_ascii=False) + " " if settings else ""
            encoded = re.sub(r"--|[<>&]", lambda found: "".join(f"\\u{ord(char):04x}" for char in found[0]), encoded)
            yield Splice(start, at, f"<!-- wp:{block['name']} {encoded}-->")


def footnote_number_splices(before: str, html: str) -> Iterator[Splice]:
    """Number the remaining marks again after an edit removed one, because the list of notes counts from 1."""
    marks = list(FOOTNOTE_MARK.finditer(html))
    if {found["id"] for found in marks} < {found["id"] for found in FOOTNOTE_MARK.finditer(before)}:
        numbers = {name: str(at) for at, name in enumerate(dict.fromkeys(found["id"] for found in marks), start=1)}
        for found in marks:
            if found["number"] != numbers[found["id"]]:
                yield Splice(*found.span("number"), numbers[found["id"]])


def count_stale_settings(runs: Sequence[TextRun]) -> int:
    """Count the text settings that their block's HTML does not show. Blocks without any HTML text do not count."""
    body, *others = runs
    attributes = BREAK.join(run.text for run in others if run.kind == "attribute")
    return sum(
        any(part.strip() not in shown and part.strip() not in attributes for part in run.text.split(BREAK))
        for run in others
        if run.kind == "setting" and (shown := body.between(run.scope)).strip(f"{BREAK} ")
    )
