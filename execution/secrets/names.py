"""The one list of words that name secrets, and what the name of a setting, a column or a table suggests."""

import re
from collections.abc import Collection
from enum import Enum, auto
from functools import lru_cache
from typing import Final

NAME_CHARS_MAX: Final = 200
SECRET_KEYWORD: Final = re.compile(
    r"pass|pw|secret|token|key|cred|auth|cookie|salt|pepper|psk|seed|sig|sess|licen[sc]e|hmac|jwt|otp|bearer|crypt"
    r"|community|code|dsn|cv[vc]|[cx]srf"
)
"""Every name that suggests a secret has one of these in lower case, so a scan can skip all other text."""

SECOND_FACTOR: Final = (
    r"(two|second|multi|[a-z]*2)_?fa(ctor)?|(two|2)_?step|[mt]fa|[th]otp|g(oogle)?_?auth|authenticator"
)
_OF_SECOND_FACTOR: Final = rf"({SECOND_FACTOR}|otp|factor)_?(auth_?)?((backup|recovery|scratch)_?)?(key|seed|code)s?"
_KEY_PURPOSES: Final = (
    "api|access|secret|private|priv|signing|signature|encryption|session|auth|activation|hmac|master|client|consumer"
    "|webhook|recovery|reset|verification|confirmation|license|stream|shared|integration|service|mfa|2fa|factor"
    "|invite|unlock"
)
_CODE_PURPOSES: Final = (
    "recovery|backup|scratch|auth|authorization|authentication|verification|confirmation|activation|reset|login"
    "|access|device|security|mfa|2fa|factor"
)
_SECRET_WORDS: Final = (
    r"pass(words?|wd|phrase|code|hash)?|password(hash|salt|digest)|pwd?|secrets?|tokens?|salt|credentials?"
    r"|[th]?otp|jwt|cvv|cvc|dsn|(en)?crypted|ciphertext|(access|refresh|auth|api)token|(client|app)secret"
    rf"|({_KEY_PURPOSES})_?keys?|({_CODE_PURPOSES})_codes?|{_OF_SECOND_FACTOR}|key_(hash|digest|auth)|hashed_key"
    r"|(remember|reset|activation|session)_(digest|hash)|code_verifier|session_data|connection_string|database_url"
    r"|authorization(_header)?$|request_headers"
)
_HAS_SECRET_WORD: Final = re.compile(rf"(^|_)({_SECRET_WORDS})\d*($|_)")
_MENTIONS_SECRET: Final = re.compile(
    r"token(?!s)|secret|passw|passphrase|credential|apikey|webhook"
    r"|(^|_)(keys?|pass|pwd|pat|pin|psk|auth|authorization|bearer|cookies?|dsn|headers?|jwt|salt)(_|$)"
)
_ENDS_IN_SECRET_WORD: Final = re.compile(rf"(^|_)({_SECRET_WORDS})$")
_DESCRIBES: Final = re.compile(
    r"^(is|has|use|must|needs?|requires?|num|max|min)_|(^|_)public_key$"
    r"|_(at|on|ids?|date|time|count|type|rate|enabled|required|expires|expiry|changed|status|state|method|algorithm"
    r"|length|limit|usage|used|version|name|scopes?|endpoint|policy|provider|prefix)$|token_ur[il]$"
)
_COORDINATES: Final = re.compile(
    r"(^|_)((?<!ci_)job|lock|claim|lease|fencing|page|paging|pagination|next|prev|previous|continuation|continue"
    r"|cursor|sync|delta|resume|change|idempotency|concurrency|dedup\w*|fence|mutex|locking|locked_by"
    r"|(lock|lease)_(owner|holder))_?tokens?$"
)
"""Tokens that only mark a position or a claim."""
_LOCK_TABLE: Final = re.compile(r"(^|_)(locks?|leases?|mutex(es)?|semaphores?)(_mode)?$")
_OTHER_PASS: Final = re.compile(
    r"(^|_)(season|day|week(end|ly)?|month(ly)?|year(ly)?|annual|boarding|bus|rail|transit|travel|ski|lift|parking"
    r"|battle|gym|festival|event|vip|press|backstage|first|second|render|qc)_pass(_(?!word|phrase|code|hash)|$)"
    r"|^pass_(holder|mark|fail|grade|score|through|price|percent(age)?)$"
)
"""A ticket, a round or the result of an exam."""

