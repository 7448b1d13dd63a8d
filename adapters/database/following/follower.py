"""Decides when a client looks for migrations, and keeps what it found."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import replace
from typing import Any, Final
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.connection.errors import Errors, driver_errors, translate
from adapters.database.connection.errors import Obstacle as LoginObstacle
from adapters.database.following.granter import OTHER_GENERATION, Granter, Obstacle
from adapters.database.following.holding import decided, held_items
from adapters.database.following.migration import Migration, adopt_state
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import load_state, save_state
from adapters.database.setup.plan import SetupError
from remit import Call, ErrorCode, Followed, Rejected, Unavailable

IDLE_S: Final = 3_600.0
"""A database that no agent has used for this long is looked at only this often, so that its provider can suspend it."""
_RETRY_S: Final = 300.0
"""The pause after a refused login, and between attempts at what only a person can fix."""
_CALL_WAIT_S: Final = 15.0
_OBSTACLES_MAX: Final = 3
_UNCHECKED: Final = "The schema has changed, and Remit has not yet checked it for secrets. Try again."
_Function = Callable[[Call[Any, Database]], Awaitable[Any]]


class _Follower:
    """One client's progress. `configured` are the settings in remit.toml, without what was decided later."""

    def __init__(self, configured: Settings) -> None:
        self._configured = configured
        self._result: Followed | None = None
        self._fingerprint = ""
        self._followed = ""
        self._has_state = False
        self._is_resting = False
        self._is_login_refused = False
        self._used_at_s = _now_s()
        self._looked_at_s = _now_s()
        self._attempted_at_s = _now_s()
        self._look: asyncio.Task[None] | None = None

    async def follow(self, client: Database) -> Followed | None:
        since_look_s = _now_s() - self._looked_at_s
        self._is_resting = since_look_s < IDLE_S < _now_s() - self._used_at_s
        is_backing_off = self._is_login_refused and since_look_s < _RETRY_S
        if not (self._is_resting or is_backing_off):
            await self._shared_look(client)
        return self._result and replace(self._result, held=held_items(client.settings))

    async def decide(self, client: Database, item_id: str, *, is_allowed: bool) -> None:
        """Another worker may have stored the same decision. This one must still adopt it."""
        await self._shared_look(client)  # a running look would store an earlier state
        state = await load_state(client, self._configured)
        if item_id in held_items(state.decisions.applied_to(self._configured)):
            await save_state(client, self._configured, decided(state, self._configured, item_id, is_allowed=is_allowed))
        self._fingerprint = ""
        await self._shared_look(client)

    async def prepare_call(self, client: Database) -> None:
        self._used_at_s = _now_s()
        if self._is_resting:
            self._is_resting = False
            await asyncio.wait([self._shared_look(client)], timeout=_CALL_WAIT_S)
        await self.load(client)

    @asynccontextmanager
    async def known_schema(self, client: Database) -> AsyncIterator[None]:
        """Run the block on a schema that has been followed. Raises Unavailable in place of its result otherwise.

        A server grants nothing on a new table, but on SQLite only Remit's own decisions hide one.
        """
        granter = Granter.of(self._configured.kind)(self._configured)
        fingerprint = await granter.fingerprint(client)
        for _ in range(2):  # a look that is already running may have started before the change
            if fingerprint != self._followed:
                await asyncio.wait([self._shared_look(client)], timeout=_CALL_WAIT_S)
        # A home in which following has never worked has only the decisions of its setup, and says so.
        is_broken = not self._followed and self._result is not None and bool(self._result.obstacle)
        if fingerprint != self._followed and not is_broken:
            raise Unavailable(message=_UNCHECKED)
        try:
            yield
        finally:
            if not _is_cancelled() and await granter.fingerprint(client) != fingerprint:
                raise Unavailable(message=_UNCHECKED) from None

    async def load(self, client: Database) -> None:
        if self._has_state:
            return
        # A server's grants hold without the stored decisions, so only SQLite tries again after a failure.
        self._has_state = not self._configured.path
        with suppress(Rejected, Unavailable):
            state = await load_state(client, self._configured)
            self._has_state = True
            if client.settings is self._configured:  # otherwise a look has meanwhile adopted newer ones
                adopt_state(client, self._configured, state)

    def _shared_look(self, client: Database) -> asyncio.Task[None]:
        """A call stops waiting for a slow look, and the worker's next turn then takes it over."""
        if self._look is None or self._look.done():
            self._look = asyncio.create_task(self._look_for_migration(client), name="remit-migrations")
        return self._look

    async def _look_for_migration(self, client: Database) -> None:
        self._looked_at_s = _now_s()
        self._is_login_refused = False
        try:
            await self._catch_up(client)
        except driver_errors(self._configured) as error:
            self._record_driver_error(error)
        except (Rejected, Unavailable, SetupError) as error:
            self._record_failure(error)
        except ConnectionError, TimeoutError:
            self._fingerprint = ""

    async def _catch_up(self, client: Database) -> None:
        granter = Granter.of(self._configured.kind)(self._configured)
        # It is read before the snapshot, so a change between the two is seen again.
        fingerprint = await granter.fingerprint(client)
        has_obstacle = self._result is not None and bool(self._result.obstacle)
        if fingerprint == self._fingerprint and not (has_obstacle and _now_s() - self._attempted_at_s > _RETRY_S):
            return
        self._attempted_at_s = _now_s()
        state = await load_state(client, self._configured)
        adopt_state(client, self._configured, state)
        self._has_state = True
        snapshot = await asyncio.to_thread(granter.snapshot, state.decisions.applied_to(self._configured))
        state, obstacles = await Migration(client, granter, state, snapshot).follow()
        self._fingerprint = fingerprint
        self._followed = fingerprint
        self._report(state.history, obstacles)

    def _record_driver_error(self, error: Exception) -> None:
        errors = Errors.of(self._configured.kind)(self._configured)
        failure = translate(error, self._configured)
        obstacle = errors.obstacle(error) if isinstance(error, errors.driver_error) else None
        self._is_login_refused = obstacle in (LoginObstacle.PASSWORD, LoginObstacle.NOT_ALLOWED)
        if self._is_login_refused:
            failure = Rejected(ErrorCode.LOGIN_REFUSED, failure.message)
        self._record_failure(failure)

    def _record_failure(self, error: Rejected | Unavailable | SetupError) -> None:
        """An outage or a lock passes by itself, and the system's own condition shows a lasting one."""
        self._fingerprint = ""
        if OTHER_GENERATION in error.message:
            fix = f"Restart Remit. If this remains, run `{self._configured.setup_command}` as at first setup."
            self._report({}, [Obstacle(f"{OTHER_GENERATION}, so it does not follow migrations.", fix)])
        elif not isinstance(error, Unavailable):
            if error.code != ErrorCode.TIMEOUT:
                self._report({}, [Obstacle(f"Remit cannot follow migrations: {error.message}")])
        elif error.condition == "changed":
            self._report({}, [Obstacle(error.cause, error.fix)])

    def _report(self, history: dict[str, str], obstacles: list[Obstacle]) -> None:
        listed = obstacles[:_OBSTACLES_MAX]
        causes = [each.cause for each in listed]
        if len(obstacles) > len(listed):
            causes.append(f"{len(obstacles) - len(listed)} more are not listed.")
        fixes = dict.fromkeys(each.fix or f"Run `{self._configured.setup_command}`." for each in listed)
        self._result = Followed(changes=history, obstacle=" ".join(causes), fix=" ".join(fixes))


