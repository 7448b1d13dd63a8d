"""Judges the values that neither a secret's name nor a known format gives away, by their form and their place."""

import re
from collections.abc import Callable, Sequence
from typing import Final

from execution.secrets.places import Place
from execution.secrets.randomness import UUID, has_public_start, is_random, odd_pair_share

_MOST: Final = 0.6
# CUIDs, ULIDs and object IDs.
_SORTABLE_ID: Final = re.compile(r"c[a-z0-9]{24}|[0-7][0-9A-HJKMNP-TV-Z]{25}|[0-9a-f]{24}")
_PACKED_UUID: Final = re.compile(r"[0-9a-f]{12}[47][0-9a-f]{3}[89ab][0-9a-f]{15}", re.IGNORECASE)
_PRINTED_NUMBER: Final = re.compile(r"[A-Z0-9-]{,23}|[A-Z]{2}\d\d[A-Z0-9]{,27}|[A-Z]{2,8}[-_].*|0x\w{40}|[0-9a-f]{,19}")
"""Serial, tracking and account numbers."""
_BASE32: Final = re.compile(r"[A-Z2-7]{16,}=*")
_WORD: Final = re.compile(r"[\w+/.:|~-]++=*+", re.ASCII)
_RUN: Final = re.compile(r"[A-Za-z0-9]{12}|.=$")
_MODEL_NAME: Final = re.compile(r"(?=.*[A-Z][a-z]{4})[a-z]?(?:[A-Z][a-z]{2,}+|[A-Z\d_-])+")
_SHORT_CODE: Final = re.compile(r"[A-Za-z0-9_-]{5,64}")
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d|(1\d{9}(\d{3})?|20\d{12})$")
_CODE_NAME: Final = re.compile(r"(code|key|value|challenge)s?$")
_NUMBERED_CODE: Final = re.compile(r"(?=.*\d)(?![A-Z]+-[\d-]+$).*")
_LIST_SEPARATOR: Final = re.compile(r"""[\s,;"'\[\]{}]+""")

_PASSWORD_NAME: Final = re.compile(
    r"(pass|pwd?|pswd?|pword|passw|psk|community|phrase|(^|_)(auth|creds?)"
    r"|(wpa|wep|wifi|wlan|radius|tacacs|md5|enrol[a-z]*|room|channel|crypt|cipher)_?key)(_?(\d|r[ow]|string|plain|enc))?$"
)
_ENDS_IN_PASS: Final = re.compile(r"(by|com|over|under|sur|tres|low|high|band|season|day|bus|ski|boarding)_?pass$")
_PASSWORD_TEXT: Final = re.compile(r"(?=.*[A-Za-z])(?=.*[^A-Za-z_.-]|.*[a-z][A-Z])(?!oauth|https?:|[{\[])[!-~]{6,}")
_TRANSLATED_PASSWORD: Final = re.compile(
    r"(^|_)(passwort|kennwort|wachtwoord|senha|contrase[nñ]a|mot_?de_?passe|mdp|haslo|heslo|parol|sifre|salasana)$"
)
_COMPLEX_PASSWORD: Final = re.compile(r"(?=.*[a-z]{2})(?=.*[A-Z])(?=.*\d)(?=.+[!$^*])[A-Za-z0-9][\w!#$%^&*@-]{7,63}")
_PIN_NAME: Final = re.compile(r"(^|_|user|admin|sim|vm|card)(pin|puk)(_?(\d|number))?$|(door|gate|alarm|lock)_?code$")
_PIN: Final = re.compile(r"\d{4,10}")
_ANSWER: Final = re.compile(
    r"(^|_)(security|secret|recovery|reminder|password|hint)_?(\w+_)?answer_?\d*$|(users|challenge)_answer$"
    r"|(seed|recovery|wallet)_(phrase|words|mnemonic)$"
)
_PRIVATE_LINK: Final = re.compile(
    r"(^|_)(export(s|ed)?|takeouts?|(web_?)?hooks?|push|callback|invit[a-z]+|join|shared?|private|signed|ical|ics|rtmp)_"
    r"(\w+_)?(file|ur[il]|link|endpoint)$|_(export|takeout)$"
)
_LINK_PART: Final = re.compile(r"(?:^|(?<=[/_=]))(?=([\w-]{16,128}+))", re.ASCII)
_LINK_CHARS_MAX: Final = 1000


