"""Finds the keys that only the rest of their record gives away, as in `{"algorithm": "hmac-sha256", "key": "…"}`.

Most fields named `key` identify something, and many others hold a public key. But a record that names a symmetric
algorithm has no public key. The text is scanned once and not parsed, so it can be JSON, YAML, XML or a part of them.

The diff of a changed key lacks the other fields. So random bytes in padded base64 also count, if they have the size of
a key and their record does not suggest that they are public.
"""

import base64
import re
from collections.abc import Iterator
from typing import Final

from execution.secrets.key_files import Span
from execution.secrets.names import Naming, naming_of, words
from execution.secrets.randomness import is_random
from execution.secrets.values import is_example

_KIND_WORD: Final = r"(?:alg|algo|algorithm|cipher|type|kind|spec|kty)"
_KIND_NAME: Final = rf"(?:(?:key|sign|signing|signature|h?mac)[_-]?)?{_KIND_WORD}"
_KEY_NAME: Final = r"k|(?:key|secret)(?:[_-]?(?:material|data|value|bytes|hex|base64))?|material"
_JWK_PRIVATE_NAME: Final = r"d[pq]?|p|qi?"
_FIELD_OR_BRACE: Final = re.compile(
    r"""[{}]|(?:^|(?<=[{,;<"']))[-+ \t]{0,64}+"""
    rf"(?P<name>(?P<kind>{_KIND_NAME})|(?P<key>{_KEY_NAME})|{_JWK_PRIVATE_NAME})"
    r"""(?:["']? {0,16}+[:=>]| ) {0,16}+["']?(?P<value>(?:[\w+/=.-]++|\\/|\\u00[23][bdf])+)""",
    re.IGNORECASE | re.MULTILINE | re.ASCII,
)
_SYMMETRIC: Final = re.compile(
    r"(^|_)([hck]mac|hs\d{3}|aes(?![a-z])|a\d{3}(gcm|kw|cbc)|x?(chacha|salsa)20|3?des(?![a-z])|sm4|fernet|symmetric|oct$)"
)
_POSSIBLE_KIND: Final = re.compile(rf"""{_KIND_WORD}["' :=>]{{1,36}}+([\w.-]++)""", re.ASCII)
"""Finding these is much faster than reading the records, and few texts name a secret kind."""
_SHORT_BASE64: Final = re.compile(r"(?=.*\d[A-Za-z])(?:[A-Za-z0-9+/=]{4}){2,16}")
_POSSIBLE_RAW_KEY: Final = re.compile(r"""key["' :=>]{1,36}+[a-z0-9+/]{22,86}+=""")
_RAW_KEY_BYTES: Final = (16, 20, 28, 32, 64)
_PUBLIC: Final = re.compile(r"pub|rsa|dsa|25519|448|sha|md5|dnskey|^\d+$", re.IGNORECASE)

_Record = list[re.Match[str]]


def key_spans(text: str, lower: str) -> Iterator[Span]:
    """Yield the spans of such keys. `lower` is the text in lower case."""
    if not _may_have_key(lower):
        return
    for record in _records(text):
        kinds = {field["kind"]: field["value"] for field in record if field["kind"]}
        has_secret_key = any(map(_is_secret_kind, kinds.values()))
        may_be_public = any(map(_PUBLIC.search, kinds.values()))
        for field in record:
            if field["kind"]:
                continue
            is_secret = has_secret_key if field["key"] else "kty" in kinds
            if field["name"].lower() == "key" and not (is_secret or may_be_public):
                is_secret = _is_raw_key(field["value"])
            if is_secret and _is_key_material(field["value"]):
                yield field.span("value")


def _may_have_key(lower: str) -> bool:
    if "kty" in lower or _POSSIBLE_RAW_KEY.search(lower):
        return True
    return any(map(_is_secret_kind, set(_POSSIBLE_KIND.findall(lower))))


def _is_raw_key(value: str) -> bool:
    """Stores such as etcd return their ordinary keys in base64 too, but those encode text."""
    try:
        raw = base64.b64decode(value, validate=True)
    except ValueError:
        return False
    is_text = raw.decode(errors="ignore").encode() == raw
    return len(raw) in _RAW_KEY_BYTES and not is_text


def _records(text: str) -> Iterator[_Record]:
    """Group the fields by their braces. In a YAML list, a record ends where its first name recurs."""
    open_records: list[_Record] = [[]]
    for found in _FIELD_OR_BRACE.finditer(text):
        if found[0] == "{":
            open_records.append([])
        elif found[0] == "}":
            yield open_records.pop()
            open_records = open_records or [[]]
        elif _starts_next_record(open_records[-1], found["name"]):
            yield open_records.pop()
            open_records.append([found])
        else:
            open_records[-1].append(found)
    yield from open_records


def _starts_next_record(record: _Record, name: str) -> bool:
    """A diff has a changed field twice in a row."""
    return bool(record) and record[0]["name"] == name and record[-1]["name"] != name


def _is_secret_kind(kind: str) -> bool:
    return bool(_SYMMETRIC.search(words(kind))) or naming_of(kind) is Naming.SECRET


def _is_key_material(value: str) -> bool:
    """The field can also hold the key's name."""
    return not is_example(value) and bool(value.endswith("=") or is_random(value) or _SHORT_BASE64.fullmatch(value))
