"""What the place of a value says about it: the name of its column, its table, and the columns beside it.

Applications invent names for secrets all the time, but store other random values for only a few purposes. So the lists
of those purposes decide, and a random value that none of them explains counts as a secret.
"""

import re
from enum import Enum, auto
from functools import lru_cache
from typing import Final

from execution.secrets.names import Naming, is_secret_table, naming_of, words

_IDENTIFIER: Final = re.compile(
    r"(ids?|ident|identifier|ref|reference|number|name)\d*$|^(id|[ug]uid|fk|ref)_"
    r"|(^|_)(by|[pf]k|nr|num|no|jti|sub|subject|handle|slug|alias|permalink|idx|index)$"
)
_OTHER_ROW: Final = re.compile(
    r"(^|_)(owner|author|creator|actor|assignee|sender|recipient|parent|child|root|source|target|origin|from|to"
    r"|customer|tenant|org|organi[sz]ation|company|team|group|role|project|workspace|product|variant|item|order|invoice"
    r"|payment|charge|refund|subscription|plan|category|page|folder|thread|entity|object|resource|record|job|task|run"
    r"|batch|worker|node|host|instance|container|pod|queue|bucket|zone|family|visitor)s?$"
    r"|^(user|account|member|client|device|app|application)$"
)
_PUBLIC_VALUE: Final = re.compile(
    r"checksum|fingerprint|thumbprint|etag|blur_?hash|geo_?hash|info_?hash|idempot|dedup|correlation|concurrency"
    r"|pub(lic|lishable)?_?key|site_?key|site_verification|avatar"
    r"|(^|_)(commit|git|revision|rev|version|release|build|branch|head|base|tree|before|after|crc\d*|trace|span|cursor"
    r"|lock|etag|iv|nonce|modulus|p256dh|cert|certificate|csr|public|pub|prefix|suffix|hint|preview"
    r"|sku|ean|upc|gtin|isbn|barcode|serial|vin|imei|iban|tracking|awb|waybill|transaction|txn?|receipt|coupon|promo"
    r"|discount|referral|wallet|address|addr|ip|ipv6|mac|eui|colou?r|geom|geometry|polyline|location|sequence|mask"
    r"|bitmap|flags|picture|photo|image|img|icon|logo|banner|cover|thumb|thumbnail|file|path|type|kind|status|model"
    r"|title|label|tags?|format|pattern|regexp?)(_?(code|hash|sha|hex))?$"
)
_PROSE: Final = re.compile(r"(^|_)(body|content|text|message|description|comment|notes?|summary|output|result)$")
_DIGEST: Final = re.compile(r"(?P<subject>.*?)_?(hash(ed|es)?|digest|(?P<algorithm>sha_?\d*|md5)(sum)?)(_?\d+|_value)?")
_CONTENT: Final = re.compile(
    r"content|(?<!pro)file|blob|object|upload|attach|asset|media|image|photo|thumb|artifact|package|release|version"
    r"|revision|commit|build|migration|changelog|schema|cache|templat|block|transaction|torrent|chunk|snapshot|import"
    r"|entry|entries|article|message|quer(y|ies)|search|translat|error|exception|audit|event|source|script|plugin|theme"
    r"|(^|_)(data|body|text|payload|args|params|config|row|prev|previous|url|uri|e?mail|name|cart|css|js|logs?)(_|$)"
)

_GRANTS: Final = (
    r"invit[a-z]+|reset|recover[a-z]*|forgot[a-z]*|confirm[a-z]*|verif[a-z]+|activat[a-z]+|magic|unsub[a-z]*|opt_?in"
    r"|opt_?out|auto_?login|remember(_?me)?|unlock|pairing|enroll?(ment)?|one_?time|secret|private"
)
_ACCESS_COLUMN: Final = re.compile(
    rf"({_GRANTS}|(^|_)(join|shar(e|ed|ing)|validat[a-z]+|login|sign_?up|feed|rss|ical|access|auth|security|guest|edit"
    r"|admin|delet[a-z]+|cancel[a-z]*|download|claim|redeem|redemption|gift_?card|api|sess(ion)?|moderator))"
    r"_?(code|key|hash|nonce|string|stamp|slug|ticket|phrase|word)s?$"
    rf"|(^|_)(?!confirmation|enrol)({_GRANTS}|validator|verifier)$|(public|preview)_?hash$"
)
_ACCESS_ID: Final = re.compile(
    r"(^|_)(reset|recovery|confirm|activation|unsub[a-z]*|magic|auto_?login|private|sharing)_?(u|uu|gu)?id$"
    rf"|(^|_)({_GRANTS}|share|join|login|feed|rss|ical)_?[ug]uid$|sess_?id$"
)
_HINT: Final = re.compile(
    r"(key|salt|seed|secret|token)s?\d*$|(^|_)(auth|creds?|priv|private|secret|random|rand|pat|sk|licen[sc]e|hmac)(_|$)"
)
_ACCESS_TABLE: Final = re.compile(
    rf"({_GRANTS}|token|passw(or)?d|credential|authori[sz]ation|(access|auth)_?grant|(auth|login)_?challenge|sign_?up|share|sharing"
    r"|hook|(public|shared?|guest|access|login|download)_?(link|url)|api_?(client|user|app|access|account|key)"
    r"|gift_?card|(^|_)(api|auth|sso|login|[th]?otp|[2mt]fa|two_?factor))s?(_?(code|key|link|request|hashe?)s?)?$"
    r"|(^|_)(oauth|o_auth|oidc)|(^|_)sessions?(_|$)"
)
_BEARER_TABLE: Final = re.compile(
    r"(token|invite|invitation|reset|recovery|(reset|forgot|forgotten|lost)_?password|api_?key|incoming_?(web)?hook"
    r"|(email|account|user)_?(verification|confirmation|activation)"
    r"|(magic|public|shared?|guest|login|invite)_?link|(auth|authorization|login|device)_?(code|ticket))s?(_?requests?)?$"
)
_EXPIRING_TABLE: Final = re.compile(
    r"(^|(user|auth|login|web|http|admin|account)s?_?)sessions?$|^session_|(share|verification|confirmation)s?$"
)
"""Without an expiry, such rows may well be visits, permissions or records of a check."""
_ACCOUNTS: Final = ("user", "users", "account", "accounts")
_SESSION_STORE: Final = re.compile(r"(^|_)sessions(_|$)|session$")
_EXPIRY: Final = re.compile(r"expir|valid_?(until|to|till)|ttl")
_OWN_ID: Final = re.compile(r"([a-z]_?)?id|[ug]uid|identifier")
_PRESENTED: Final = re.compile(r"(token|secret|key|code|hash|hashed|digest|slug|value|jwt|otp|sha\d+|session_?id)$")
_CODE_COLUMN: Final = re.compile(
    r"(code|key|hash|hashed|digest|slug|link|ticket|series|selector|challenge|random|string)s?$|^(value|state)$"
)
_CATEGORY_CODE: Final = re.compile(
    r"(country|currency|lang|language|locale|zip|post|postal|area|error|status|response|reason|event|role|type"
    r"|course|product|store|campaign)_?(code|key)$"
)


