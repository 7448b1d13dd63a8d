"""Group commit: order, losers, lost commits, overload, closing; and the executor without threads."""

import asyncio
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import Connection, event

from execution.core.states import CompensationState, Phase, State
from execution.core.unit_of_work import CommitUnit
from execution.store.batches import executors
from execution.store.batches.executors import InlineExecutor, ThreadExecutor
from execution.store.commands import registry
from execution.store.commands.units import apply_unit
from execution.store.errors import StoreClosed, StoreUnavailable, StoreUnusable, UnknownCommit
from execution.store.opening import open_store
from execution.store.sql import statements
from execution.store.sql.rows import COMMAND
from execution.store.writer import Store
from tests.execution.store.building import (
    accept,
    command,
    draft_of,
    noted,
    opened,
    outcomes,
    run_sync,
    stored,
    together,
)


class _Commits:
    """Counts commits, and breaks one before or after it reached the disk."""

    def __init__(self, store: Store) -> None:
        self.count = 0
        self.lose: str | None = None
        self._do_commit: Callable[[Any], None] = store.engine.dialect.do_commit
        store.engine.dialect.do_commit = self._commit  # type: ignore[assignment, method-assign]  # a driver that fails on purpose

    def _commit(self, dbapi: Any) -> None:
        self.count += 1
        lose, self.lose = self.lose, None
        if lose == "before":
            raise sqlite3.OperationalError("disk I/O error")
        if lose == "full":
            error = sqlite3.OperationalError("database or disk is full")
            error.sqlite_errorcode = sqlite3.SQLITE_FULL
            raise error
        self._do_commit(dbapi)
        if lose == "after":
            raise sqlite3.OperationalError("disk I/O error")


async def test_writes_from_one_event_loop_iteration_share_a_commit(store: Store) -> None:
    commits = _Commits(store)
    await together(*(store.commit(opened(f"cmd_{number}")[0]) for number in range(32)))
    assert commits.count == 1


async def test_a_stale_lease_renewal_is_refused_when_batched_with_a_fresh_one(store: Store) -> None:
    def renewal(saga):
        draft = draft_of(saga)
        draft.set(saga.root.command_id, lease_until_ms=99)  # no event, so only the row count can detect it
        return draft.unit()

    stale, fresh = await accept(store, "cmd_a"), await accept(store, "cmd_b")
    await store.commit(noted(stale)[0])
    assert outcomes(await together(store.commit(renewal(stale)), store.commit(renewal(fresh)))) == ["Stale", None]
    assert [(await stored(store, name)).root.lease_until_ms for name in ("cmd_a", "cmd_b")] == [None, 99]


@pytest.mark.parametrize("lose", ["before", "after"])
async def test_lost_commit_response_raises_unknown_commit_for_the_whole_batch(store: Store, lose: str) -> None:
    saga = await accept(store, "cmd_a")
    commits = _Commits(store)
    commits.lose = lose
    unit, after = noted(saga)
    results = await together(store.commit(unit), store.transact(lambda _: 7), store.commit(opened("cmd_b")[0]))
    assert outcomes(results) == ["UnknownCommit"] * 3
    written = await stored(store, "cmd_a")
    assert written == (after if lose == "after" else saga)
    await store.commit(noted(written)[0])


