"""Store errors, classed by what the caller can do next.

* `Stale`: another writer committed first. Reload and decide again.
* `FenceRefused`: the write is not permitted now. Send nothing.
* `LocksHeld`, `DuplicateRow`: another command holds the resource, or the row already exists.
* `UnknownCommit`: the commit may or may not be on disk. Send nothing, and reload.
* `StoreUnavailable`, `StoreClosed`: nothing was written. Retry later.
* `StoreTooNew`, `StoreTooOld`, `StoreUnusable`: an operator must upgrade, migrate or restore.
* `ArtifactTooLarge`, `NameTaken`: the content or its name was rejected.
"""

from enum import StrEnum
from typing import ClassVar

from _remit.error_codes import ErrorCode


class StoreError(Exception):
    """Base class of store errors. `code` is stable; `what` says what is wrong, `fix` what to do about it."""

    code: ClassVar[str] = "store_error"
    fix: str = ""

    def __init__(self, what: str = "", fix: str = "") -> None:
        super().__init__(f"{what}: {fix}" if fix else what)
        self.what = what
        self.fix = fix or self.fix


class Stale(StoreError):
    """A guarded row no longer has the expected version."""

    code = "stale"


class FenceRefusalReason(StrEnum):
    """Why a fence refuses an attempt.

    HELD: a freeze, or a revoked key or tenant. Stops even finish-only steps.
    REVOKED: the token, decision, agent or client was revoked.
    APPROVAL_INVALID: no authorized approver signed it.
    GRANT_LAPSED: the grant has expired or is missing.
    OUT_OF_SCOPE: the token does not cover the resources.
    NOT_ITS_TURN: too soon after the site's last scheduled publication.
    FREEZE_WINDOW: a freeze window is active.
    TOO_LATE: the scheduled time is long past, so an operator must review it.
    """

    HELD = "HELD"
    REVOKED = "REVOKED"
    GRANT_LAPSED = "GRANT_LAPSED"
    APPROVAL_MISSING = "APPROVAL_MISSING"
    APPROVAL_INVALID = "APPROVAL_INVALID"
    APPROVAL_DIFFERS = "APPROVAL_DIFFERS"
    POLICY_CHANGED = "POLICY_CHANGED"
    NOT_ITS_TURN = "NOT_ITS_TURN"
    FREEZE_WINDOW = "FREEZE_WINDOW"
    TOO_LATE = "TOO_LATE"
    OUT_OF_SCOPE = "OUT_OF_SCOPE"


class FenceRefused(StoreError):
    """The fence refused the unit, and nothing was written.

    `scopes` are the restrictions responsible. `until_ms` is when it may pass, if known.
    """

    code = "fence_refused"

    def __init__(self, reason: FenceRefusalReason, scopes: tuple[str, ...] = (), until_ms: int | None = None) -> None:
        super().__init__(f"{reason}{': ' if scopes else ''}{', '.join(scopes)}")
        self.reason = reason
        self.scopes = scopes
        self.until_ms = until_ms


class LocksHeld(StoreError):
    """Another root holds a semantic lock (`owner`, empty if unknown). None of the unit's locks was taken."""

    code = "locks_held"

    def __init__(self, owner: str, resource: str) -> None:
        super().__init__(f"{resource} is locked by {owner or 'another command'}")
        self.owner = owner
        self.resource = resource


class DuplicateRow(StoreError):
    """A row with that identity (id, idempotency key, place in a chain) exists already."""

    code = "duplicate"


class UnknownCommit(StoreError):
    """The response to a commit was lost, so its outcome is unknown."""

    code = "unknown_commit"
    fix = "the change may have been saved; check `remit ls` and `remit acts` before you retry"


class StoreUnavailable(StoreError):
    """The database cannot be used now; nothing was written."""

    code = "store_unavailable"
    fix = "try again later; if the error persists, run `remit doctor`"


class StoreClosed(StoreError):
    """The store was closed before the work was begun."""

    code = "store_closed"


class StoreTooNew(StoreError):
    """The database's schema is from a later release."""

    code = ErrorCode.STORE_TOO_NEW


class StoreTooOld(StoreError):
    """The database's schema is from an earlier release."""

    code = ErrorCode.STORE_TOO_OLD


class StoreUnusable(StoreError):
    """The database is not a Remit journal, is corrupt or is read-only. Nothing was changed; see `fix`."""

    code = "store_unusable"


class ArtifactTooLarge(StoreError):
    """The content exceeds its limit."""

    code = "artifact_too_large"


class NameTaken(StoreError):
    """The name is permanently bound to different content."""

    code = "name_taken"


class CommandNotFound(LookupError):
    """No command has that id."""
