"""Keeps an intent's credentials out of its results and error codes. APIs echo them in links and errors.

A wrapped tool can also mask credentials that Remit does not know. `secrets_of` its settings then says so, and the
functions here also apply the patterns of `secrets.credentials`.
"""

import base64
import json
import logging
import re
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, lru_cache
from typing import Any, Final, cast
from urllib.parse import quote, quote_plus, unquote, unquote_plus
from weakref import WeakKeyDictionary

from execution.core.calls.refusals import MASK, MASKS, WITHHELD
from execution.core.outcomes import Receipt, Unprepared
from execution.intents.model import secret_fields
from execution.intents.user_code import UserCodeError, catch_user_errors
from execution.secrets.credentials import (
    contains_credential,
    find_secrets,
    mask_credentials,
    mask_keys,
    mask_new_text,
)

REDACTED: Final = "code_redacted"
_LOG: Final = logging.getLogger("remit.intents")
_SECRET_LENGTH_MIN: Final = 8  # a shorter one occurs in ordinary values by chance
_INNER_SECRET: Final = re.compile(
    r"\b(?:bearer|basic|token|bot|ssws|\w{0,16}key) +([\w.~+/=-]+)|://[^/\s:@]*:([^/\s@]+)@", re.IGNORECASE
)
"""The credential inside a header value or a URL. A system that quotes it omits the rest."""
_JSON_ESCAPE: Final = re.compile(r"\\{1,8}(?:u([0-9a-fA-F]{4})|/)")
"""Encoders escape characters such as + and /, and JSON inside a JSON string has its backslashes doubled."""
_DERIVED_MAX: Final = 64
_DERIVED: Final[WeakKeyDictionary[object, deque[str]]] = WeakKeyDictionary()


class _MaskingSettings:
    """Marks the settings of a tool that masks credentials by their form."""


class _SecretsAndPatterns(list[str]):
    """The secrets of such a tool."""


class _SecretsAndKeys(_SecretsAndPatterns):
    """The same, where only private keys, kubeconfig credentials and authorization values count by their form."""


def never_saved(secrets: Collection[str]) -> Collection[str]:
    """Return the secrets that are not stored even for an undo. A password in a file is, or no edit could be undone."""
    return _SecretsAndKeys(secrets) if isinstance(secrets, _SecretsAndPatterns) else secrets


def with_secret_patterns(secrets: Collection[str]) -> Collection[str]:
    """Return the same secrets for a tool that also masks credentials by their form."""
    return _SecretsAndPatterns(secrets)


def with_credential_masking(settings: Any) -> Any:
    """Return a copy of a settings model, for a tool that also masks credentials by their form."""
    return _masking_model(settings.__class__).model_construct(settings.model_fields_set, **dict(settings))


@cache
def _masking_model(model: type) -> Any:
    return type(model.__name__, (model, _MaskingSettings), {"__module__": model.__module__})


def register_secret(client: object, credential: str) -> None:
    """Treat a credential that a client derived or fetched as a secret, for as long as that client exists."""
    recent = _DERIVED.setdefault(client, deque(maxlen=_DERIVED_MAX))
    if credential not in recent:
        recent.append(credential)


def secrets_of(settings: Any) -> list[str]:
    """Return the current values of the `Secret` fields of a settings model."""
    values: list[str] = _SecretsAndPatterns() if isinstance(settings, _MaskingSettings) else []
    for name in secret_fields(type(settings) if hasattr(type(settings), "model_fields") else None):
        with (
            suppress(UserCodeError, Unprepared),
            catch_user_errors(f"reading {name}"),
        ):  # an unreadable secret was not sent
            if (secret := getattr(settings, name)) is not None:
                values.append(secret.get())
    return values


def contains_secret(value: object, secrets: Collection[str]) -> bool:
    """Whether a value contains something that the results of a tool with these secrets would mask."""
    if isinstance(secrets, _SecretsAndKeys):
        text = _as_text(value)
        return mask_keys(text) != text or _contains_known_secret(value, secrets)
    if isinstance(secrets, _SecretsAndPatterns) and contains_credential(_as_text(value)):
        return True
    return _contains_known_secret(value, secrets)


def masks_in(value: object) -> list[str]:
    """Return each occurrence of one of Remit's masks in a value."""
    return re.findall("|".join(map(re.escape, MASKS)), _as_text(value))


def without_credentials[T](value: T, secrets: Collection[str]) -> T:
    """Mask the credentials in a JSON value that are recognized by their form, if the tool does that."""
    if not isinstance(secrets, _SecretsAndPatterns):
        return value
    text = _as_text(value)
    masked = mask_keys(text) if isinstance(secrets, _SecretsAndKeys) else mask_credentials(text)
    if masked == text:
        return value
    return cast("T", masked if isinstance(value, str) else json.loads(masked))


def _as_text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, default=str, ensure_ascii=False)


