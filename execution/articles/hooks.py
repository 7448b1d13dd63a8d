"""Connects plans and added steps to the engine."""

from typing import Final

from execution.articles.added_steps.hooks import AddedSteps, ArticleApproval
from execution.engine.hooks import Hooks
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.plans.hooks import PlanApproval, Plans

STANDARD_HOOKS: Final[Hooks[LeasedSaga, WorkerContext]] = Hooks(
    approval_sources=(PlanApproval(), ArticleApproval()),
    composite=Plans(),
    follow_ups=AddedSteps(),
)
