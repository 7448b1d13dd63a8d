"""Entry point of `remit`: registers the commands and converts errors into messages and exit codes."""

from __future__ import annotations

import errno
import json
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import typer

from capabilities.errors import CapabilityError, CredentialError, IssueCode, IssueError, KeyFileError
from execution.store.errors import NotFound, StoreError
from remit._files import FileError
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
    intent,
    keys,
    move,
    notify,
    plan,
    processes,
    proofs,
    repeat_withdraw,
    review,
    revoke,
    rule,
    setup,
    status,
    token,
    watch,
)
from server.cli.help_text import Verbs, explained
from server.cli.options import with_home
from server.cli.output import Output
from server.configuration.loader import ConfigError
from server.configuration.private_files import told
from server.exits import NEW_TOKEN, CommandFailed, Exit

app = typer.Typer(
    cls=Verbs,
    name="remit",
    help=(
        "Remit lets AI agents propose changes to production systems. People approve the changes, and Remit carries "
        "them out and records each step."
    ),
    no_args_is_help=True,
    add_completion=False,
    context_settings={"help_option_names": ["-h", "--help"]},
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
)
for module in (
    setup,
    processes,
    token,
    decisions,
    rule,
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
    notify,
    acts,
    checkpoint,
    archive,
    proofs,
    move,
    intent,
):
    module.register(app)
parser = explained(app)


UNREADABLE: Final = re.compile("[\ud800-\udfff]")
"""Surrogates, which Python substitutes for undecodable bytes in arguments."""


def main(arguments: Sequence[str] | None = None) -> None:
    """The console script."""
    code = run(sys.argv[1:] if arguments is None else list(arguments))
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        code = Output(as_json=False).unread()
    sys.exit(code)


def run(arguments: Sequence[str]) -> int:
    """Run one command and return its exit code."""
    output = Output(as_json="--json" in arguments)
    if any(UNREADABLE.search(word) for word in arguments):
        return output.fail(
            CommandFailed(
                "usage", "An argument is not valid UTF-8.", "Check your terminal's encoding and try again.", Exit.USAGE
            )
        )
    try:
        words = ["version"] if list(arguments) == ["--version"] else list(arguments)
        result = parser(args=words, prog_name="remit", standalone_mode=False)
    except CommandFailed as error:
        error.fix = with_home(error.fix, None if output.as_json else _home_in(arguments))
        return output.fail(error)
    except typer.TyperException as error:
        return _misused(output, error)
    except (typer.Abort, KeyboardInterrupt):
        return output.fail(CommandFailed("interrupted", "Interrupted."))
    except FileError as error:
        return output.fail(CommandFailed("usage", str(error), error.fix, Exit.USAGE))
    except ConfigError as error:
        return output.fail(CommandFailed(error.code, str(error), error.fix))
    except CapabilityError as error:
        return output.fail(_from_capability(error))
    except StoreError as error:
        fix = f"{error.fix[:1].upper()}{error.fix[1:]}." if error.fix else ""
        return output.fail(CommandFailed(error.code, f"{error.what[:1].upper()}{error.what[1:]}", fix))
    except (json.JSONDecodeError, NotFound):  # an unknown ID from the user raises CommandFailed instead
        return output.fail(CommandFailed("damaged", "Data stored in the Remit home is damaged or missing", _DAMAGED))
    except BrokenPipeError:
        return output.unread()
    except OSError as error:
        said = f"{error.filename or 'system'}: {error.strerror or 'failed'}"
        return output.fail(CommandFailed("os_error", said, _OS_FIXES.get(error.errno or 0, "")))
    return result if isinstance(result, int) else Exit.OK


def _home_in(arguments: Sequence[str]) -> Path | None:
    return Path(arguments[arguments.index("--home") + 1]) if "--home" in arguments[:-1] else None


def _misused(output: Output, error: typer.TyperException) -> int:
    """Report a usage error. A group called without a subcommand shows its help, except with --json."""
    context = getattr(error, "ctx", None)
    if context is None:
        return output.fail(CommandFailed("usage", error.format_message(), "See `remit --help`.", Exit.USAGE))
    said, fix = error.format_message(), f"See `{context.command_path} --help`."
    if said == context.get_help():
        if not output.as_json:
            print(said, file=sys.stderr)
            return Exit.USAGE
        said = "A subcommand is required."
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
            said = (
                "The token was not issued: the decision has no valid signature from an operator who may open decisions"
            )
            return CommandFailed(str(error.code), said, _ANEW, Exit.AUTH)
        case IssueError():
            return CommandFailed(str(error.code), f"The token was not issued: {error}", _ISSUE_FIX, Exit.AUTH)
        case CredentialError():
            said = f"The token is not valid: {str(error).replace('_', ' ')}"
            return CommandFailed(str(error.code), said, NEW_TOKEN, Exit.AUTH)
        case _:
            return CommandFailed(str(error.code), f"Not permitted: {error}", "", Exit.AUTH)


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
_ANEW = "Check `remit acts`, then replace the decision using `remit decision close` and `remit decision open`."
_ISSUE_FIX = "Check the decision's limits with `remit decision ls`. Request less, or open a new decision."

if __name__ == "__main__":
    main()
