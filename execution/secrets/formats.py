"""Finds secrets by their format: password hashes, vendors' tokens, logins in URLs and commands, and Helm releases.

Each repetition is bounded or possessive, and each pattern starts at a boundary, which keeps the time linear.
"""

import base64
import re
import zlib
from collections.abc import Iterator
from typing import Final

from execution.secrets.key_files import Span
from execution.secrets.names import Naming, naming_of
from execution.secrets.randomness import UUID, is_random
from execution.secrets.values import is_example, is_literal

PASSWORD_HASH: Final = re.compile(
    r"(?:\$(?:2[abxy]?|[156y7]|apr1|sha1|scrypt|bcrypt[\w-]{0,8}|pbkdf2[\w-]{0,8}|argon2(?:id|i|d))\$|\$[PHS]\$"
    r"|(?<![\w$])(?:pbkdf2|scrypt|bcrypt|argon2|SCRAM-SHA-\d{1,3})[\w-]{0,8}[$:]|:pbkdf2:|\{(?:S?SHA\d{0,3}|S?MD5)\})"
    r"(?:[\w./+$=:-]|,(?=[a-z]=)){20,512}"
    r"|(?<!\w)md5[0-9a-f]{32}\b|(?<![\w*])\*[0-9A-F]{40}\b",
    re.ASCII,
)
_VENDOR_PREFIXES: Final = (
    r"gh[pousr]_|github_pat_|gl(?:pat|rt|dt|ptt|cbt)-|xox[abeprs]-|xapp-|[sr]k_(?:live|test)_|whsec_|sk-|AIza|GOCSPX-"
    r"|ya29\.|1//0|hv[sbr]\.|SG\.|npm_|pypi-|hf_|do[opr]_v1_|shp(?:at|ss|ca|pa)_|glsa_|glc_|dckr_pat_|sntry[su]_"
    r"|lin_api_|ntn_|xkeysib-|sq0(?:atp|csp)-|ATATT|PMAK-|NRAK-|tskey-|dp\.(?:pt|st)\.|AGE-SECRET-KEY-|gAAAAA|eyJpdiI6"
    r"|sy[trl]_|m[ac][tr]_(?=\w{30}_)|sbp_|[a-z]{2,10}_(?:secret|pat)_(?=[\w-]{0,32}[A-Z])|gsk_|xai-|pplx-|r8_|nvapi-"
    r"|figd_|pscale_(?:tkn|pw)_|rubygems_|phx_|nfp_|dapi(?=[0-9a-f]{32})"
)
_TOKEN: Final = re.compile(
    r"(?<![\w+/-])(?:eyJ[\w-]{8,}+\.[\w-]{8,}+\.[\w-]{8,}+"
    rf"|(?:{_VENDOR_PREFIXES})(?P<rest>[\w-]{{16,}}+(?:\.[\w-]{{16,}}+)?={{0,2}}))"
    r"|(?<!\d)\d{8,10}:AA[\w-]{30,}+",
    re.ASCII,
)
_ARGUMENT: Final = r"""["']?(?P<value>[^\s"']{1,256}+)"""
_LOGINS: Final = tuple(
    (hint, re.compile(pattern, re.ASCII))
    for hint, pattern in (
        ("://", r"""://[^\s/:@"'\[]{0,256}+:(?!\d{1,5}/)(?P<value>[^\s"']{1,256})@(?=[\w\[$])"""),
        ("@tcp(", r"(?<![\w.-])[\w.-]{1,64}+:(?P<value>\S{1,256}?)@tcp\("),
        ("@unix(", r"(?<![\w.-])[\w.-]{1,64}+:(?P<value>\S{1,256}?)@unix\("),
        (" -p", rf"\b(?:mysql|mariadb)\w{{0,8}}+ (?:[^\n]{{0,128}}? )?-p{_ARGUMENT}"),
        (" -p", rf"\b(?:sshpass|mongo\w{{0,8}}|docker login|sqlcmd) (?:[^\n]{{0,128}}? )?-[pP] {_ARGUMENT}"),
        ("redis-cli", rf"redis-cli (?:[^\n]{{0,128}}? )?-a {_ARGUMENT}"),
        ("curl", rf"""\s(?:-[a-zA-Z]{{0,4}}u ?|--(?:proxy-)?user[ =])["']?[\w.@$\{{\}}-]{{0,64}}+:{_ARGUMENT}"""),
        ("identified", r"(?i)identified (?:with \w{1,32} )?(?:by|as) '(?P<value>[^'\n]{1,256}+)'"),
        ("sid=", r"[?&]s?sid=(?P<value>[0-9a-f]{32,128}+)"),
        ("code=", r"[?&](?:user|invite|invitation|join|share|otp)_?[cC]ode=(?P<value>[\w-]{4,256}+)"),
        ("jdbc:oracle:", r"jdbc:oracle:\w{1,8}+:\w{1,64}+/(?P<value>[^\s@]{1,256}+)@"),
        ("auth-pass ", rf"auth-pass \S{{1,64}}+ {_ARGUMENT}"),
        ("stats auth ", rf"stats auth [\w.-]{{1,64}}+:{_ARGUMENT}"),
        ("rabbitmqctl ", rf"rabbitmqctl (?:add_user|change_password) \S{{1,64}}+ {_ARGUMENT}"),
        ("mc ", rf"\bmc (?:alias set|config host add)(?: \S{{1,256}}+){{3}} {_ARGUMENT}"),
        ("user ", r"(?m)^ {0,16}+user \S{1,64}+ on (?:[^\n>]{0,128} )?>(?P<value>\S{1,256}+)"),
    )
)
"""Patterns for a password, each with a text in lower case that must occur."""
_RANDOM_PARTS: Final = tuple(
    (hint, re.compile(pattern, re.ASCII))
    for hint, pattern in (
        ("://", r"://(?P<value>[\w-]{16,256}+):?@"),
        ("basic ", r"\bBasic (?P<value>[\w+/]{12,}+=*+)"),
        ("splunk ", r"\bSplunk (?P<value>[\w-]{16,}+)"),
    )
)
_URL: Final = re.compile(r"""://[^\s"'<>\\]++""")
_HOOK: Final = re.compile(
    r"[/.](?:web|incoming-?web)?hooks?(?:b2)?[./]|/fcm/send/|[./]push\.|/w?push/|hc-ping\.|/ping/|/heartbeat/"
    r"|/(?:magic|(?:auto-?)?log-?in|sign[_-]?in|(?:password[_-])?reset|verify|confirm|activate|invite)(?:[_-][a-z]{1,12})?/",
    re.I,
)
_LOGIN_WORD: Final = re.compile(r"reset|recover|passw|activat|verif|confirm|invit|log-?in|sign[_-]?in|magic", re.I)
_HOOK_NAME: Final = re.compile(r"hook|slack|discord|teams|heartbeat|secret|token|dsn", re.IGNORECASE)
_SLACK_PATH: Final = re.compile(r"hooks\.slack\.com/services/(?P<value>[\w/]{20,}+)")
_PATH_PART: Final = re.compile(r"(?<=/)[\w:@%=~-]{16,}+")
_PARAMETER: Final = re.compile(r"(?:\A|[?&])(?P<name>[\w-]{1,32}+)=(?P<value>[\w-]{24,512}+)(?![^&#\s\"'\\])", re.ASCII)
_TRACKING_PARAMETER: Final = re.compile(r"utm_\w+|\w*clid|v|ver|state", re.IGNORECASE)
_COOKIE_HEADER: Final = re.compile(r"""cookies?["']?[:=] {0,4}+["']?(?=[\w.-]{1,64}+=)[^\n"']++""")
_COOKIES: Final = re.compile(r"[\w.-]{1,64}+=[^\s;]++(?:; ?[^;\n]{1,4096}+){0,64};?")
_COOKIE_LINE: Final = re.compile(r"^[\w.-]{1,96}+=[^\s;]++(?:; ?[^;\n]{1,4096}+){0,64};?$", re.MULTILINE)
_LOGIN_COOKIE: Final = re.compile(
    r"; ?(?:httponly|samesite=|secure\b|path=/|max-age=)"
    r"|(?:^|; ?)[\w.-]{0,64}(?:sess(?:ion)?(?:_?id)?|sid|auth|login|logged_in|remember(?:_me|_web)?)"
    r"(?:_?[0-9a-f]{16,64})?=",
    re.MULTILINE,
)
_RUN: Final = re.compile(r"[\w+/-]{16,}+", re.ASCII)
_COOKIE_VALUE: Final = re.compile(r"(?<==)[^\s;]{8,}+")
_USER_LIST: Final = re.compile(r'^[ \t]{0,16}+"[\w.@-]{1,64}+" +"(?P<value>[^\n]{1,512})"[ \r]*+$', re.MULTILINE)
_PGPASS: Final = re.compile(r"^[\w.*-]{1,253}+:(?:\d{4,5}|\*):[\w*-]{1,64}+:[\w*-]{1,64}+:(?P<value>\S++)$", re.M)
_GZIP_BASE64: Final = re.compile(r"(?<![\w+/])(?:H4sI|SDRzSU)[A-Za-z0-9+/]{100,}+=*+")
_RELEASE_HEAD_CHARS: Final = 2048


