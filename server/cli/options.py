"""Options and helpers shared by the CLI commands."""

import os
import re
import shlex
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli.typer_internals import get_current_context

if TYPE_CHECKING:
    from server.cli.open_home import OpenHome
    from server.configuration.loader import Config
    from server.configuration.roles import OperatorVerb
    from server.operations.access.signing import ActingOperator
    from server.runtime.installation import Installation


_open_home: Final[ContextVar[OpenHome | None]] = ContextVar("open_home", default=None)

HomeOption = Annotated[
    Path | None,
    typer.Option(
        "--home",
        help="The folder with Remit's settings, keys and journal. Default: REMIT_HOME, then ./remit-home, "
        "then your only home.",
        readable=False,  # the configuration loader reports an unreadable directory
    ),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print the result as JSON.")]
FullOption = Annotated[bool, typer.Option("--full", help="Show all details and complete diffs.")]
ReasonOption = Annotated[str, typer.Option("--reason", help="Reason to record in the journal.")]
OperatorOption = Annotated[
    str | None,
    typer.Option(
        "--operator",
        "--operator-key",
        metavar="NAME|FILE",
        help="Sign with this person's key, or with this key file. Default: REMIT_OPERATOR_KEY, then the "
        "home's only key.",
    ),
]


def with_installation[T](
    home: Path | None, work: Callable[[Installation], Awaitable[T]], *, urgent: bool = False, plain_logs: bool = False
) -> T:
    """Run `work` with the home's journal open. Does not import MCP or read credentials.

    An `urgent` command stops running workers, so it must work even if an intent's file has since been broken.
    With `plain_logs`, warnings are text even if stderr is not a terminal.
    """
    import asyncio

    from server.app import open_installation

    if opened := _open_home.get():
        _open_home.set(None)
        return opened.run_last(work)
    config = _load_config_and_start_logging(home, plain_logs=plain_logs)

    async def open_and_run() -> T:
        async with open_installation(config, skip_invalid_intents=urgent) as installation:
            return await work(installation)

    return asyncio.run(open_and_run())


@contextmanager
def keeping_home_open[T](home: Path | None, work: Callable[[Installation], Awaitable[T]]) -> Iterator[T]:
    """Yield the result of `work`, and keep the home open for the next `with_installation` in the block.

    A home that only urgent commands can open is closed again, so that the next one decides whether to report that.
    """
    from execution.store.errors import StoreUnusable
    from server.cli.open_home import OpenHome
    from server.configuration.loader import ConfigError
    from server.exits import CommandFailed

    with closing(OpenHome(_load_config_and_start_logging(home))) as opened:
        try:
            result = opened.run_first(work)
        except ConfigError, CommandFailed, StoreUnusable:
            result = with_installation(home, work, urgent=True)
        else:
            _open_home.set(opened)
        try:
            yield result
        finally:
            _open_home.set(None)


def _load_config_and_start_logging(home: Path | None, *, plain_logs: bool = False) -> Config:
    from server.configuration.loader import load_config
    from server.observability.logs import start_logging

    config = load_config(home)
    start_logging("warning" if config.log_level == "info" else config.log_level, plain=plain_logs)
    return config


_TAKES_HOME: Final = re.compile(
    r"`(remit (?!connect|join|keys operator|token header|checkpoint check|[^`]*--home)[^`]+)`"
)
_UNITS: Final = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def with_home(advice: str, home: Path | None) -> str:
    """Add the user's --home to each `remit …` command in Remit's own advice, so that it works as printed."""
    if home is None:
        return advice
    if os.path.exists(os.path.join(home, "isolated.json")):  # checked first, to keep the import out of other commands
        from server.configuration.isolation import isolated_home

        if isolation := isolated_home(Path(home)):
            return _TAKES_HOME.sub(lambda match: f"`{isolation.as_typed(match[1])}`", advice)
    return _TAKES_HOME.sub(lambda found: f"`{found[1]} --home {shlex.quote(str(home))}`", advice)


def advice_with_home(text: str) -> str:
    """Apply `with_home` for the command that is running."""
    context = get_current_context(silent=True)
    return with_home(text, context.params.get("home") if context else None)


def distinct_values(given: str | Sequence[str] | None) -> tuple[str, ...]:
    """Return the distinct values of a repeatable option. Python callers may pass a single string."""
    return (given,) if isinstance(given, str) else tuple(dict.fromkeys(given or ()))


def parse_duration_s(text: str) -> int:
    """Parse a duration such as 90s, 15m, 12h or 7d. Raises CommandFailed."""
    from server.exits import CommandFailed, ExitCode

    number, unit = text[:-1], text[-1:]
    if not number.isdecimal() or len(number) > 6 or unit not in _UNITS:
        fix = "Use a whole number and a unit, for example 90s, 15m, 12h or 7d."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid duration "{text}".', fix, ExitCode.USAGE)
    return int(number) * _UNITS[unit]


def acting_operator(at: Installation, named: str | None, verb: OperatorVerb) -> ActingOperator:
    """Identify the operator by key and check that their role allows `verb`."""
    from server.operations.access.signing import acting_with_key

    return acting_with_key(at, named, verb)


async def sign_and_apply(who: ActingOperator, subject: str, /, **what: Any) -> bool:
    """Sign and apply an action. Return whether anything changed."""
    from server.operations.repair.apply_act import apply_signed_act

    return await apply_signed_act(who.at, await who.signed(subject, **what))