async def test_commit_on_a_full_disk_raises_unavailable_and_writes_nothing(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    _Commits(store).lose = "full"
    with pytest.raises(StoreUnavailable, match="free some space"):
        await store.commit(noted(saga)[0])
    assert await stored(store, "cmd_a") == saga
    await store.commit(noted(saga)[0])


async def test_stale_write_is_still_reported_as_stale_when_the_commit_is_lost(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    await store.commit(noted(saga)[0])
    _Commits(store).lose = "after"
    results = await together(store.commit(noted(saga)[0]), store.commit(opened("cmd_b")[0]))
    assert outcomes(results) == ["Stale", "UnknownCommit"]


async def test_batch_without_successful_writes_is_not_committed(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    await store.commit(noted(saga)[0])
    commits = _Commits(store)
    assert outcomes(await together(store.commit(noted(saga)[0]))) == ["Stale"]
    assert commits.count == 0


async def test_failed_statement_rolls_back_its_batch_and_the_store_stays_usable(store: Store) -> None:
    def full(_conn: Any, _cursor: Any, statement: str, *_: Any) -> None:
        if statement.startswith("SELECT 'full'"):
            raise sqlite3.OperationalError("database or disk is full")

    event.listen(store.engine, "before_cursor_execute", full)

    def breaking(conn: Connection) -> None:
        apply_unit(conn, opened("cmd_a")[0])
        conn.exec_driver_sql("SELECT 'full'")

    assert outcomes(await together(store.transact(breaking))) != [None]
    assert await store.hot(lambda conn: registry.find(conn, "cmd_a")) is None
    await accept(store, "cmd_a")


async def test_invalid_unit_does_not_fail_the_rest_of_its_batch(store: Store) -> None:
    poison = CommitUnit(root_id="cmd_p", new_commands=(command("cmd_p", params=object()),))
    good = [opened(f"cmd_{name}")[0] for name in "ab"]
    results = await together(store.commit(good[0]), store.commit(poison), store.commit(good[1]))
    assert outcomes(results)[::2] == [None, None]
    assert isinstance(results[1], Exception)


async def test_changing_an_immutable_column_raises(store: Store) -> None:
    draft = draft_of(await accept(store, "cmd_a"))
    draft.set("cmd_a", workflow_id="wf_other")
    assert outcomes(await together(store.commit(draft.unit()))) == ["AssertionError"]


@pytest.mark.parametrize("kept", [0, 256])
async def test_every_column_that_may_change_is_stored(store: Store, monkeypatch: pytest.MonkeyPatch, kept: int) -> None:
    monkeypatch.setattr(statements, "COLUMN_SETS_MAX", kept)
    monkeypatch.setattr(statements, "_COMPILED", {})
    saga = await accept(store, "cmd_a")
    values: dict[str, Any] = {"phase": Phase.UNWINDING, "state": State.FAILED, "human_review_required": True}
    values["compensation_state"] = CompensationState.DONE
    for place, name in enumerate(COMMAND.mutable):
        if name not in {"version", *values}:
            values[name] = place if name.endswith(("_ms", "_count", "_epoch", "_seq")) else f"v{place}"
    draft = draft_of(saga)
    draft.set("cmd_a", **values)
    await store.commit(draft.unit())
    assert await stored(store, "cmd_a") == draft.committed()


async def test_a_locked_database_is_unavailable_and_nothing_is_written(
    database: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("execution.store.drivers.engine.BUSY_TIMEOUT", "PRAGMA busy_timeout=1")
    store = open_store(database)
    other = sqlite3.connect(database, isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    with pytest.raises(StoreUnavailable):
        await store.commit(opened("cmd_a")[0])
    other.execute("ROLLBACK")
    other.close()
    await store.commit(opened("cmd_a")[0])
    await store.close()


async def test_writes_exceeding_one_batch_are_all_committed_in_order(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(executors, "BATCH_MAX", 7)
    saga = await accept(store, "cmd_a")
    units = []
    for _ in range(40):
        unit, saga = noted(saga)
        units.append(unit)
    assert outcomes(await together(*(store.commit(unit) for unit in units))) == [None] * 40
    assert await stored(store, "cmd_a") == saga


async def test_full_write_queue_rejects_immediately(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(executors, "WAITING_MAX", 2)
    taken = [store.commit(opened(f"cmd_{number}")[0]) for number in range(2)]
    with pytest.raises(StoreUnavailable):
        store.commit(opened("cmd_2")[0])
    assert outcomes(await together(*taken)) == [None, None]


async def test_cancelled_caller_does_not_affect_its_batch(store: Store) -> None:
    first = asyncio.ensure_future(store.commit(opened("cmd_a")[0]))
    second = store.commit(opened("cmd_b")[0])
    first.cancel()
    assert outcomes(await together(second)) == [None]
    assert await store.hot(lambda conn: registry.find(conn, "cmd_a")) is not None


@pytest.mark.parametrize("make", [ThreadExecutor, InlineExecutor])
async def test_close_finishes_pending_writes_and_rejects_new_ones(
    database: Path, make: Callable[[], ThreadExecutor | InlineExecutor]
) -> None:
    store = open_store(database, executor=make())
    taken = store.commit(opened("cmd_a")[0])
    await store.close()
    assert outcomes(await together(taken)) == [None]
    with pytest.raises(StoreClosed):
        store.commit(opened("cmd_b")[0])


async def test_batched_reads_see_acknowledged_writes_without_committing(store: Store) -> None:
    await accept(store, "cmd_a")
    commits = _Commits(store)
    found = await together(*(store.hot(lambda conn: registry.find(conn, "cmd_a")) for _ in range(5)))
    assert len({row.command_id for row in found}) == 1
    assert commits.count == 0


async def test_a_read_cannot_write(store: Store) -> None:
    with pytest.raises((StoreUnavailable, StoreUnusable)):
        await store.read(lambda conn: apply_unit(conn, opened("cmd_a")[0]))


@pytest.mark.parametrize("boundary", ["before", "after"])
async def test_executor_killed_at_a_commit_boundary_acknowledges_nothing(boundary: str) -> None:
    armed: list[InlineExecutor] = []

    def die() -> None:
        for executor in armed:
            executor.kill()

    executor = InlineExecutor(**{f"{boundary}_commit": die})
    store = open_store(":memory:", executor=executor)
    await accept(store, "cmd_a")
    armed.append(executor)
    waiting = asyncio.ensure_future(store.commit(opened("cmd_b")[0]))
    later = asyncio.ensure_future(store.commit(opened("cmd_c")[0]))
    for _ in range(5):
        await asyncio.sleep(0)
    swallowed = asyncio.ensure_future(store.commit(opened("cmd_d")[0]))
    await asyncio.sleep(0)
    assert executor.dead
    assert not any(task.done() for task in (waiting, later, swallowed))
    written = run_sync(store, lambda conn: registry.find(conn, "cmd_b"))
    assert (written is not None) == (boundary == "after")
    for task in (waiting, later, swallowed):
        task.cancel()
    await store.close()


async def test_inline_executor_commits_deterministically() -> None:
    assert await _traced() == await _traced()


async def _traced() -> list[Any]:
    trace: list[Any] = []
    executor = InlineExecutor(before_commit=lambda: trace.append("commit"))
    store = open_store(":memory:", executor=executor)

    async def client(name: str) -> None:
        saga = await accept(store, f"cmd_{name}")
        for _ in range(3):
            unit, saga = noted(saga)
            await store.commit(unit)
            trace.append(name)

    await together(*(client(name) for name in "abc"))
    await store.close()
    return trace


def test_a_lost_commit_has_a_stable_code() -> None:
    assert UnknownCommit.code == "unknown_commit"
