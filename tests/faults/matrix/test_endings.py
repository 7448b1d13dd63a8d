"""What is compensated or kept after a rejection, an expired approval or a permanent refusal."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from execution.core.command import SagaState
from execution.core.states import ReviewKind, Verdict
from execution.proposal import CommandView
from tests.faults.matrix.cases import POSTS, judged
from tests.stage.judging import Judge, unwound
from tests.stage.scene import Scene, is_quiet, staged

TABLE = "remit_publications"
REFUSED = {
    "status": 403,
    "headers": {"Content-Type": "application/json"},
    "body": '{"code": "rest_cannot_publish", "message": "no", "data": {"status": 403}}',
}


@asynccontextmanager
async def at_the_gate(path: Path, **staging: object) -> AsyncIterator[tuple[Scene, str]]:
    """Everything before the pivot is done, and a person is asked."""
    async with staged(path, **staging) as scene, scene.working():  # type: ignore[arg-type]  # its own keywords
        command_id = await scene.propose()
        await scene.until(command_id, _asks, approving_it=False)
        yield scene, command_id


async def wrong(scene: Scene, seen: tuple[CommandView, SagaState], judge: Judge) -> list[str]:
    """What is not as it should be, and then what is there."""
    found, outside = await judged(scene, *seen, judge)
    return [*found, str(outside)] if found else []


@pytest.mark.behaviour("law.compensation")
async def test_rejected_command_is_compensated_in_reverse_order_and_verified(tmp_path: Path) -> None:
    async with at_the_gate(tmp_path / "home") as (scene, command_id):
        await scene.reject(command_id)
        view, saga = await scene.until(command_id, is_quiet)
        assert view.ending == "rejected"
        assert await wrong(scene, (view, saga), unwound) == []


async def test_command_is_compensated_when_its_approval_request_expires(tmp_path: Path) -> None:
    async with staged(tmp_path / "home", approval_ttl_s=2.0) as scene, scene.working():
        view, saga = await scene.until(await scene.propose(), is_quiet, approving_it=False)
        assert view.ending == "approval_expired"
        assert await wrong(scene, (view, saga), unwound) == []


async def test_permanent_failure_before_the_pivot_compensates_earlier_steps(tmp_path: Path) -> None:
    async with staged(tmp_path / "home") as scene, scene.working():
        await asyncio.to_thread(rename_table, scene, TABLE, "elsewhere")
        view, saga = await scene.until(await scene.propose(), is_quiet)
        assert await wrong(scene, (view, saga), unwound) == []


async def test_permanent_failure_of_the_pivot_compensates_the_command(tmp_path: Path) -> None:
    async with at_the_gate(tmp_path / "home") as (scene, command_id):
        scene.sandbox.arm(f"POST {POSTS}/", "status_before", **REFUSED)
        view, saga = await scene.until(command_id, is_quiet)
        assert await wrong(scene, (view, saga), unwound) == []


async def test_validation_findings_open_a_review_and_abandoning_compensates(tmp_path: Path) -> None:
    changes = {"[site.blog.require]\n": "[site.blog.require]\nmeta_description = true\n"}
    async with staged(tmp_path / "home", changes=changes) as scene, scene.working():
        command_id = await scene.propose()
        view, saga = await scene.until(command_id, is_quiet)
        assert (view.state, view.live) == ("NEEDS_REVIEW", False)
        (asked,) = [review for review in saga.reviews if review.closed_at_ms is None]
        assert asked.kind is ReviewKind.VALIDATION_FINDINGS
        assert "meta_description" in asked.facts
        await scene.rule(asked, Verdict.ABANDON)
        view, saga = await scene.until(command_id, lambda view, saga: saga.root.is_terminal)
        assert await wrong(scene, (view, saga), unwound) == []


@pytest.mark.behaviour("incident.9")
@pytest.mark.behaviour("law.pivot")
async def test_permanent_record_failure_after_the_pivot_does_not_unpublish(tmp_path: Path) -> None:
    async with at_the_gate(tmp_path / "home") as (scene, command_id):
        await asyncio.to_thread(rename_table, scene, TABLE, "elsewhere")
        view, saga = await scene.until(command_id, is_quiet)
        assert (view.state, view.phase, view.live, view.done) == ("NEEDS_REVIEW", "POST_PIVOT", True, False)
        (asked,) = [review for review in saga.reviews if review.closed_at_ms is None]
        assert asked.kind is ReviewKind.DEAD_LETTER
        outside = await asyncio.to_thread(scene.sandbox.outside)
        assert (len(outside.live), outside.mails) == (1, ())  # what cannot be taken back waits for what came before

        await asyncio.to_thread(rename_table, scene, "elsewhere", TABLE)
        await scene.rule(asked, Verdict.CONTINUE)
        view, saga = await scene.until(command_id, lambda view, saga: saga.root.is_terminal)
        outside = await asyncio.to_thread(scene.sandbox.outside)
        assert (view.state, view.live, view.done) == ("SUCCESS", True, True)
        assert ([row.status for row in outside.rows], len(outside.mails), len(outside.live)) == (["published"], 1, 1)
        assert await scene.verified() == []
        assert [lie for lie in scene.lies if "row" not in lie] == []  # there was no table to find a row in


def rename_table(scene: Scene, old: str, new: str) -> None:
    """The customer's administrator moves the table away, or back."""
    connection = sqlite3.connect(scene.home / "sandbox" / "publications.db", timeout=60)
    with connection:
        connection.execute(f"ALTER TABLE {old} RENAME TO {new}")
    connection.close()


def _asks(view: CommandView, saga: SagaState) -> bool:
    return view.state == "AWAITING_APPROVAL"
