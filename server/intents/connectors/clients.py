"""A worker's clients for one connector. All of its tools share them."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import Place
from execution.core.decisions.outage import BUSY
from execution.core.outcomes import Unprepared
from execution.intents.clients import Clients, Connectable
from execution.intents.connectors.definition import Connector, Followed
from execution.intents.excerpts import excerpt
from execution.intents.model import Rejected, Unavailable, secret_fields
from execution.intents.redaction import mask_secrets, secrets_of
from execution.intents.user_code import UserCodeError, call_user_code
from server.configuration.loader import ConfigError
from server.runtime.conditions.findings import SECRET_UNREADABLE, Explanation, explain_connector

CLEARING_TIMEOUT_S: Final = 1_800.0
CHECK_TIMEOUT_S: Final = 20.0
DIAGNOSIS_TIMEOUT_S: Final = 60.0
FOLLOW_TIMEOUT_S: Final = 900.0


@dataclass(frozen=True)
class _Opener:
    name: str
    version: int | str
    connect: Callable[[Any], object]


@dataclass(frozen=True, slots=True)
class ConnectorFinding:
    """`code` is empty if the system works. A connector's tools never change, so it names none."""

    code: str = ""
    message: str = ""
    tools: tuple[str, ...] = ()
    warnings: tuple[tuple[str, str], ...] = ()
    """The code and message of each `Rejected` that the check returned in a list."""
    cause: str = ""
    fix: str = ""
    app_tools: tuple[str, ...] = ()

    @property
    def explanation(self) -> Explanation:
        """Why the check failed."""
        return explain_connector(self.code, cause=self.cause, fix=self.fix, message=self.message)


class ConnectorClients(Clients):
    """Opens one client for each place."""

    def __init__(self, name: str, connector: Connector, places: Mapping[str, Place]) -> None:
        super().__init__()
        self._opener = _Opener(name, connector.version, connector.connect)
        self._check = connector.check
        self._diagnose = connector.diagnose
        self._follow = connector.follow
        self._decide = connector.decide
        self._places = places
        self._find_tables = connector.find_tables
        self._clear_expired = connector.clear_expired

    async def get(self, intent: Connectable, place: str, settings: Any, *, threads: bool) -> object:
        return await super().get(self._opener, place, settings, threads=threads)

    async def client(self, place: str) -> object:
        """Return the client of a place. Raises Unprepared or UserCodeError."""
        return await self.get(self._opener, place, self._places[place].settings, threads=True)

    async def find_tables(self, place: str, names: list[str]) -> Any:
        """Run the connector's `find_tables`. Raises Unprepared or UserCodeError."""
        assert self._find_tables is not None
        lookup = partial(self._find_tables, await self.client(place), names)
        return await call_user_code("the lookup of tables", lookup, threads=True)

    async def examine(self, place: str, *, contact: bool) -> ConnectorFinding | None:
        """Run the connector's check. Returns None if it has none, or if the system is not to be contacted."""
        if not contact or self._check is None:
            return None
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                check = partial(self._check, await self.client(place))
                result = await call_user_code(f"check of {self._opener.name}", check, threads=True)
        except Unprepared as error:
            return self._failure(place, error)
        except TimeoutError:
            return ConnectorFinding(BUSY, cause=f"Its check did not finish within {CHECK_TIMEOUT_S:g} s.")
        except UserCodeError:
            if not self._can_read_secrets(place):
                return ConnectorFinding(SECRET_UNREADABLE)
            return ConnectorFinding("connection_failed", cause="Its check raised an exception, which the log names.")
        return ConnectorFinding(warnings=self._warnings(place, result))

    def _failure(self, place: str, error: Unprepared) -> ConnectorFinding:
        secrets = secrets_of(self._places[place].settings)
        finding = ConnectorFinding(
            BUSY if error.code == ErrorCode.TIMEOUT else error.code, excerpt(error.message, secrets)
        )
        if not isinstance(error, Unavailable):
            return finding
        return replace(finding, cause=excerpt(error.cause, secrets), fix=excerpt(error.fix, secrets))

    def _can_read_secrets(self, place: str) -> bool:
        settings = self._places[place].settings
        try:
            for name in secret_fields(type(settings)):
                if (secret := getattr(settings, name)) is not None:
                    secret.get()
        except ConfigError, Unavailable:
            return False
        return True

    async def diagnose(self, place: str) -> tuple[tuple[str, str], ...]:
        """Run the connector's slower search for problems. Returns the code and message of each."""
        if self._diagnose is None:
            return ()
        try:
            async with asyncio.timeout(DIAGNOSIS_TIMEOUT_S):
                diagnose = partial(self._diagnose, await self.client(place))
                result = await call_user_code(f"diagnosis of {self._opener.name}", diagnose, threads=True)
        except Unprepared, UserCodeError, TimeoutError:
            return (("diagnosis_incomplete", f"The search for problems in {self._opener.name} failed or timed out."),)
        return self._warnings(place, result)

    async def follow(self, place: str) -> Followed | None:
        """Let the connector follow changes of its system. Returns None if it does not, or cannot now."""
        if self._follow is None or not self._can_read_secrets(place):
            return None
        try:
            async with asyncio.timeout(FOLLOW_TIMEOUT_S):
                follow = partial(self._follow, await self.client(place))
                result = await call_user_code(f"follow of {self._opener.name}", follow, threads=True)
        except Unprepared, UserCodeError, TimeoutError:
            return None
        if not isinstance(result, Followed):
            return None
        secrets = secrets_of(self._places[place].settings)
        return Followed(
            changes={entry_id: mask_secrets(text, secrets) for entry_id, text in result.changes.items()},
            obstacle=excerpt(result.obstacle, secrets),
            fix=excerpt(result.fix, secrets),
            is_outage=bool(result.is_outage),
            held={item_id: mask_secrets(text, secrets) for item_id, text in result.held.items()},
        )

    async def decide(self, place: str, item_id: str, *, is_allowed: bool) -> None:
        """Give the connector a person's decision. After a failure it still holds the item, and gets it again."""
        if self._decide is None:
            return
        with suppress(Unprepared, UserCodeError, TimeoutError):
            async with asyncio.timeout(FOLLOW_TIMEOUT_S):
                decide = partial(self._decide, await self.client(place), item_id, is_allowed)
                await call_user_code(f"decision for {self._opener.name}", decide, threads=True)

    def _warnings(self, place: str, result: object) -> tuple[tuple[str, str], ...]:
        secrets = secrets_of(self._places[place].settings)
        returned = [each for each in result if isinstance(each, Rejected)] if isinstance(result, list) else []
        return tuple((each.code, excerpt(each.message, secrets)) for each in returned)

    async def clear_expired(self, place: str, keep_days: int) -> None:
        """Let the connector remove its expired copies. After a failure, the next run continues."""
        if self._clear_expired is None:
            return
        try:
            async with asyncio.timeout(CLEARING_TIMEOUT_S):
                clear = partial(self._clear_expired, await self.client(place), keep_days)
                await call_user_code(f"clearing of {self._opener.name}", clear, threads=True)
        except (Unprepared, UserCodeError, TimeoutError) as error:
            cause = error.code if isinstance(error, Unprepared) else type(error).__name__
            logging.getLogger("remit.intents").warning(
                "expired copies in %s were not cleared: %s", self._opener.name, cause
            )
