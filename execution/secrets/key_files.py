"""Finds private keys, kubeconfig credentials and authorization values by their form, without knowing them.

The text can be JSON, also nested in JSON strings. A mask replaces only characters inside a string, so JSON stays valid.
Repetitions of characters are bounded or possessive, which keeps the time linear.
"""

import base64
import re
from collections.abc import Iterator
from typing import Final

Span = tuple[int, int]

_ESCAPE: Final = re.compile(r'\\++(u[0-9a-fA-F]{4}|[bfnrt"/])?')
_UNESCAPED: Final = {"n": "\n", '"': '"', "/": "/", **dict.fromkeys("bfrt", " ")}

_BASE64_LINE: Final = r"[A-Za-z0-9+/=]{40,}+"
_BASE64_LINES: Final = re.compile(
    rf"(?<![A-Za-z0-9+/=]){_BASE64_LINE}(?:\s{{1,64}}+{_BASE64_LINE})*"
    r"(?:\s{1,64}+[A-Za-z0-9+/=]{1,39}+(?=\s{0,64}+(?:-{4}|\"|\Z)))?"
)
_KEY_LABEL: Final = r"[A-Z0-9 ]{0,32}PRIVATE KEY(?: BLOCK)? ?-{4}"
_KEY_START: Final = re.compile(rf"(?:---- ?BEGIN {_KEY_LABEL}-?+|Private-Lines:)(?:(?!----).)*\Z", re.DOTALL)
_KEY_END: Final = re.compile(rf"(?:(?!----).)*-{{4,6}} ?END {_KEY_LABEL}", re.DOTALL)
_PREFIXED_LAST_LINE: Final = re.compile(
    r" {0,16}+\n[^\n\"]{0,16}?(?<![A-Za-z0-9+/])([A-Za-z0-9+/=]{4,40}+) {0,16}+\n[^\n]{0,16}?-{4} ?END "
)
_KEY_HEADERS_CHARS_MAX: Final = 256
_LINE_GAP_CHARS_MAX: Final = 48
"""Room for what separates the lines of a key in a listing, a diff or source code."""

_ASSIGNED: Final = r"""(?:["'] {0,8}+[:=,]\s{0,64}+(?:\[\s{0,64}+)?(?=["'])| {0,8}+[:=] {0,8}+\[?)"""
"""After a quoted name, only a quoted value counts. Any other is a number or a structure of the JSON around it."""
_THEN_VALUE: Final = r"""["']?,?\s{1,64}+["']?value {0,8}+|["'], {0,8}+["']value {0,8}+"""
_VALUE: Final = r"(?P<value>[A-Za-z0-9][\w.~+/=:|-]{7,}+)"
_HEADER: Final = re.compile(
    r"(?P<name>authorization(?:[_-]?header)?|x-api-key|x-auth-token|private-token)"
    rf""" {{0,8}}+(?:{_THEN_VALUE})?{_ASSIGNED}(?P<quote>["'])?"""
    rf"(?:(?P<scheme>bearer|basic|token|bot|ssws|negotiate|ntlm|oauth|[a-z-]{{0,16}}key) {{1,8}}+)?{_VALUE}",
    re.IGNORECASE | re.ASCII,
)
_BEARER: Final = re.compile(rf"Bearer {_VALUE}", re.ASCII)
_RANDOM_CHARS_MIN: Final = 20

_KUBECONFIG: Final = re.compile(
    r"""(?:clusters|current-context) {0,8}+["']?:|kind {0,8}+["']?:[ "']{1,10}+Config\b"""
    r"|user:\s{1,64}+(?:token|client-(?:key|certificate)-data|auth-provider):"
)
_KUBECONFIG_USER: Final = re.compile(r"""\buser {0,8}+["']?:\s{0,64}+(?:\{|[\w-]{1,32}+:|[-+#])""")
_KUBECONFIG_VALUE: Final = re.compile(
    r"""[\n{,"'][-+ ]{0,64}+"""
    r"(?:(?:id-|refresh-|access-)?token|password|client-key-data|client-secret"
    rf"""|name {{0,8}}+["']?:[ "']{{1,10}}+(?=\w{{0,64}}(?:SECRET|TOKEN|PASSWORD))\w++ {{0,8}}+(?:{_THEN_VALUE}))"""
    r"""(?:(?: {0,8}+["'])?: {0,8}+["'](?P<quoted>[^\s"',:}\]][^"'\n]*+)"""
    r"""|: {1,8}+(?:[|>][-+]?\s{1,64}+)?(?P<plain>[^\s"',{}]++))"""
)
_PLACEHOLDER: Final = re.compile(
    r"\A(?:[<\[{(%]|\$[{(]|\$[A-Z_]++\Z|[A-Z_-]++\Z)|\.\.\.|…|\*\*\*|xxxx|XXXX"
    r"|(?i:(?<![a-z0-9])(?:your|example|placeholder|redacted|omitted|changeme|goes[_-]here|token[_-]here)(?![a-z0-9])"
    r"|\A(?:(?:my|the|an?|api|access|auth|bearer|jwt|oauth|personal|user)[_.-]?){0,3}(?:token|key|password|null)\Z)"
)


