"""Apply text replacements to a post's stored HTML. Everything outside the matches stays byte for byte.

`old` means the text that readers get, in any spelling. It means the stored markup only if it names some, such as a tag,
an attribute or a URL.
"""

import json
import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from execution.articles.text import dependent_markup as dependent
from execution.articles.text.elements import count_nested_links, find_elements
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.phone_numbers import number_change
from execution.articles.text.text_matches import (
    TAG,
    Splice,
    TextMatch,
    find_text,
    occurrences,
    splices_for,
    splits_word,
)
from execution.articles.text.visible_text import DELIMITER, Span, TextRun, fold, text_runs
from execution.text.html_tokens import VOID, HtmlComment, HtmlTag, tokenize_with_source
from execution.text.plurals import plural

MATCHES_MAX: Final = 200
_BLOCK: Final = "<!-- wp:"
_NEXT_NOTE: Final = "<!--remit:footnote-->"
_LIKE_DELIMITER: Final = re.compile(r"<!--\s*+/?wp:")
_ONE_WORD: Final = re.compile(r"\W?[^\W_]++(?:[.,'][^\W_]++)?[%.,!?]?")
_URL: Final = re.compile(r"(?:https?:|mailto:|tel:|www\.|/)\S++|[\w@./-]+\.[a-z]{2,}+(?:[/?#]\S*+)?")
_ENTITY_START: Final = re.compile(r"(?:&#?\w*+|\\u?\w{0,3})\Z")
_NAME_START: Final = re.compile(r"(?:</?|wp:|wp-block-)\Z")
_LINK_START: Final = re.compile(r"<a\s", re.IGNORECASE)
_NESTED_LINK: Final = (
    "one link inside another, because the words are already linked. To change that link, replace its URL instead."
)
_STALE_SETTINGS: Final = (
    "A block keeps a copy of the changed text in its settings, and that copy still has the old text. Replace it too."
)