def most(sample: Sequence[str], test: Callable[[str], object]) -> bool:
    """Return whether most values pass a test. A column often has a few placeholders."""
    return len(list(filter(test, sample))) >= len(sample) * _MOST


def is_identifier(text: str) -> bool:
    """Return whether a text has one of the usual forms of a row's ID."""
    return bool(UUID.fullmatch(text) or _SORTABLE_ID.fullmatch(text))


def reason_in_place(place: Place, column: str, table: str, sample: Sequence[str]) -> str:
    """Return why values that would be harmless elsewhere are secrets here, or nothing."""
    if reason := _chosen_reason(column, table, sample):
        return reason
    if _PRIVATE_LINK.search(f"{table}_{column}") and most(sample, _is_unguessable_link):
        return "holds links or file names that give access"
    if place is Place.ACCESS and _are_codes(column, sample):
        return "holds codes that give access"
    if place in (Place.ACCESS, Place.SENSITIVE) and most(sample, _has_only_keys):
        return "holds random text where keys or tokens are kept"
    return ""


def is_unexplained(text: str) -> bool:
    """Return whether a value looks generated or like a password, and has no form of something public."""
    if _COMPLEX_PASSWORD.fullmatch(text):
        return True
    text = text.removeprefix("\\x")
    if not (_RUN.search(text) and _WORD.fullmatch(text) and is_random(text)):
        return False
    if is_identifier(text) or UUID.search(text) or _PACKED_UUID.fullmatch(text) or has_public_start(text):
        return False
    if _MODEL_NAME.fullmatch(text) or "00000000" in text:  # a run of zeros shows packed numbers
        return False
    if ":" in text or "|" in text:  # a qualified ID or digest, such as sha256:…
        return is_random(re.split(r"[:|]", text)[0])
    return bool(_BASE32.fullmatch(text)) or not _PRINTED_NUMBER.fullmatch(text)


def _chosen_reason(column: str, table: str, sample: Sequence[str]) -> str:
    """A secret that a person chose is not random, so it needs some support from its name."""
    if _PASSWORD_NAME.search(column) and not _ENDS_IN_PASS.search(column) and most(sample, _may_be_password):
        return "holds passwords"
    if _TRANSLATED_PASSWORD.search(column):
        return "holds passwords"
    if _PIN_NAME.search(column) and most(sample, _PIN.fullmatch):
        return "holds PINs"
    if _ANSWER.search(f"{table}_{column}"):
        return "holds answers or phrases that recover an account"
    return ""


def _may_be_password(text: str) -> bool:
    return bool(_PASSWORD_TEXT.fullmatch(text)) and not is_identifier(text)


def _are_codes(column: str, sample: Sequence[str]) -> bool:
    if len(set(sample)) < len(sample) * _MOST:  # a code that many rows share names a category
        return False
    if most(sample, lambda text: is_random(text, 12)):
        return True
    if not most(sample, lambda text: _SHORT_CODE.fullmatch(text) and not _TIME.match(text)):
        return False
    if _CODE_NAME.search(column) and most(sample, _NUMBERED_CODE.fullmatch):
        return True
    # One short code may be pronounceable by chance, so they are measured together.
    return odd_pair_share(" ".join(sample)) >= 1 / 3


def _has_only_keys(text: str) -> bool:
    """The text may be a list, as of backup codes."""
    items = [item for item in _LIST_SEPARATOR.split(text, maxsplit=20)[:20] if item]
    return bool(items) and all(map(_is_key, items)) and odd_pair_share(" ".join(items)) >= 1 / 4


def _is_key(text: str) -> bool:
    if is_identifier(text):
        return False
    is_short_key = len(text) >= 10 and text.isalnum() and not text.isupper() and odd_pair_share(text) >= 0.4
    return is_short_key or is_unexplained(text)


def _is_unguessable_link(text: str) -> bool:
    if " " in text or "." not in text or text.startswith(("{", "[")):
        return False
    return any(map(is_random, _LINK_PART.findall(text[:_LINK_CHARS_MAX])))
