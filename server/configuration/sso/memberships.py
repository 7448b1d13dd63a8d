"""What the provider last said about each account.

The records are stored in the home, so write access to the journal cannot give anyone a role. They contain no secret.
A record outlives its person, which is how a removed person's account is recognized.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import StrEnum
from pathlib import Path
from typing import Final

from pydantic import BaseModel, TypeAdapter

from _remit import platform
from capabilities.file_cache import cache_until_changed
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.configuration.settings import PasskeySection, Settings
from server.exits import CommandFailed

FILE: Final = "sso-memberships.json"
CLOCK_ERROR_MS: Final = 300_000


class Standing(StrEnum):
    """Whether the provider vouches for a person. Only ACTIVE gives access."""

    ACTIVE = "active"
    NO_GROUP = "in no group"
    WITHDRAWN = "withdrawn"
    REFUSED = "refused by the provider"
    EXPIRED = "must sign in"
    OVERDUE = "check overdue"


class Membership(BaseModel, frozen=True):
    """One account. `is_renewable` says that Remit has a refresh token. `waiting_passkey` awaits confirmation.

    refused_at_ms: when the provider last refused the account without saying that it is for good, until it accepts it.
    signed_in_at_ms: the last sign-in through a browser. None if that is also the last check.
    """

    person: str
    email: str
    groups: tuple[str, ...]
    checked_at_ms: int
    is_renewable: bool
    is_withdrawn: bool = False
    waiting_passkey: PasskeySection | None = None
    refused_at_ms: int | None = None
    signed_in_at_ms: int | None = None

    @property
    def last_sign_in_ms(self) -> int:
        """When the person last signed in at the provider."""
        return self.checked_at_ms if self.signed_in_at_ms is None else self.signed_in_at_ms


Memberships = Mapping[str, Membership]
"""Keyed by `LinkSection.account_id`."""
_FORMAT: Final = TypeAdapter(dict[str, Membership])


def standing_of(settings: Settings, memberships: Memberships, name: str, now_ms: int) -> Standing:
    """Return the standing of a person who has linked an account."""
    sso, link = settings.sso, settings.operator[name].sso
    if sso is None or link is None or link.issuer != sso.issuer or link.account_id not in memberships:
        return Standing.EXPIRED
    membership = memberships[link.account_id]
    if membership.is_withdrawn:
        return Standing.WITHDRAWN
    if sso.group.keys().isdisjoint(membership.groups):
        return Standing.NO_GROUP
    if membership.refused_at_ms is not None:
        return Standing.REFUSED
    if sso.sign_in_every_s is not None and now_ms - membership.last_sign_in_ms >= sso.sign_in_every_s * 1000:
        return Standing.EXPIRED  # a provider that relays another's accounts may not ask that one on a refresh
    if -CLOCK_ERROR_MS < now_ms - membership.checked_at_ms < sso.lapse_after_s * 1000:
        return Standing.ACTIVE
    return Standing.OVERDUE if membership.is_renewable else Standing.EXPIRED


def read_memberships(home: Path) -> Memberships:
    """Return the records. Raises CommandFailed if they are unreadable."""
    try:
        return _parse_file(home / FILE)
    except OSError, ValueError:
        fix = "Restore the file from a backup, with the home's owner and mode 0600."
        raise CommandFailed("sso_records_unreadable", f"Cannot read {FILE} in the Remit home.", fix) from None


@contextmanager
def changing_memberships(home: Path) -> Iterator[dict[str, Membership]]:
    """Yield the records under a lock, and save them afterwards. Raises CommandFailed, KeyFileError."""
    lock = os.open(home / f".{FILE}.lock", os.O_CREAT | os.O_RDWR, PRIVATE_MODE)
    try:
        platform.lock_file(lock, wait=True)
        memberships = dict(read_memberships(home))
        yield memberships
        write_private_file(home, FILE, _FORMAT.dump_json(memberships, indent=1))
    finally:
        os.close(lock)


def write_private_file(home: Path, name: str, content: bytes) -> None:
    """Write a file that belongs to the home's owner, even when root runs the command. Raises KeyFileError."""
    path = home / name
    path.parent.mkdir(mode=0o700, exist_ok=True)
    replace_file(path, content, mode=PRIVATE_MODE)
    with suppress(PermissionError):
        os.chown(path, home.stat().st_uid, -1, follow_symlinks=False)


@cache_until_changed(files_max=4)
def _parse_file(path: Path) -> Memberships:
    try:
        return _FORMAT.validate_json(path.read_bytes())
    except FileNotFoundError:
        return {}
