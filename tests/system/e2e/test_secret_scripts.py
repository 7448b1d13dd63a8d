"""A real process starts without the values of its secrets' scripts, and publishes once they are there."""

import asyncio
import os

import pytest

from remit import Unavailable
from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.ports import worker_systems
from tests.support.backups import write_script
from tests.support.desk import furnish
from tests.system.e2e.world import Home, agent

SECTIONS = """
[notify.chat]
format = "slack"
url_file = "secrets/failing"
[notify.hook]
url_file = "secrets/failing"
secret_file = "secrets/failing"
[service.crm]
url_file = "secrets/failing"
[monitoring]
kind = "healthchecks"
url_file = "secrets/failing"
api_key_file = "secrets/failing"
[github]
owner = "acme"
repo = "articles"
token_file = "secrets/failing"
[site.blog.cloudflare]
zone = "0123456789abcdef0123456789abcdef"
token_file = "secrets/failing"
"""


async def test_a_site_waits_for_its_script_and_follows_a_refused_password(home: Home, tmp_path) -> None:
    file, vault = home.path / "secrets/blog.password", tmp_path / "vault"
    password = file.read_text()
    os.mkfifo(pipe := tmp_path / "pipe")
    write_script(file, f"cat {vault} || cat {pipe}")
    home.issue()
    async with agent(home) as writer:
        command_id = (await writer.propose(wait_seconds=0))["command_id"]
        vault.write_text(password)
        await asyncio.to_thread(pipe.write_text, "an outdated password")
        async with asyncio.timeout(120):
            while (status := await writer.settled(command_id))["state"] != "AWAITING_APPROVAL":
                assert not status["done"], status
                await asyncio.sleep(0.25)
        assert home.approve(command_id).code == 0
        assert (await writer.settled(command_id))["state"] == "SUCCESS"


async def test_a_worker_starts_while_scripts_fail_and_no_call_reaches_their_adapters(tmp_path) -> None:
    desk = furnish(tmp_path, installation="test", url="http://127.0.0.1:1", smtp_port=1)
    failing = write_script(tmp_path / "secrets/failing", "exit 1")
    desk.rewrite("secrets/blog.password", "secrets/failing")
    desk.settings.write_text(desk.settings.read_text() + SECTIONS)
    async with open_installation(load_config(tmp_path)) as at:
        outside = worker_systems(at)
        ports = outside.ports
        by_name = (ports.wordpress, ports.caches, ports.webhooks, ports.services)
        for adapter in (ports.monitoring, ports.repository, *(each for named in by_name for each in named.values())):
            with pytest.raises(Unavailable):
                await adapter.probe()
        await outside.aclose()
    failing.unlink()
