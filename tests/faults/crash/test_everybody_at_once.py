"""A gateway, four workers, the console and commands on one journal, all at once: SQLite has one writer, others wait."""

import asyncio
import signal
from pathlib import Path
from typing import Final

import pytest

from capabilities.keys import load_operator_key
from tests.faults.crash.child import Trap, gateway_main, worker_main
from tests.server.console.visitor import Visitor
from tests.stage.processes import Forked
from tests.stage.scene import OPERATOR, Scene, staged
from tests.stage.starter import launching
from tests.support.transport.retrying_agents import ARTICLES, Agents, authorised
from tests.system.e2e.http_world import listening
from tests.system.e2e.world import ForkingHome, Home

WORKERS: Final = 4
PAGES: Final = ("/", "/commands", "/freezes")
COMMANDS: Final = (("ls",), ("review", "ls"), ("access", "open", "--agent", "other"), ("audit",))


@pytest.mark.behaviour("incident.84")
async def test_concurrent_processes_share_one_sqlite_journal_without_lock_errors(tmp_path: Path) -> None:
    async with staged(tmp_path / "home") as scene:
        _, tokens = await authorised(scene)
        agents = Agents(url=f"http://127.0.0.1:{scene.at.config.settings.http.port}/mcp", tokens=tokens)
        gateway = Forked(gateway_main, str(scene.home), Trap(), log=tmp_path / "gateway.log")
        names = [f"worker-{number}" for number in range(WORKERS)]
        started = [Forked(worker_main, str(scene.home), name, Trap(), log=tmp_path / f"{name}.log") for name in names]
        with listening([*launching(), "console", "--home", str(scene.home)]) as console:
            async with asyncio.TaskGroup() as group:
                for number in range(2):
                    group.create_task(agents.propose(ARTICLES[number::2]))
                group.create_task(
                    reads(Visitor(None, console.url.replace("127.0.0.1", "remit.localhost")), scene.home, agents.over)
                )
                group.create_task(commands(ForkingHome(scene.home), agents.over))
                await asyncio.gather(*(published(scene, agents, article) for article in ARTICLES))
                agents.over.set()
        for process in (gateway, *started):
            process.send(signal.SIGTERM)
            assert await asyncio.to_thread(process.ended) == 0, process.log.read_text()
            said = process.log.read_text()
            assert not [word for word in ("locked", "unavailable", "Traceback") if word in said], said
        outside = await asyncio.to_thread(scene.sandbox.outside)
        assert sorted(post.title for post in outside.live) == [f"On {article}" for article in ARTICLES]
        assert (scene.lies, await scene.verified()) == ([], [])


async def published(scene: Scene, agents: Agents, article: str) -> None:
    """By its agent's proposal, a person's command and whichever worker."""
    command_id = await agents.insisted(article)
    await scene.until(command_id, lambda view, saga: view.state == "AWAITING_APPROVAL", approving_it=False)
    approved = await asyncio.to_thread(ForkingHome(scene.home).approve, command_id)
    assert approved.code == 0, approved.stdout
    await scene.until(command_id, lambda view, saga: view.state == "SUCCESS")


async def reads(visitor: Visitor, home: Path, over: asyncio.Event) -> None:
    """A person at the console, who never stops looking."""
    key = load_operator_key(home / "operators" / f"{OPERATOR}.pem")
    assert (await visitor.logs_in(key=key)).status_code == 200
    while not over.is_set():
        assert [(await visitor.get(path)).status_code for path in PAGES] == [200] * len(PAGES)
    await visitor.leaves()


async def commands(home: Home, over: asyncio.Event) -> None:
    """Another at a terminal, who reads and writes."""
    while not over.is_set():
        for words in COMMANDS:
            done = await asyncio.to_thread(home.remit, *words)
            assert done.code == 0, done.stdout + done.stderr
