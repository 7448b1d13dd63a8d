"""`remit`: the commands, and the one place where an error becomes a line and an exit code."""

from __future__ import annotations

import errno
import json
import re
import sys
from collections.abc import Sequence
from typing import Final

import typer

from capabilities.errors import CapabilityError, CredentialError, IssueCode, IssueError, KeyFileError
from execution.store.errors import NotFound, StoreError
from server.cli import (
    acts,
    approve,
    archive,
    artifact,
    checkpoint,
    decisions,
    doctor,
    freeze,
    inbox,
    keys,
    plan,
    processes,
    proofs,
    repeat_withdraw,
    review,
    revoke,
    setup,
    status,
    token,
    watch,
)
from server.cli.help_text import Verbs, explained
from server.cli.output import Output
from server.configuration.loader import ConfigError
from server.configuration.private_files import told
from server.exits import NEW_TOKEN, CommandFailed, Exit

app = typer.Typer(
    cls=Verbs,
    name="remit",
    help="AI proposes, governance authorises, the journal remembers, people decide what machines cannot.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
)
for module in (
    setup,
    processes,
    token,
    decisions,
    keys,
    revoke,
    status,
    watch,
    artifact,
    approve,
    freeze,
    repeat_withdraw,
    plan,
    inbox,
    review,
    doctor,
    acts,
    checkpoint,
    archive,
    proofs,
):
    module.register(app)
parser = explained(app)


UNREADABLE: Final = re.compile("[\ud800-\udfff]")
"""What stands in an argument for bytes that are no text."""


def main(arguments: Sequence[str] | None = None) -> None:
    """The console script."""
    code = run(sys.argv[1:] if arguments is None else list(arguments))
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        code = Output(as_json=False).unread()
    sys.exit(code)


def run(arguments: Sequence[str]) -> int:
    """Run one command; its exit code."""
    output = Output(as_json="--json" in arguments)
    if any(UNREADABLE.search(word) for word in arguments):
        return output.fail(CommandFailed("usage", "What was typed is not valid UTF-8.", "Type it anew.", Exit.USAGE))
    try:
        words = ["version"] if list(arguments) == ["--version"] else list(arguments)
        result = parser(args=words, prog_name="remit", standalone_mode=False)
    except CommandFailed as error:
        return output.fail(error)
    except typer.TyperException as error:
        return _misused(output, error)
    except (typer.Abort, KeyboardInterrupt):
        return output.fail(CommandFailed("interrupted", "Interrupted."))
    except ConfigError as error:
        return output.fail(CommandFailed(error.code, str(error), error.fix))
    except CapabilityError as error:
        return output.fail(_from_capability(error))
    except StoreError as error:
        fix = f"{error.fix[:1].upper()}{error.fix[1:]}." if error.fix else ""
        return output.fail(CommandFailed(error.code, f"{error.what[:1].upper()}{error.what[1:]}", fix))
    except (json.JSONDecodeError, NotFound):  # what somebody asked for and is not there has an error of its own
        return output.fail(CommandFailed("damaged", "Something that is stored here is not what was written", _DAMAGED))
    except BrokenPipeError:
        return output.unread()
    except OSError as error:
        said = f"{error.filename or 'system'}: {error.strerror or 'failed'}"
        return output.fail(CommandFailed("os_error", said, _OS_FIXES.get(error.errno or 0, "")))
    return result if isinstance(result, int) else Exit.OK


def _misused(output: Output, error: typer.TyperException) -> int:
    """Wrong words. A group that was called without a command shows its help, and programs one line."""
    context = getattr(error, "ctx", None)
    if context is None:
        return output.fail(CommandFailed("usage", error.format_message(), "See `remit --help`.", Exit.USAGE))
    said, fix = error.format_message(), f"See `{context.command_path} --help`."
    if said == context.get_help():
        if not output.as_json:
            print(said, file=sys.stderr)
            return Exit.USAGE
        said = "A command is missing."
    message = " ".join(said.replace("Value error, ", "").split())
    return output.fail(CommandFailed("usage", message, fix, Exit.USAGE))


def _from_capability(error: CapabilityError) -> CommandFailed:
    match error:
        case KeyFileError():
            message, fix = told(error)
            return CommandFailed(str(error.code), message, fix, Exit.AUTH)
        case IssueError(code=IssueCode.REVOKED):
            return CommandFailed(
                str(error.code), f"The token was not issued: its {error.field} is revoked", _BACK, Exit.AUTH
            )
        case IssueError(code=IssueCode.DECISION_NOT_SIGNED):
            said = "The token was not issued: nobody who may open decisions now signed what this one says"
            return CommandFailed(str(error.code), said, _ANEW, Exit.AUTH)
        case IssueError():
            return CommandFailed(str(error.code), f"The token was not issued: {error}", _ISSUE_FIX, Exit.AUTH)
        case CredentialError():
            said = f"The token is not valid: {str(error).replace('_', ' ')}"
            return CommandFailed(str(error.code), said, NEW_TOKEN, Exit.AUTH)
        case _:
            return CommandFailed(str(error.code), f"Not permitted: {error}", "", Exit.AUTH)


_DAMAGED = "See `remit doctor` and `remit verify`; then put back the newest backup."
_WRITABLE = "Let this user read and write there: look at the owner, the mode and the mount."
_ROOM = "Make room there, then do it again."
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
_BACK = "See `remit freeze ls`; `remit reinstate` takes a revocation back."
_ANEW = "Look at it (`remit decision show`, `remit acts`), close it, and open it anew (`remit decision open`)."
_ISSUE_FIX = "See `remit decision ls`; open another decision, or ask for less."

if __name__ == "__main__":
    main()