class Place(Enum):
    """How little it takes for a value to be a secret there."""

    EXPLAINED = auto()
    """Random values are expected, and give no access."""
    PLAIN = auto()
    """Long random text is presumed to be a secret, unless it has the form of an identifier."""
    SENSITIVE = auto()
    """Shorter random text is a secret too."""
    ACCESS = auto()
    """Whoever presents the value gets access, so even a UUID or a short code is a secret."""


@lru_cache(maxsize=4096)
def place_of(column: str, table: str, neighbours: tuple[str, ...], *, is_key: bool) -> Place:
    """Classify a column or a setting. `column` and `table` are results of `words`."""
    others = [words(name) for name in neighbours if words(name) != column]
    if _is_own_id(column, table):
        return _place_of_id(column, table, others)
    if _ACCESS_COLUMN.search(column) and "site_verification" not in column:
        is_reference = is_key and not _CODE_COLUMN.search(column)
        return Place.EXPLAINED if is_reference else Place.ACCESS
    is_token_of_page = column == "page_token" and table.endswith(_ACCOUNTS)  # elsewhere, it continues a listing
    if is_token_of_page or (_ACCESS_ID.search(column) and not is_key):
        return Place.ACCESS
    if is_secret_table(table) and column.endswith(("ref", "reference")) and not is_key:
        return Place.PLAIN
    is_about_access = is_secret_table(table) or bool(_ACCESS_TABLE.search(table))
    if is_explained(column) and not (is_about_access and column == "slug"):
        return Place.EXPLAINED
    if is_about_access and _CODE_COLUMN.search(column):
        return Place.ACCESS
    if is_key:
        return Place.EXPLAINED
    if is_about_access:
        return Place.SENSITIVE
    if digest := _DIGEST.fullmatch(column):
        return _place_of_digest(digest, table, others)
    return Place.SENSITIVE if _HINT.search(column) else Place.PLAIN


def _is_own_id(column: str, table: str) -> bool:
    subject = re.sub(r"_?([ug]u)?id$", "", column)
    is_named_for_table = subject != column and table.removesuffix("s").endswith(subject)
    return is_named_for_table or bool(_OWN_ID.fullmatch(column))


def _place_of_id(column: str, table: str, others: list[str]) -> Place:
    """The holder of a token or a link presents something. If no other column can hold that, it is the row's ID."""
    if others and not any(map(_PRESENTED.search, others)):
        expires = any(map(_EXPIRY.search, others))
        if _BEARER_TABLE.search(table) or (expires and _EXPIRING_TABLE.search(table)):
            return Place.ACCESS
    if column != "id" and _SESSION_STORE.search(table) and "id" not in others:
        return Place.PLAIN
    return Place.EXPLAINED


def is_explained(column: str) -> bool:
    """Return whether a name says that its value refers to something else, is public, or is prose."""
    if any(each.search(column) for each in (_IDENTIFIER, _OTHER_ROW, _PUBLIC_VALUE, _PROSE, _CATEGORY_CODE)):
        return True
    return naming_of(column) is Naming.HARMLESS and not _DIGEST.fullmatch(column)


def _place_of_digest(digest: re.Match[str], table: str, others: list[str]) -> Place:
    """Many applications call the random part of a link a hash, so a digest must be the digest of something."""
    subject = digest["subject"]
    if _HINT.search(subject) or naming_of(subject) in (Naming.PASSWORD, Naming.SECRET):
        return Place.SENSITIVE
    if not subject and table.endswith(_ACCOUNTS):
        return Place.SENSITIVE
    if digest["algorithm"] or subject in others or _CONTENT.search(subject) or _CONTENT.search(table):
        return Place.EXPLAINED
    has_content = any(name.endswith(("size", "mime_type", "path", "filename", "file_name")) for name in others)
    return Place.EXPLAINED if has_content else Place.PLAIN
