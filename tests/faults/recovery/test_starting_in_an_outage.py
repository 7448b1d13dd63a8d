"""Long-running processes that start while PostgreSQL is down wait for it. Faults in the settings end them at once."""

import asyncio
import json
import re
import signal
import subprocess
import threading
import uuid
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import httpx
import pytest

from execution.store.drivers.reachability import find_outage
from execution.store.errors import StoreError
from server.configuration.loader import load_config
from server.endpoints.http_server import bind, url_of
from server.hosting.processes import journal_wait, processes
from server.jobs.alerts import digest
from tests.support.desk import Desk
from tests.support.services import free_port, wait_until
from tests.system.e2e.world import REMIT
from tests.testbeds.child import Child
from tests.testbeds.pgbouncer import pgbouncer

pytestmark = pytest.mark.services
WAITING = "waiting for the journal"


@pytest.fixture
def desk(server, tmp_path, monkeypatch):
    monkeypatch.setenv("REMIT_DATABASE_URL", server.create_database(f"d{uuid.uuid4().hex}"))
    made = Desk(tmp_path / "home")
    assert made.remit("init", "--operator", "olivia").code == 0
    made.rewrite("start = true", "start = false")
    yield made
    if server.process.poll() is not None:
        server.start()


@pytest.fixture
def alerts(desk):
    """The texts that a webhook under [alerts] has received."""
    received = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        chat = f'[notify.chat]\nurl = "http://127.0.0.1:{receiver.server_port}/"\nformat = "slack"\nprivate = true\n'
        text = re.sub(r"(?ms)^\[alerts\].*?(?=^\[|\Z)", "", desk.settings.read_text())
        desk.settings.write_text(f'{text}\n{chat}[alerts]\nnotify = ["chat"]\n')
        threading.Thread(target=receiver.serve_forever, args=(0.02,), daemon=True).start()
        yield received
        receiver.shutdown()


async def until(condition):
    async with asyncio.timeout(120):
        while not condition():  # noqa: ASYNC110 (waits for another thread)
            await asyncio.sleep(0.02)


def status(url):
    return httpx.get(url, timeout=120, trust_env=False).status_code


def test_a_worker_and_a_gateway_wait_and_then_work(server, desk, tmp_path):
    server.crash()
    assert desk.remit("ls").error == "store_unavailable"
    health, port = free_port(), free_port()
    with ExitStack() as stack:
        children = []
        for words in (["worker", "--health-port", health], ["serve", "--http", "--no-worker", "--port", port]):
            children.append(Child([*REMIT, *words, "--home", desk.home], tmp_path / f"{words[0]}.log"))
            stack.callback(children[-1].stop)
        for child in children:
            child.wait_for(lambda child=child: WAITING in child.log.read_text())
        urls = [f"http://127.0.0.1:{each}" for each in (f"{health}/healthz", f"{port}/readyz", f"{port}/mcp")]
        assert [*map(status, urls), status(f"http://127.0.0.1:{port}/healthz")] == [503, 503, 503, 200]
        assert not any("listening at" in child.log.read_text() for child in children)
        server.start()
        for child, ready in zip(children, ("worker is up", "listening at"), strict=True):
            child.wait_for(lambda child=child, ready=ready: ready in child.log.read_text())
            (said,) = (line for line in child.log.read_text().splitlines() if WAITING in line)
            assert "cannot be reached" in said
        assert status(urls[0]) == 200
        children[1].wait_for(lambda: status(urls[1]) == 200)  # each probe gives the journal only two seconds
        assert len(desk.remit("workers").document["workers"]) == 1


@pytest.mark.usefixtures("alerts")  # a list for alerts is among the things that a second `remit up` would have reloaded
def test_of_two_waiting_remit_ups_one_starts(server, desk, tmp_path):
    server.crash()
    with ExitStack() as stack:
        ups = []
        for name in ("first", "second"):
            ups.append(Child([*REMIT, "up", "--home", desk.home], tmp_path / f"{name}.log", stop_signal="TERM"))
            stack.callback(ups[-1].stop)
        for up in ups:
            up.wait_for(lambda up=up: WAITING in up.log.read_text())
        server.start()
        wait_until(lambda: any(up.poll() is not None for up in ups), timeout_s=120)
        running, refused = sorted(ups, key=lambda up: up.poll() is not None)
        assert (refused.returncode != 0, "is already running" in refused.log.read_text()) == (True, True)
        running.wait_for(lambda: "Remit is running" in running.log.read_text())


