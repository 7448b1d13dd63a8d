"""The command buses behave alike, and a failure of their server only delays work."""

import asyncio
import logging
import os
import re
import uuid
from contextlib import AsyncExitStack
from types import SimpleNamespace

import anyio
import nats
import psycopg
import pytest

from _remit.tls import client_tls_context
from execution.bus import file as _file
from execution.bus import jetstream, network
from execution.bus.signals import Signals
from execution.core.command import DueSaga
from execution.store.drivers.engine import database_url
from execution.store.drivers.postgresql import connection_parameters
from server.configuration.loader import ConfigError, ConfigSecret
from server.runtime.connections.bus import _bus_connector, bus_server, open_bus
from tests.repo.tree import ROOT
from tests.support.services import free_port
from tests.support.waiting import until
from tests.testbeds import nats_server
from tests.testbeds.child import Child
from tests.testbeds.pgbouncer import pgbouncer

services = pytest.mark.services
SERVERS = [pytest.param(name, marks=services) for name in ("postgresql", "nats")]
on_servers = pytest.mark.parametrize("settings", ["file", *SERVERS], indirect=True)
on_all = pytest.mark.parametrize("settings", ["memory", "file", *SERVERS], indirect=True)
A, B = DueSaga("cmd_a", "acme"), DueSaga("cmd_b", "café")


def installation(name="", url=None, journal=":memory:", sweep_s=600):
    return SimpleNamespace(
        config=SimpleNamespace(bus_url=lambda: url and ConfigSecret(url)),
        store=SimpleNamespace(engine=SimpleNamespace(url=database_url(journal))),
        identity=SimpleNamespace(installation=name),
        engine=SimpleNamespace(sweep_s=sweep_s),
    )


@pytest.fixture
def journal(tmp_path):
    (tmp_path / "remit.db").touch()
    return tmp_path / "remit.db"


@pytest.fixture
def settings(request):
    if request.param == "file":
        return {"journal": request.getfixturevalue("journal")}
    if request.param == "nats":
        return {"url": request.getfixturevalue("broker").url}
    return (
        {} if request.param == "memory" else {"journal": request.getfixturevalue("postgres"), "name": uuid.uuid4().hex}
    )


@pytest.fixture
async def join():
    async with AsyncExitStack() as stack:

        async def joined(settings, *, consume=True, connected=True):
            bus = await stack.enter_async_context(open_bus(installation(**settings), consume=consume))
            await until(lambda: not connected or getattr(bus, "connected", True))
            return bus

        yield joined


async def take(bus, count=1):
    async with asyncio.timeout(90):
        return {await bus.next() for _ in range(count)}


async def delivers_again(gateway, worker):
    """Messages may be lost until both ends have reconnected."""
    due = DueSaga(uuid.uuid4().hex, "acme")

    async def receive():
        while await worker.next() != due:
            pass

    received = asyncio.create_task(receive())
    await until(lambda: gateway.publish(due) or received.done())
    await received


@on_all
async def test_every_message_of_a_burst_is_delivered(settings, join):
    worker = await join(settings)
    gateway = await join(settings, consume=False) if settings else worker
    burst = {B, *(DueSaga(f"cmd_{number:026}", "acme") for number in range(300))}
    for due in burst:
        gateway.publish(due)
    assert await take(worker, len(burst)) == burst


@on_all
async def test_duplicates_are_queued_once(settings, join):
    worker = await join(settings)
    for due in (A, A, A):
        worker.enqueue(due)
    assert await take(worker) == {A}
    worker.publish(B)
    assert await take(worker) == {B}


@on_all
async def test_messages_are_isolated_between_installations(settings, join, tmp_path):
    (tmp_path / "other.db").touch()
    other = {"journal": tmp_path / "other.db"} if list(settings) == ["journal"] else {"name": "another.*"}
    ours, theirs = await join(settings), await join(settings | other)
    theirs.publish(A)
    ours.publish(B)
    assert (await take(ours), await take(theirs)) == ({B}, {A})


@on_servers
async def test_malformed_messages_are_ignored(settings, join):
    worker = await join(settings)
    connect, _ = _bus_connector(installation(**settings), listen=False)
    bad = [b"", b"text", b"{}", b'"ab"', b"[1, 2]", b'["a\\u0000", "t"]', b'["\\ud800", "t"]', b"[" * 5000]
    async with connect() as channel:
        await channel.send([*bad, b'["cmd_a", "acme"]'])
    assert await take(worker) == {A}


