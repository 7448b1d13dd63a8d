"""Finds and masks the secrets in a value: by the names of settings and keys, by their form, and as known values.

Documents are scanned and not parsed, because a read can return a part of one.
"""

import json
import re
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.masks import PREFIX, PSEUDONYM
from adapters.database.privacy.nested_values import Element, binary_values, elements, has_nested_values
from adapters.database.privacy.secret_names import is_secret_key
from remit import CREDENTIAL_MASK, Secrecy, find_secrets, judge_setting

_NO_SECRET: Final = re.compile(
    r"|-?\d{1,3}|[tfyn]|true|false|yes|no|on|off|null|none|(en|dis)abled|\[\]|\{\}|a:0:\{\}", re.I
)
_PATH: Final = re.compile(r"/?[a-z][a-z_-]{4,}+/\S*|\S+/\S+\.[a-z][a-z0-9]{1,6}")
_NAME: Final = r"[^\s\"\\]{1,200}+"
_KEY: Final = re.compile(
    rf'"(?:name|key)": ?"(?P<pair>{_NAME})",\s*+"value": ?'
    rf'|"(?P<json>{_NAME})"\s*+(?::|=>)\s*+'
    rf'|s:\d++:"(?P<php>{_NAME})";'
)
_YAML_KEY: Final = re.compile(r"^(?P<indent>[ -]*+):?(?P<yaml>[\w.-]++):(?=\s) *+", re.M)
_STRING: Final = r'"(?:[^"\\]++|\\.?)*(?:"|\Z)'
_JSON_SCALAR: Final = re.compile(rf"{_STRING}|\d++", re.S)
_PHP_STRING: Final = re.compile(r's:(\d{1,10}):"')
_NESTED_START: Final = re.compile(r'[\[{]|a:\d++:\{|O:\d++:"')
_NESTED_PART: Final = re.compile(rf"{_PHP_STRING.pattern}|{_STRING}|[\[\]{{}}]", re.S)
_DEPTHS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}
_QUOTED_DOCUMENT: Final = re.compile(rf'(?<!\\)(?="(?:[\[{{]|a:\d|---)){_STRING}', re.S)
_JSON_CHARACTER: Final = re.compile(r"\\u[0-9a-fA-F]{4}|\\[\"\\/bfnrt]|.", re.S)
_STRING_OR_KEY: Final = re.compile(rf"({_STRING})(\s*+:)?", re.S)
_DOCUMENT: Final = re.compile(r'^(?:\[*\s*\{\s*"|\[\s*"|a:\d++:\{|---)', re.M)
_BEYOND_HEX: Final = re.compile(r"[^\0\d a-f:.+-]")
_SHORT_NUMBER: Final = re.compile(r"-?[0-9.]{1,18}")
"""It is too short for any form of secret. Most keys and amounts of a large change are such numbers."""
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_SAME_DIGITS: Final = str.maketrans("123456789", "000000000")
_WORD_VALUE: Final = re.compile(r'(?:s:\d++:)?"(?P<word>[^\s"\\]{4,512}+)"')
_SEARCH_WORD: Final = re.compile(r"""'([^\s'"\\]{6,}+)':\d""")
_EXAMPLE_SECRETS: Final = ("x7k2m5zr3vb6nwt9q4jd", "483920")
_NESTED_CHARS_MIN: Final = 8
_DEPTH_MAX: Final = 8


class Span(NamedTuple):
    """Where a secret is. `quote` goes around its mask, so that a document keeps its syntax."""

    start: int
    end: int
    quote: str = ""


