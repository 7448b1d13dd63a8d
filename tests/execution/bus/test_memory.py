"""The in-process bus queues each saga once."""

import pytest

from execution.bus import memory
from execution.bus.memory import MemoryBus
from execution.core.command import DueSaga


async def test_duplicate_messages_are_dropped_only_while_one_is_queued() -> None:
    bus = MemoryBus()
    for root_id in ("cmd_a", "cmd_b", "cmd_a", "cmd_c"):
        bus.publish(DueSaga(root_id, "acme"))
    assert [(await bus.next()).root_id for _ in range(3)] == ["cmd_a", "cmd_b", "cmd_c"]
    bus.publish(DueSaga("cmd_a", "acme"))
    assert await bus.next() == DueSaga("cmd_a", "acme")


async def test_flood_from_one_tenant_does_not_starve_another(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(memory, "WAITING_MAX", 3)
    bus = MemoryBus()
    for number in range(9):
        bus.publish(DueSaga(f"cmd_{number}", "large"))
    for number in range(2):
        bus.publish(DueSaga(f"cmd_s{number}", "small"))
    heard = [(await bus.next()).root_id for _ in range(5)]
    assert heard == ["cmd_0", "cmd_s0", "cmd_1", "cmd_s1", "cmd_2"]
