"""Manual follow-up tasks that any saga can leave to operators."""

from typing import Final

from execution.core.follow_up import FollowUp, SagaEnding

FINISH_BY_HAND: Final = FollowUp(
    name="FINISH_BY_HAND",
    owner="operators",
    what="finish the abandoned steps manually; `remit card` lists the instructions",
    after=frozenset({SagaEnding.GAPS}),
)
TAKE_AWAY_BY_HAND: Final = FollowUp(
    name="TAKE_AWAY_BY_HAND",
    owner="operators",
    what="remove the leftover objects manually; `remit card` lists where they are",
    after=frozenset({SagaEnding.REMAINS}),
)
