"""Judges whether a column or a setting holds secrets, from its name and a sample of its values."""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Final

from execution.secrets.credentials import find_secrets
from execution.secrets.formats import PASSWORD_HASH
from execution.secrets.names import (
    NAME_CHARS_MAX,
    SECOND_FACTOR,
    Naming,
    is_lock_token,
    is_secret_column,
    is_secret_table,
    naming_of,
    words,
)
from execution.secrets.places import Place, place_of
from execution.secrets.randomness import UUID, is_generated_key, is_random
from execution.secrets.unexplained import is_identifier, is_unexplained, most, reason_in_place
from execution.secrets.values import is_literal

VALUE_CHARS_MAX: Final = 16_384
_LONG_CHARS: Final = 48
"""Longer than a commit hash."""
_SWITCH: Final = re.compile(r"[01tfyn]|true|false|yes|no|on|off", re.IGNORECASE)
_ONE_WORD: Final = re.compile(r"(?![{\[])\S{4,4000}")
_DOCUMENT: Final = re.compile(r'\s*+(?:\{\s*+"|\[|"?---|[aO]:\d++:|<)|(?!-----)[^\n]*+\n.')
_CIPHERTEXT: Final = re.compile(
    r"(?:[0-9a-f]{24,}+[:.$]){1,2}[0-9a-f]{16,}+|[\w+/=]{16,}+--[\w+/=]{16,}+(?:--[\w+/=]++)?"
)
_SHARED_COLUMN: Final = re.compile(r"(^|_)(value|val|body|content|text|message|description|comment|notes?)$")
"""Such a column holds unrelated values, so one row says little about the others."""
_LINK_COLUMN: Final = re.compile(r"(^|_)(slug|link|code|invite|share|ticket|challenge|verifier|headers)$")
_DIGEST_COLUMN: Final = re.compile(r"(^|_)(sha\d*|md5|digest|hash|hashed)$")
_PADDED_BASE32: Final = re.compile(r"[A-Z2-7]{26,}=+")
_ACCOUNT_TABLE: Final = re.compile(r"(^|_)(users?|accounts?|customers?|members?|admins?|logins?|auth|api|clients?)$")
_ACCESS_TABLE: Final = re.compile(r"(^|_)(encrypted|secrets?|reset|recovery|magic|shares?|shared|oauth\d?|api)(_|$)")
_LINK_TABLE: Final = re.compile(r"(^|_)(reset|recovery|magic)(_|$)")
_ACCESS_WORD: Final = re.compile(
    r"(^|_)(auth|code|pin|scratch|recover\w*|invit\w+|verif\w+|confirm\w*|login|security)_"
    r"|(^|_)(regist\w+|signup|activat\w+|reset|forgot\w*|remember\w*|unsubscribe|cookie|access|magic)_(hash|digest)$"
    r"|(^|_)(activation|invitation|verification|confirmation|reset|remember|unlock|unsubscribe)$"
)
_SESSION_COLUMN: Final = re.compile(r"(^|_)(sess(ion)?|cookie)_?(id|idx|ident(ifier)?)$")
_SESSION_TABLE: Final = re.compile(r"sessions?(_(ids?|keys?|store|storage|data|state))?$|(^|_)(logins|cookies)$")
_BEARER_TABLE: Final = re.compile(r"(tokens?|invites?|invitations?|(auth|authorization|login)_(codes?|tickets?))$")
"""The ID of such a row is often what its holder presents."""
_ROW_IDS: Final = ("id", "sid", "identifier")
_SECOND_FACTOR: Final = re.compile(rf"(^|_)({SECOND_FACTOR})")
_SEED: Final = re.compile(r"(?=.*[2-7]|.{16}$|.{32}$)[A-Z2-7]{16,}=*")
_LOGIN_LINK: Final = re.compile(
    r"(^|_)(magic|(auto)?login|sign_?in|reset|recovery|invit\w+|verif\w+|confirm\w*|activation)_?(link|ur[il])$"
    r"|(^|_)(api|(web)?hook|push|ping)_?link$|(^|_)(share|unsubscribe|ical|heartbeat|ping|webhook)_ur[il]$"
)
_URL_PART: Final = re.compile(r"[\w-]{12,}+")
_STORAGE_TABLE: Final = re.compile(r"(^|_)(blobs?|uploads?|objects?|assets?)$")
_OBJECT_KEY: Final = re.compile(r"(?=.*[g-z/-])[a-z0-9/_-]+")
"""It names a stored file. A key that encrypts one is in hexadecimal or base64."""
_TITLE_SLUG: Final = re.compile(r"[a-z]{2,}-[a-z0-9-]+")
_INVITATION_COLUMN: Final = re.compile(r"(invite|invitation|reset|share)_u?id")


