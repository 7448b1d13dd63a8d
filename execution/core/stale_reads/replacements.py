"""What a kind of system says about a write: which values it replaces, and what a read showed of them."""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from dataclasses import field as dataclass_field
from functools import cached_property
from json import dumps, loads
from typing import Any, ClassVar, Final, Literal, Protocol

from execution.core.stale_reads.digests import KnownValues, ResultDigests, without_text_placeholders


@dataclass(frozen=True)
class AgentRead:
    """An earlier read of the agent. Search the two texts before you use `arguments` or `result`, which parse them.

    Attributes:
        command_id: Its ID.
        tool: The name of its `Read`.
        arguments_json: The arguments as the agent sent them.
        result_json: The result as the agent got it, with any masks. After an hour only its digests are left. Each
            number, and each line of a text, is then a placeholder of the same type, unless Remit finds that value
            among the present ones: in `Replacements.present`, in a `before`, or in the arguments of either call.
        at_ms: When it ran, in Unix milliseconds.
        has_placeholders: Whether the result has any.
    """

    command_id: str
    tool: str
    arguments_json: str
    result_json: str
    at_ms: int = 0
    has_placeholders: bool = False
    _digests: ResultDigests | None = dataclass_field(default=None, repr=False, compare=False)

    @property
    def searchable_result(self) -> str:
        """`result_json` without the random characters of its texts' placeholders, which could match by chance."""
        return without_text_placeholders(self.result_json) if self.has_placeholders else self.result_json

    def restored(self, *values: Any) -> AgentRead:
        """Return the read without the placeholders that stand for a part of these JSON values."""
        if self._digests is None or not self.has_placeholders:
            return self
        return erased_read(self.command_id, self.tool, self.at_ms, self._digests.knowing(KnownValues(*values)))

    @cached_property
    def arguments(self) -> dict[str, Any]:
        """The parsed arguments."""
        return dict(loads(self.arguments_json))

    @cached_property
    def result(self) -> dict[str, Any]:
        """The parsed result."""
        return dict(loads(self.result_json))


def erased_read(command_id: str, tool: str, at_ms: int, digests: ResultDigests) -> AgentRead:
    """Return a read whose result is restored as far as the digests know its values."""
    result_json, has_placeholders = digests.restore()
    return AgentRead(command_id, tool, digests.arguments_json, result_json, at_ms, has_placeholders, digests)


@dataclass(frozen=True, slots=True)
class OneOf:
    """What a read showed, if several values give the same result."""

    options: tuple[Any, ...]


def options_of(shown: Any) -> tuple[Any, ...]:
    """Return the values that a read may have shown, the likeliest first."""
    return shown.options if isinstance(shown, OneOf) else (shown,)


@dataclass(slots=True, eq=False, kw_only=True)
class ReplacedValue:
    """One value that a write changes. `before` and `after` are JSON, in the form in which a read shows them.

    Args:
        object: A lasting ID of its object. Remit stores only digests of it and of the values.
        field: Its place in that object, or nothing for the whole object.
        before: The value now, or `ReplacedValue.UNKNOWN`.
        after: The value after the write, or `ReplacedValue.UNKNOWN`.
        how: "sets": the agent has supplied the new value, so a stale read refuses the write. "removes": the value is
            deleted, or may be lost, and a stale read refuses the write too. "edits": the write builds on the present
            value or tests it. That is never checked, but explains the value to the agent's later writes.
        is_new: There is nothing yet that could be lost, so `based_on` needs no read of it.
        argument: If the system may store the new value in another form, the path of the argument that holds it.
        holds: With `argument`, tells whether `before` is what the system makes of such an argument.
        part_of: The `field` of the listed value that contains this one, as a JSON document does a member. `based_on`
            needs no read of a part. List every part that the write changes, or give no part a known `after`.
    """

    UNKNOWN: ClassVar[Any] = ...

    object: str
    field: str = ""
    before: Any
    after: Any
    how: Literal["sets", "removes", "edits"]
    is_new: bool = False
    argument: Sequence[str] = ()
    holds: Callable[[Any], bool] | None = None
    part_of: str = ""

    @staticmethod
    def one_of(options: Sequence[Any]) -> Any:
        """Return what `shown_by` gives for a read that does not tell these values apart, such as NULL and no text."""
        return options[0] if len(options) == 1 else OneOf(tuple(options))


