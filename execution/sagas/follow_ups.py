"""What an ending leaves to operators, whatever the saga was about."""

from __future__ import annotations

from typing import Final

from execution.core.follow_up import After, FollowUp

FINISH_BY_HAND: Final = FollowUp(
    name="FINISH_BY_HAND",
    owner="operators",
    what="do by hand what was given up: `remit card` says how, step by step",
    after=frozenset({After.GAPS}),
)
TAKE_AWAY_BY_HAND: Final = FollowUp(
    name="TAKE_AWAY_BY_HAND",
    owner="operators",
    what="take away by hand what was not undone: `remit card` says where to look, step by step",
    after=frozenset({After.REMAINS}),
)
