"""Masks values that are named or shaped like passwords, and refuses a write that would store or evade the mask."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator
from typing import Any, Final

from adapters._kubernetes.objects.secrets import HIDDEN
from remit import CREDENTIAL_MASK, Rejected, mask_credentials

_PASSWORD_NAME: Final = re.compile(
    r"(password|passwd|passphrase|pwd|[a-z0-9]_(pass|pw)|(require|root|db)pass|masterauth|secret|token|credentials?"
    r"|(api|access|account|secret|private|encryption|signing|license|master|app|auth|admin|client|shared)_?key)"
    r"(_?\d+|_(base|base_?64|b_?64|hash|value|old|new|prod))?\Z"
    r"|passwords?(_(?!file|path|name|key|ref|secret|env|length|min|max|policy|reset|auth|enc|exp|type)[a-z]+)?\Z"
    r"|api_?keys\Z|\Apass\Z"
)
_NAMES_A_SECRET: Final = re.compile(r"(existing|pull|tls|cert|password|credentials?)_?secret\Z|/.*secret\Z")
_NO_PASSWORD: Final = re.compile(
    r"|true|false|yes|no|null|none|nil|[|>][-+]?|\*+|\$\(\w+\)|\$\{[\w.]+\}|\$[A-Z_]+|\{\{.*|[{\[]|\{\}|\[\]"
    r"|/(app|etc|home|mnt|opt|run|secrets?|srv|tmp|usr|var|vault)(/[\w.-]+)*|https?://[^@?]*|(?-i:Invalid|Required|Forbidden|Unsupported)",
    re.IGNORECASE,
)

_NAME: Final = r"(?<![\w.-])(?P<name>[\w.-]{0,80}(?:pass|pw|secret|token|key|credential|masterauth)\w{0,24}+)"
_QUOTE: Final = r"""(?:\\{0,8}+["'])?"""
_QUOTED: Final = r"""(?P<quote>\\{0,8}+["'])(?P<quoted>[^\n]{0,4096}?)(?<!\\)(?P=quote)"""
_WORD: Final = re.compile(_QUOTED + r"""|(?P<plain>(?![{\[])(?:(?![&;,] ?[\w ]{1,32}=|\\n|`(?:\W|$))[^\s"'])+)""")
_REST_OF_LINE: Final = re.compile(_QUOTED + r"|(?P<plain>(?![{\[])(?:(?![ ;&]\w{1,32}=)[^\r\n])+)")
_BLOCK: Final = re.compile(r"(?P<indent> ++)(?P<plain>.*+(?:\n(?P=indent).*+)*)")
_ELEMENT_TEXT: Final = re.compile(r"(?P<plain>[^<\n]++)</")
_NAMED_VALUES: Final = tuple(
    (re.compile(name, re.IGNORECASE | re.MULTILINE | re.ASCII), value)
    for name, value in (
        # A line of a configuration file.
        (rf"^[ \t]{{0,64}}+(?:- |export )?{_NAME}[ \t]{{0,32}}+[:=][ \t]{{0,32}}+", _REST_OF_LINE),
        (rf"^ {{0,64}}+{_NAME}: [|>][-+]?\n", _BLOCK),
        # An assignment inside a line, a JSON member or a parameter of a URL.
        (rf"{_NAME}{_QUOTE} {{0,8}}+(?:=>|[:=]) {{0,8}}+", _WORD),
        # A flag, or a directive of Redis.
        (r"(?<![\w.-])(?P<name>--[\w.-]{1,80}+|requirepass|masterauth) ++(?!-)", _WORD),
        # An environment variable or a Helm parameter in YAML or JSON.
        (rf"{_NAME}{_QUOTE},?(?:\\n|[\s+-]){{0,64}}+{_QUOTE}value{_QUOTE}: {{0,8}}+", _WORD),
        (rf"<{_NAME}>", _ELEMENT_TEXT),
    )
)
"""Pairs of patterns: one that ends where a named value starts, and one for the value."""
_SHAPES: Final = re.compile(
    r"""://[^\s/:@"']{0,256}+:(?!\d{1,5}/)(?P<url>[^\s"']{1,256})@(?=[\w\[])"""
    r"|(?<![\w.-])[\w.-]{1,64}+:(?P<dsn>\S{1,256}?)@(?:tcp|unix)\("
    r"|\b(?:mysql|mariadb)\w{0,8}+ [^\n]{0,128}?(?<= )-p(?P<flag>[^\s\"']++)"
    r"|hooks\.slack\.com/services/(?P<hook>[\w/]{20,}+)"
    r"|(?<![\w-])(?P<token>eyJ[\w-]{8,}+\.[\w-]{8,}+\.[\w-]{8,}+"
    r"|(?:gh[pousr]_|github_pat_|glpat-|xox[abprs]-|[sr]k_(?:live|test)_|sk-(?:ant|proj)-|AIza|hvs\.)[\w-]{16,}+)",
    re.ASCII,
)
_PROSE: Final = re.compile(r"[A-Za-z] [A-Za-z]+: [a-z]+:? [a-z]")
"""An error such as "failed to get token: connection refused"."""


def mask_text(text: str) -> str:
    """Mask the passwords in a log, a message or a configuration file."""
    text = mask_credentials(text)
    parts = []
    position = 0
    for start, end in sorted(_password_spans(text)):
        if start >= position:
            parts += [text[position:start], CREDENTIAL_MASK]
        position = max(position, end)
    return "".join([*parts, text[position:]])


def mask_value(value: Any, name: str = "") -> Any:
    """Mask the passwords in a JSON value. `name` is the field, variable or flag that the value belongs to."""
    if isinstance(value, dict):
        label = value.get("name") or value.get("key")
        names: dict[str, str] = {"value": label if isinstance(label, str) else name}
        return {key: mask_value(child, names.get(key, str(key))) for key, child in value.items()}
    if isinstance(value, list):
        flags = [name, *(each if re.fullmatch(r"--?[\w.-]+", str(each)) else name for each in value)]
        return [
            mask_value(each, "" if str(each)[:2] == "--" else flag) for flag, each in zip(flags, value, strict=False)
        ]
    if type(value) in (str, int) and _is_password_name(name) and _is_literal(str(value)):
        return CREDENTIAL_MASK
    return mask_text(value) if isinstance(value, str) else value


def mask_error(body: bytes) -> bytes:
    """Mask the passwords in the body of an error response."""
    try:
        return json.dumps(mask_value(json.loads(body))).encode()
    except ValueError:  # only JSON is passed on to agents
        return body


def check_masked_write(sent: Any, stored: Any) -> None:
    """Refuse a manifest or patch that contains the mask, or that could bring a masked value into the open."""
    text = json.dumps(sent)
    if CREDENTIAL_MASK in text or base64.b64encode(CREDENTIAL_MASK.encode()).decode() in text:
        raise Rejected(
            "masked_value",
            f"The write contains {CREDENTIAL_MASK}, which would replace the real value. Patch only the fields that "
            "change. If the mask is inside a text that must change, ask the user for the value.",
        )
    reads_values = isinstance(sent, list) and any(each.get("op") in ("copy", "move") for each in sent)
    if reads_values and mask_value(stored) != stored:
        raise Rejected("masked_value", "The object has masked values, so a JSON patch cannot copy or move its fields.")


def _is_password_name(name: str) -> bool:
    words = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|[-. ]", "_", name[-253:]).lower()
    return bool(_PASSWORD_NAME.search(words)) and not _NAMES_A_SECRET.search(words)


def _is_literal(value: str) -> bool:
    """Whether it can be the password itself, unlike a switch, a path or a reference to a variable."""
    return value != HIDDEN and not _NO_PASSWORD.fullmatch(value.strip())


def _password_spans(text: str) -> Iterator[tuple[int, int]]:
    for found in _SHAPES.finditer(text):
        assert found.lastgroup is not None
        if _is_literal(found[found.lastgroup]):
            yield found.span(found.lastgroup)
    for names, values in _NAMED_VALUES:
        yield from _named_spans(text, names, values)


def _named_spans(text: str, names: re.Pattern[str], values: re.Pattern[str]) -> Iterator[tuple[int, int]]:
    position = 0
    while found := names.search(text, position):
        position = found.end()
        is_prose = _PROSE.match(text, max(found.start() - 2, 0)) and "pass" not in found["name"].lower()
        if _is_password_name(found["name"]) and not is_prose and (value := values.match(text, position)):
            position = value.end()
            group = "plain" if value["plain"] is not None else "quoted"
            if _is_literal(value[group]):
                yield value.span(group)
