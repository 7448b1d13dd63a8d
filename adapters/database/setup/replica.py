"""Reads the URL of a replica for agents' queries, and checks that replica for setup and for `remit doctor`."""

import asyncio
from abc import abstractmethod
from contextlib import aclosing
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.parts import Part
from adapters.database.settings import Settings
from adapters.database.setup.doctor import Doctor
from adapters.database.setup.plan import SetupError
from adapters.database.setup.url import parse_target
from remit import ErrorCode, Rejected, Unavailable

NOT_A_REPLICA: Final = ErrorCode.NOT_A_REPLICA
_UNUSABLE: Final = "replica_unusable"
_CATCH_UP_S: Final = 15.0
_RETRY_INTERVAL_S: Final = 1.0
_OTHER_URL: Final = "Give --read-url the URL of a replica of this database, or use --no-read-url."
_NEEDS: Final = (
    "It must be reachable, and must have copied Remit's logins and grants. If it is far behind, wrap the database "
    "with --no-read-url, and add the replica once it has caught up."
)


class ReplicaSetup(Part):
    """What differs between the replicas of database servers."""

    @abstractmethod
    def stored_url(self, text: str, primary: Settings) -> str:
        """Return a pasted URL without its login. Without TLS options it gets the primary's. Raises SetupError."""

    @abstractmethod
    def protected_url(self, settings: Settings) -> str:
        """Return `read_url` with the strongest protection that works, unless it names one. Raises SetupError."""

    @abstractmethod
    async def examine(self, primary: Database, replica: Database) -> list[Rejected]:
        """Return warnings. Raise Rejected or Unavailable unless it is a replica of the primary's database."""


def with_replica(settings: Settings, pasted: str) -> Settings:
    """Return the settings with the value of --read-url. Raises SetupError."""
    if settings.path:
        raise SetupError(ErrorCode.USAGE, "A SQLite file has no replicas, so --read-url does not apply.", "Remove it.")
    if settings.read_only:
        problem = "A read-only database needs no primary, so --read-url does not apply."
        raise SetupError(ErrorCode.USAGE, problem, "Give the replica's URL to --database instead.")
    other_kind = SetupError(ErrorCode.INVALID_URL, f"--read-url is not a {settings.location.product} URL.", _OTHER_URL)
    try:
        target = parse_target(pasted)
    except SetupError:
        raise other_kind from None
    if target.kind != settings.kind:
        raise other_kind
    try:
        url = ReplicaSetup.of(settings.kind)().stored_url(target.text, settings)
    except SetupError as error:
        fix = "Write it like the URL of --database. It needs no login or password."
        raise SetupError(error.code, f"--read-url: {error.message}", fix) from None
    return settings.model_copy(update={"read_url": url})


def with_protected_replica(settings: Settings) -> Settings:
    """Give a remote replica without a TLS mode the strongest that works. Raises SetupError."""
    if not settings.for_replica().location.is_unprotected():
        return settings
    try:
        return settings.model_copy(update={"read_url": ReplicaSetup.of(settings.kind)().protected_url(settings)})
    except SetupError as error:
        raise SetupError(error.code, f"--read-url: {error.message}", error.fix) from None


async def verify_replica(settings: Settings, *, has_new_logins: bool) -> list[str]:
    """Return notes on the replica, which gets some time to copy new logins. Raises SetupError."""
    clock = asyncio.get_running_loop().time
    deadline = clock() + (_CATCH_UP_S if has_new_logins else 0)
    while True:
        try:
            async with aclosing(Database(settings)) as client:  # a client that was refused would back off
                return [warning.message for warning in await _examine(client)]
        except (Rejected, Unavailable) as error:
            if error.code == NOT_A_REPLICA or clock() >= deadline:
                raise _failure(settings, error) from None
        await asyncio.sleep(_RETRY_INTERVAL_S)


async def replica_warnings(client: Database) -> list[Rejected]:
    """Return what is wrong with the replica. None of it keeps previews and writes from working."""
    try:
        return await _examine(client)
    except (Rejected, Unavailable) as error:
        failure = _failure(client.settings, error)
        return [Rejected(failure.code, f"{failure.message} {failure.fix}")]


async def _examine(client: Database) -> list[Rejected]:
    if client.replica is None:
        return []
    warnings = await ReplicaSetup.of(client.settings.kind)().examine(client, client.replica)
    if problem := await Doctor.of(client.settings.kind)().reader_problem(client.replica):
        raise problem
    return warnings


def _failure(settings: Settings, error: Rejected | Unavailable) -> SetupError:
    problem = f"The {settings.for_replica().describe()} cannot be used as the read replica. {error.message}"
    if error.code == NOT_A_REPLICA:
        return SetupError(NOT_A_REPLICA, problem, _OTHER_URL)
    return SetupError(_UNUSABLE, problem, _NEEDS)


def stopped_replication() -> Rejected:
    """Return the warning for a replica that receives no changes."""
    problem = "The read replica is not receiving changes from its primary, so agents' queries may get old rows."
    return Rejected("replica_stopped", f"{problem} Check its replication.")
