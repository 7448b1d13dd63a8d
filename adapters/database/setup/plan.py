"""What the operator asks of setup, and what a database's setup plans to do."""

from abc import abstractmethod
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.database.parts import Part
from adapters.database.settings import Settings

ASK_ADMINISTRATOR: Final = (
    "Use a login that owns the database and its tables, or add --print-sql and give the SQL to an administrator."
)
LOCK_TIMEOUT_S: Final = 10
_FIRST_SETTINGS: Final = {"mask_credentials": True, "mask_identifiers": True}


class SetupError(Exception):
    """Setup cannot go on. `fix` says what the operator can do."""

    def __init__(self, code: str, message: str, fix: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.fix = fix


@dataclass(frozen=True, kw_only=True)
class Request:
    """What the operator asked for.

    Attributes:
        saved: The settings of an earlier run.
        marker_schema: The schema for a first run. Logins belong to the whole server, so it must be unique there.
        variable: Returns the value of an environment variable, or an empty string.
        trusts: Asks the operator whether to pin a certificate that no known authority has issued.
        only: The names to add to the allow list.
        logins: The reader and the writer with their passwords, if they exist already.
        is_for_administrator: Someone with more rights will run the SQL.
        all_rows: Whether to add row security policies for the logins. None keeps the saved choice.
        policy_settings: Each is NAME=VALUE.
        are_subscribers_ready: The subscribers of logical replication have the marker table.
        is_read_only: Setup may create a reader, but no writer and no object. `logins` then has at most the reader.
        follow_migrations: None keeps an earlier refusal, and otherwise follows them where that is possible.
    """

    saved: Settings | None
    marker_schema: str
    new_password: Callable[[], str]
    ask_password: Callable[[str], str | None]
    variable: Callable[[str], str] = lambda name: ""
    trusts: Callable[[str], bool] = lambda question: True
    leave_out: Sequence[str] = ()
    include: Sequence[str] = ()
    mask: Sequence[str] = ()
    only: Sequence[str] = ()
    logins: Sequence[tuple[str, str | None]] = ()
    is_for_administrator: bool = False
    all_rows: bool | None = None
    policy_settings: Sequence[str] = ()
    are_subscribers_ready: bool = False
    is_read_only: bool = False
    follow_migrations: bool | None = None
    now_ms: int = 0

    @property
    def earlier_settings(self) -> dict[str, Any]:
        """The saved settings, or those with which a newly wrapped database starts."""
        return dict(self.saved or _FIRST_SETTINGS | {"read_only": self.is_read_only})


@dataclass(frozen=True)
class Plan:
    """The settings to save and the SQL to run. `run` raises SetupError, and `take_back` reverses a first run.

    Attributes:
        revised: Returns the plan for another request, on the same connection.
        offers_row_choice: Row security filters tables, and the operator has not said what to do about it.
        replication_warning: What subscribers must run first, unless the operator has confirmed that.
        replication_fix: How the operator confirms it.
    """

    settings: Settings
    statements: list[str]
    notes: list[str]
    run: Callable[[], None] = field(repr=False)
    take_back: Callable[[], None] = field(repr=False)
    revised: Callable[[Request], Plan] = field(repr=False)
    creates_marker: bool
    offers_row_choice: bool = False
    replication_warning: str = ""
    replication_fix: str = ""


class Setup(Part):
    """Prepares one kind of database with its owner's login."""

    @abstractmethod
    def planned(self, target: str, request: Request) -> AbstractContextManager[Plan]:
        """Connect to the URL or path, and yield the plan. Nothing is changed before `run`. Raises SetupError."""

    @abstractmethod
    def removal_statements(self, settings: Settings) -> list[str]:
        """Return the SQL that removes everything that setup created."""

    def script(self, statements: Sequence[str]) -> str:
        """Return a plan's statements as a file for the database's command-line client."""
        return "\n".join(f"{statement};" for statement in ("BEGIN", *statements, "COMMIT"))


def no_reader_on_replica(login: str) -> SetupError:
    """Return the error for a replica whose given login has more rights than a reader may have."""
    problem = f'"{login}" has rights to write, and a replica cannot create a reader instead. Nothing was changed.'
    fix = "Use the URL of a login that can only read, or add --print-sql and run that SQL on the primary."
    return SetupError("setup_failed", problem, fix)


def other_database(saved: Settings) -> SetupError:
    """Return the error for a name that stands for another database."""
    problem = f"This name already stands for the {saved.describe()}."
    return SetupError("exists", problem, "Unwrap it first, or choose another name.")
