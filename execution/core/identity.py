"""Idempotency keys, markers and request fingerprints.

A key is the tuple (tenant, system, operation, site, object, version, generation). It is displayed with colons and
hashed with length prefixes, so different tuples cannot collide. It never includes a time, a random value or a request
id, because those differ between retries.
"""

import base64
import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final

from execution.core import kinds
from execution.core.events import canonical, length_prefixed
from execution.core.frozen import fast_init

FINGERPRINT_ALGORITHM: Final = "f1"
"""Prefix of every fingerprint; a new way of computing them gets a new prefix, so that old ones stay comparable."""
GENERATION_CHARS: Final = 16
ARTICLE: Final = kinds.ARTICLE


def _sha256_of_parts(*parts: str) -> bytes:
    return hashlib.sha256(length_prefixed(*parts)).digest()


def _short_base32(digest: bytes, chars: int) -> str:
    kept = digest[: -(-chars * 5 // 8)]  # a character holds five bits
    return base64.b32encode(kept).decode().lower()[:chars]


@fast_init
@dataclass(frozen=True, kw_only=True)
class BusinessKey:
    """Identifies a business effect. `generation` is empty, or the `#…` suffix of a deliberate repeat."""

    tenant: str
    system: str
    operation: str
    site: str
    object_id: str
    version: int
    generation: str = ""

    def shown(self) -> str:
        """The form used for display and the unique index, e.g. acme:wordpress:draft:blog:article-0028:v1."""
        body = f"{self.tenant}:{self.system}:{self.operation}:{self.site}:{self.object_id}:v{self.version}"
        return body + self.generation

    def digest(self) -> bytes:
        """SHA-256 of the length-prefixed tuple."""
        return _sha256_of_parts(
            self.tenant,
            self.system,
            self.operation,
            self.site,
            self.object_id,
            str(self.version),
            self.generation,
        )

    def of(self, system: str, operation: str) -> BusinessKey:
        """Derive a step's key: the same business effect in another system."""
        return BusinessKey(
            tenant=self.tenant,
            system=system,
            operation=operation,
            site=self.site,
            object_id=self.object_id,
            version=self.version,
            generation=self.generation,
        )


@lru_cache(maxsize=1024)
def workflow_id(tenant: str, kind: str, site: str, object_id: str) -> str:
    """Return the id shared by all sagas on one business object, across versions and agents."""
    named = (kind,) if kinds.kind_of(kind).in_workflow_id else ()
    return "wf_" + _short_base32(_sha256_of_parts(tenant, site, object_id, *named), 26)


def resource_name(kind: str, site: str, object_id: str) -> str:
    """Return an object's name in tokens, locks and fences, e.g. site/blog/article-0028."""
    return f"{kinds.kind_of(kind).resource_prefix}/{site}/{object_id}"


def generation_suffix(command_id: str) -> str:
    """The suffix that a deliberate repetition of that command carries in its key and all step keys."""
    return "#" + _short_base32(hashlib.sha256(command_id.encode()).digest(), GENERATION_CHARS)


@lru_cache(maxsize=1024)
def marker(installation: str, key: BusinessKey, chars: int = 24) -> str:
    """Return the ownership marker: base32 of SHA-256 over installation and key, slug-safe (`[a-z2-7]`)."""
    return _short_base32(_sha256_of_parts(installation, key.digest().hex()), chars)


def fingerprint(arguments: Mapping[str, Any]) -> str:
    """Hash the arguments. The caller omits any that do not affect the outcome."""
    return f"{FINGERPRINT_ALGORITHM}:{hashlib.sha256(canonical(arguments).encode()).hexdigest()}"


def differing_arguments(ours: Mapping[str, Any], theirs: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the sorted names of the arguments that differ, for an idempotency conflict."""
    return tuple(sorted(k for k in {*ours, *theirs} if canonical(ours.get(k)) != canonical(theirs.get(k))))
