"""Kills the worker while a real WordPress handles its request.

An armed write sleeps after storing its row, which sets the kill point. The result must be one post with the approved
content, no stray draft and at most one message. `test_real_faults.py` and `test_real_edits.py` kill before the row.
"""

from pathlib import Path
from typing import Any

from tests.support.services import Mailbox, WordPress, wait_until
from tests.system.e2e.real import (
    RealHome,
    WorkerProcess,
    fresh_name,
    mails_of,
    real_home,
    rows_of,
    statuses_of,
    wait_until_taken,
    working,
)
from tests.system.e2e.world import Agent, agent, answer

ROW_MAX_S = 30.0
SLEEP_S = 3.0


def proposal(name: str, version: int = 1) -> dict[str, Any]:
    return {
        "article_id": name,
        "version": version,
        "site": "blog",
        "title": f"Killed at work {name}",
        "content": f"# Water\n\nVersion {version} of {name}.",
        "notify": ["team"],
        "wait_seconds": 0,
    }


class Killing:
    """One article; at each of its writes the worker is killed while the site works on it."""

    def __init__(self, home: RealHome, site: WordPress, worker: WorkerProcess, writer: Agent, name: str) -> None:
        self.home, self.site, self.worker, self.writer, self.name = home, site, worker, writer, name

    async def propose(self, version: int) -> str:
        accepted = answer(await self.writer.call("propose_publish", **proposal(self.name, version)))
        return str(accepted["command_id"])

    async def waits_for_approval(self, command_id: str) -> str:
        found = await self.writer.settled(command_id)
        assert (found["state"], found["live"]) == ("AWAITING_APPROVAL", False)
        return str(found["approval"]["content_hash"])

    async def is_live(self, command_id: str, version: int) -> None:
        found = await self.writer.settled(command_id)
        assert (found["state"], found["live"], found["done"]) == ("SUCCESS", True, True)
        (live,) = (row for row in rows_of(self.site, self.name) if row.status == "publish")
        assert f"Version {version} of {self.name}." in live.content

    def arm(self) -> None:
        self.site.arm_next_write(after_s=SLEEP_S)

    def kill_at_work(self, status: str, text: str) -> None:
        wait_until_taken(self.site)
        wait_until(lambda: self.has_row(status, text), timeout_s=ROW_MAX_S)
        self.worker.restart()

    def has_row(self, status: str, text: str) -> bool:
        return any(row.status == status and text in row.content for row in rows_of(self.site, self.name))

    def owners_lost(self, command_id: str) -> list[str]:
        """Steps whose worker was killed between send and answer: no answer was journaled, the next one found doubt."""
        lost = [event for event in self.home.events(command_id) if event["type"] == "OUTCOME_LOST"]
        return [event["step"] for event in lost if event["body"].get("code") == "owner_lost"]


async def test_worker_killed_at_each_write_leaves_one_post_and_one_email_per_version(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    home, name = real_home(tmp_path, wordpress, smtp), fresh_name()
    home.issue("--uses", "2")
    async with agent(home, "--no-worker") as writer:
        with working(home) as worker:
            killing = Killing(home, wordpress, worker, writer, name)
            killing.arm()
            first = await killing.propose(1)
            killing.kill_at_work("draft", "Version 1")
            approved = await killing.waits_for_approval(first)
            assert statuses_of(wordpress, name) == ["draft"]

            killing.arm()
            with home.approving(first, approved):
                killing.kill_at_work("publish", "Version 1")
            await killing.is_live(first, 1)
            assert (statuses_of(wordpress, name), mails_of(smtp, name)) == (["publish"], 1)

            second = await killing.propose(2)
            approved = await killing.waits_for_approval(second)
            assert killing.has_row("publish", "Version 1")
            killing.arm()
            with home.approving(second, approved):
                killing.kill_at_work("publish", "Version 2")
            await killing.is_live(second, 2)
            assert (statuses_of(wordpress, name), mails_of(smtp, name)) == (["publish"], 2)
    assert [row["status"] for row in home.publications()] == ["published", "published"]
    assert killing.owners_lost(first) == ["CREATE_WORDPRESS_DRAFT", "PUBLISH_WORDPRESS_POST"]
    assert killing.owners_lost(second) == ["PUBLISH_WORDPRESS_POST"]
    assert home.remit("verify").document["ok"] is True