_PASSWORD_END: Final = re.compile(
    r"(password|passwd|passphrase|passcode|masterauth|(require|root|admin|user|db|smtp|ftp|bind|proxy)(pass|pw))$"
    r"|(key|trust|store|mail|ldap|sql)pass$"
    r"|(^|_)(pass|pwd?|psk|passwords|snmp\w*_community|(erlang|release)_cookie|root_token_id)$"
    r"|passwords?_(?!auth|enc|exp|hasher|reset|field|input|label|hint|error|strength|confirm|rule|valid)[a-z]+$"
)
_SECRET_END: Final = re.compile(
    rf"(secret|token|({_KEY_PURPOSES}|account|app|admin)_?key|api_?keys)$"
    rf"|(^|_)(credentials?|[th]?otp|cv[vc]|pepper|({_CODE_PURPOSES})_codes?|{_OF_SECOND_FACTOR}|code_verifier)$"
)
_VARIANT: Final = re.compile(
    r"(_(live|test|sandbox|prod|production|old|new|value|hash|digest|base|base_?64|b_?64|json|pem|v?\d++)|\d++){1,4}$"
)
_MAY_BE_SECRET: Final = re.compile(
    r"password|passwd|secret|token(?!iz)|apikey|crypt(ed|ion)|sess(ion)?_?id$"
    r"|(keys?|salt|cookies?)$|(^|_)(auth|authorization|bearer|credentials?|creds|dsn|hmac|jwt|licen[sc]e|pass|psk|seed"
    r"|sig|signature|session|community|[cx]srf|oauth\d?_state)$"
)
_NAMES_A_SECRET: Final = re.compile(r"(existing|pull|tls|cert|password|credentials?)_?secret$")
_SECRET_OBJECT: Final = re.compile(r"(^|_)(existing|pull|tls)_secrets?$")
"""It usually names a Kubernetes Secret, so its values decide."""
_ABOUT_A_SECRET: Final = re.compile(
    r"^(is|has|use|must|needs?|requires?|num|max|min|allow|enable|disable|skip)_|(lost|forgot|change|show)_password$"
    r"|_(at|on|date|time|count|type|rate|enabled|required|expires|expiry|changed|status|state|method|algorithm|length"
    r"|limit|usage|used|names?|scopes?|policy|provider|prefix|file|path|dir|ref|env|min|max|mode|ttl|age|header)$"
    r"|passwords?_key$|(fastcgi|uwsgi|scgi|grpc|memcached)_pass$"
)
_IDENTIFIER: Final = re.compile(
    r"(^|_)(ids?|[ug]?uids?|sid|oid|identifier|ref|reference|number|no|arn|handle|version|revision|rev|commit|tag|etag"
    r"|sha\d*|md5|digest|fingerprint|thumbprint|integrity|cursor|trace|traceparent|iv|nonce|name|filename|path|image"
    r"|address|sku|cert|certificate|crt|ca|bundle|p256dh)$|hash$|checksum"
    r"|(^|_)((g|d|y|fb|tt|tw)clid|msclkid|[gw]braid|srsltid|igshid|fb[cp])$"  # clicks on advertisements
    r"|(^|_)(public|pub|publishable|site|sort|meta|cache|primary|foreign|hot|shortcut|issue|project|idempotency|object"
    r"|storage|s3|file|blob|partition|row|unique|dedup\w*|lookup|group|host|topology)_?keys?(_|$)"
)

