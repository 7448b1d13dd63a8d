"""Turns a driver's error into `Rejected` or `Unavailable`, with the database's message but no hidden value."""

from abc import abstractmethod
from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, ClassVar, Final, NamedTuple

from sqlalchemy.exc import DBAPIError, SQLAlchemyError

from adapters.database.parts import Part
from adapters.database.settings import Settings
from remit import ErrorCode, Rejected, Unavailable

MESSAGE_CHARS_MAX: Final = 800


class Failure(NamedTuple):
    """What an error means. Another attempt may succeed after a transient one.

    `is_contention` says that another transaction was in the way.
    """

    code: str
    message: str
    is_transient: bool
    is_contention: bool = False


class Contention(Unavailable):
    """A lock wait, a deadlock or a serialization failure. The database itself works."""


class Obstacle(Enum):
    """Why a connection could not be opened."""

    NO_CONNECTION = auto()
    FULL = auto()
    PASSWORD = auto()
    NOT_ALLOWED = auto()
    NO_DATABASE = auto()
    TLS = auto()


class Errors(Part):
    """The errors of one database's driver."""

    driver_error: ClassVar[type[Exception]]

    def __init__(self, settings: Settings) -> None:
        self.settings = settings

    @abstractmethod
    def classify(self, error: Any) -> Failure:
        """Return what a `driver_error` means. The message must quote no left-out value."""

    def local_advice(self, error: Any) -> str:
        """Say what on this machine may have made a connection fail, or return an empty string."""
        return ""

    def obstacle(self, error: Any) -> Obstacle:
        """Return what a `driver_error` means if it was raised while connecting."""
        return Obstacle.NO_CONNECTION


def driver_errors(settings: Settings) -> tuple[type[Exception], ...]:
    """Return the exceptions that `translate` takes."""
    return Errors.of(settings.kind).driver_error, SQLAlchemyError, UnicodeEncodeError


def translate(error: BaseException, settings: Settings) -> Rejected | Unavailable:
    """Classify one of `driver_errors`. It must come from before COMMIT, so that nothing can have been applied."""
    errors = Errors.of(settings.kind)(settings)
    if isinstance(error, DBAPIError) and error.orig is not None:
        error = error.orig
    if isinstance(error, UnicodeEncodeError):
        return Rejected(ErrorCode.INVALID_SQL, "The statement is not valid Unicode text.")
    if not isinstance(error, errors.driver_error):
        return Unavailable(message="All of Remit's connections to the database are in use.")
    code, message, is_transient, is_contention = errors.classify(error)
    for secret in (settings.reader_password, settings.writer_password, settings.granter_password):
        if secret is not None and secret.get():
            message = message.replace(secret.get(), "[secret]")
    message = message[:MESSAGE_CHARS_MAX]
    if not is_transient:
        return Rejected(code, message)
    return Contention(message=message) if is_contention else Unavailable(message=message)


def missing_marker_table(error: Rejected, settings: Settings) -> Unavailable | None:
    """Return the system's condition if the error says that the marker table is gone.

    A refusal would end the command as not written, which only the marker could tell.
    """
    schema, table = settings.location.marker
    names_marker = f"{schema}.{table}" in error.message or f'schema "{settings.marker_schema}"' in error.message
    if error.code != ErrorCode.INVALID_SQL or not names_marker:
        return None
    cause = f"Remit's table {table} is missing. A migration tool or a restore may have dropped it."
    return Unavailable(condition="changed", cause=cause, fix=f"Run `{settings.setup_command}` to create it again.")


def code_by_prefix(codes: Mapping[str, str], state: str) -> str:
    """Return the code of the first entry with which the state starts."""
    return next((code for prefix, code in codes.items() if state.startswith(prefix)), ErrorCode.INVALID_SQL)