_FOLLOWERS: Final = WeakKeyDictionary[Database, _Follower]()


def _follower_of(client: Database) -> _Follower:
    if client not in _FOLLOWERS:
        _FOLLOWERS[client] = _Follower(client.settings)
    return _FOLLOWERS[client]


def _now_s() -> float:
    return asyncio.get_running_loop().time()


def _is_cancelled() -> bool:
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def follow(client: Database) -> Followed | None:
    """Follow any migration since the last call. Returns None until the database has been reached."""
    if not client.settings.is_following:
        return Followed()
    return await _follower_of(client).follow(client)


async def decide_held(client: Database, item_id: str, is_allowed: bool) -> None:
    """Carry out a person's decision about new columns. Raises Rejected or Unavailable."""
    await _follower_of(client).decide(client, item_id, is_allowed=is_allowed)


async def load_decisions(client: Database) -> None:
    """Give a new client what has been decided since setup."""
    if client.settings.is_following:
        await _follower_of(client).load(client)


def with_current_schema(function: _Function) -> _Function:
    """Wrap a read or a preview, so that it can reach nothing that the latest migration should have hidden."""

    async def run(call: Call[Any, Database]) -> Any:
        client = call.client
        if not client.settings.is_following:
            return await function(call)
        follower = _follower_of(client)
        await follower.prepare_call(client)
        async with follower.known_schema(client) if client.settings.path else nullcontext():
            return await function(call)

    return run