@on_servers
async def test_a_busy_worker_leaves_work_to_an_idle_one(settings, join):
    busy, idle = await join(settings), await join(settings)
    busy.is_busy = lambda: True
    waiting = asyncio.create_task(take(busy))
    burst = {DueSaga(f"cmd_{number}", "acme") for number in range(20)}
    for due in burst:
        busy.publish(due)
    assert await take(idle, len(burst)) == burst
    assert not waiting.done()
    busy.is_busy = lambda: False
    idle.publish(A)
    assert await waiting <= {A, *burst}


@on_servers
async def test_a_signal_reaches_every_process_and_takes_no_work_from_the_queue(settings, join):
    buses = [await join(settings, consume=consume) for consume in (True, True, False, False)]
    ends = [Signals() for _ in buses]
    for bus, signals in zip(buses, ends, strict=True):
        bus.carry(signals)
    for number in range(50):  # each connection alternates between sending and listening
        ends[number % len(ends)].send(f"cmd_{number}")
        assert all([await signals.wait(f"cmd_{number}", 0, 90) for signals in ends])
    buses[-1].offer(A)
    taking = [asyncio.create_task(take(worker)) for worker in buses[:2]]
    assert await next(asyncio.as_completed(taking)) == {A}
    for task in taking:
        task.cancel()


@on_servers
async def test_messages_are_sent_before_the_bus_closes(settings, join, monkeypatch):
    monkeypatch.setattr(network, "FLUSH_S", 90)
    worker = await join(settings)
    async with open_bus(installation(**settings), consume=False) as gateway:
        await until(lambda: gateway.connected)
        gateway.publish(A)
    assert await take(worker) == {A}


async def test_the_file_stays_small_and_private_and_may_be_deleted(journal, join, monkeypatch):
    monkeypatch.setattr(_file, "FILE_BYTES_MAX", 200)
    gateway, worker = await join({"journal": journal}, consume=False), await join({"journal": journal})
    file = journal.with_name("remit.db.wake")
    for number in range(50):
        gateway.publish(due := DueSaga(f"cmd_{number}", "acme"))
        assert await take(worker) == {due}
    assert file.stat().st_size < 300
    file.unlink()
    await delivers_again(gateway, worker)
    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("make", [os.symlink, os.link, lambda _, path: os.mkfifo(path), lambda _, path: path.mkdir()])
async def test_anything_else_in_place_of_the_file_is_left_alone(make, journal, join, caplog):
    make(journal, journal.with_name("remit.db.wake"))
    worker = await join({"journal": journal}, connected=False)
    await until(lambda: "remit.db.wake is unavailable" in caplog.text)
    worker.publish(A)
    assert (await take(worker), journal.read_bytes()) == ({A}, b"")


async def test_busy_worker_gets_its_own_messages_while_the_bus_server_is_down(join, caplog):
    worker = await join({"url": f"nats://127.0.0.1:{free_port()}", "sweep_s": 0.01}, connected=False)
    worker.is_busy = lambda: True
    await until(lambda: "unavailable" in caplog.text)
    worker.publish(A)
    assert await take(worker) == {A}


@services
async def test_nats_may_start_late_be_wiped_or_lose_the_stream(broker, join, caplog, monkeypatch):
    monkeypatch.setattr(network, "IDLE_S", 0.5)
    broker.kill()
    settings = {"url": f"nats://127.0.0.1:{free_port()},{broker.url}"}
    gateway, worker = await join(settings, consume=False, connected=False), await join(settings, connected=False)
    await until(lambda: "unavailable" in caplog.text)
    for _ in range(2):
        broker.wipe()
        broker.start()
        await delivers_again(gateway, worker)
    async with await nats.connect(broker.url, connect_timeout=60) as client:
        (stream,) = await client.jetstream(timeout=60).streams_info()
        assert stream.config.retention == "workqueue"
        await client.jetstream(timeout=60).delete_stream(stream.config.name)
    await delivers_again(gateway, worker)


@services
async def test_listening_resumes_after_the_connections_are_terminated(postgres_url, join):
    gateway, worker = await join({"url": postgres_url}, consume=False), await join({"url": postgres_url})
    with psycopg.connect(**connection_parameters(database_url(postgres_url))) as conn:
        others = "pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
        others += " AND backend_type = 'client backend'"  # autovacuum may be visiting the new database
        assert conn.execute(f"SELECT pg_terminate_backend(pid, 60000) FROM {others}").rowcount == 2
    await delivers_again(gateway, worker)