_SECRET_TABLE: Final = re.compile(
    r"(keys?|tokens?|secrets?|credentials?|sessions?|passwords?|authenticators?|verifications?|confirmations?)$"
    r"|(^|_)([th]?otps?|mfa|2fa|(second|two)_?factors?|session|password|vault|nonces?)(_|$)"
    rf"|oauth.*(grants?|codes?)$|({_CODE_PURPOSES})_?codes?$|(^|_)(invites?|invitations?)$"
)
_VARIABLES_TABLE: Final = re.compile(r"(^|_)(ci|env|environment)_(\w+_)?variables?$")
_PLAIN_COLUMN: Final = re.compile(
    r"(\w+_)?(hash|digest|seed)|(hashed_|raw_|bin_|user_)?(key|value|code)|(key_)?data|payload|content|sess|sid|nonce"
    r"|parent|sess_(id|data)|vars"
)
_SESSION_TABLE: Final = re.compile(r"(^|_)sessions?(_activations?|_store)?$")
_LOGIN_SESSION_COLUMN: Final = re.compile(r"expir|last_activity|payload")
_SECRET_NUMBER: Final = re.compile(r"(^|_)([th]?otp|cvv|cvc|passcode|password|secret|token|code)$")
_HARMLESS_KEY: Final = re.compile(
    r"^(is|has|must|needs?|requires?|num|max|min)_"
    r"|(^|_)(public|publishable|site|sort|meta|cache|primary|foreign|hot|shortcut|issue|project)_key(_|$)"
)
_SETTING_KEY: Final = re.compile(r"_key(_(live|test|sandbox|prod|production|old|new|value|hash|base64|pem)|_?v?\d+)?$")
_GLUED_SECRET: Final = re.compile(r"(password|passwd|passphrase|secret|token|psk|community|cookie)\d*$")
_STEM: Final = re.compile(r"pass(word|phrase)|secret|token|credential|authorization|key$")
_FRAGMENT: Final = re.compile(r"pass|secret|token|key|cred(?!it)|auth(?!or(?!i[sz]))|cookie|dsn|(^|_)(pin|otp|code)$")
_CREDENTIAL_HEADER: Final = re.compile(r"authorization|.*(api-?key|(access|api|auth|private)-token|-secret)")
_ASSIGNMENT: Final = re.compile(r"(password|pwd|token|secret|key|sig)=")

_LOOKALIKE: Final = re.compile(
    r"secretar(y|ies|iat)|tokeni[sz]er"
    r"|(?<![a-z])((mon|don|tur|hoc|joc|whis)key|(pos|ob)session|timeshare|basalt|(lin|oil|rape|flax)seed"
    r"|(link|user|filter|search|view|export|import|report|image|video|audio|camera|colou?r|theme|style|layout)?preset)"
)
"""Words that contain a secret's name by chance. Names are often run together, so `otpreset` must remain a reset."""


class Naming(Enum):
    """What a name says about its value."""

    PASSWORD = auto()
    """A person may have chosen the value, so even a word counts."""
    SECRET = auto()
    """A token or a key."""
    SUSPECT = auto()
    """The value is a secret if it is random."""
    NEUTRAL = auto()
    HARMLESS = auto()
    """An identifier, a digest or a fact about a secret. Even a random value is none."""


def words(name: str) -> str:
    """Return a name in lower case, with one underscore between its words, and a neutral word for each lookalike."""
    return _words_of_short_name(name) if len(name) <= NAME_CHARS_MAX else _words(name)


def _words(name: str) -> str:
    separated = re.sub(r"[\W_]+", "_", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name))
    return _LOOKALIKE.sub("thing", separated.lower())


_words_of_short_name: Final = lru_cache(maxsize=4096)(_words)


@lru_cache(maxsize=4096)
def naming_of(name: str) -> Naming:
    """Judge the name of a setting. Mostly its end counts, because many settings are only about passwords."""
    whole = words(name[-NAME_CHARS_MAX:]).strip("_")
    stem = _VARIANT.sub("", whole)
    if "checksum" in stem or _COORDINATES.search(stem) or _ABOUT_A_SECRET.search(stem):
        return Naming.HARMLESS
    if _OTHER_PASS.search(stem) and not _HAS_SECRET_WORD.search(_OTHER_PASS.sub("_", stem)):
        return Naming.NEUTRAL
    if _NAMES_A_SECRET.search(stem) or ("/" in name and stem.endswith("secret")):
        return Naming.SUSPECT
    if re.search(r"(secret|sess|session)_?id$", stem):
        return Naming.SUSPECT
    if _IDENTIFIER.search(stem) and not stem.endswith("root_token_id"):
        return Naming.HARMLESS
    if _PASSWORD_END.search(stem):
        return Naming.PASSWORD
    if _SECRET_END.search(stem):
        return Naming.SECRET
    if _MAY_BE_SECRET.search(stem):
        return Naming.SUSPECT
    return Naming.HARMLESS if _IDENTIFIER.search(whole) else Naming.NEUTRAL