class ReadHistory(Protocol):
    """The reads and writes of one session of the agent on your system, for `Replacements.compare`.

    Attributes:
        is_named: The reads are those of `based_on`. No write counts as the session's own then.
    """

    is_named: bool

    def reads(self) -> AsyncIterator[AgentRead]:
        """Yield the reads of the tools in `Replacements.reads`, newest first. A result can be the system's error."""
        ...

    async def is_own_change(self, value: ReplacedValue, read: AgentRead, shown: Any = ReplacedValue.UNKNOWN) -> bool:
        """Whether a write of the session has supplied the present value since the read, or led to it from `shown`."""
        ...

    async def was_written(self, value: ReplacedValue, read: AgentRead) -> bool:
        """Whether the session's last write of the value since the read, even a relative one, has left it as it is."""
        ...

    async def was_overwritten(self, value: ReplacedValue, read: AgentRead) -> bool:
        """Whether one of the session's latest writes since the read has left another value, and was not undone."""
        ...

    async def records_after(self, read: AgentRead) -> Sequence[tuple[Any, bool]]:
        """Return the `record` of each write of the session since the read, newest first, and whether it undoes that."""
        ...

    async def file(self, read: AgentRead, ref: str) -> bytes | None:
        """Return the bytes of a `GivenFile` that the agent had at the time of the read. None if it is gone."""
        ...

    def is_already_written(self, value: ReplacedValue, read: AgentRead, shown: Any) -> bool:
        """Whether someone else has made the write's own change since the read, so that nothing can be lost."""
        ...


@dataclass(frozen=True, kw_only=True)
class ReadVerdict:
    """What `Replacements.compare` has found in one history. A value that it lists nowhere was not seen there.

    Args:
        current: The values whose present state the session knows.
        changed: Those that someone else has changed since the session read them. The write is refused.
        doubt: A sentence on what no new read can settle. A person then decides, and no rule approves.
        advice: Replaces `Replacements.advice` in the refusal.
    """

    current: Collection[ReplacedValue] = ()
    changed: Collection[ReplacedValue] = ()
    doubt: str = ""
    advice: str = ""


_Shown = Mapping[ReplacedValue, Any]


