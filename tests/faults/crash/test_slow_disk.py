"""Remit stays correct when every fsync takes 200 ms."""

import asyncio
import json
import os
import tempfile
from pathlib import Path
from typing import Final

import pytest

from tests.faults.crash.preloaded import PreloadedHome
from tests.faults.crash.recording import compiled, compiler
from tests.system.e2e.world import Home, agent

SLOW: Final = Path(__file__).with_name("slow_disk.c")
SYNC_US: Final = 200_000


@pytest.mark.skipif(
    compiler() is None and os.environ.get("CI") != "true",
    reason="no C compiler (cc or gcc) to build the slow disk with",
)
@pytest.mark.behaviour("incident.85")
async def test_article_is_published_once_on_a_slow_disk_and_doctor_reports_slow_fsync(
    tmp_path: Path,
) -> None:
    extra = {"LD_PRELOAD": str(compiled(SLOW, tmp_path)), "SLOW_SYNC_US": str(SYNC_US)}
    await asyncio.to_thread(Home.made(tmp_path / "home").issue)
    home = PreloadedHome(tmp_path / "home", extra=extra)
    with tempfile.TemporaryFile("w+") as log:
        async with agent(home, log=log, extra=extra) as writer:
            command_id = (await writer.propose(notify=["team"]))["command_id"]
            assert (await writer.settled(command_id))["state"] == "AWAITING_APPROVAL"
            approved, report = await asyncio.gather(
                asyncio.to_thread(home.approve, command_id), asyncio.to_thread(home.remit, "doctor")
            )
            ended = await writer.settled(command_id)
            effects = home.sandbox.effects()
        log.seek(0)
        said = log.read()
    assert approved.code == 0, approved.stdout
    assert (ended["state"], ended["live"], ended["done"]) == ("SUCCESS", True, True)
    assert [post["status"] for post in effects["posts"]] == ["publish"]
    assert len(effects["messages"]) == 1
    assert "fsync_slow" in {symptom["code"] for symptom in report.document["symptoms"]}
    assert "error" not in {json.loads(line)["level"] for line in said.splitlines()}, said
