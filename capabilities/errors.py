"""The errors of this package and their stable codes, which are safe to show, log and journal.

* `CredentialError`: the token is invalid (401 invalid_token, RFC 6750 §3.1). `ClockSkewError` adds both clocks.
* `ScopeError`: the token does not allow the request (403 insufficient_scope).
* `IssueError`: the issuer refuses to sign.
* `KeyFileError`: an operator must fix a file.
* `NoteError`: a signed note does not verify.

Messages never repeat token text, claim values or file content. `field` is always a name defined by Remit.
"""

from enum import StrEnum
from typing import ClassVar

from _remit.error_codes import ErrorCode


class CredentialCode(StrEnum):
    """Why a credential is refused. The value is part of the public contract."""

    MALFORMED_TOKEN = "malformed_token"  # noqa: S105 (an error code)
    MALFORMED_HEADER = "malformed_header"
    UNKNOWN_HEADER = "unknown_header"
    WRONG_TOKEN_TYPE = "wrong_token_type"  # noqa: S105 (an error code)
    UNSUPPORTED_ALGORITHM = "unsupported_algorithm"
    UNKNOWN_KEY = "unknown_key"
    ALGORITHM_MISMATCH = "algorithm_mismatch"
    BAD_SIGNATURE = ErrorCode.BAD_SIGNATURE
    MALFORMED_PAYLOAD = "malformed_payload"
    MISSING_CLAIM = "missing_claim"
    UNKNOWN_CLAIM = "unknown_claim"
    INVALID_CLAIM = "invalid_claim"
    UNSUPPORTED_VERSION = "unsupported_version"
    INVALID_DETAILS = "invalid_details"
    UNKNOWN_DETAIL_MEMBER = "unknown_detail_member"
    WRONG_ISSUER = "wrong_issuer"
    WRONG_AUDIENCE = "wrong_audience"
    WRONG_TENANT = "wrong_tenant"
    LIFETIME_TOO_LONG = "lifetime_too_long"
    CLOCK_SKEW = ErrorCode.CLOCK_SKEW
    NOT_YET_VALID = "not_yet_valid"
    EXPIRED = ErrorCode.EXPIRED
    REVOKED = ErrorCode.REVOKED
    CREDENTIAL_IN_ARGUMENTS = "credential_in_arguments"


class ScopeCode(StrEnum):
    """Why a valid credential or grant does not cover a request. The value is part of the public contract."""

    INTENT_NOT_GRANTED = "intent_not_granted"
    RESOURCE_NOT_GRANTED = "resource_not_granted"
    MALFORMED_RESOURCE = "malformed_resource"
    LIMIT_EXCEEDED = "limit_exceeded"
    USES_EXHAUSTED = "uses_exhausted"
    OPEN_COMMANDS_EXCEEDED = "open_commands_exceeded"
    REPEAT_NOT_GRANTED = "repeat_not_granted"
    QUERY_NOT_GRANTED = "query_not_granted"
    GRANT_LAPSED = "grant_lapsed"
    NOT_PERMITTED = ErrorCode.NOT_PERMITTED


class IssueCode(StrEnum):
    """Why the issuer refuses to issue a token."""

    DECISION_CLOSED = ErrorCode.DECISION_CLOSED
    DECISION_EXPIRED = "decision_expired"
    DECISION_NOT_APPROVED = "decision_not_approved"
    DECISION_NOT_FOUND = "decision_not_found"
    DECISION_NOT_SIGNED = "decision_not_signed"
    DECISION_OTHER_TENANT = "decision_other_tenant"
    OUTSIDE_DECISION = "outside_decision"
    BUDGET_EXHAUSTED = "budget_exhausted"
    LIFETIME_TOO_LONG = "lifetime_too_long"
    TOKEN_TOO_LONG = "token_too_long"  # noqa: S105 (an error code)
    INVALID_REQUEST = "invalid_request"
    REVOKED = ErrorCode.REVOKED


class KeyFileCode(StrEnum):
    """What is wrong with a file of keys."""

    UNREADABLE = "unreadable"
    NOT_REGULAR = "not_regular"
    FOREIGN_OWNER = "foreign_owner"
    OPEN_PERMISSIONS = "open_permissions"
    TOO_LARGE = ErrorCode.TOO_LARGE
    EXISTS = "exists"
    MALFORMED_KEY = "malformed_key"
    MALFORMED_KEY_SET = "malformed_key_set"
    UNSUPPORTED_KEY = "unsupported_key"
    PRIVATE_MEMBER = "private_member"
    DUPLICATE_KID = "duplicate_kid"
    WEAK_KEY = "weak_key"


class NoteCode(StrEnum):
    """Why a signed note fails verification."""

    MALFORMED_NOTE = "malformed_note"
    UNSIGNED_NOTE = "unsigned_note"
    BAD_NOTE_SIGNATURE = "bad_note_signature"
    MALFORMED_NOTE_KEY = "malformed_note_key"


class CapabilityError(Exception):
    """Base class of this package's errors. `code` is the cause; `field` is the location, never caller input."""

    code: StrEnum
    field: str | None

    def __init__(self, code: StrEnum, *, field: str | None = None) -> None:
        self.code = code
        self.field = field
        super().__init__(f"{code}: {field}" if field else str(code))


class CredentialError(CapabilityError):
    """The token does not authenticate anyone here. Another token is needed (RFC 6750 `invalid_token`)."""

    http_status: ClassVar[int] = 401
    code: CredentialCode

    def __init__(self, code: CredentialCode, *, field: str | None = None) -> None:
        super().__init__(code, field=field)


class ClockSkewError(CredentialError):
    """The token was issued in the future by our clock. Both times are epoch seconds."""

    def __init__(self, *, token_time_s: int, our_time_s: int) -> None:
        self.token_time_s = token_time_s
        self.our_time_s = our_time_s
        super().__init__(CredentialCode.CLOCK_SKEW, field="iat")

    def __str__(self) -> str:
        return f"clock_skew: issuer clock {self.token_time_s}, our clock {self.our_time_s}"


class ExpiredTokenError(CredentialError):
    """The token's signature is valid, so its ID can be used to say how to replace it. It authorizes nothing."""

    def __init__(self, token_id: str) -> None:
        self.token_id = token_id
        super().__init__(CredentialCode.EXPIRED, field="exp")


class ScopeError(CapabilityError):
    """The credential is valid but does not cover the request (RFC 6750 `insufficient_scope`)."""

    http_status: ClassVar[int] = 403
    code: ScopeCode

    def __init__(
        self, code: ScopeCode, *, field: str | None = None, limit: int | None = None, actual: int | None = None
    ) -> None:
        self.limit = limit
        self.actual = actual
        super().__init__(code, field=field)


class IssueError(CapabilityError):
    """The issuer refuses the token request. The decision defines what is allowed."""

    code: IssueCode

    def __init__(self, code: IssueCode, *, field: str | None = None) -> None:
        super().__init__(code, field=field)


class KeyFileError(CapabilityError):
    """A key, token or secret file cannot be used. `problem`, if set, completes a sentence that starts with `path`."""

    code: KeyFileCode

    def __init__(self, code: KeyFileCode, path: str, *, field: str | None = None, problem: str = "") -> None:
        self.path = path
        self.problem = problem
        super().__init__(code, field=field)

    def __str__(self) -> str:
        return f"{super().__str__()} ({self.path})"


class NoteError(CapabilityError):
    """A note or its verification key is invalid."""

    code: NoteCode

    def __init__(self, code: NoteCode) -> None:
        super().__init__(code)
