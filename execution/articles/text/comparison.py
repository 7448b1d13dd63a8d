"""Compare intended content with what the site renders or serves, and name each difference.

Every passage must appear, in order. Code must keep its characters and indentation, links their targets, and media their
sources. Harmless changes are ignored: whitespace, curled quotes, dashes, smilies, lazy loading, image CDNs, and the
output of embeds, shortcodes and dynamic blocks. Stylesheets and scripts are not evaluated. Nothing here does I/O.
"""

import re
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import accumulate, islice
from typing import Final
from urllib.parse import unquote

from execution.articles.text.document_cache import document_cache
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.outline import OBJECT, MediaElement, Outline, parse_outline
from execution.articles.text.table_of_contents import without_table_of_contents
from execution.text.html_tokens import decode_entities

DIFFERENCES_MAX: Final = 20
"""Reported by each check. This also bounds the searches that fail, each of which scans the whole page."""
LEFTOVER_CHARS_MIN: Final = 16
"""A shorter passage could belong to the theme by chance."""
SEARCHES_MAX: Final = 2_000

_IGNORED: Final = re.compile(
    r"""[\s'"`«»\u2018-\u201f\u2032\u2033\u2039\u203a\u300c-\u300f\xad\u200b\ufe0e\ufe0f\ufeff\ufffc]+"""
)
_IGNORED_ASCII: Final = bytes(code for code in range(128) if _IGNORED.match(chr(code)))
_EQUIVALENT: Final = str.maketrans({"…": "...", "×": "x", "™": "(tm)"})
_DASHES: Final = re.compile(r"[-\u2010-\u2015]+")
_SMILIES: Final = (
    r":(?:mrgreen|neutral|twisted|arrow|shock|smile|cool|evil|grin|idea|oops|razz|roll|wink|cry|eek|lol|mad|sad"
    r"|\?\?\?|[!?]):|:-?[()?DPox|]|;-?\)|8-\)|8-?O"
)
_SMILEY: Final = re.compile(rf"(?:{_SMILIES})(?!\w)")
_GENERATED: Final = re.compile(
    r"\[embed\b[^\[\]]*+\](?P<embed>[^\[]*+)\[/embed\]|^[^\S\n]*+(?P<url>https?://\S++)[^\S\n]*+$"
    r"|\[(?P<escaped>\[[^\[\]]++\])\]|\[/?(?P<name>[a-zA-Z][\w-]*+)(?:[\s/][^\[\]]*+)?\]",
    re.MULTILINE,
)
_URL: Final = re.compile(r"(?:(?:https?:)?//([^/?#]*))?([^?#]*)\??([^#]*)#?(.*)", re.DOTALL | re.IGNORECASE)
_IMAGE_VARIANT: Final = re.compile(r"(?:-\d{1,5}x\d{1,5}|-scaled)?(?:\.(?:avif|gif|jpe?g|png|webp)){1,2}\Z", re.I)


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """One difference. `lost` is true if readers do not get what was intended, and false if it is only worth showing.

    Lost: text_missing, code_changed, link_missing, media_missing, text_left_over.
    Not lost: text_added, media_added, not_expanded.
    """

    kind: str
    message: str
    lost: bool = True


@dataclass(frozen=True, slots=True)
class _ExpectedPart:
    """Part of a passage. kind: text, or what the site may replace: embed, shortcode, wrapper (paired shortcode)."""

    kind: str
    text: str


class _PageText:
    """The normalized text of a document, with the way back from a position to its passage."""

    def __init__(self, found: Outline) -> None:
        self.passages = [passage.text for passage in found.passages]
        runs = [[_normalize_for_comparison(run) for run in text.split(OBJECT)] for text in self.passages]
        self.text = "".join(run for passage in runs for run in passage)
        self.starts = [0, *accumulate(sum(map(len, passage)) for passage in runs)]
        self.objects = {
            start + offset
            for start, passage in zip(self.starts, runs, strict=False)
            for offset in accumulate(map(len, passage[:-1]))
        }

    def passages_around(self, start: int, end: int) -> str:
        return " ".join(self.passages[bisect_right(self.starts, start) - 1 : bisect_right(self.starts, end - 1)])


@document_cache
def _page_text(html: str) -> _PageText:
    return _PageText(parse_outline(html))