@dataclass(frozen=True)
class Masker:
    """Masks secrets, except those of the settings and keys in `readable`.

    Attributes:
        judges_form: If false, only names and known values count.
        may_be_copy: The value may have been computed from a secret. Only then is a weak one, such as `admin`, masked
            without its name.
        stored_in: The columns without a verdict, of which the value may be one.
        computed_from: The columns without a verdict, from which the value may have been computed.
        has_elements: The value's type is an array or a row, so a secret ends with its element. In a string, it may not.
        depth: How many arrays, rows and binary values are around the value.
    """

    readable: Collection[str] = ()
    known: KnownSecrets = field(default_factory=KnownSecrets)
    judges_form: bool = True
    may_be_copy: bool = True
    stored_in: Sequence[SampledColumn] = ()
    computed_from: Sequence[SampledColumn] = ()
    has_elements: bool = False
    depth: int = 0

    def is_secret(self, name: str, value: str, *, is_setting: bool = False) -> bool:
        """Return whether a whole value is a secret under its name. A switch or a count never is."""
        value = value.strip("\"' \n")
        if name in self.readable or _NO_SECRET.fullmatch(value):
            return False
        if _PATH.fullmatch(value):  # then a name such as `s3_key` is not enough
            is_setting = False
        if is_secret_key(name, is_setting=is_setting, is_number=value.isdigit()):
            return True
        if not self.judges_form or PSEUDONYM.fullmatch(value):
            return False
        judgment = judge_setting(name, value)
        return judgment.secrecy is Secrecy.SECRET and (is_setting or not judgment.is_presumed)

    def value(self, text: str, settings: Collection[str] = ()) -> str:
        """Return a value without its secrets. `settings` are the names of the settings that it may belong to."""
        spans = self.spans(text, settings)
        return with_masks(text, spans, [CREDENTIAL_MASK] * len(spans)) if spans else text

    def secrets(self, text: str, settings: Collection[str] = ()) -> list[str]:
        """Return the secrets in a value, as a query would extract them."""
        return [each for span in self.spans(text, settings) for each in extracted(text, span)]

    def are_plain_numbers(self, texts: Collection[str]) -> bool:
        """Whether all are short numbers without a secret, whatever they were computed from. They are no settings."""
        if self.stored_in or not all(map(_SHORT_NUMBER.fullmatch, texts)):
            return False
        return not self.known.may_be_in("\0".join(texts))

    def may_mask(self, texts: Collection[str]) -> bool:
        """Return False if none of these values has a secret. It is much faster than masking each one."""
        whole = "\0".join(texts)
        if self.stored_in or self.known.may_be_in(whole):
            return True
        if any(column.secret_words(whole) for column in self.computed_from):
            return True
        if not _BEYOND_HEX.search(whole):  # numbers, times, UUIDs and digests
            return False
        if any(map(has_nested_values, texts)):
            return True
        examples = _examples_of_forms(texts, whole)
        joined = "\n".join(examples)
        if '\\"' in joined or _DOCUMENT.search(joined):
            return any(map(self.spans, examples))
        return any(self._members(joined, _KEY)) or (self.judges_form and bool(find_secrets(joined)))

    def spans(self, text: str, settings: Collection[str] = ()) -> list[Span]:
        """Return the secrets of a value, in order and without overlaps."""
        found = [] if not settings and self._is_plain(text) else self._search(text, settings)
        if found and "':" in text:
            found = _merged([*found, *_search_words(text, found)])
        is_whole = found == [Span(0, len(text))]
        if is_whole or self.depth >= _DEPTH_MAX or not has_nested_values(text):
            return found
        inner = replace(self, stored_in=(), depth=self.depth + 1)
        if parts := list(elements(text)):
            return inner._in_elements(parts, found)
        inner = replace(inner, computed_from=())
        return _merged([*found, *(Span(*span) for span, content in binary_values(text) if inner.spans(content))])

    def _in_elements(self, parts: Sequence[Element], outer: Sequence[Span]) -> list[Span]:
        """Keep each mask inside one element, so that the array or row stays valid.

        `outer` has the secrets that were found in the whole text, where one element can explain the next.
        """
        found = [
            Span(value.offsets[0], value.offsets[-1])
            for option, value in pairwise(parts)
            if self._is_secret_argument(option.text, value.text)
        ]
        ended = set()
        for part in parts:
            for start, end, quote in self.spans(part.text):
                found.append(Span(part.offsets[start], part.offsets[end], json.dumps(quote)[1:-1]))
                is_complete = self.has_elements or part.text[start:end] == CREDENTIAL_MASK
                if is_complete and not part.is_quoted:  # in the whole text, nothing shows where this secret ends
                    ended.add(part.offsets[start])
        known = {span[:2] for span in found}
        remaining = [span for span in outer if span.start not in ended and span[:2] not in known]
        return _merged([*found, *(each for span in remaining for each in _clipped(span, parts))])

    def _is_secret_argument(self, option: str, value: str) -> bool:
        """Whether two elements are words of a command line such as `--password VALUE`."""
        if not option.startswith("-"):
            return False
        return any(span.start == len(option) + 1 for span in self._search(f"{option} {value}", ()))

    def _is_plain(self, text: str) -> bool:
        """A quick test for the usual value, in which no step of `_search` can find anything."""
        if self.stored_in or self.known.may_be_in(text):
            return False
        if _SHORT_NUMBER.fullmatch(text):
            return True
        may_be_document = '"' in text or text.startswith(("---", "a:"))
        return not (may_be_document or self.computed_from or (self.judges_form and find_secrets(text)))

    def _search(self, text: str, settings: Collection[str]) -> list[Span]:
        if any(self.is_secret(name, text, is_setting=True) for name in settings):
            return [Span(0, len(text))]
        if any(column.is_secret(text, is_stored=True) for column in self.stored_in) and not PSEUDONYM.fullmatch(text):
            return [Span(0, len(text))]
        if not settings and _SHORT_NUMBER.fullmatch(text):
            return _merged([Span(*each) for each in self.known.spans(text, finds_weak=self.may_be_copy)])
        found: list[Span] = []
        exempt: list[Span] = []
        for span, is_secret in self._named(text):
            (found if is_secret else exempt).append(span)
        if PREFIX in text:
            exempt += (Span(*match.span()) for match in PSEUDONYM.finditer(text))
        others = self._known_spans(text, found)
        others += (span for column in self.computed_from for span in column.secret_words(text))
        if self.judges_form and not _NO_SECRET.fullmatch(text):
            others += self._by_form(text, settings)
        for start, end in others:
            if not any(each.start <= start and end <= each.end for each in exempt):
                found.append(Span(start, end))
        return _merged(found)

    def _known_spans(self, text: str, named: Sequence[Span]) -> list[tuple[int, int]]:
        """In a document that still has a weak secret under its name, the same word elsewhere is ordinary data."""
        spans = self.known.spans(text, finds_weak=self.may_be_copy)
        if not (spans and named and text.startswith(("{", "[")) and text.endswith(("}", "]"))):
            return spans
        in_place = {secret.lower() for span in named for secret in extracted(text, span)}
        if CREDENTIAL_MASK in in_place:  # a shadow has masked it there
            return self.known.spans(text, finds_weak=False)
        copies = [(start, end) for start, end in spans if text[start:end].lower() not in in_place]
        return copies + self.known.spans(text, finds_weak=False)

    def _by_form(self, text: str, settings: Collection[str]) -> Iterator[tuple[int, int]]:
        """With a name, the detector takes a text for data. A phrase under a title such as `Top Secret` is prose."""
        names = [name for name in settings if not (" " in name and " " in text)]
        for name in names or ["document" if _DOCUMENT.match(text) else ""]:
            if name not in self.readable:
                yield from (
                    each for each in find_secrets(text, name=name) if name or not _is_word_of_sentence(text, *each)
                )

    def _named(self, text: str) -> Iterator[tuple[Span, bool]]:
        """Yield the values of keys that are named like secrets with True, and of those in `readable` with False."""
        if text.startswith("---"):
            yield from self._members(text, _YAML_KEY)
        if '\\"' in text:
            for string in _QUOTED_DOCUMENT.finditer(text):
                yield from self._quoted_document(string)
        yield from self._members(text, _KEY)

    def _members(self, text: str, keys: re.Pattern[str]) -> Iterator[tuple[Span, bool]]:
        position = 0
        for key in keys.finditer(text) if keys is _YAML_KEY or '"' in text else ():
            name = key[key.lastgroup or 0]
            if name in self.readable:
                yield Span(*_value_span(text, key)), False
            elif key.end() > position and is_secret_key(name) and not _is_php_value(text, key):
                start, end = _value_span(text, key)
                if self.is_secret(name, text[start:end]):
                    yield Span(start, end, "" if key.lastgroup == "php" else '"'), True
                    position = end
            elif key.end() > position and _may_name_secret(name):
                word = _WORD_VALUE.match(text, key.end())
                if word and self.is_secret(name, word["word"]):
                    yield Span(*word.span("word")), True

    def _quoted_document(self, string: re.Match[str]) -> Iterator[tuple[Span, bool]]:
        """Search a document that is stored in a JSON string, whose end may be cut off."""
        escaped = _JSON_CHARACTER.findall(string[0], 1)
        if escaped[-1] == '"':
            escaped.pop()
        document = "".join(json.loads(f'"{each}"') if len(each) > 1 else each for each in escaped)
        offsets = list(accumulate(map(len, escaped), initial=string.start() + 1))
        for span, is_secret in self._named(document):
            yield Span(offsets[span.start], offsets[span.end], json.dumps(span.quote)[1:-1]), is_secret