@dataclass(frozen=True, kw_only=True)
class Replacements:
    """Lets Remit refuse a write that would replace a value which has changed since its agent read it.

    Args:
        values: What the write changes.
        name: Names a value for the agent and the approver, as in `stock of product 7`. It must not quote the value.
        reads: The names of the reads that `shown_by` understands.
        shown_by: Returns what a read showed for each of the values that it certainly showed. It may be async.
        hinted_by: Takes any read of the system and some values, and returns those whose present state it seems to
            show. That can clear a write, but never stops one.
        read_again: If a read may spell a value differently from `before`, returns what a read shows now for these
            values. It runs only before a refusal or a warning.
        cut_mark: What a read puts where it cuts a text. Such a value never stops a write.
        advice: A sentence that tells the agent how to read the values again.
        is_complete: False if the write may set values that are not listed. It cannot be `based_on` a read then.
        claims_read: The call names the version that it was made from, so it gets a warning if no read shows that.
        noted: Values that the write acts on without replacing them, such as a task that it archives. If one has
            changed since it was read, the call gets a note, which stops nothing.
        tested: Values that are checked like those that the write sets, such as the lines that it edits.
        present: The object as the preview has read it, as JSON, or a function that returns that. It restores the
            results that are older than an hour.
        compare: Judges some values by one history, in place of `shown_by`, `hinted_by` and `read_again`. Remit calls
            it for the write's session, and then with the unseen values for each session that this one inherits from.
        listed: For a write whose values take long to list. It gets the agent's reads of the tools in `reads`, and
            returns the `Replacements` that take the place of these.
        skip: For a write in batches. It gets the values that have changed, and returns entries for the preview's memo
            that make `apply` leave out their objects. If it returns None, the write is refused.
        doubt: A sentence on why some values cannot be compared. A person then decides, and no rule approves.
        record: JSON that `compare` gets back for the session's later writes, to tell its own changes from others'. It
            is stored and erased with the preview, so it must have only values that the agent may read.
    """

    values: Sequence[ReplacedValue] = ()
    name: Callable[[ReplacedValue], str] = lambda value: f"{value.field} of {value.object}".removeprefix(" of ")
    reads: Collection[str] = ()
    shown_by: Callable[[AgentRead], _Shown | Awaitable[_Shown]] = lambda read: {}
    hinted_by: Callable[[AgentRead, Collection[ReplacedValue]], Iterable[ReplacedValue]] = lambda read, values: ()
    read_again: Callable[[Sequence[ReplacedValue]], Awaitable[Mapping[ReplacedValue, Any]]] | None = None
    cut_mark: str = ""
    advice: str = ""
    is_complete: bool = True
    claims_read: bool = False
    noted: Sequence[ReplacedValue] = ()
    tested: Sequence[ReplacedValue] = ()
    present: Any = dataclass_field(default=None, repr=False)
    compare: Callable[[ReadHistory, Sequence[ReplacedValue]], Awaitable[ReadVerdict]] | None = None
    listed: Callable[[AsyncIterator[AgentRead]], Awaitable[Replacements]] | None = None
    skip: Callable[[Collection[ReplacedValue]], Mapping[str, str] | None] | None = None
    doubt: str = ""
    record: Any = dataclass_field(default=None, repr=False)
    _is_secret: Callable[[Any], bool] = dataclass_field(default=lambda value: False, repr=False)

    def stored_record(self, listed: Replacements) -> str | None:
        """Return the `record` of these, or of what `listed` returned, as text. None if it has a secret."""
        if listed.record is None or self._is_secret(listed.record):
            return None
        return dumps(listed.record, ensure_ascii=False, separators=(",", ":"))


_REPORTED: Final = ContextVar[list[Replacements] | None]("replacements", default=None)
_IS_FOR_STEP: Final = ContextVar[bool]("replacements_of_step", default=False)


@contextmanager
def collecting_replacements(*, is_for_step: bool = False) -> Iterator[list[Replacements]]:
    """Yield a list that gets what the check which runs inside it reports. The last report is the most exact."""
    reported: list[Replacements] = []
    previous = _REPORTED.get()
    was_for_step = _IS_FOR_STEP.get()
    _REPORTED.set(reported)
    _IS_FOR_STEP.set(is_for_step)
    try:
        yield reported
    finally:
        _REPORTED.set(previous)  # a token would fail if another context closes the coroutine
        _IS_FOR_STEP.set(was_for_step)


def is_step_checked() -> bool:
    """Whether the check is that of an added step. Its values are compared even if no agent can read its system."""
    return _IS_FOR_STEP.get()


def report_comparison(current: Any, proposed: Any) -> None:
    """Report the two sides of an added step's diff, unless its check has described the values itself."""
    reported = _REPORTED.get()
    if reported is None or reported or not is_step_checked():
        return
    if isinstance(current, dict) and isinstance(proposed, dict):
        # The other fields may change by themselves.
        values = [_compared_value(str(field), current.get(field), sent) for field, sent in proposed.items()]
    else:
        values = [_compared_value("", current, proposed)]
    reported.append(Replacements(values=values, name=lambda value: value.field or "the value"))


def _compared_value(field: str, before: Any, after: Any) -> ReplacedValue:
    is_extended = isinstance(before, str) and isinstance(after, str) and before in after
    how: Literal["sets", "edits"] = "edits" if before and is_extended else "sets"
    # An intent's values need not be JSON.
    before, after = loads(dumps([before, after], default=str))
    return ReplacedValue(object="", field=field, before=before, after=after, how=how, is_new=before is None)


def report_replacements(
    describe: Callable[[], Replacements | None], is_secret: Callable[[Any], bool] | None = None
) -> None:
    """Pass on what a check's write replaces. `describe` runs only if this preview is compared with reads."""
    reported = _REPORTED.get()
    if reported is None:
        return
    replacements = describe()
    if replacements is not None:
        reported.append(replace(replacements, _is_secret=is_secret) if is_secret else replacements)
