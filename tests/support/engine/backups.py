"""Backs up and restores a SQLite journal, and settles the commands in the restored copy."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from execution.core.states import Verdict
from execution.engine.orchestrator import run_saga
from execution.proposal import CommandView
from tests.support.operators import ruled
from tests.system.integration.world import Process, World


def backed_up(world: World) -> Path:
    """A copy of the journal as it is now."""
    backup = world.path / "backup.db"
    with closing(sqlite3.connect(world.database)) as conn, closing(sqlite3.connect(backup)) as target:
        conn.backup(target)
    return backup


async def looked(world: World, restored: Process, command_id: str) -> CommandView:
    """What the restored journal says once that process has found out what it could."""
    for _ in range(6):
        await run_saga(restored.worker.env, command_id)
        world.clock.move_on(60)
    view = await restored.status.view(command_id)
    assert view is not None
    return view


async def answer(world: World, restored: Process, review_id: str, verdict: Verdict) -> None:
    review = await restored.operations.review(review_id)
    assert review is not None
    ruling = ruled(review, verdict, "olivia", "looked", world.clock.now_ms())
    await restored.operations.request_ruling(review_id, **ruling)


def saved(home: Path) -> None:
    """A backup of the journal, and of the archives that there are."""
    with closing(sqlite3.connect(home / "remit.db")) as source, closing(sqlite3.connect(home / "backup")) as target:
        source.backup(target)
    if (home / "archives").exists():
        shutil.copytree(home / "archives", home / "saved")


def put_back(home: Path) -> None:
    for file in home.glob("remit.db-*"):
        file.unlink()
    shutil.copy(home / "backup", home / "remit.db")
    if (home / "saved").exists():
        shutil.rmtree(home / "archives")
        shutil.copytree(home / "saved", home / "archives")