def format_spans(text: str, lower: str, name: str, *, is_data: bool) -> Iterator[Span]:
    """Yield the spans of secrets that have a known format. `lower` is the text in lower case."""
    for found in PASSWORD_HASH.finditer(text):
        if not is_example(found[0][1:]):
            yield found.span()
    for found in _TOKEN.finditer(text):
        if not is_example(found[0]) and (not found["rest"] or re.search(r"\d|[a-z][A-Z]", found["rest"])):
            yield found.span()
    yield from (found.span() for found in _GZIP_BASE64.finditer(text) if _is_helm_release(found[0]))
    for hint, pattern in _RANDOM_PARTS:
        if hint in lower:
            yield from (found.span("value") for found in pattern.finditer(text) if is_random(found["value"], 12))
    if "://" in text:
        yield from _hook_urls(text, name)
    if is_data and "=" in text:
        yield from _random_parameters(text)
    elif "?" in text:
        yield from _parameters_of_login_links(text)
    yield from _cookie_values(text, lower, name)
    yield from _passwords(text, lower, is_data=is_data)


def _passwords(text: str, lower: str, *, is_data: bool) -> Iterator[Span]:
    patterns = [pattern for hint, pattern in _LOGINS if hint in lower]
    if is_data:
        patterns += [_USER_LIST, _PGPASS]
    for found in (found for pattern in patterns for found in pattern.finditer(text)):
        value = found["value"]
        if is_literal(value) and (is_data or not (is_example(value) or value in ("pass", "password"))):
            yield found.span("value")


