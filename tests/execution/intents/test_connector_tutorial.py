"""The tutorial's connector keeps its promises when responses are lost and others write too."""

import json
import os

import pytest

from tests.support.connectors import call, connected, connector_home, message
from tests.support.manual import connector_block, percents


def rollout(percent):
    return {"flag": "checkout", "percent": percent}


def someone_writes(folder, version, percent):
    (folder / f"checkout.{version}.json").write_text(json.dumps({"version": version, "percent": percent}))


@pytest.fixture
def desk(tmp_path):
    (tmp_path / "flags.py").write_text(connector_block("python"))
    return connector_home(tmp_path / "home", flags={"file": str(tmp_path / "flags.py"), "folder": str(tmp_path)})


def around_link(monkeypatch, fault):
    """Let `fault` make the next link to a flag's file."""
    link = os.link

    def faulty(source, target, **options):
        if "checkout" not in os.path.basename(target):
            return link(source, target, **options)
        monkeypatch.setattr(os, "link", link)
        return fault(lambda: link(source, target))

    monkeypatch.setattr(os, "link", faulty)


async def test_a_lost_response_leaves_one_change(desk, tmp_path, monkeypatch):
    def lose(link):
        link()
        raise ConnectionError

    around_link(monkeypatch, lose)
    async with connected(desk) as agent:
        assert (await agent.run("flags_set", rollout(5)))["state"] == "SUCCESS"
    assert percents(tmp_path) == [5]


async def test_a_change_at_the_last_moment_is_not_overwritten(desk, tmp_path, monkeypatch):
    def race(link):
        someone_writes(tmp_path, 1, 70)
        link()

    around_link(monkeypatch, race)
    async with connected(desk) as agent:
        assert "Someone else" in message(await agent.run("flags_set", rollout(5)))
    assert percents(tmp_path) == [70]


async def test_a_plan_is_undone_but_not_over_a_later_change(desk, tmp_path):
    async with connected(desk) as agent:
        plan = await agent.run_plan(call("flags_set", **rollout(5)), call("flags_set", **rollout(50)))
        assert (await agent.undo(plan))["state"] == "SUCCESS"
        done = await agent.run("flags_set", rollout(20))
        someone_writes(tmp_path, 6, 70)
        assert "is now at 70%" in message(await agent.propose_undo(done))
    assert percents(tmp_path) == [5, 50, 5, 0, 20, 70]
