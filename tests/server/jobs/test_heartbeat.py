"""A worker trusts wall time only as far as its boot clock confirms it."""

from dataclasses import dataclass

import pytest

from server.jobs.heartbeat import BELIEVED_S, TICK_S, TrustedTime

START_MS = 1_800_000_000_000


@dataclass
class Clocks:
    wall_ms: int = START_MS
    counted_s: float = 50.0

    def now_ms(self) -> int:
        return self.wall_ms

    def awake_s(self) -> float:
        return self.counted_s

    def boot_s(self) -> float:
        return self.counted_s

    def pass_by(self, seconds: float) -> None:
        self.counted_s += seconds
        self.wall_ms += int(seconds * 1000)


@pytest.mark.behaviour("clock.ahead")
@pytest.mark.behaviour("threat.43")
def test_forward_clock_jump_is_trusted_only_after_it_persists() -> None:
    clocks = Clocks()
    vouched, ahead_ms = TrustedTime(clocks), 86_400_000
    for ticks in range(1, 100):
        clocks.pass_by(TICK_S)
        clocks.wall_ms += 5  # it is being slewed
        assert vouched.now_ms() == clocks.wall_ms, ticks
    clocks.wall_ms += ahead_ms
    for _ in range(3):
        clocks.pass_by(TICK_S)
        assert vouched.now_ms() == clocks.wall_ms - ahead_ms
    clocks.wall_ms -= ahead_ms
    assert vouched.now_ms() == clocks.wall_ms
    clocks.wall_ms += ahead_ms
    clocks.pass_by(BELIEVED_S)
    assert vouched.now_ms() == clocks.wall_ms, "it was set right"