class ReplacementRefused(Exception):
    """The replacements cannot be applied. The message says how to correct them and quotes nothing from the post.

    `missing` is the `old` that was not found, if that is the cause.
    """

    def __init__(self, code: str, message: str, missing: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.missing = missing


@dataclass(frozen=True, slots=True)
class TextReplacement:
    """Replace `old`, which must occur exactly once unless `all` is set."""

    old: str
    new: str
    all: bool = False


@dataclass(frozen=True, slots=True)
class EditedHtml:
    """The resulting HTML and footnotes, the spans of the original that it keeps, and sentences about what was left."""

    html: str
    kept: tuple[Span, ...]
    footnotes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _Search:
    """One replacement in one post. `html` has the footnotes after the content, which ends at `content_end`."""

    html: str
    content_end: int
    runs: list[TextRun]
    wanted: TextReplacement
    number: int

    def places(self) -> tuple[list[list[Splice]], list[TextMatch]]:
        """Return the changes at each place that the replacement means, and all matches in the text."""
        old, new, every = self.wanted.old, self.wanted.new, self.wanted.all
        found = [] if TAG.search(old) else find_text(self.runs, old, new, overlapping=not every)
        if fold(old).text == fold(new).text or not any(map(str.isalnum, fold(old).text)):
            found = [each for each in found if self._is_exact(each)]  # the spelling itself is the subject
        chosen = self._choose(self._linkable(found) or found)
        places = [splices_for(self.html, each, old, new) for each in chosen]
        if every and (change := number_change(fold(old).text, fold(new).text)):
            places += [[each] for each in dependent.dial_link_splices(self.html, change)]
        if not places or (every and _URL.fullmatch(old)):
            taken = [each.span for each in found] + [(place[0].start, place[-1].end) for place in places if place]
            places += [[each] for each in self._in_markup() if not _overlaps(each, taken)]
        if not places:
            raise self._not_found()
        if not every and not chosen and len(places) > 1:
            raise self._ambiguous()
        return places, found

    def _linkable(self, found: list[TextMatch]) -> list[TextMatch]:
        """A replacement that adds a link everywhere passes over attributes and words that are already linked."""
        if not self.wanted.all or not _LINK_START.search(self.wanted.new):
            return found
        whole_words = [each for each in found if not each.is_in_word]
        edges = [edge for link in find_elements(self.html, lambda tag: tag.name == "a") for edge in link.inner]
        linked = [each for each in whole_words if bisect_right(edges, each.span[0]) % 2]
        free = (each for each in whole_words if each.run.kind != "attribute" and each not in linked)
        return [each for each in free if not any(map(each.repeats, linked))]

    def _choose(self, found: list[TextMatch]) -> list[TextMatch]:
        """Without `all`, prefer the body to other text, and the given spelling to others."""
        found = [each for each in found if not each.is_in_word] or found
        if self.wanted.all or not found:
            return found
        shown = [each for each in found if each.run.kind == "body"]
        shown = [each for each in shown if each.span[0] < self.content_end] or shown
        shown = shown or [each for each in found if each.run.kind == "attribute"] or found
        shown = [each for each in shown if self._is_exact(each)] or shown
        if len(shown) > 1:
            raise self._ambiguous()
        return [shown[0], *(each for each in found if each.run is not shown[0].run and each.repeats(shown[0]))]

    def _is_exact(self, match: TextMatch) -> bool:
        return self.html[slice(*match.span)] in (self.wanted.old, match.run.encode(self.wanted.old))

    def _in_markup(self) -> list[Splice]:
        """Prefer exact matches. Otherwise ignore the spelling of quotes, entities and white space."""
        old, new, overlapping = self.wanted.old, self.wanted.new, not self.wanted.all
        spans = list(occurrences(self.html, old, overlapping=overlapping))
        if not spans:
            source = fold(self.html)
            spans = [source.source(*each) for each in occurrences(source.text, fold(old).text, overlapping=overlapping)]
        if _ONE_WORD.fullmatch(old) and old[0] not in "<#/.-[&" and not _URL.fullmatch(old):
            spans = [each for each in spans if self._is_named_by_word(*each)]
        if overlapping:
            spans = [each for each in spans if each[0] < self.content_end] or spans
        splices = [Splice(*each, new) for each in spans]
        if "/" in old and _URL.fullmatch(old) and (self.wanted.all or not spans):  # PHP escapes slashes in settings
            escaped = occurrences(self.html, old.replace("/", "\\/"), overlapping=False)
            more = [Splice(*each, new.replace("/", "\\/")) for each in escaped]
            splices = [each for each in splices if not _overlaps(each, [(one.start, one.end) for one in more])] + more
        return splices

    def _is_named_by_word(self, start: int, end: int) -> bool:
        """A single word names markup only if it is a tag's name or a whole quoted value other than a measure."""
        before, after = self.html[max(start - 2, 0) : start], self.html[end : end + 1]
        if before.endswith(("<", "</")):
            return not after.isalnum()
        return after in ("'", '"') and before.endswith(after) and not self.wanted.old.endswith("%")

    def _not_found(self) -> ReplacementRefused:
        if self.wanted.old in self.html:
            cause = "occurs only inside markup, such as a URL, a style or a shortcode"
            advice = "To change that, include the whole URL or attribute."
        elif other := re.search(re.escape(self.wanted.old), self.html, re.IGNORECASE):
            cause, advice = "is not in the content", f"It has {quote_excerpt(other[0])}, with other capitals."
        else:
            cause, advice = "is not in the content", "Copy it from the post's content."
        return ReplacementRefused(
            "text_not_found", f"`old` of replacement {self.number} {cause}. {advice}", self.wanted.old
        )

    def _ambiguous(self) -> ReplacementRefused:
        advice = 'Include neighboring words to select one place, or set "all": true.'
        return ReplacementRefused(
            "text_ambiguous", f"`old` of replacement {self.number} occurs more than once. {advice}"
        )

    def warnings(self, found: list[TextMatch], changed: list[Span], own: list[Span]) -> Iterator[str]:
        """Name the copies that remain, and the matches inside longer words. `own` is what this replacement changed."""
        old, name = self.wanted.old, quote_excerpt(self.wanted.old)
        left = [each for each in self._linkable(found) if not _overlaps(Splice(*each.span, ""), changed)]
        inside = [each for each in found if each.is_in_word and _overlaps(Splice(*each.span, ""), own)]
        if inside:
            yield f"{name} was replaced inside a longer word: {_words_around(inside)}."
        if words := [each for each in left if each.is_in_word]:
            yield f"{name} was left inside a longer word: {_words_around(words)}."
        if copies := len(left) - len(words):
            yield f'{name} remains in {_places(copies)} of the text. To replace every copy, set "all": true.'
        if not found or not self.wanted.all:
            return
        wanted, taken = fold(old).text, [*changed, *(each.span for each in found)]
        cased = {
            each[0]
            for run in self.runs
            for each in re.finditer(rf"(?<!\w){re.escape(wanted)}(?!\w)", run.text, re.IGNORECASE)
            if each[0] != wanted and each[0] != fold(self.wanted.new).text
            if not run.cuts_machine_text(*each.span()) and not _overlaps(Splice(*run.source(*each.span()), ""), taken)
        }
        if cased:
            yield f"{name} remains with other capitals: {', '.join(map(quote_excerpt, sorted(cased)[:5]))}."
        unseen = sum(
            not (
                splits_word(self.html, start) or splits_word(self.html, end) or _overlaps(Splice(start, end, ""), taken)
            )
            and not any(each.search(self.html[max(start - 32, 0) : start]) for each in (_ENTITY_START, _NAME_START))
            for start, end in occurrences(self.html, old, overlapping=False)
        )
        if unseen:
            yield f"{name} was left in {_places(unseen)} of the markup, such as a URL, a shortcode or a style."


def apply_replacements(html: str, replacements: Sequence[TextReplacement], footnotes: Sequence[str] = ()) -> EditedHtml:
    """Apply all replacements to the original text and its footnotes at once. Raises ReplacementRefused."""
    if not replacements:
        return EditedHtml(html, ((0, len(html)),), tuple(footnotes))
    whole = _NEXT_NOTE.join((html, *footnotes))
    runs = text_runs(whole)
    searches = [_Search(whole, len(html), runs, each, number) for number, each in enumerate(replacements, start=1)]
    results, count = [], 0
    for search in searches:
        results.append(search.places())
        if (count := count + len(results[-1][0])) > MATCHES_MAX:
            raise ReplacementRefused("text_ambiguous", f"The replacements match more than {MATCHES_MAX} places.")
    by_search = [[each for place in places for each in place] for places, _ in results]
    splices = _without_overlaps(by_search)
    changed = [(each.start, each.end) for each in splices]
    splices = sorted(
        {*splices, *(each for each in dependent.link_splices(whole, splices) if not _overlaps(each, changed))}
    )
    result = dependent.spliced(whole, splices)
    content, *notes = result.split(_NEXT_NOTE) if footnotes else (result,)
    if len(notes) != len(footnotes):
        raise ReplacementRefused("markup_broken", "A replacement cannot add or join footnotes.")
    for before, after in zip((html, *footnotes), (content, *notes), strict=True):
        check_markup(before, after)
    warnings = [
        line
        for search, (_, found), own in zip(searches, results, by_search, strict=True)
        for line in search.warnings(
            found, [(each.start, each.end) for each in splices], [(each.start, each.end) for each in own]
        )
    ]
    in_settings_block = any(_overlaps(Splice(*run.scope, ""), changed) for run in runs if run.kind == "setting")
    if in_settings_block and dependent.count_stale_settings(text_runs(result)) > dependent.count_stale_settings(runs):
        warnings.append(_STALE_SETTINGS)
    content, kept = _with_dependent_markup(html, content, [each for each in splices if each.end <= len(html)])
    return EditedHtml(content, kept, tuple(notes), tuple(dict.fromkeys(warnings)))


def _without_overlaps(by_replacement: list[list[Splice]]) -> list[Splice]:
    """Sort the changes. Two replacements may make the same one, as when both name a spelling of one number."""
    numbers = {each: number for number, own in enumerate(by_replacement, start=1) for each in own}
    splices = sorted(numbers)
    for first, second in pairwise(splices):
        if second.start < first.end:
            one, other = sorted((numbers[first], numbers[second]))
            raise ReplacementRefused("text_ambiguous", f"Replacements {one} and {other} overlap. Combine them.")
    return splices


def _with_dependent_markup(original: str, edited: str, splices: list[Splice]) -> tuple[str, tuple[Span, ...]]:
    """Update settings and footnote numbers, and return the spans of the original that are still there."""
    pieces, changed, position, shift = [], [], 0, 0
    for each in (*splices, Splice(len(original), len(original), "")):
        pieces.append((position, each.start, shift))
        changed.append((each.start + shift, each.start + shift + len(each.text)))
        position, shift = each.end, shift + len(each.text) - (each.end - each.start)
    more = sorted((*dependent.setting_splices(edited, changed), *dependent.footnote_number_splices(original, edited)))
    kept = []
    for start, end, moved in pieces:
        position = start
        for each in (one for one in more if one.start - moved < end and one.end - moved > start):
            kept.append((position, max(each.start - moved, position)))
            position = min(each.end - moved, end)
        kept.append((position, end))
    return dependent.spliced(edited, more), tuple(kept)


def _overlaps(splice: Splice, spans: Sequence[Span]) -> bool:
    """An insertion counts also at either edge."""
    return any(
        (start < splice.end and splice.start < end) or (start == end and splice.start <= start <= splice.end)
        for start, end in spans
    )


def _places(count: int) -> str:
    return f"{count} {plural('place', count)}"


def _words_around(matches: list[TextMatch]) -> str:
    words = []
    for each in matches[:20]:
        text, start, end = each.run.text, each.start, each.end
        while splits_word(text, start) and each.start - start < 40:
            start -= 1
        while splits_word(text, end) and end - each.end < 40:
            end += 1
        words.append(quote_excerpt(text[start:end]))
    return ", ".join(list(dict.fromkeys(words))[:5])


def append_html(html: str, addition: str) -> str:
    """Add HTML at the end. A classic post gets no blocks, because WordPress would stop forming its paragraphs."""
    result = f"{html}\n\n{in_style_of(html, addition)}" if html else addition
    check_markup(html, result)
    return result


def prepend_html(html: str, addition: str) -> str:
    """Add HTML at the start, as `append_html` does at the end."""
    result = f"{in_style_of(html, addition).rstrip()}\n\n{html}" if html else addition
    check_markup(html, result)
    return result


def in_style_of(html: str, addition: str) -> str:
    """Return the addition without its block comments if the post is a classic one."""
    if not _is_classic_editor_html(html):
        return addition
    return "".join(source for _, source in tokenize_with_source(addition) if not DELIMITER.fullmatch(source)).strip()


def keeps_spans(original: str, kept: Sequence[Sequence[int]], stored: str) -> bool:
    """Return whether `stored` contains these spans of the original, in order."""
    position = 0
    for start, end in kept:
        part = original[start:end].strip()
        position = stored.find(part, position)
        if position < 0:
            return False
        position += len(part)
    return True


def check_markup(before: str, after: str) -> None:
    """Raise ReplacementRefused if the change damages markup. Faults that the post already had do not count."""
    if before == after:
        return
    if _is_classic_editor_html(before) and _BLOCK in after:
        raise ReplacementRefused("markup_broken", "This post does not use blocks. Write `new` without block comments.")
    if fault := next(iter(_markup_faults(after) - _markup_faults(before)), None):
        raise ReplacementRefused("markup_broken", f"The edit would leave {fault}")


def _is_classic_editor_html(html: str) -> bool:
    return bool(html.strip()) and _BLOCK not in html


def _markup_faults(html: str) -> Counter[str]:
    faults, depths = Counter[str](), Counter[str]()
    blocks: list[str] = []
    paragraphs = 0
    for piece, source in tokenize_with_source(html):
        if not isinstance(piece, str) and not source.endswith(">"):
            faults["an unfinished tag or comment. Write a literal < as &lt;."] += 1
        if isinstance(piece, HtmlTag) and any('"' in name for name, _ in piece.attributes):
            faults["a quotation mark inside an attribute. Write it as &quot;."] += 1
        if isinstance(piece, HtmlTag) and piece.name not in VOID and not piece.more.endswith("/"):
            depths[piece.name] += -1 if piece.ends else 1
            paragraphs += piece.name == "p" and not piece.ends and blocks[-1:] == ["paragraph"]
        elif isinstance(piece, HtmlComment) and _LIKE_DELIMITER.match(source):
            if paragraphs > 1:
                advice = "Put each between its own <!-- wp:paragraph --> and <!-- /wp:paragraph -->."
                faults[f"several paragraphs in one block. {advice}"] += 1
            paragraphs = 0
            faults["a block comment that is invalid or has no start."] += not _track_block(source, blocks)
    faults["a block without its closing <!-- /wp:... --> comment."] = len(blocks)
    faults["an HTML tag without its start or end. Write a literal < as &lt;."] = sum(map(abs, depths.values()))
    faults[_NESTED_LINK] = count_nested_links(html)
    return faults


def _track_block(comment: str, blocks: list[str]) -> bool:
    """Update the stack of open blocks. Return False if the comment is invalid here."""
    found = DELIMITER.fullmatch(comment)
    if found is None:
        return False
    if found["ends"]:
        return bool(blocks) and blocks.pop() == found["name"]
    if not found["void"]:
        blocks.append(found["name"])
    try:
        json.loads(found["settings"] or "{}")
    except ValueError, RecursionError:
        return False
    return True
