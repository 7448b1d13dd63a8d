"""Several hosts of one installation, each with its own home, that send to one sandbox."""

from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import dataclass, replace

import pytest

from execution.bus.memory import MemoryBus
from execution.store import incarnation
from execution.store.access import authority
from execution.store.opening import open_store
from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.ports import StoredArtifacts
from server.jobs.journal import restore_check
from server.runtime.installation import Installation
from tests.support.availability import require_service
from tests.support.desk import Desk, furnish
from tests.system.integration.world import INSTALLATION, Process, World, proposal, world_at
from tests.testbeds.postgres_cluster import Postgres, private_postgres, program


@dataclass
class Host:
    at: Installation
    world: World
    desk: Desk
    checker: restore_check.RestoreCheck

    async def approved(self, name="article"):
        """Return a command that has yet to publish its article and send its e-mail."""
        command_id = await self.world.until_approval(proposal(article=name, slug=name, notify=["team"]))
        await self.world.approve(command_id)
        return command_id

    async def check(self):
        await self.checker.run()

    async def is_frozen(self):
        return bool(await self.at.store.hot(authority.restrictions))


class Hosts:
    def __init__(self, world, stack):
        self._world, self._stack = world, stack
        self.url = None

    async def install(self, url):
        self.url = url
        await open_store(url).close()

    def desk(self, name):
        home, sandbox = self._world.path / name, self._world.sandbox
        if not home.exists():
            home.mkdir()
            desk = furnish(home, installation=INSTALLATION, url=sandbox.url, smtp_port=sandbox.smtp_port)
            desk.rewrite(f"{home}/publications.db", f"{home.parent}/publications.db")
            desk.rewrite("[gateway]", '[checkpoints]\nfile = "checkpoints/journal.notes"\n[gateway]')
            if self.url is not None:
                desk.rewrite("[gateway]", f'[database]\nurl = "{self.url}"\n[gateway]')
        return Desk(home)

    @asynccontextmanager
    async def running(self, name):
        desk, world = self.desk(name), self._world
        async with open_installation(load_config(desk.home)) as real:
            at = replace(real, clock=world.clock)
            worker = at.worker(replace(world.ports, artifacts=StoredArtifacts(at.store)), MemoryBus())
            process = Process(at.store, worker, at.intake(), at.operations(), at.status, changed=False)
            await incarnation.record_tick(at.store, now_ms=real.clock.now_ms(), vouched_ms=0)
            checker = restore_check.RestoreCheck(real.config, real.store, real.clock, real.ids)
            if real.config.uses_postgresql:
                await checker.run()  # the first check does everything, and later ones must notice what is due
            yield Host(real, replace(world, first=process), desk, checker)

    async def start(self, name):
        return await self._stack.enter_async_context(self.running(name))

    def sent(self):
        """Return the number of live posts and of e-mails in the external systems."""
        reality = self._world.reality()
        return len(reality.live), len(reality.messages)


@pytest.fixture
async def hosts(tmp_path, monkeypatch):
    monkeypatch.setattr(restore_check, "CHECK_S", 3600)  # the tests choose which host checks first
    async with world_at(tmp_path) as world, AsyncExitStack() as stack:
        yield Hosts(world, stack)


@pytest.fixture(scope="module")
def server():
    """A server that tests may crash, with an unprivileged role `app`."""
    require_service("PostgreSQL", program("initdb"))
    with private_postgres() as made:
        made.sql("CREATE ROLE app LOGIN")
        yield made


@pytest.fixture
def pg(server):
    """The primary, with an empty database `journal`. `spare` becomes its standby or its restored backup."""
    server.sql("CREATE DATABASE journal OWNER app")
    with ExitStack() as cleanup:
        server.spare = Postgres(cleanup, {"fsync": "off"})
        yield server
    if server.process.poll() is not None:
        server.start()
    server._set("synchronous_standby_names", "")
    server._wait_for("SELECT current_setting('synchronous_standby_names') = ''")
    server.sql("DROP DATABASE journal WITH (FORCE)")
