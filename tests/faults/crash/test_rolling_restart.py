"""Old and new processes overlap, and the old one is told to end while it works."""

from functools import partial
from pathlib import Path

import pytest

from tests.faults.crash.rounds import WRITES, play, replaced_at
from tests.stage.judging import all_right, play_all, published_once


@pytest.mark.behaviour("incident.32")
@pytest.mark.behaviour("upgrade.overlap")
async def test_rolling_restart_finishes_commands_without_duplicate_effects(tmp_path: Path) -> None:
    acts = {what: partial(replaced_at, WRITES.index(what)) for what in ("draft", "post", "message")}
    reports = await play_all(
        [partial(play, f"replaced before {w}", tmp_path / w, act, published_once) for w, act in acts.items()]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)