@services
async def test_pgbouncer_is_detected_and_the_worker_polls(postgres_url, join, caplog):
    with pgbouncer(postgres_url) as pooled:
        worker = await join({"journal": pooled}, connected=False)
        await until(lambda: "connection pooler" in caplog.text)
        worker.publish(A)
        assert await take(worker) == {A}


@services
@pytest.mark.usefixtures("broker")
@pytest.mark.parametrize(("options", "login"), [(["--user", "u", "--pass"], "u:"), (["--auth"], "")])
async def test_credentials_are_used_and_never_logged(options, login, join, caplog, tmp_path):
    caplog.set_level(logging.DEBUG)
    port, log = free_port(), tmp_path / "log"
    server = Child(
        [nats_server.PROGRAM, "-a", "127.0.0.1", "-p", port, "-js", "-sd", tmp_path, *options, "s3cret/@"], log
    )
    try:
        await join({"url": f"nats://{login}s3cret%2F%40@127.0.0.1:{port}"})
        await join({"url": f"nats://{login}s3cret-wrong@127.0.0.1:{port}"}, connected=False)
        for scheme in ("tls", "TLS"):
            await join({"url": f"{scheme}://{login}s3cret%2F%40@127.0.0.1:{port}"}, connected=False)
        await until(lambda: "Authorization" in caplog.text and caplog.text.count("does not offer TLS") >= 2)
    finally:
        server.stop()
    assert "s3cret" not in caplog.text


@services
@pytest.mark.usefixtures("broker")
@pytest.mark.parametrize("scheme", ["nats", "tls"])
async def test_a_server_with_tls_is_verified_with_remits_context(scheme, join, caplog, monkeypatch, tmp_path):
    request = "openssl req -x509 -nodes -newkey rsa -subj /CN=nats -addext subjectAltName=IP:127.0.0.1"
    await anyio.run_process(f"{request} -keyout key -out pem".split(), cwd=tmp_path)
    port, tls = free_port(), ["--tls", "--tlscert", tmp_path / "pem", "--tlskey", tmp_path / "key"]
    server = Child([nats_server.PROGRAM, "-a", "127.0.0.1", "-p", port, "-js", "-sd", tmp_path, *tls], tmp_path / "log")
    try:
        await until(lambda: "Server is ready" in (tmp_path / "log").read_text())
        bus = await join({"url": f"{scheme}://127.0.0.1:{port}"}, connected=False)
        await until(lambda: "CERTIFICATE_VERIFY_FAILED" in caplog.text)
        assert not bus.connected
        monkeypatch.setattr(jetstream, "_tls_context", lambda: client_tls_context(ca_file=str(tmp_path / "pem")))
        await until(lambda: bus.connected)
    finally:
        server.stop()


@pytest.mark.parametrize(
    "url",
    [
        "s3cret",
        "redis://u:s3cret@h",
        "nats://u:s3cret/x@h",
        "nats://s3cret,x@h",
        "nats://[",
        "postgres://u:x@s3cret@h/d",
    ],
)
def test_an_invalid_url_is_rejected_without_quoting_it(url):
    with pytest.raises(ConfigError, match="REMIT_BUS_URL") as error:
        bus_server(installation(url=url), consume=True)
    assert "s3cret" not in str(error.value)


async def test_a_timer_can_wake_the_worker_from_outside_any_task():
    bus, due = network.NetworkBus(AsyncExitStack, "unconnected"), DueSaga("cmd_a", "acme")
    loop, errors = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, context: errors.append(context["exception"]))
    loop.call_soon(bus.enqueue, due)
    await asyncio.sleep(0)
    assert errors == []
    assert await bus.next() == due


@services
async def test_the_subjects_in_the_manual_are_all_that_nats_must_allow(join, caplog):
    manual = (ROOT / "docs/guides/several-machines.md").read_text()
    subjects = re.findall(r"`([\w$.]+\.[*>])`", manual)
    permissions = {"publish": subjects, "subscribe": subjects}
    users = [{"user": "remit", "password": "a-password", "permissions": permissions}]
    with nats_server.private_nats({"authorization": {"users": users}}) as server:
        settings = {"url": server.url.replace("//", "//remit:a-password@")}
        await delivers_again(await join(settings, consume=False), await join(settings))
        assert "Violation" not in (server.folder / "nats.log").read_text()