def _hook_urls(text: str, name: str) -> Iterator[Span]:
    """Whoever knows the URL of a webhook or a login link can use it, so the random parts of its path are secret."""
    for url in _URL.finditer(text):
        if slack := _SLACK_PATH.search(text, *url.span()):
            if not is_example(slack["value"]):
                yield slack.span("value")
            continue
        hook = _HOOK.search(text, *url.span())
        line = text[max(0, url.start() - 48) : url.start()].rpartition("\n")[2].split()[-3:]
        label = name if url.start() <= len("https") else "".join(line) if re.search(r"[:=]", "".join(line)) else ""
        if hook or _HOOK_NAME.search(label):
            parts = _PATH_PART.finditer(text, hook.start() if hook else url.start() + 4, url.end())
            yield from (part.span() for part in parts if is_random(part[0]))


def _random_parameters(text: str) -> Iterator[Span]:
    """In a stored link, a long random parameter usually signs it, unless its name says that it is an identifier."""
    for found in _PARAMETER.finditer(text):
        name, value = found["name"], found["value"]
        is_identifier = naming_of(name) is Naming.HARMLESS and name.lower() != "hash"
        if not (is_identifier or _TRACKING_PARAMETER.fullmatch(name) or UUID.fullmatch(value)) and is_random(value):
            yield found.span("value")


def _parameters_of_login_links(text: str) -> Iterator[Span]:
    """In prose, such as a stored email, only a link's own words show that its parameters give access."""
    for url in _URL.finditer(text):
        if _LOGIN_WORD.search(url[0]):
            yield from ((url.start() + start, url.start() + end) for start, end in _random_parameters(url[0]))


def _cookie_values(text: str, lower: str, name: str) -> Iterator[Span]:
    headers = [found.span() for found in _COOKIE_HEADER.finditer(lower)] if "cookie" in lower else []
    if name.lower().endswith(("cookie", "cookies")) and _COOKIES.fullmatch(text):
        headers.append((0, len(text)))
    if "=" in text:
        headers += (line.span() for line in _COOKIE_LINE.finditer(lower) if _LOGIN_COOKIE.search(line[0]))
    for start, end in headers:
        for found in _COOKIE_VALUE.finditer(text, start, end):
            if is_random(found[0], 8) or any(map(is_random, _RUN.findall(found[0]))):
                yield found.span()


def _is_helm_release(encoded: str) -> bool:
    """A release has the chart's values and its rendered Secrets. Inside a Secret, it is in base64 twice."""
    try:
        head = base64.b64decode(encoded[: min(len(encoded), _RELEASE_HEAD_CHARS) // 4 * 4])
        if head.startswith(b"H4sI"):
            head = base64.b64decode(head[: len(head) // 4 * 4])
        start = zlib.decompressobj(wbits=31).decompress(head, _RELEASE_HEAD_CHARS)
    except ValueError, zlib.error:
        return False
    return start.startswith(b"{") and any(key in start for key in (b'"info"', b'"chart"', b'"manifest"', b'"config"'))
