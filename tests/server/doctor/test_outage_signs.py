"""A missing worker shows wherever someone looks, metrics count each thing once, and a shared folder is named."""

import asyncio
import logging

import pytest

from _remit import platform
from execution.store import incarnation
from server.app import open_installation
from server.configuration.loader import ConfigError, load_config
from server.endpoints.monitoring.metrics import Metrics
from server.gateway.results import full_status
from server.hosting.processes.processes import warn_at_start
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.heartbeats import record_heartbeat
from tests.system.integration.world import proposal

NO_WORKER = "No worker is running"


@pytest.fixture
async def gateway(office):
    """An installation that runs no worker of its own."""
    async with open_installation(load_config(office.home)) as at:
        yield at


async def started_metrics(at):
    metrics = Metrics(at.store, at.clock, at.tenant, lambda: 0, catalog=at.catalog)
    await metrics.begin()
    return metrics


async def scrape(metrics):
    samples = [line.rsplit(" ", 1) for line in (await metrics.text()).decode().splitlines() if line[0] != "#"]
    return {name: float(value) for name, value in samples}


async def beat(world, at_ms):
    await record_heartbeat(world.store, at_ms, running=0)
    await incarnation.record_tick(world.store, now_ms=at_ms, vouched_ms=0)


@pytest.mark.parametrize("has_ever_run", [True, False])
async def test_a_missing_worker_is_named_everywhere_until_one_runs(world, office, gateway, olivia, has_ever_run):
    metrics = await started_metrics(gateway)

    async def places_that_say_so():
        status = full_status(await gateway.status.view(command_id))
        [listed] = await gateway.status.recent(gateway.tenant, None)
        doctor = await office.asks("doctor", "--offline", as_json=False)
        assert doctor.code == 0
        return {
            "agent": NO_WORKER in status.say_to_user and status.next_action == "tell_user",
            "list": NO_WORKER in listed.say_to_user,
            "status": NO_WORKER in (await office.asks("status", command_id, as_json=False)).stdout,
            "why": NO_WORKER in (await office.asks("why", command_id)).document["next"],
            "console": NO_WORKER in (await olivia.get("/")).text,
            "doctor": NO_WORKER in doctor.stdout and "Remit works" not in doctor.stdout,
            "gauge": (await scrape(metrics)).get("remit_worker_up") == 0,
        }

    world.clock.move_on(-180)
    if has_ever_run:
        await beat(world, world.clock.now_ms())
    command_id = await world.accepted()
    world.clock.move_on(180)
    said = await places_that_say_so()
    assert said == dict.fromkeys(said, True)

    await beat(world, world.clock.now_ms())
    assert await places_that_say_so() == dict.fromkeys(said, False)


@pytest.mark.parametrize("status", [503, 401])
async def test_a_command_that_waits_for_its_system_is_counted_and_names_a_missing_worker_too(world, gateway, status):
    metrics = await started_metrics(gateway)
    world.arm("GET /wp-json", FaultKind.STATUS_BEFORE, left=0, status=status)
    command_id = await world.accepted()
    await world.turn(command_id)
    assert NO_WORKER not in (await gateway.status.view(command_id)).say_to_user
    now = await scrape(metrics)
    assert (now["remit_commands_retrying"], now['remit_system_waiting_steps{system="wordpress/blog"}']) == (1, 1)

    await beat(world, world.clock.now_ms() - 180_000)
    view = await gateway.status.view(command_id)
    assert (NO_WORKER in view.say_to_user, NO_WORKER in view.waiting_for.advice) == (True, True)
    assert ("credentials" in view.say_to_user, "automatically" in view.say_to_user) == (status == 401, False)


async def test_a_brief_absence_is_named_without_asking_for_a_person(world, gateway):
    view = await gateway.status.view(await world.accepted())
    assert (NO_WORKER in view.say_to_user, view.next_action, view.waiting_for.needs_person) == (True, "wait", False)


async def test_an_approval_request_and_a_process_with_its_own_worker_report_no_absence(world, gateway):
    await beat(world, world.clock.now_ms() - 3_600_000)
    asking = await world.until_approval()
    queued = await world.accepted(proposal(article="other", slug="other"))
    assert NO_WORKER not in (await gateway.status.view(asking)).say_to_user
    assert NO_WORKER in (await gateway.status.view(queued)).say_to_user
    gateway.worker(world.ports, None)
    assert NO_WORKER not in (await gateway.status.view(queued)).say_to_user


async def test_simultaneous_scrapes_count_each_event_once(world, gateway):
    metrics = await started_metrics(gateway)
    await world.accepted()
    scrapes = await asyncio.gather(*(scrape(metrics) for _ in range(4)))
    assert [each['remit_events_total{type="COMMAND_RECEIVED"}'] for each in scrapes] == [1] * 4


async def test_an_operators_freeze_is_not_reported_as_a_restore(office, gateway):
    metrics = await started_metrics(gateway)
    assert (await office.asks("freeze", "on", "--reason", "maintenance")).code == 0
    now = await scrape(metrics)
    assert (now["remit_freezes"], now["remit_frozen_after_restore"]) == (1, 0)


@pytest.mark.parametrize(
    ("address", "host", "header"),
    [("10.0.0.5:9464", "10.0.0.5", "10.0.0.5:9464"), ("fd00::5:9464", "fd00::5", "[fd00::5]:9464")],
)
def test_the_metrics_address_is_the_only_host_that_it_allows(office, monkeypatch, address, host, header):
    monkeypatch.setenv("REMIT_METRICS_ADDRESS", address)
    section = load_config(office.home).settings.metrics
    assert (section.enabled, section.host, section.port, section.hosts()) == (True, host, 9464, (header,))


def test_a_metrics_address_that_no_scrape_can_name_is_refused(office, monkeypatch):
    for address in ("0.0.0.0:9464", "[::]:9464", "$(POD_IP):9464", "10.0.0.5", "10.0.0.5:0", "10.0.0.5:99999"):
        monkeypatch.setenv("REMIT_METRICS_ADDRESS", address)
        with pytest.raises(ConfigError, match="REMIT_METRICS_ADDRESS"):
            load_config(office.home)


@pytest.mark.parametrize(
    ("kind", "is_shared"), [("virtiofs", True), ("fakeowner", True), ("nfs4", True), ("xfs", False)]
)
def test_a_shared_folder_is_a_warning_in_doctor_and_at_the_start(desk, tmp_path, monkeypatch, caplog, kind, is_shared):
    mounts = tmp_path / "mountinfo"
    mounts.write_text(f"1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 0:40 / {desk.home.resolve()} rw - {kind} host rw\n")
    monkeypatch.setattr(platform, "MOUNTS", mounts)
    symptoms = {each["code"]: each["severity"] for each in desk.remit("doctor", "--offline").document["symptoms"]}
    assert symptoms.get("home_on_a_network") == ("warning" if is_shared else None)
    with caplog.at_level(logging.WARNING):
        warn_at_start(load_config(desk.home))
    assert (kind in caplog.text) is is_shared