class Secrecy(Enum):
    """Whether a column or a setting holds secrets."""

    ORDINARY = "ordinary"
    UNSURE = "unsure"
    SECRET = "secret"  # noqa: S105 - not a password


@dataclass(frozen=True)
class Judgment:
    """The result of `judge_values`. The reason is a short phrase that never quotes a value.

    `is_presumed` says that nothing points to a secret except random values that have no other explanation.
    """

    secrecy: Secrecy
    reason: str
    is_presumed: bool = False


_NO_SIGN: Final = Judgment(Secrecy.ORDINARY, "no sign of a secret")


def judge_values(
    name: str, values: Iterable[str], *, container: str = "", is_key: bool = False, neighbours: Iterable[str] = ()
) -> Judgment:
    """Judge a column or a setting by its name and by the format and randomness of its values.

    Args:
        name: The name of the column or setting.
        values: A sample of its values, which may be empty.
        container: The name of its table.
        is_key: Whether it is a primary or a foreign key.
        neighbours: The names of all columns of its table. They show whether a row's ID is also its token.
    """
    sample = [text for value in values if (text := _as_text(value))]
    column, table = words(name).strip("_"), words(container)
    if sample and all(map(_SWITCH.fullmatch, sample)):
        return Judgment(Secrecy.ORDINARY, "holds only switches")
    if is_lock_token(name, container):
        return Judgment(Secrecy.ORDINARY, "tells who holds a lock")
    if is_secret_column(name, container):
        return Judgment(Secrecy.SECRET, "named like a secret")
    sample = [text for text in sample if is_literal(text) or "://" in text]
    if not sample:
        if naming_of(name) is Naming.SUSPECT and not is_key:
            return Judgment(Secrecy.UNSURE, "its name suggests a secret, but it has no values to judge")
        return _NO_SIGN
    if column == "key" and _STORAGE_TABLE.search(table) and most(sample, _OBJECT_KEY.fullmatch):
        return Judgment(Secrecy.ORDINARY, "names stored files")
    if column == "slug" and most(sample, _TITLE_SLUG.fullmatch):
        return _NO_SIGN
    if reason := _format_reason(column, sample) or _randomness_reason(column, table, sample, is_key=is_key):
        return Judgment(Secrecy.SECRET, reason)
    judgment = _judge_in_place(place_of(column, table, tuple(neighbours), is_key=is_key), column, table, sample)
    if judgment is _NO_SIGN and any(find_secrets(text, name="id" if is_key else name) for text in sample):
        return Judgment(Secrecy.UNSURE, "some values contain a secret")
    return judgment


def judge_setting(name: str, value: str) -> Judgment:
    """Judge whether the whole value of a setting is a secret that `find_secrets` would miss.

    Random text is presumed to be one, unless the name or its form shows an identifier, a checksum or a public value.
    """
    if not _ONE_WORD.fullmatch(value) or not is_literal(value):
        return _NO_SIGN
    setting = words(name[-NAME_CHARS_MAX:]).strip("_")
    return _judge_in_place(place_of(setting, "", (), is_key=False), setting, "", [value])


def _judge_in_place(place: Place, column: str, table: str, sample: Sequence[str]) -> Judgment:
    if reason := reason_in_place(place, column, table, sample):
        return Judgment(Secrecy.SECRET, reason)
    if place is not Place.EXPLAINED and most(sample, is_unexplained):
        return Judgment(Secrecy.SECRET, "holds random text that is no known kind of ID or checksum", is_presumed=True)
    return _NO_SIGN


def _as_text(value: str) -> str:
    """PostgreSQL returns binary data in hexadecimal."""
    text = value[:VALUE_CHARS_MAX].strip()
    if text.startswith("\\x"):
        with suppress(ValueError):
            return bytes.fromhex(text[2:]).decode()
    return text


