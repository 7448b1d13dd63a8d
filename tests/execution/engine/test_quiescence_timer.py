"""When a process considers open attempts quiescent."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any, Final

from execution.core.states import AttemptSettlement, ReviewKind, State
from execution.engine import orchestrator
from execution.engine.quiescence_timer import QuiescenceTimer
from tests.execution.engine.sagas import attempt, review, saga

RECEIPT: Final = '{"data":{},"reference":"","resource_id":"<m@example.org>","version":""}'


class Ticking:
    """A millisecond passes whenever somebody looks."""

    def __init__(self) -> None:
        self.ms = 1_000_000

    def now_ms(self) -> int:
        self.ms += 1
        return self.ms

    def awake_s(self) -> float:
        return self.now_ms() / 1000

    def boot_s(self) -> float:
        return self.now_ms() / 1000


def test_elapsed_quiescence_is_reported_at_the_given_timestamp() -> None:
    clock = Ticking()
    doubts, doubtful = QuiescenceTimer(clock), replace(saga(), attempts=(attempt("cmd_1"),))
    now_ms = clock.now_ms()
    assert (doubts.quiet_at_ms(doubtful, now_ms)["cmd_1"] or 0) > now_ms
    clock.ms += 61_000
    now_ms = clock.now_ms()
    assert doubts.quiet_at_ms(doubtful, now_ms) == {"cmd_1": now_ms}


def test_closing_a_review_after_a_late_response_needs_no_authorization() -> None:
    clock = Ticking()
    env: Any = SimpleNamespace(clock=clock, doubts=QuiescenceTimer(clock))
    asked = saga(notify=State.NEEDS_REVIEW)
    asked = replace(asked, reviews=(review("cmd_4", ReviewKind.OUTCOME_UNKNOWN),), attempts=(attempt("cmd_4"),))
    assert not orchestrator._needs_no_authority(env, asked)
    told = replace(attempt("cmd_4", AttemptSettlement.LANDED), settled_at_ms=9, receipt=RECEIPT)
    assert orchestrator._needs_no_authority(env, replace(asked, attempts=(told,)))