def credential_spans(text: str, *, decode: bool = True) -> Iterator[Span]:
    """Yield the spans of private keys, kubeconfig credentials and authorization values, also inside base64."""
    plain = _ESCAPE.sub(_unescape_in_place, text)
    yield from _authorization_values(plain)
    yield from _kubeconfig_values(plain)
    for block in _base64_blocks(plain):
        if _is_private_key(plain, block):
            yield from block
            if last := _PREFIXED_LAST_LINE.match(plain, block[-1][1]):
                yield last.span(1)
        elif decode:
            yield from (span for span in block if _encodes_credential(text[slice(*span)]))


def _unescape_in_place(escape: re.Match[str]) -> str:
    """Pad the character to the length of its escape, so that positions still refer to the original text."""
    code = escape[1]
    if code is None:
        return escape[0]
    character = chr(int(code[1:], 16)) if len(code) > 1 else _UNESCAPED[code]
    return character.rjust(len(escape[0])) if character in "\"'\n" else character * len(escape[0])


def _authorization_values(text: str) -> Iterator[Span]:
    for found in _HEADER.finditer(text):
        value = found["value"].rstrip(".:")
        is_announced = found["scheme"] or found["name"].lower().endswith("header")
        is_word = not found["quote"] and re.fullmatch(r"[A-Z]?[a-z]{1,19}(?:-based)?", value)
        if ((is_announced and not is_word) or _looks_random(value)) and not _is_placeholder(found, "value"):
            yield found.start("value"), found.start("value") + len(value)
    for found in _BEARER.finditer(text):
        value = found["value"].rstrip(".:")
        if _looks_random(value) and not _is_placeholder(found, "value"):
            yield found.start("value"), found.start("value") + len(value)


def _looks_random(value: str) -> bool:
    """Names, dates and links also mix letters and digits, but in short parts."""
    parts = re.findall(r"[A-Za-z0-9]{12,}", value)
    is_mixed = any(re.search(r"\d[A-Za-z]|[a-z][A-Z]{2}", part) for part in parts)
    return len(value) >= _RANDOM_CHARS_MIN and is_mixed and "://" not in value


def _is_placeholder(found: re.Match[str], group: str) -> bool:
    """Only the start of a long value is tested, because random text contains any short word sooner or later."""
    value = found[group].strip()
    is_cut_short = value.endswith("...") or found.string.startswith("…", found.end(group))
    return (is_cut_short and len(value) <= 48) or bool(_PLACEHOLDER.search(value.removesuffix(".")[:48]))


def _kubeconfig_values(text: str) -> Iterator[Span]:
    user = _KUBECONFIG_USER.search(text)
    if user is None or not _KUBECONFIG.search(text):
        return
    for found in _KUBECONFIG_VALUE.finditer(text, user.start()):
        group = "quoted" if found["quoted"] else "plain"
        if not _is_placeholder(found, group):
            yield found.start(group), found.start(group) + len(found[group].rstrip())


def _base64_blocks(text: str) -> Iterator[list[Span]]:
    """Yield runs of base64 lines, grouped where little separates them."""
    block: list[Span] = []
    for found in _BASE64_LINES.finditer(text):
        if block and not _continues(text, block[-1][1], found.start()):
            yield block
            block = []
        block.append(found.span())
    if block:
        yield block


def _continues(text: str, end: int, start: int) -> bool:
    return start - end <= _LINE_GAP_CHARS_MAX and "----" not in text[end:start]


def _is_private_key(text: str, block: list[Span]) -> bool:
    """One marker is enough, because a tool can return the head or the tail of a file."""
    start = block[0][0]
    end = block[-1][1]
    first_lines = text[start : min(block[0][1], start + 128)]
    if first_lines.lower() == first_lines or first_lines.upper() == first_lines:  # a hash or a placeholder
        return False
    before = text[max(0, start - _KEY_HEADERS_CHARS_MAX) : start]
    return bool(_KEY_START.search(before) or _KEY_END.match(text[end : end + _KEY_HEADERS_CHARS_MAX]))


def _encodes_credential(encoded: str) -> bool:
    """Kubernetes Secrets, file APIs and binary resources return text as base64."""
    unescaped = _ESCAPE.sub(lambda escape: _unescape_in_place(escape)[-1], encoded)
    digits = "".join(unescaped.split()).rstrip("=").rpartition("=")[2]
    try:
        decoded = base64.b64decode(f"{digits}==").decode()
    except ValueError:
        return False
    return any(credential_spans(decoded, decode=False))