def _has_random_part(url: str) -> bool:
    return any(is_random(part, 12) for part in _URL_PART.findall(url))


def _format_reason(column: str, sample: Sequence[str]) -> str:
    """Documents and settings stay readable, because their secrets can be masked one by one."""
    if most(sample, PASSWORD_HASH.fullmatch):
        return "holds password hashes"
    if column == "id" and most(sample, lambda text: is_generated_key(text, _LONG_CHARS)):
        return "its IDs are as long and random as keys"
    if _SECOND_FACTOR.search(column) and most(sample, _SEED.fullmatch):
        return "holds the seeds of a second factor"
    if column == "hash" and most(sample, _PADDED_BASE32.fullmatch):
        return "holds keys, because digests are not written in this form"
    if _LOGIN_LINK.search(column) and most(sample, _has_random_part):
        return "holds links that give access"
    if _SHARED_COLUMN.search(column) and not all(map(find_secrets, sample)):
        return ""
    if any("PRIVATE KEY" in text and text.startswith("-----") and find_secrets(text) for text in sample):
        return "holds private keys"
    if most(sample, _CIPHERTEXT.fullmatch):
        return "holds encrypted or salted values"
    if column.endswith(("cookie", "cookies")) and any("=" in text for text in sample):
        return "holds cookies"
    if most(sample, lambda text: not _DOCUMENT.match(text) and " " not in text and find_secrets(text)):
        return "holds URLs with a credential" if "://" in sample[0] else "holds tokens of a known format"
    return ""


def _randomness_reason(column: str, table: str, sample: Sequence[str], *, is_key: bool) -> str:
    naming = naming_of(column)
    is_about_access = is_secret_table(table) or bool(_ACCESS_TABLE.search(table))

    def most_are_random(chars_min: int) -> bool:
        return most(sample, lambda text: is_random(text, chars_min) and not is_identifier(text))

    if column.endswith("cookie_id") and _ACCOUNT_TABLE.search(table) and most(sample, is_random):
        return "holds the IDs of login sessions"
    if column == "sid" and most_are_random(24) and most(sample, lambda text: text.islower() and text.isalnum()):
        return "holds the IDs of login sessions"
    if _SESSION_COLUMN.search(column) or (column in _ROW_IDS and _SESSION_TABLE.search(table)):
        return "holds the IDs of login sessions" if most_are_random(20) else ""
    if column == "id" and _LINK_TABLE.search(table):
        is_link = most(sample, lambda text: is_random(text, 20) and not UUID.fullmatch(text))
        return "its random IDs can be the links that give access" if is_link else ""
    is_token = column in _ROW_IDS and _BEARER_TABLE.search(table) and most_are_random(30)
    if is_token or (_INVITATION_COLUMN.fullmatch(column) and not is_key and most(sample, is_generated_key)):
        return "its random IDs can be the links that give access"
    if _DIGEST_COLUMN.search(column):
        is_of_secret = (
            is_about_access or _ACCESS_WORD.search(column) or (column == "hash" and _ACCOUNT_TABLE.search(table))
        )
        return "holds digests of keys or passwords" if is_of_secret and most_are_random(20) else ""
    if naming is Naming.HARMLESS or (is_key and naming is Naming.NEUTRAL and not is_about_access):
        return ""
    if column.endswith("value") and re.search(r"(^|_)(variables?|vars|env)$", table):
        return "holds variables, some with random values" if any(is_random(text, 12) for text in sample) else ""
    if naming is not Naming.NEUTRAL or is_about_access or _LINK_COLUMN.search(column) or _ACCESS_WORD.search(column):
        has_uuids = most(sample, UUID.fullmatch) and (is_about_access or naming is not Naming.NEUTRAL)
        is_short_key = most(sample, lambda text: is_generated_key(text, 12))
        if (
            most_are_random(16)
            or is_short_key
            or (has_uuids and not is_key and column.endswith(("key", "code", "link")))
        ):
            return "holds random text under a name that suggests a secret"
    is_long = most(sample, lambda text: is_generated_key(text) or (text.isalnum() and is_random(text, _LONG_CHARS)))
    return "holds long random text" if is_long else ""
