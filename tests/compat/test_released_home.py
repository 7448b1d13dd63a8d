"""A home written by the last release opens, and its in-flight commands finish with one effect each.

A changed marker would duplicate a post here, a changed key or fingerprint would break deduplication, and a changed
policy hash or signed text would leave a command waiting.
"""

import asyncio
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.desk import Desk, Finished
from tests.e2e.http_world import http_agent, reachable, token_of
from tests.e2e.world import COMMAND_MAX_S, Home, environment
from tests.pictures import png
from tests.services import wait_until

pytestmark = pytest.mark.xdist_group("compat")
RELEASED = (sys.executable, "-P", "-m", "server")
LISTINGS = (("ls",), ("ls", "--articles"), ("acts",), ("token", "ls"), ("decision", "ls"), ("verify",))


@dataclass(frozen=True)
class ReleasedHome(Home):
    source: Path

    def remit(self, *arguments):
        command = [*RELEASED, *arguments, "--home", str(self.path), "--json"]
        done = subprocess.run(command, env=self.variables, capture_output=True, text=True, timeout=COMMAND_MAX_S)
        return Finished(done.returncode, done.stdout, done.stderr)

    @property
    def variables(self):
        return environment(PYTHONPATH=str(self.source))


def article(name, **changes):
    content = "A wrapped\nline with `code` and a note.[^1]\n\n[^1]: The note."
    return {"article_id": name, "title": f"Über 咖啡 & {name}", "content": content, "notify": ["team"], **changes}


def json_paths(value, path=""):
    if isinstance(value, dict):
        return {path}.union(*(json_paths(item, f"{path}.{key}") for key, item in value.items()))
    if isinstance(value, list):
        return {path}.union(*(json_paths(item, f"{path}[]") for item in value))
    return {path}


async def write_history(old, token, proposals):
    """Leave each command in the state that its name describes, and return the command ids by name."""
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            for name in ("finished", "waiting", "approved", "rejected", "interrupted"):
                ids[name] = (await agent.propose(**proposals[name]))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
            assert old.approve(ids["finished"]).code == 0
            assert (await agent.settled(ids["finished"]))["state"] == "SUCCESS"
        committed = old.path.parent / "committed"
        old.sandbox.arm(match="POST /wp-json/wp/v2/posts/", kind="pause_after_commit", signal=str(committed))
        assert old.approve(ids["interrupted"]).code == 0
        await asyncio.to_thread(wait_until, committed.exists, timeout_s=COMMAND_MAX_S)
        server.process.kill()
    assert old.approve(ids["approved"]).code == 0
    with reachable(old, "--no-worker", command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            ids["queued"] = (await agent.propose(**proposals["queued"]))["command_id"]
    return ids


async def test_a_released_home_opens_and_its_commands_finish(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    token = token_of(old, "--uses", "20", "--open", "20")
    proposals = {name: article(name) for name in ("finished", "waiting", "approved", "rejected", "interrupted")}
    proposals["queued"] = article("queued", featured_image=old.stored("lead.png", png(1)))
    ids = await write_history(old, token, proposals)

    reads = [*LISTINGS, *((verb, ids["finished"]) for verb in ("status", "why", "journal"))]
    reads.append(("approve", ids["waiting"], "--show"))
    before = {words: old.remit(*words).document for words in reads}
    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    for words, document in before.items():
        assert json_paths(document) - json_paths(new.remit(*words).document) == set(), words

    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            for name, proposal in proposals.items():
                assert (await agent.propose(**proposal))["command_id"] == ids[name]
            assert new.remit("reject", ids["rejected"], "--reason", "not needed").code == 0
            for name in ("waiting", "queued"):
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
                assert new.approve(ids[name]).code == 0
            states = {name: (await agent.settled(command_id))["state"] for name, command_id in ids.items()}
            assert states == dict.fromkeys(ids, "SUCCESS") | {"rejected": "COMPENSATED"}
            effects = new.sandbox.effects()
            assert sorted(post["status"] for post in effects["posts"]) == ["publish"] * 5 + ["trash"]
            assert len(effects["messages"]) == 5

            update = (await agent.propose(**article("finished", version=2, content="Updated.")))["command_id"]
            assert (await agent.settled(update))["state"] == "AWAITING_APPROVAL"
            assert new.approve(update).code == 0
            updated = await agent.settled(update)
            assert (updated["state"], updated["url"]) == ("SUCCESS", before["status", ids["finished"]]["url"])
        assert new.remit("audit", "--pace", "0").document["findings"] == []
    assert new.remit("verify").code == 0


@pytest.mark.services
def test_the_release_cannot_open_a_journal_that_moved_to_postgresql(release, tmp_path, postgres_url):
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    original = new.settings.read_text()
    assert new.remit("move-to-postgresql", postgres_url).code == 0
    new.settings.write_text(original)
    assert old.remit("ls").error == "store_too_new"
