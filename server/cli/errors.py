"""Converts the errors that commands raise into messages and exit codes."""

import errno
import json

import typer

from _remit.error_codes import ErrorCode
from _remit.files import FileError
from capabilities.errors import CapabilityError, CredentialError, IssueCode, IssueError, KeyFileError
from execution.store.errors import CommandNotFound, StoreError
from server.configuration.private_files import describe_key_file_error
from server.exits import NEW_TOKEN, CommandFailed, ExitCode


def expected_errors() -> tuple[type[BaseException], ...]:
    """Return the errors that `as_failure` describes. Any other error is a bug."""
    from server.configuration.loader import ConfigError  # slow to import, so only once something has failed

    own = (CommandFailed, FileError, ConfigError, CapabilityError, StoreError, CommandNotFound)
    return (*own, typer.Abort, KeyboardInterrupt, json.JSONDecodeError, OSError)


def as_failure(error: BaseException) -> CommandFailed:
    """Describe an expected error for the user."""
    from server.configuration.loader import ConfigError

    match error:
        case CommandFailed():
            return error
        case typer.Abort() | KeyboardInterrupt():
            return CommandFailed(ErrorCode.INTERRUPTED, "Interrupted.")
        case FileError():
            return CommandFailed(ErrorCode.USAGE, str(error), error.fix, ExitCode.USAGE)
        case ConfigError():
            return CommandFailed(error.code, str(error), error.fix)
        case CapabilityError():
            return _capability_failure(error)
        case StoreError():
            fix = f"{error.fix[:1].upper()}{error.fix[1:]}." if error.fix else ""
            return CommandFailed(error.code, f"{error.what[:1].upper()}{error.what[1:]}", fix)
        case json.JSONDecodeError() | CommandNotFound():  # an unknown ID from the user raises CommandFailed instead
            return CommandFailed("damaged", "Data stored in the Remit home is damaged or missing", _DAMAGED)
        case OSError():
            message = f"{error.filename or 'system'}: {error.strerror or 'failed'}"
            return CommandFailed("os_error", message, _OS_FIXES.get(error.errno or 0, ""))
        case _:
            raise error


def _capability_failure(error: CapabilityError) -> CommandFailed:
    match error:
        case KeyFileError():
            message, fix = describe_key_file_error(error)
            return CommandFailed(str(error.code), message, fix, ExitCode.AUTH)
        case IssueError(code=IssueCode.REVOKED, field="key"):
            from server.operations.access.key_advice import ROTATE_REVOKED_KEY

            said = "The token was not issued: the signing key is revoked"
            return CommandFailed(str(error.code), said, ROTATE_REVOKED_KEY, ExitCode.AUTH)
        case IssueError(code=IssueCode.REVOKED):
            return CommandFailed(
                str(error.code), f"The token was not issued: its {error.field} is revoked", _BACK, ExitCode.AUTH
            )
        case IssueError(code=IssueCode.DECISION_NOT_SIGNED):
            said = "The token was not issued: its access has no valid signature from a person who may give access"
            return CommandFailed(str(error.code), said, _ANEW, ExitCode.AUTH)
        case IssueError(code=IssueCode.TOKEN_TOO_LONG) | IssueError(code=IssueCode.INVALID_REQUEST, field="resources"):
            return _token_too_large_error(error)
        case IssueError():
            return CommandFailed(str(error.code), f"The token was not issued: {error}", _ISSUE_FIX, ExitCode.AUTH)
        case CredentialError():
            said = f"The token is not valid: {str(error).replace('_', ' ')}"
            return CommandFailed(str(error.code), said, NEW_TOKEN, ExitCode.AUTH)
        case _:
            return CommandFailed(str(error.code), f"Not permitted: {error}", "", ExitCode.AUTH)


def _token_too_large_error(error: IssueError) -> CommandFailed:
    from capabilities.details import RESOURCES_MAX
    from capabilities.jws import TOKEN_CHARS_MAX
    from capabilities.place_lists import PLACES_MAX

    limit = f"each intent needs 1 to {PLACES_MAX} valid places, with at most {RESOURCES_MAX} single objects in all"
    if error.code is IssueCode.TOKEN_TOO_LONG:
        limit = f"the names of its intents and places do not fit in a token's {TOKEN_CHARS_MAX:,} characters"
    fix = "Choose fewer with --intent and --site. For `remit up`, do that in `remit access open` and pass --access."
    return CommandFailed(str(error.code), f"The token was not issued: {limit}", fix, ExitCode.AUTH)


_DAMAGED = "Run `remit doctor` and `remit verify`, then restore the latest backup."
_WRITABLE = "Give this user read and write access. Check the owner, permissions and mount options."
_ROOM = "Free some disk space and try again."
_PATH = "Check the path."
_OS_FIXES = {
    errno.ENOENT: _PATH,
    errno.ENOTDIR: _PATH,
    errno.EISDIR: _PATH,
    errno.ENOSPC: _ROOM,
    errno.EDQUOT: _ROOM,
    errno.EACCES: _WRITABLE,
    errno.EPERM: _WRITABLE,
    errno.EROFS: _WRITABLE,
}
_BACK = "List revocations with `remit freeze ls`, and lift one with `remit reinstate KIND NAME`."
_ANEW = "Check `remit acts`, then replace the access using `remit access close` and `remit access open`."
_ISSUE_FIX = "Check the limits with `remit access ls`. Request less, or give new access with `remit access open`."