@lru_cache(maxsize=4096)
def _may_name_secret(key: str) -> bool:
    """Documents are full of other systems' IDs, so randomness alone is not enough there. A bare `key` is such an ID."""
    judgments = (judge_setting(key, example) for example in _EXAMPLE_SECRETS)
    is_suspect = any(each.secrecy is Secrecy.SECRET and not each.is_presumed for each in judgments)
    return is_suspect and key.strip("_").lower() != "key"


def _examples_of_forms(texts: Collection[str], whole: str) -> list[str]:
    """Values that differ only in their digits and UUIDs are judged alike, so return the first and last of each form."""
    forms = _UUID.sub("U", whole).translate(_SAME_DIGITS).split("\0")
    if len(forms) != len(texts):  # a value has a NUL character
        return list(texts)
    pairs = list(zip(forms, texts, strict=True))
    return list({*dict(pairs).values(), *dict(reversed(pairs)).values()})


def _search_words(text: str, secrets: Sequence[Span]) -> Iterator[Span]:
    """Yield the words of these secrets in a search vector, which an audit's copy of a row has beside their text."""
    lowered = "\0".join({text[start:end].lower() for start, end, _ in secrets} - {CREDENTIAL_MASK})
    for word in _SEARCH_WORD.finditer(text):
        if word[1].lower() in lowered:
            yield Span(*word.span(1))