@document_cache
def compare_rendering(intended_html: str, actual_html: str, *, whole_page: bool = False) -> tuple[Difference, ...]:
    """Return the differences, losses first. With `whole_page`, only losses are reported: the theme adds the rest."""
    if whole_page:
        intended_html = _first_page(intended_html)
    intended, actual = parse_outline(intended_html), parse_outline(actual_html)
    expected, page = _expected_parts(intended_html), _page_text(actual_html)
    changed = list(islice(_changed_code(intended, actual), DIFFERENCES_MAX))
    positions = _locate_parts_in_page(expected, page.text)
    checks = [
        _missing_text(expected, positions, {_normalize_for_comparison(code) for code in changed}),
        _code_differences(changed, actual),
        _missing_links(intended, actual),
        (
            _build_difference("media_missing", f"The site drops the {_describe_media(one)}.")
            for one in _missing_media(intended, actual)
        ),
    ]
    if not whole_page and -1 not in positions.values():
        gaps = list(islice(_unexpected_text(expected, positions, page, dynamic=intended.dynamic), DIFFERENCES_MAX))
        checks.append(iter(_ignoring_table_of_contents(gaps, intended_html, actual_html)))
    if not whole_page and not intended.dynamic and all(part.kind == "text" for part in expected):
        checks.append(_added_media(intended, actual))
    found = dict.fromkeys(difference for check in checks for difference in islice(check, DIFFERENCES_MAX))
    return tuple(sorted(found, key=lambda difference: not difference.lost))


def _ignoring_table_of_contents(gaps: list[Difference], intended_html: str, actual_html: str) -> list[Difference]:
    """Find the added text again without a generated table of contents. Other differences are kept as they are."""
    others = [gap for gap in gaps if gap.kind != "text_added"]
    if others == gaps:
        return gaps
    expected, page = _expected_parts(intended_html), _page_text(without_table_of_contents(actual_html, intended_html))
    positions = _locate_parts_in_page(expected, page.text)
    if -1 in positions.values():  # the table is the author's own
        return gaps
    again = islice(_unexpected_text(expected, positions, page, dynamic=False), DIFFERENCES_MAX)
    return others + [gap for gap in again if gap.kind == "text_added"]


def leftover_passages(previous_html: str, intended_html: str, page_html: str) -> tuple[Difference, ...]:
    """Return the passages that an update removed but the page still shows."""
    if not previous_html:
        return ()
    kept = _page_text(intended_html).text
    served = {_normalize_for_comparison(passage.text) for passage in parse_outline(page_html).passages}
    served -= {_normalize_for_comparison(passage.text) for passage in parse_outline(intended_html).passages}
    old = {_normalize_for_comparison(passage.text): passage.text for passage in parse_outline(previous_html).passages}
    candidates = islice((key for key in old if len(key) >= LEFTOVER_CHARS_MIN and key in served), SEARCHES_MAX)
    stale = islice((old[key] for key in candidates if key not in kept), DIFFERENCES_MAX)
    return tuple(
        _build_difference("text_left_over", f"The page still shows the old text {_quote_text(text)}.") for text in stale
    )


def same_text(plain: str, rendered_html: str) -> bool:
    """Whether a rendered title or excerpt shows this plain text and nothing else."""
    return _text_pattern(plain).fullmatch(_PageText(parse_outline(rendered_html)).text) is not None


def shows_text(plain: str, page_html: str) -> bool:
    """Whether this plain text is visible anywhere on the page."""
    return _text_pattern(plain).search(_page_text(page_html).text) is not None


def _text_pattern(plain: str) -> re.Pattern[str]:
    parts = [re.escape(_normalize_for_comparison(part)) for part in re.split(f"({_SMILEY.pattern})", plain)]
    return re.compile("".join(f"(?:{part}|[^ -~])" if at % 2 else part for at, part in enumerate(parts)))


def _normalize_for_comparison(text: str) -> str:
    if text.isascii() and "--" not in text:  # the same result, ten times faster
        text = text.encode().translate(None, _IGNORED_ASCII).decode()
    else:
        text = _IGNORED.sub("", _DASHES.sub("-", text.translate(_EQUIVALENT)).replace(" ", ""))
    return text.replace("Wordpress", "WordPress")


def _build_difference(kind: str, message: str) -> Difference:
    return Difference(kind=kind, message=message, lost=kind not in ("text_added", "media_added", "not_expanded"))