@pytest.mark.parametrize(("command", "ending"), [("up", signal.SIGINT), ("worker", signal.SIGTERM), ("serve", None)])
def test_a_signal_or_the_end_of_input_stops_a_process_whose_server_does_not_answer(desk, monkeypatch, command, ending):
    with bind("127.0.0.1", 0) as silent:
        monkeypatch.setenv("REMIT_DATABASE_URL", f"postgresql://remit@{url_of(silent)[7:]}/remit?connect_timeout=600")
        words = [*REMIT, command, *["--stdio"] * (ending is None), "--home", desk.home]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            silent.settimeout(120)
            try:
                with silent.accept()[0]:
                    process.send_signal(ending) if ending else process.stdin.close()
                    assert process.wait(60) == 0
            finally:
                process.kill()
            assert "Traceback" not in process.stderr.read()


async def test_a_long_wait_raises_one_alert_and_its_end_another(server, desk, alerts, monkeypatch, caplog):
    monkeypatch.setattr(digest, "JOURNAL_DOWN_S", 0)
    monkeypatch.setattr(journal_wait, "RETRY_MAX_S", 0.05)
    server.crash()
    wait = journal_wait.JournalWait(config=load_config(desk.home), stop=asyncio.Event(), alerts=True)
    waiting = asyncio.create_task(wait.without_opening())
    await until(lambda: alerts or waiting.done())
    await asyncio.to_thread(server.start)
    assert await waiting
    assert ["cannot use the journal" in alerts[0], "available again" in alerts[1], len(alerts)] == [True, True, 2]
    assert caplog.text.count(WAITING) == 1


async def test_a_console_waits_for_a_standby_to_be_promoted(server, desk, monkeypatch, caplog):
    config, stop = load_config(desk.home), asyncio.Event()
    standby = server.standby()
    monkeypatch.setenv("REMIT_DATABASE_URL", str(config.journal).replace(str(server.port), str(standby.port)))
    monkeypatch.setattr(processes, "stop_on_signals", lambda: stop)
    caplog.set_level("INFO", "remit.http")
    with bind("127.0.0.1", 0) as listener:
        console = asyncio.create_task(processes.run_console(load_config(desk.home), listener))
        await until(lambda: "is a standby" in caplog.text or console.done())
        assert await asyncio.to_thread(status, url_of(listener, "/")) == 503
        await asyncio.to_thread(standby.promote)
        await until(lambda: "listening at" in caplog.text or console.done())
        stop.set()
        await console
    standby.crash()


async def test_a_pooler_that_has_lost_its_server_or_is_down_is_an_outage(server):
    url = f"postgresql://remit@/postgres?host={server.folder}"
    with pgbouncer(url) as pooled:  # it looks for the server on the default port, which this folder has no socket for
        assert await find_outage(f"{pooled}&connect_timeout=2") is not None
    assert await find_outage(pooled) is not None


async def test_faults_in_the_settings_are_not_waited_for(server, desk, monkeypatch, caplog):
    url = str(load_config(desk.home).journal)
    server.sql("CREATE ROLE guarded LOGIN PASSWORD 'right'")
    rules = server.folder / "data/pg_hba.conf"
    rules.write_text(f"host all guarded 127.0.0.1/32 scram-sha-256\n{rules.read_text()}")
    server.restart()
    for wrong, cause in {
        url.replace("remit@", "guarded:wrong@"): "rejected the login",
        url.replace("remit@", "nobody@"): "rejected the login",
        server.url("missing"): "does not exist",
        f"{url}?sslmode=require": "does not support SSL",
        f"{url}?sslmode=verify-all": "invalid sslmode",
        f"{url}?options=-cno_such_setting%3D1": "no_such_setting",
        server.create_database("empty"): "contains no journal",
    }.items():
        monkeypatch.setenv("REMIT_DATABASE_URL", wrong)
        wait = journal_wait.JournalWait(config=load_config(desk.home), stop=asyncio.Event())
        with pytest.raises(StoreError, match=cause):
            async with asyncio.timeout(60), wait.installation():
                pass
    assert WAITING not in caplog.text
