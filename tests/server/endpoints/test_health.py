"""A process that can accept nothing says that it is not ready."""

import asyncio
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from capabilities.jwks import KeySet, write_key_set
from capabilities.keys import generate_signing_key
from execution.store import incarnation
from execution.store.opening import open_store
from server.app import SystemClock
from server.endpoints.monitoring import health
from tests.stage.disks import nothing_written


@pytest.fixture
async def asked(tmp_path: Path) -> AsyncIterator[health.HealthEndpoints]:
    store, clock = open_store(tmp_path / "remit.db"), SystemClock()
    await incarnation.establish_identity(store, installation="inst_1", incarnation="inc_1", now_ms=clock.now_ms())
    keys = tmp_path / "jwks.json"
    write_key_set(keys, KeySet.of([generate_signing_key("acme-1").verification_key()]))
    yield health.HealthEndpoints(store=store, clock=clock, key_set=keys, with_worker=False, stop=asyncio.Event())
    await store.close()


async def test_readiness_fails_when_the_disk_is_full(
    asked: health.HealthEndpoints, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert (await asked.ready())[0]
    monkeypatch.setattr(health, "FREE_BYTES_MIN", 2**62)
    assert await asked.ready() == (False, {"journal": "disk_full"})


async def test_readiness_reports_a_malformed_key_set_without_failing(asked: health.HealthEndpoints) -> None:
    assert await asked.ready() == (True, {"journal": "open", "worker": "not_seen", "keys": "usable"})
    asked.key_set.write_text("{}")
    assert await asked.ready() == (True, {"journal": "open", "worker": "not_seen", "keys": "malformed_key_set"})


@pytest.mark.behaviour("store.not-ready")
async def test_readiness_fails_while_the_journal_is_not_writable(
    asked: health.HealthEndpoints, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "WRITTEN_S", 0.0)
    assert (await asked.ready())[0]
    with nothing_written(os.getpid()):
        assert await asked.ready() == (False, {"journal": "not_writable"})
    assert (await asked.ready())[0]