def _quote_text(text: str) -> str:
    return quote_excerpt(text.replace(OBJECT, " "))


def _first_page(html: str) -> str:
    """Return the part of a post that WordPress serves at its URL."""
    html = html.removeprefix("<!--nextpage-->").partition("<!--nextpage-->")[0]
    return html.rpartition("<!--noteaser-->")[2]


@document_cache
def _expected_parts(html: str) -> list[_ExpectedPart]:
    return list(_parts_of_outline(parse_outline(html)))


def _parts_of_outline(intended: Outline) -> Iterator[_ExpectedPart]:
    paired = {name for passage in intended.passages for name in re.findall(r"\[/([\w-]++)\]", passage.source)}
    for passage in intended.passages:
        at = 0
        may_generate = "[" in passage.source or "://" in passage.source
        for found in _GENERATED.finditer(passage.source) if may_generate else ():
            if found["url"] and (passage.linked or OBJECT in passage.prose):
                continue
            yield from _split_literal_text(passage.source[at : found.start()])
            at = found.end()
            if found["escaped"]:
                yield from _split_literal_text(found["escaped"])
            elif found["name"]:
                yield _ExpectedPart("wrapper" if found["name"] in paired else "shortcode", decode_entities(found[0]))
            else:
                yield _ExpectedPart(
                    "embed" if found["url"] else "wrapper", decode_entities(found["url"] or found["embed"])
                )
        yield from _split_literal_text(passage.source[at:])


def _split_literal_text(source: str) -> Iterator[_ExpectedPart]:
    """Split where the site may insert something: at smilies and at media."""
    parts = re.split(f"{_SMILEY.pattern}|{OBJECT}", decode_entities(source))
    return (_ExpectedPart("text", part) for part in parts if _normalize_for_comparison(part))


def _locate_parts_in_page(expected: list[_ExpectedPart], text: str) -> dict[int, int]:
    """Map the index of each text part to its position on the page, or to -1 if it is missing."""
    positions: dict[int, int] = {}
    cursor = missing = 0
    skipped: tuple[int, int, int] | None = None
    for index, part in enumerate(expected):
        key = _normalize_for_comparison(part.text)
        if part.kind != "text" or missing >= DIFFERENCES_MAX:
            cursor += len(key) if text.startswith(key, cursor) else 0
            continue
        at = text.find(key, cursor)
        missing += at < 0
        if at < 0 and skipped and (at := text.find(key, skipped[1], skipped[2])) >= 0:
            # The previous part is the missing one: it matched the same words further down.
            positions[skipped[0]], cursor = -1, skipped[1]
        positions[index] = at
        if at >= 0:
            skipped, cursor = (index, cursor, at + 2 * len(key)) if at > cursor else None, at + len(key)
    return positions


def _missing_text(expected: list[_ExpectedPart], positions: dict[int, int], code: set[str]) -> Iterator[Difference]:
    for index, at in positions.items():
        if at < 0 and _normalize_for_comparison(expected[index].text) not in code:
            yield _build_difference(
                "text_missing", f"The site drops or changes the text {_quote_text(expected[index].text)}."
            )


def _unexpected_text(
    expected: list[_ExpectedPart], positions: dict[int, int], page: _PageText, *, dynamic: bool
) -> Iterator[Difference]:
    """Examine what the site shows between the matched parts."""
    start = 0
    generated: list[_ExpectedPart] = []
    for index, part in enumerate([*expected, _ExpectedPart("text", "")]):
        if part.kind != "text":
            generated.append(part)
            continue
        end = positions.get(index, len(page.text))
        gap = page.text[start:end]
        if not generated and not dynamic and gap and re.search(r"\w", re.sub(_SMILIES, "", gap)):
            yield _build_difference(
                "text_added", f"The site adds text: {_quote_text(page.passages_around(start, end))}."
            )
        for one in (one for one in generated[:DIFFERENCES_MAX] if one.kind != "wrapper"):
            name, at = (
                f"{one.kind} {_quote_text(one.text)}",
                page.text.find(_normalize_for_comparison(one.text), start, end),
            )
            if not gap and start not in page.objects:
                yield _build_difference("text_missing", f"The site shows nothing in place of the {name}.")
            elif (one.kind == "embed" or "=" in one.text) and at >= 0 and at not in page.objects:
                yield _build_difference("not_expanded", f"The site shows the {name} as plain text.")
        start, generated = end + len(_normalize_for_comparison(part.text)), []


