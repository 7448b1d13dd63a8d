"""Store errors, classed by what the caller can do next.

* `Stale`: another writer committed first. Reload and decide again.
* `FenceRefused`: the write is not permitted now. Send nothing.
* `LocksHeld`, `Duplicate`: another command holds the resource, or the row already exists.
* `UnknownCommit`: the commit may or may not be on disk. Send nothing, and reload.
* `StoreUnavailable`, `StoreClosed`: nothing was written. Retry later.
* `StoreTooNew`, `StoreTooOld`, `StoreUnusable`: an operator must upgrade, migrate or restore.
* `ArtifactTooLarge`, `NameTaken`: the content or its name was rejected.
"""

from __future__ import annotations

from enum import StrEnum
from typing import ClassVar


class StoreError(Exception):
    """Any refusal of the store. `code` is stable; `what` says what is wrong, `fix` what to do about it."""

    code: ClassVar[str] = "store_error"
    fix: str = ""

    def __init__(self, what: str = "", fix: str = "") -> None:
        super().__init__(f"{what}: {fix}" if fix else what)
        self.what = what
        self.fix = fix or self.fix


class Stale(StoreError):
    """A guarded row no longer has the expected version."""

    code = "stale"


class Refusal(StrEnum):
    """Why a fence refuses.

    HELD: a freeze, or a revoked key or tenant; holds everything, even what may finish after the pivot. REVOKED: the
    token, decision, agent or client. APPROVAL_INVALID: nobody who may approve signed it. GRANT_LAPSED: the grant
    ended, or there is none. OUT_OF_SCOPE: what it touches is not what the token was for. NOT_ITS_TURN: the site had
    another scheduled publication too shortly before. FREEZE_WINDOW: nothing of the kind goes live now.
    TOO_LATE: it was to go live long ago, and a person is asked first.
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
    """The fence did not hold; nothing of the unit was written. `scopes`: the restrictions that stopped it. `until_ms`:
    when it may hold, if that is known."""

    code = "fence_refused"

    def __init__(self, reason: Refusal, scopes: tuple[str, ...] = (), until_ms: int | None = None) -> None:
        super().__init__(f"{reason}{': ' if scopes else ''}{', '.join(scopes)}")
        self.reason = reason
        self.scopes = scopes
        self.until_ms = until_ms


class LocksHeld(StoreError):
    """A semantic lock is another root's (`owner`, empty when unknown); none of the unit's locks was taken."""

    code = "locks_held"

    def __init__(self, owner: str, resource: str) -> None:
        super().__init__(f"{resource} is locked by {owner or 'another command'}")
        self.owner = owner
        self.resource = resource


class Duplicate(StoreError):
    """A row with that identity (id, idempotency key, place in a chain) exists already."""

    code = "duplicate"


class UnknownCommit(StoreError):
    """The commit was asked for and its answer was lost."""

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
    """The database's schema is of a later release."""

    code = "store_too_new"


class StoreTooOld(StoreError):
    """The database's schema is of an earlier release."""

    code = "store_too_old"


class StoreUnusable(StoreError):
    """Not a journal of ours, damaged, or not to be written. Nothing was changed. `fix` says what to do."""

    code = "store_unusable"


class ArtifactTooLarge(StoreError):
    """The content exceeds its limit."""

    code = "artifact_too_large"


class NameTaken(StoreError):
    """The name is bound to other bytes for good."""

    code = "name_taken"


class NotFound(LookupError):
    """No command has that id."""