def is_secret_name(
    name: str,
    *,
    container: str = "",
    is_setting: bool = False,
    is_number: bool = False,
    any_key: bool = False,
    neighbours: Collection[str] | None = None,
) -> bool:
    """Return whether a name alone marks a column or a variable as secret, before any value has been seen.

    Args:
        name: The name, in any style.
        container: The name of its table. In `api_keys`, for example, a column named `value` is secret.
        is_setting: It names a setting or a key of a document. Only its end then counts, because many settings are
            about passwords, such as `password_reset_subject`.
        is_number: Its values are numbers, as those of `input_tokens` are.
        any_key: Every name that ends in `_key` counts, except for known ones such as `sort_key`.
        neighbours: The names of all columns of its table. With them, the ID of a login session counts too.
    """
    if is_number and _is_ordinary_number(name, is_setting=is_setting):
        return False
    if any_key and _SETTING_KEY.search(words(name)) and not _HARMLESS_KEY.search(words(name)):
        return True
    if neighbours is not None and _SESSION_TABLE.search(words(container)) and _is_session_key(words(name), neighbours):
        return True
    return _is_listed(name, container, is_setting=is_setting)


def _is_ordinary_number(name: str, *, is_setting: bool) -> bool:
    if is_setting:
        return name.lower().endswith("tokens")
    return not _SECRET_NUMBER.search(words(name))


def _is_session_key(column: str, neighbours: Collection[str]) -> bool:
    """A login session's ID is the value of its cookie, unless the table has a token for that."""
    if column != "id":
        return column in ("session_id", "sessionid")
    others = list(map(words, neighbours))
    has_token = any(is_secret_name(part) for other in others for part in (other, *other.split("_")))
    return any(map(_LOGIN_SESSION_COLUMN.search, others)) and not has_token


def _is_listed(name: str, container: str, *, is_setting: bool) -> bool:
    column = _OTHER_PASS.sub("_", words(name))
    if _SECRET_OBJECT.search(column) or is_lock_token(name, container):
        return False
    if is_setting:
        stem = _VARIANT.sub("", column.strip("_"))
        is_listed = _ENDS_IN_SECRET_WORD.search(stem) and naming_of(name) is not Naming.HARMLESS
        return bool(is_listed) or naming_of(name) in (Naming.PASSWORD, Naming.SECRET)
    if _HAS_SECRET_WORD.search(column) and not (_DESCRIBES.search(column) or _COORDINATES.search(column)):
        return True
    if is_secret_table(container) and _PLAIN_COLUMN.fullmatch(column):
        return True
    return column == "value" and bool(_VARIABLES_TABLE.search(words(container)))


@lru_cache(maxsize=4096)
def is_secret_column(name: str, container: str) -> bool:
    """Like `is_secret_name`, for a column that is known to hold text and no switches."""
    if is_secret_name(name, container=container):
        return True
    if "encrypted" in words(container).split("_") and words(name) in ("value", "data", "payload", "content"):
        return True
    if words(name) == "community":
        return "snmp" in container.lower()
    return bool(_GLUED_SECRET.search(name.lower())) and naming_of(name) in (Naming.PASSWORD, Naming.SECRET)


def is_lock_token(name: str, container: str) -> bool:
    """Return whether a column only tells which process holds a lock."""
    return words(name) in ("token", "owner_token", "key_token") and bool(_LOCK_TABLE.search(words(container)))


def mentions_secret(name: str) -> bool:
    """Return whether any word of a name could refer to a secret. It is for places where a false alarm costs little."""
    return bool(_MENTIONS_SECRET.search(words(name)))


@lru_cache(maxsize=4096)
def is_secret_table(name: str) -> bool:
    """Return whether a table is named for the keys, tokens or sessions in it."""
    return bool(_SECRET_TABLE.search(words(name)))


def may_name_secret(name: str) -> bool:
    """Return whether even a part of a word in a name could refer to a secret. Use it where a miss would reveal one."""
    return bool(_FRAGMENT.search(name.lower()))


def has_secret_stem(name: str) -> bool:
    """Return whether a name contains one of the main words for secrets, in whatever sense."""
    return bool(_STEM.search(words(name.lower())))


def is_credential_header(name: str) -> bool:
    """Return whether an HTTP header certainly has a credential. A file with a literal value for one does not load."""
    return bool(_CREDENTIAL_HEADER.fullmatch(name.lower()))


def assigns_secret_name(text: str) -> bool:
    """Return whether a text has an option such as `password=`, whatever its value is."""
    return bool(_ASSIGNMENT.search(text.lower()))
