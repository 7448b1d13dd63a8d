"""Classifies the errors of MySQL and MariaDB."""

import re
from typing import Final

from asyncmy.errors import MySQLError

from adapters.database.connection.errors import Errors, Failure, Obstacle, code_by_prefix
from adapters.database.settings import Settings
from remit import ErrorCode

LOGIN_DENIED: Final = (1045, 1698, 1820, 1862)  # a wrong or an expired password
PLUGIN_NOT_LOADED: Final = 1524
"""MySQL picks a random authentication plugin for an unknown login, and that can be one which is turned off."""
_OBSTACLES: Final = {
    **dict.fromkeys((*LOGIN_DENIED, PLUGIN_NOT_LOADED), Obstacle.PASSWORD),
    **dict.fromkeys((1044, 1129, 1130), Obstacle.NOT_ALLOWED),  # no right to the database, or a refused host
    **dict.fromkeys((3118, 3955, 4150, 4151), Obstacle.NOT_ALLOWED),  # a locked account
    **dict.fromkeys((1040, 1203, 1226), Obstacle.FULL),
    **dict.fromkeys((2026, 3159), Obstacle.TLS),
    1049: Obstacle.NO_DATABASE,
}
_CLIENT_NUMBERS: Final = range(2000, 3000)
_FIRST_SERVER_NUMBER: Final = 1000
_PACKET_TOO_LARGE: Final = 1153
_CONTENTION_NUMBERS: Final = (
    *(1205, 1213, 3572),  # a lock wait, a deadlock, NOWAIT
    *(1020, 1412, 1615),  # a row or a table changed under the transaction
)
_TRANSIENT_NUMBERS: Final = (
    *_CONTENTION_NUMBERS,
    *(1021, 1037, 1041, 1203, 1226, 1461),  # no disk space, memory, connections or prepared statements
    *(1317, 1927, 4031),  # an administrator or a timeout ended the statement or the connection
    1836,  # the server is read-only
)
_TRANSIENT_STATES: Final = ("08", "28", "40")
_READ_ONLY_SERVER: Final = re.compile(r"The \w+ server is running with the --(super-)?read.only")
_NUMBER_CODES: Final = {
    **dict.fromkeys((1969, 3024), ErrorCode.TIMEOUT),
    **dict.fromkeys((1044, 1095, 1142, 1143, 1227, 1345, 1370), ErrorCode.PERMISSION_DENIED),
    **dict.fromkeys((1364, 3819), ErrorCode.CONSTRAINT_VIOLATED),
    **dict.fromkeys((1265, 1300, 1366, 1411, 1525, 3854, 3988), ErrorCode.INVALID_VALUE),
    **dict.fromkeys((1643, 1644), ErrorCode.REFUSED_BY_TRIGGER),
    1052: ErrorCode.INVALID_SQL,  # an ambiguous column has the state of a violated constraint
}
_STATE_CODES: Final = {
    "25006": ErrorCode.READ_ONLY,
    "23": ErrorCode.CONSTRAINT_VIOLATED,
    "22": ErrorCode.INVALID_VALUE,
    "45": ErrorCode.REFUSED_BY_TRIGGER,
}
_DUPLICATE_VALUE: Final = re.compile(r"(?<=^Duplicate entry) '.*'(?= for key )|, record '.*'(?= would lead )", re.S)
_SYNTAX_ADVICE: Final = re.compile(r"; check the manual .*? to use")


class MysqlErrors(Errors):
    """Errors by their number, and otherwise by their SQLSTATE."""

    driver_error = MySQLError

    def classify(self, error: MySQLError) -> Failure:
        """Return what the error means."""
        number = error_number(error)
        state = getattr(error, "sqlstate", None) or ""
        message = _without_hidden_values(reason(error), self.settings) + "."
        if number == _PACKET_TOO_LARGE:
            return Failure(ErrorCode.INVALID_VALUE, message, is_transient=False)
        code = _NUMBER_CODES.get(number) or code_by_prefix(_STATE_CODES, state)
        is_transient = (
            not is_from_server(error)
            or number in _TRANSIENT_NUMBERS
            or state.startswith(_TRANSIENT_STATES)
            or _READ_ONLY_SERVER.match(message) is not None
        )
        return Failure(
            code, message, is_transient and code != ErrorCode.REFUSED_BY_TRIGGER, number in _CONTENTION_NUMBERS
        )

    def obstacle(self, error: MySQLError) -> Obstacle:
        """Return why the connection failed. The driver gives a refused certificate the number of any other failure."""
        if "CERTIFICATE_VERIFY_FAILED" in reason(error):
            return Obstacle.TLS
        return _OBSTACLES.get(error_number(error), Obstacle.NO_CONNECTION)


def error_number(error: BaseException) -> int:
    """Return the number of a driver's error or of the one that caused this error, or 0."""
    found = error if isinstance(error, MySQLError) else error.__cause__
    if isinstance(found, MySQLError) and found.args and isinstance(found.args[0], int):
        return found.args[0]
    return 0


def is_from_server(error: MySQLError) -> bool:
    """Return whether the server sent the error. Otherwise the driver raised it, as for a lost connection."""
    number = error_number(error)
    return bool(getattr(error, "sqlstate", None)) or (number >= _FIRST_SERVER_NUMBER and number not in _CLIENT_NUMBERS)


def reason(error: MySQLError) -> str:
    """Return the error's message, without a full stop."""
    message = str(error.args[-1]) if error.args else ""
    return _SYNTAX_ADVICE.sub("", message, count=1).rstrip(".") or "The connection to the database is closed"


def _without_hidden_values(message: str, settings: Settings) -> str:
    """A duplicate key's message has the values of all of its columns, and does not name those."""
    return _DUPLICATE_VALUE.sub("", message) if settings.leave_out or settings.only else message
