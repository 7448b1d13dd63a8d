"""Makes the current time in a statement's conditions mean one moment, so that the write finds the previewed rows.

A value that is stored, as in `SET updated_at = now()`, keeps the time of the write.
"""

from abc import abstractmethod
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import ClassVar, Final

from adapters.database.connection.rounds import ask
from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.preview.screening import Screened, StatementChecks
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined, shortened
from adapters.database.rows.source import RowSource
from adapters.database.statement.conditions import condition_positions
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Rejected

_ANY_MOMENT: Final = datetime(2000, 1, 1, tzinfo=UTC)
_QUOTED_CHARS_MAX: Final = 40


@dataclass(frozen=True)
class ClockRead:
    """A piece of SQL that reads the clock.

    Attributes:
        fixed: The SQL that takes its place. Empty if there is none.
        call: The function call that the piece belongs to, if it makes no sense alone.
    """

    piece: Fragment
    fixed: str
    call: Fragment | None = None

    def __str__(self) -> str:
        return str(self.call or self.piece)

    @property
    def advice(self) -> str:
        """What an agent can write instead."""
        return f"{(self.call or self.piece).substituting([(self.piece, self.fixed)])} in place of {self}"


class Clock(Part):
    """A database's ways to read the time. A moment has the UTC offset that the database's sessions had then."""

    now_query: ClassVar[str]
    """Returns the time in ISO 8601 with that offset."""

    @abstractmethod
    def read_at(self, text: Fragment, index: int, moment: datetime, tables: Collection[Table]) -> ClockRead | None:
        """Return the read that the token at this position makes, if any. The text can use the columns of `tables`."""


def call_at(text: Fragment, index: int) -> Fragment:
    """Return the name at a position, with its arguments in parentheses if it has any."""
    if text.at(index + 1) != "(":
        return text[index : index + 1]
    depth = text.tokens[index].depth
    end = next(each for each in range(index + 2, len(text)) if text.tokens[each].depth == depth)
    return text[index : end + 1]


async def read_moment(session: Session) -> datetime:
    """Return the time by the database's own clock."""
    result = await ask(session, Clock.of(session.settings.kind).now_query)
    return datetime.fromisoformat(result.rows[0][0])


def reads_clock(text: Fragment) -> bool:
    """Whether an expression uses the current time."""
    clock = Clock.of(text.kind)()
    return any(clock.read_at(text, index, _ANY_MOMENT, ()) for index in range(len(text)))


def varies_only_with_time(dialect: Dialect, text: Fragment) -> bool:
    """Whether an expression uses the current time, and would have one value at a fixed time."""
    clock = Clock.of(text.kind)()
    reads = [read for index in range(len(text)) if (read := clock.read_at(text, index, _ANY_MOMENT, ()))]
    if not reads or not all(read.fixed for read in reads):
        return False
    reads.sort(key=lambda read: read.piece.tokens[0].start)
    return not dialect.varies(tokenize(text.substituting((read.piece, f" {read.fixed} ") for read in reads), text.kind))


def clock_reads(screened: Screened, moment: datetime = _ANY_MOMENT) -> list[ClockRead]:
    """Return the reads of the clock in a statement's conditions, in their order."""
    return sorted(_reads(screened, moment), key=lambda read: read.piece.tokens[0].start)


def _reads(screened: Screened, moment: datetime) -> Iterator[ClockRead]:
    text = screened.statement.text
    clock = Clock.of(text.kind)()
    for index in condition_positions(screened.statement):
        if read := clock.read_at(text, index, moment, screened.mentioned.values()):
            yield read


async def at_moment(source: RowSource, screened: Screened, moment: datetime) -> Screened:
    """Return the statement with its conditions fixed at a moment. Raises Rejected, with the value to use instead."""
    reads = clock_reads(screened, moment)
    if not reads:
        return screened
    if unfixed := [read for read in reads if not read.fixed]:
        raise _refusal(unfixed, moment)
    text = screened.statement.text
    comments = text.source[: text.tokens[0].start]
    sql = comments + text.substituting((read.piece, f" {read.fixed} ") for read in reads)
    checks = StatementChecks.of(source.dialect.kind)(source)
    try:
        statement = await checks.parse(sql)
        await checks.compile(statement.sql)
    except Rejected as error:
        if error.code not in (ErrorCode.INVALID_SQL, ErrorCode.INVALID_VALUE, ErrorCode.UNSUPPORTED_STATEMENT):
            raise
        raise _refusal(reads, moment) from None
    return replace(screened, statement=statement, is_checked=False)


def _refusal(reads: Collection[ClockRead], moment: datetime) -> Rejected:
    return Rejected(
        ErrorCode.UNSUPPORTED_STATEMENT,
        f"Remit cannot hold {_named(reads)} at the time of the preview, so the write could match other rows. "
        f"Use the fixed time '{moment.isoformat(' ', 'seconds')}' instead.",
    )


def _named(reads: Collection[ClockRead]) -> str:
    return joined(list(dict.fromkeys(shortened(str(read), _QUOTED_CHARS_MAX) for read in reads)))


def moment_note(screened: Screened, moment: datetime) -> str:
    """Return the sentence for the approver of a statement that `at_moment` changes. Give it the agent's own."""
    return (
        f"In conditions, the current time is fixed at {moment.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC, the moment of "
        f"the preview, however much later the change runs. That applies to {_named(clock_reads(screened))}."
    )


def count_advice(screened: Screened, moment: datetime) -> str:
    """Return what an agent can do about a count that changes with the time. Give it the agent's own statement."""
    replacements = list(dict.fromkeys(read.advice for read in clock_reads(screened, moment)))
    return (
        "Its conditions use the current time, so the count can change between two calls. To get the rows that were "
        f"just counted, write {joined(replacements)} in the conditions, and set `rows` to that count."
    )
