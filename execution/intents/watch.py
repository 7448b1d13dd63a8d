"""What an intent declares so that its write can be recovered and undone: reads of its objects, and an inverse."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol

from execution.core.calls.readings import Reading, Readings
from execution.intents.model import Check, Compensation, Context, Intent
from execution.intents.redaction import contains_secret, never_saved

if TYPE_CHECKING:
    from execution.intents.media import MediaArguments

VALUE_BYTES_MAX: Final = 1024 * 1024
AnyContext = Context[Any, Any]


def for_journal(reading: Reading, secrets: Collection[str], *, has_undo: bool = True) -> Reading:
    """Return the reading without its value if that must not be stored."""
    try:
        text = reading.value if isinstance(reading.value, str) else json.dumps(reading.value, ensure_ascii=False)
        size = len(text.encode())
    except UnicodeError:
        return reading.without_value("it is not valid Unicode")
    if size > VALUE_BYTES_MAX:
        return reading.without_value("it is larger than 1 MiB")
    has_secret = contains_secret(reading.value, never_saved(secrets) if has_undo else secrets)
    return reading.without_value("it contains a secret") if has_secret else reading


def stored_readings(intent: Intent, readings: Readings, secrets: Collection[str]) -> Readings:
    """Return the readings of an intent's objects in the form in which they may be stored."""
    has_undo = isinstance(intent, WatchedIntent) and intent.inverse is not None
    return {name: for_journal(each, secrets, has_undo=has_undo) for name, each in readings.items()}


class Watch(Protocol):
    """Reads the objects that an intent changes.

    guard: the check that fails if `current` has changed, unless that check tests this by itself.
    recovers: the readings tell whether a write whose response was lost has taken effect.
    is_exact: if the lookup finds the write, nobody else has changed the objects since.
    """

    @property
    def guard(self) -> str | None: ...
    @property
    def recovers(self) -> bool: ...
    @property
    def is_exact(self) -> bool: ...

    async def read(self, ctx: AnyContext) -> Readings:
        """Raises Unprepared while the system is down."""

    def shows_write(self, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        """Whether `after` is what the write makes of `before`."""

    def sides(self, ctx: AnyContext, current: Reading) -> tuple[Any, Any]:
        """Return the two values of the diff for this reading of `current`. The second is None if it is not known."""

    def differences(self, ctx: AnyContext, before: Readings, after: Readings) -> Mapping[str, str]:
        """Return the fields of `execution.core.calls.read_back` if `after` is known to differ from the approval."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InversePlan:
    """The indexes of the calls that reverse one command, and what its approver should know. Or why there are none."""

    calls: tuple[int, ...] = ()
    note: str = ""
    refusal: str = ""


class Inverse(Protocol):
    """Calls that reverse a command with the help of the values that it replaced.

    calls: their functions get an `UndoContext`.
    """

    @property
    def calls(self) -> Sequence[Compensation]: ...
    @property
    def system(self) -> str: ...

    def plan(self, args: Any, before: Readings | None) -> InversePlan:
        """Choose the calls. Without `before`, assume that an undo will be possible."""

    def describe(self, index: int, ctx: AnyContext) -> tuple[str, Any]:
        """Return the name of a call and the values that it will send."""

    def shows_call(self, index: int, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        """Whether `after` shows that this call has taken effect."""


@dataclass(frozen=True)
class WatchedIntent(Intent):
    """An intent that reads its objects, or declares an inverse. `undo_checks` are the preconditions of its undo.

    undoes_as_shown: its undo writes back what a read returned, and that read may have altered it.
    media: its arguments that are pictures or HTML.
    """

    watch: Watch | None = None
    inverse: Inverse | None = None
    undo_checks: Sequence[Check] = ()
    undoes_as_shown: bool = False
    media: MediaArguments | None = None


@dataclass(frozen=True, kw_only=True)
class UndoContext(Context[Any, Any]):
    """The context of the original command, with the values that it replaced. `calls` are those of this undo.

    after: the digests of what the original command has left.
    """

    before: Readings
    calls: tuple[int, ...]
    after: Readings = field(default_factory=dict)


def upload_steps(intent: Intent, *, start: int = 0) -> set[str]:
    """Return the names of the steps that upload the pictures in its HTML, from the picture with that index on."""
    media = media_of(intent)
    return {name for names in media.uploads for name in names[start:]} if media else set()


def media_of(intent: Intent) -> MediaArguments | None:
    """Return the intent's arguments that are pictures or HTML, if it has any."""
    return intent.media if isinstance(intent, WatchedIntent) else None
