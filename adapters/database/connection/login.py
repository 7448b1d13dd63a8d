"""Says why a connection to a server failed and what to do about it, and backs off after a refused login."""

from collections.abc import Awaitable, Callable
from typing import Final

from adapters.database.connection.errors import Errors, Obstacle, translate
from adapters.database.settings import Settings
from remit import LoginBackoff, Unavailable

_SETUP: Final = "`remit wrap NAME --database URL`"


def guarded_login[Connection](
    connect: Callable[[], Awaitable[Connection]],
    settings: Settings,
    *,
    is_writer: bool,
    strongest_url: Callable[[Settings], Awaitable[str | None]] | None = None,
) -> Callable[[], Awaitable[Connection]]:
    """Return a `connect` that raises Unavailable. Open connections stay usable while it backs off.

    If the URL names no TLS mode, the first login has the result of `strongest_url` remembered.
    """
    errors = Errors.of(settings.kind)(settings)
    backoff = LoginBackoff()
    password = settings.writer_password if is_writer else settings.reader_password
    has_probed = False

    async def learn_protection() -> None:
        nonlocal has_probed
        if strongest_url is None or has_probed or not settings.can_learn_protection:
            return
        try:
            url = await strongest_url(settings)
        except errors.driver_error as error:
            if errors.obstacle(error) is Obstacle.NO_CONNECTION:
                raise
            return  # the other login may be the one that is refused
        has_probed = True
        if url is not None and settings.can_learn_protection:  # another login may have been faster
            settings.remember_protection(url)

    async def connect_across_rotation() -> Connection:
        tried = password.get() if password else ""
        try:
            return await connect()
        except errors.driver_error as error:
            is_refused = errors.obstacle(error) is Obstacle.PASSWORD
            if not (is_refused and password and await password.renew(tried)):
                raise
        return await connect()

    async def log_in() -> Connection:
        backoff.raise_if_waiting()
        try:
            await learn_protection()
            connection = await connect_across_rotation()
        except errors.driver_error as error:
            message = translate(error, settings).message
            advice = errors.local_advice(error)
            failure = _explain(errors.obstacle(error), message, settings, advice, is_writer=is_writer)
            if failure.condition == "login_refused":
                backoff.failed(failure)
            raise failure from None
        backoff.succeeded()
        return connection

    return log_in


def _explain(obstacle: Obstacle, message: str, settings: Settings, advice: str, *, is_writer: bool) -> Unavailable:
    role = "writer" if is_writer else "reader"
    login = settings.writer if is_writer else settings.reader
    match obstacle:
        case Obstacle.PASSWORD:
            cause = f"The password of {login} is wrong or has expired, or that login was removed."
            fix = f"Correct the secret {role}_password, or run {_SETUP} to set the login up again."
            return Unavailable(condition="login_refused", cause=cause, fix=fix, message=message)
        case Obstacle.NOT_ALLOWED:
            cause = f"The login {login} is locked, or may not connect to this database from this machine."
            fix = "Have the database's administrator allow it. `remit doctor` shows the server's reason."
            return Unavailable(condition="login_refused", cause=cause, fix=fix, message=message)
        case Obstacle.NO_DATABASE:
            cause = f"The {settings.describe()} does not exist."
            fix = f"Restore it, or run {_SETUP} with its new name."
            return Unavailable(condition="changed", cause=cause, fix=fix, message=message)
        case Obstacle.TLS:
            cause = "The server's certificate, TLS or kind of authentication does not pass Remit's check."
            fix = f"If you know why it has changed, repair the server, or run {_SETUP} with the right TLS options."
            return Unavailable(condition="changed", cause=cause, fix=advice or fix, message=message)
        case Obstacle.FULL:
            return Unavailable(cause="The server allows no more connections.", message=message)
        case Obstacle.NO_CONNECTION:
            cause = f"The {settings.describe()} accepts no connection."
            fix = f"Remit keeps trying. Check that it is running. If it has moved, run {_SETUP}."
            return Unavailable(condition="unreachable", cause=cause, fix=fix, message=message)