def _contains_known_secret(value: object, secrets: Collection[str]) -> bool:
    """Whether a value contains a secret or a protected credential: in any case, URL-encoded or in base64."""
    text = json.dumps(value, default=str, ensure_ascii=False)
    texts = set(map(str.lower, {text, unquote(text), unquote_plus(text), unquote(unquote(text))}))
    texts.add(_JSON_ESCAPE.sub(lambda found: chr(int(found[1] or "2f", 16)), text).lower())
    known = _all_secrets(secrets)
    forms = (
        form for secret in known if _SECRET_LENGTH_MIN <= len(secret) <= len(text) for form in _secret_encodings(secret)
    )
    return any(form in each for form in set(map(str.lower, forms)) for each in texts)


def mask_secrets(text: str, secrets: Collection[str]) -> str:
    """Replace the secrets in a text. If one is encoded in a way that cannot be cut out, the whole text is withheld."""
    forms, pattern = _forms_and_pattern(tuple(_all_secrets(secrets)))
    text = without_credentials(text, secrets)
    masked = re.sub(pattern, MASK, text, flags=re.IGNORECASE) if _may_contain(text, forms) else text
    return WITHHELD if _contains_known_secret(masked, secrets) else masked


@lru_cache(maxsize=16)
def _forms_and_pattern(secrets: tuple[str, ...]) -> tuple[frozenset[str], str]:
    """A page masks hundreds of texts with the same secrets."""
    forms = {form for secret in secrets if len(secret) >= _SECRET_LENGTH_MIN for form in _secret_encodings(secret)}
    forms |= {encode(form, errors="replace") for form in forms for encode in (quote, quote_plus)}
    forms |= {form.replace("/", "\\/") for form in forms}  # PHP escapes slashes in JSON
    return frozenset(forms), "|".join(map(re.escape, sorted(forms, key=len, reverse=True)))


def _may_contain(text: str, forms: Collection[str]) -> bool:
    """A pattern that ignores case is slow in a long text. Only in ASCII does a search in lower case find the same."""
    if not (text.isascii() and all(map(str.isascii, forms))):
        return bool(forms)
    lower = text.lower()
    return any(form.lower() in lower for form in forms)


def mask_both(old: str, new: str, secrets: Collection[str]) -> tuple[str, str]:
    """Mask the two texts of a diff. A secret that is recognized by its form is marked if it changes."""
    if type(secrets) is _SecretsAndPatterns and old:
        return mask_secrets(old, secrets), mask_secrets(mask_new_text(old, new), list(secrets))
    return mask_secrets(old, secrets), mask_secrets(new, secrets)


def _all_secrets(secrets: Collection[str]) -> list[str]:
    """Add inner and protected credentials. A plain word, such as the password `postgres`, would hide ordinary text."""
    inner = (each for secret in secrets for each in _inner_secrets(secret))
    clients = [reference() for reference in _DERIVED.keyrefs()]  # copies, because any thread can log
    derived = (credential for each in clients if each is not None for credential in tuple(_DERIVED[each]))
    return [*secrets, *(each for each in inner if not re.fullmatch("[a-z]{1,12}", each)), *derived]


@lru_cache(maxsize=256)
def _inner_secrets(secret: str) -> tuple[str, ...]:
    named = (secret[start:end] for start, end in find_secrets(secret, name="text"))
    others = (found[1] or found[2] for found in _INNER_SECRET.finditer(secret))
    return tuple(unquote(each) for each in (*named, *others) if each != secret and " " not in each)


def _secret_encodings(secret: str) -> Iterator[str]:
    """Yield the secret's encodings. Inside a longer base64 text, such as a Basic login, it has three alignments."""
    yield from (secret, json.dumps(secret, ensure_ascii=False)[1:-1])
    for text in {secret, quote_plus(secret, errors="replace")}:  # OAuth URL-encodes a secret for a Basic login
        for offset, first in enumerate((0, 2, 3)):
            raw = bytes(offset) + text.encode(errors="replace")
            for encode in (base64.b64encode, base64.urlsafe_b64encode):
                yield encode(raw)[first : len(raw) * 4 // 3].decode()


def safe_fields[T](fields: Mapping[str, T], secrets: Collection[str]) -> dict[str, T]:
    """Return the result fields that contain no secret, with credentials masked."""
    masked = without_credentials(dict(fields), secrets)
    kept = {name: value for name, value in masked.items() if not _contains_known_secret([name, value], secrets)}
    for name in fields.keys() - kept.keys():
        shown = "*" if contains_secret(name, secrets) else name
        _LOG.warning("result.%s is not stored because it contains one of the intent's secrets", shown)
    return kept


def redact[T](outcome: T, secrets: Collection[str], fallback_id: str) -> T:
    """Remove secrets from a receipt, or from the outcome of a write or lookup. The kind of outcome never changes."""
    if not secrets and not isinstance(secrets, _SecretsAndPatterns):
        return outcome
    found: Any = outcome
    if isinstance(outcome, Receipt):
        kept = safe_fields({"id": outcome.resource_id, "url": outcome.reference, "version": outcome.version}, secrets)
        found = Receipt(
            resource_id=kept.get("id", fallback_id),
            reference=kept.get("url", ""),
            version=kept.get("version", ""),
            data=safe_fields(outcome.data, secrets),
            output=outcome.output,
        )
    if getattr(found, "receipt", None):
        found = replace(found, receipt=redact(found.receipt, secrets, fallback_id))
    if contains_secret(getattr(found, "code", ""), secrets):
        found = replace(found, code=REDACTED)
    return cast("T", found)