def _is_word_of_sentence(text: str, start: int, end: int) -> bool:
    """A subject such as `My password: forgotten` looks like a line of a configuration file."""
    return text[start:end].isalpha() and text.endswith(": ", 0, start) and " " in text[: start - 2] and "\n" not in text


def with_masks(text: str, spans: Sequence[Span], masks: Sequence[str | None]) -> str:
    """Replace each span with its mask, or keep it if that is None."""
    parts = []
    position = 0
    for span, mask in zip(spans, masks, strict=True):
        if mask is not None:
            parts += [text[position : span.start], span.quote, mask, span.quote]
            position = span.end
    return "".join([*parts, text[position:]])


def extracted(text: str, span: Span) -> list[str]:
    """Return a secret without its quotation marks. For an object or an array, return its longer strings."""
    secret = text[span.start : span.end].strip()
    for _ in range(span.quote.count("\\").bit_length()):
        secret = _unescaped(f'"{secret}"')
    if _NESTED_START.match(secret):
        strings = (_unescaped(string) for string, colon in _STRING_OR_KEY.findall(secret) if not colon)
        return [each for each in strings if len(each) >= _NESTED_CHARS_MIN] or [secret]
    return [_unescaped(secret) if span.quote else secret]


def _unescaped(string: str) -> str:
    try:
        return str(json.loads(string)) if string.startswith('"') else string
    except ValueError:
        return string.strip('"')


def _clipped(span: Span, parts: Sequence[Element]) -> Iterator[Span]:
    """Yield what a span covers of each element, without splitting an escape sequence."""
    for part in parts[bisect_right(parts, span.start, key=lambda each: each.offsets[-1]) :]:
        offsets = part.offsets
        if offsets[0] >= span.end:
            return
        start = offsets[bisect_right(offsets, max(span.start, offsets[0])) - 1]
        end = offsets[bisect_left(offsets, min(span.end, offsets[-1]))]
        if start < end:
            yield Span(start, end, span.quote if (start, end) == span[:2] else "")


def _merged(spans: list[Span]) -> list[Span]:
    merged: list[Span] = []
    for span in sorted(spans, key=lambda each: (each.start, -each.end, not each.quote)):
        if merged and span.start < merged[-1].end:
            merged[-1] = merged[-1]._replace(end=max(span.end, merged[-1].end))
        else:
            merged.append(span)
    return merged


def _is_php_value(text: str, key: re.Match[str]) -> bool:
    """PHP writes keys and values alike, so the word in `"type";s:8:"password"` would pass for a key."""
    return key.lastgroup == "php" and text.endswith('s:4:"type";', 0, key.start())


def _value_span(text: str, key: re.Match[str]) -> tuple[int, int]:
    """Return where the value after a key starts and ends. One that is cut off ends with the text."""
    start = key.end()
    if key.lastgroup == "yaml":
        lines = re.compile(rf".*(?:\n+ {{{len(key['indent'])}}}[ -].*)*").match(text, start)
        return lines.span() if lines else (start, start)
    if string := _PHP_STRING.match(text, start):
        return string.end(), _php_string_end(text, string)
    if _NESTED_START.match(text, start):
        return start, _nested_end(text, start)
    scalar = _JSON_SCALAR.match(text, start)
    return scalar.span() if scalar else (start, start)


def _php_string_end(text: str, header: re.Match[str]) -> int:
    """The header counts bytes. A search and replace may have left it too small."""
    size = int(header[1])
    content = text[header.end() : header.end() + size].encode(errors="replace")[:size].decode(errors="ignore")
    end = text.find('";', header.end() + len(content))
    return len(text) if end < 0 else end


def _nested_end(text: str, position: int) -> int:
    depth = 0
    while part := _NESTED_PART.search(text, position):
        position = _php_string_end(text, part) + 1 if part[1] else part.end()
        depth += _DEPTHS.get(part[0], 0)
        if depth == 0 and part[0] in _DEPTHS:
            return position
    return len(text)