def _code_lines(code: str) -> tuple[str, ...]:
    return tuple(line.rstrip() for line in code.replace("\xa0", " ").splitlines() if line.strip())


def _changed_code(intended: Outline, actual: Outline) -> Iterator[str]:
    if intended.code == actual.code:
        return
    shown = set(map(_code_lines, actual.code))
    joined = "".join(f"\n{line}" for code in actual.code for line in _code_lines(code)) + "\n"
    for code in dict.fromkeys(intended.code):
        # `[[name]]` is how HTML authors show a shortcode. Highlighters may give each line its own element.
        forms = (_code_lines(code), _code_lines(re.sub(r"\[(\[[a-z][^\[\]]*+\])\]", r"\1", code)))
        if forms[0] and shown.isdisjoint(forms) and "\n".join(("", *forms[0], "")) not in joined:
            yield code


def _code_differences(changed: list[str], actual: Outline) -> Iterator[Difference]:
    shown = {line for code in actual.code for line in _code_lines(code)}
    for code in changed:
        line = next((line for line in _code_lines(code) if line not in shown), code)
        yield _build_difference("code_changed", f"The site drops or changes the code {quote_excerpt(line)}.")


def _url_parts(url: str) -> tuple[str, str, frozenset[str], str]:
    found = _URL.fullmatch(url)
    assert found is not None, "every part of the pattern is optional"
    host, path, query, fragment = (unquote(part) for part in found.groups(""))
    return host.lower(), path.rstrip("/"), frozenset(filter(None, query.split("&"))), fragment


class _TolerantUrlSet:
    """A set of URLs that tolerates a changed scheme, a relative URL made absolute, and added query parameters."""

    def __init__(self, urls: list[str]) -> None:
        self._queries: defaultdict[tuple[str, str, str], set[frozenset[str]]] = defaultdict(set)
        for host, path, query, fragment in map(_url_parts, urls):
            self._queries[host, path, fragment].add(query)
            self._queries["*", path, fragment].add(query)

    def __contains__(self, url: str) -> bool:
        host, path, query, fragment = _url_parts(url)
        known = self._queries[host or "*", path, fragment] or self._queries["", path, fragment]
        return query in known or any(query <= other for other in known)


def _missing_links(intended: Outline, actual: Outline) -> Iterator[Difference]:
    unchanged = set(actual.links)
    served = unchanged if unchanged.issuperset(intended.links) else _TolerantUrlSet(actual.links)
    for url in dict.fromkeys(intended.links):
        if url not in served:
            yield _build_difference("link_missing", f"The site drops or changes the link to {quote_excerpt(url)}.")
        elif url[:1] == "#" and unquote(url[1:]) in intended.anchors and unquote(url[1:]) not in actual.anchors:
            yield _build_difference("link_missing", f"The site drops the target of the link to {quote_excerpt(url)}.")


def _image_path(url: str) -> str:
    return _IMAGE_VARIANT.sub("", _url_parts(url)[1])


def _missing_media(wanted: Outline, actual: Outline) -> Iterator[MediaElement]:
    """Yield the media that `actual` lacks. A CDN may change an image's host, size and format, and prefix its path."""
    urls = [url for media in actual.media for url in media.urls]
    served, paths = _TolerantUrlSet(urls), "".join(f"{_image_path(url)}\n" for url in urls)
    elements = Counter(media.element for media in actual.media)
    for media in wanted.media:
        if not media.urls:
            elements[media.element] -= 1
            if elements[media.element] < 0:
                yield media
        elif (url := media.urls[0]) not in served:
            is_file = _image_path(url) != _url_parts(url)[1]
            if not (is_file and f"{_image_path(url)}\n" in paths):
                yield media


def _added_media(intended: Outline, actual: Outline) -> Iterator[Difference]:
    known = {_image_path(url).rpartition("/")[2] for media in intended.media for url in media.urls}
    for media in actual.media:
        if media.urls and known.isdisjoint(_image_path(url).rpartition("/")[2] for url in media.urls):
            yield _build_difference("media_added", f"The site adds the {_describe_media(media)}.")


def _describe_media(media: MediaElement) -> str:
    name = "image" if media.element == "img" else f"{media.element} element"
    return f"{name} {quote_excerpt(media.urls[0])}" if media.urls else name
