"""After a power loss, acknowledged commands survive and every sent request is on record."""

import os
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.faults.crash.power import Life, cut, lived, scratch
from tests.faults.crash.recording import compiler
from tests.support.sampling import sampled

CUTS: Final = sampled(20, full=120)
"""Random instants, besides one after each promise. `make soak` makes 4,000."""
CUTS_OF_FAULTS: Final = 40
PROPOSALS: Final = 3
SEED: Final = 1
BROKEN_PROMISE: Final = re.compile(r"cmd_\w+ was (acknowledged|approved|said to have ended) and")
needs_compiler = pytest.mark.skipif(
    compiler() is None and os.environ.get("CI") != "true", reason="no C compiler (cc or gcc) to build the recorder with"
)


@pytest.fixture
def left() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="remit-power-", dir=scratch()) as folder:
        yield Path(folder)


def told(life: Life) -> tuple[int, bool, bool]:
    """How many commands were acknowledged, and whether an end and an approval were told, too."""
    promises = life.promises
    acknowledged = {promise.command_id for promise in promises}
    return len(acknowledged), any(p.ended for p in promises), any(p.approved for p in promises)


@needs_compiler
@pytest.mark.behaviour("law.power")
async def test_acknowledged_commands_and_sent_requests_survive_a_power_loss(tmp_path: Path, left: Path) -> None:
    life = await lived(tmp_path, proposals=PROPOSALS)
    assert told(life) == (PROPOSALS, True, True)
    assert len(life.writes) >= len(life.sent) > 1
    found = await cut(life, left, CUTS, SEED)
    assert (found.made, found.wrong) == (CUTS + len(life.promises), [])


@needs_compiler
@pytest.mark.parametrize("fault", ["relaxed", "early"])
async def test_power_loss_check_detects_a_store_that_is_not_durable(tmp_path: Path, left: Path, fault: str) -> None:
    life = await lived(tmp_path, ("-m", "tests.faults.crash.faulty", fault), proposals=1)
    found = await cut(life, left, CUTS_OF_FAULTS, SEED)
    assert any(BROKEN_PROMISE.search(each) for each in found.wrong), found.wrong
    assert any("no attempt says so" in each for each in found.wrong), found.wrong
