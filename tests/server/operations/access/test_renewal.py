"""`remit up` renews a token only while its decision is open and its agent is not revoked."""

import re
import shlex
import socket
from unittest.mock import AsyncMock

import pytest

from _remit import platform
from execution.store.errors import StoreUnavailable
from server.app import open_installation
from server.cli.run.renewal import TokenRenewal
from server.cli.run.up import LOCK_NAME
from server.configuration.loader import load_config, service_environment
from tests.support.access.tokens import started
from tests.support.desk import Desk
from tests.support.ports import free_port


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    return desk


@pytest.fixture
async def at(desk):
    async with open_installation(load_config(desk.home)) as at:
        yield at


async def test_the_token_is_renewed_after_sleep_until_the_decision_expires(at, monkeypatch):
    renewal, now_ms, seen = await started(at), at.clock.now_ms(), []
    for hours in (0, 0.1, 8, 25):
        monkeypatch.setattr(type(at.clock), "now_ms", lambda _, hours=hours: now_ms + int(hours * 3_600_000))
        await renewal.check()
        seen.append(renewal.file.read_text())
    assert seen[0] == seen[1] != seen[2] == seen[3]
    assert "expired" in (await started(at)).problem


@pytest.mark.parametrize("ending", [("access", "close"), ("revoke", "decision")])
async def test_restart_of_remit_up_does_not_replace_an_ended_decision(desk, at, ending):
    renewal = await started(at)
    assert (await desk.asks(*ending, renewal.decision.dec)).code == 0
    renewal.file.unlink()
    await renewal.check()
    assert "--new-access" in (await started(at)).problem
    assert not renewal.file.exists()
    await started(at, new=True)
    await renewal.check()
    assert (renewal.problem, renewal.file.exists()) == (None, True)


@pytest.mark.parametrize("revoked", [("agent", "writer"), ("client", "mcp-host:writer")])
async def test_a_new_decision_does_not_lift_a_revocation(desk, at, revoked):
    (await started(at)).file.unlink()
    assert (await desk.asks("revoke", *revoked)).code == 0
    renewal = await started(at, new=True)
    assert not renewal.file.exists()
    assert (await desk.asks(*shlex.split(re.search("`remit (.*)`", renewal.problem)[1]))).code == 0
    await renewal.check()
    assert (await desk.asks("token", "inspect", str(renewal.file))).code == 0


async def test_an_outage_of_the_journal_is_not_logged_as_a_loss_of_access(at, monkeypatch, caplog):
    renewal = await started(at)
    caplog.set_level("INFO", "remit")
    caplog.clear()
    with monkeypatch.context() as patch:
        patch.setattr(TokenRenewal, "_follow_renewals", AsyncMock(side_effect=StoreUnavailable("refused")))
        await renewal.check()
        await renewal.check()
    await renewal.check()
    assert caplog.messages == ["the journal is unavailable: refused", "the journal is available again"]
    assert renewal.problem is None


def test_a_second_remit_up_says_that_new_options_need_a_restart(desk):
    with (desk.home / LOCK_NAME).open("w") as lock:
        platform.lock_file(lock.fileno(), wait=False)
        refused = desk.remit("up", "--allow-rules")
    assert (refused.error, "need a restart" in refused.document["error"]["fix"]) == ("already_running", True)


@pytest.mark.parametrize("option", [["--allow-rules"], ["--no-rules"], ["--no-reads"], ["--ttl", "5m"]])
def test_a_second_remit_up_installs_no_client_if_it_would_ignore_an_option(desk, tmp_path, option):
    client = tmp_path / "client.json"
    words = ("up", *option, "--for", "claude-code", "--install-in", str(client))

    def start_and_fail(*options):
        """A busy port ends the start just after the options were recorded."""
        with socket.create_server(("127.0.0.1", load_config(desk.home).settings.http.port)):
            assert desk.remit("up", *options).error == "address_in_use"

    def join():
        with (desk.home / LOCK_NAME).open() as lock:
            platform.lock_file(lock.fileno(), wait=False)
            return desk.remit(*words)

    desk.rewrite(f"port = {load_config(desk.home).settings.http.port}", f"port = {free_port()}")
    start_and_fail()
    refused = join()
    assert (refused.error, option[0] in refused.stderr, client.exists()) == ("already_running", True, False)
    start_and_fail(*option)
    assert (join().document["already_running"], client.exists()) == (True, True)


def test_a_busy_port_is_reported_before_a_decision_is_opened(desk):
    with socket.create_server(("127.0.0.1", 0)) as other:
        old, busy = load_config(desk.home).settings.http.port, other.getsockname()[1]
        desk.settings.write_text(desk.settings.read_text().replace(f"port = {old}", f"port = {busy}"))
        refused = desk.remit("up")
    assert (refused.error, "[http] port" in refused.stderr) == ("address_in_use", True)
    assert desk.remit("access", "ls").document["decisions"] == []


def test_only_the_worker_inherits_production_credentials(desk, monkeypatch):
    text = desk.settings.read_text().replace('password_file = "secrets/blog.password"', 'password_env = "BLOG"')
    desk.settings.write_text(text)
    monkeypatch.setenv("BLOG", "secret")
    config = load_config(desk.home)
    assert ["BLOG" in service_environment(config, credentials=worker) for worker in (True, False)] == [True, False]


async def test_a_new_decision_allows_unpublishing(at):
    assert (await started(at)).decision.may_unpublish
