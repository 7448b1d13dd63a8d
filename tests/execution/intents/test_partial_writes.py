"""A connector's write that took effect in part is completed by its own function, and never sent again."""

import shutil

import pytest

from tests.repo.tree import ROOT
from tests.support.connectors import connected, connector_home


@pytest.mark.parametrize(
    ("tool", "arguments", "requests", "is_missing"),
    [
        ("completed", {"lookup_finds": "incomplete"}, "apply complete", False),
        ("completed", {"lookup_finds": "incomplete", "completion": "is_lost"}, "apply complete", False),
        ("completed", {"lookup_finds": "incomplete", "completion": "is_refused"}, "apply complete", True),
        ("completed", {"lookup_finds": "data"}, "apply", False),
        ("plain", {"lookup_finds": "data"}, "apply", False),
        ("plain", {"lookup_finds": "incomplete"}, "apply", True),
    ],
)
async def test_only_an_incomplete_result_sends_a_second_request(tmp_path, tool, arguments, requests, is_missing):
    log = tmp_path / "requests"
    (home := tmp_path / "home").mkdir()
    shutil.copy(ROOT / "tests/testbeds/label_connector.py", home)
    section = {"file": "label_connector.py", "log": str(log)}
    async with connected(connector_home(home, labels=section)) as agent:
        done = await agent.run(f"labels_{tool}", arguments)
    assert (done["state"], log.read_text()) == ("SUCCESS", requests)
    assert ("The label has no owner." in done["say_to_user"]) == is_missing
