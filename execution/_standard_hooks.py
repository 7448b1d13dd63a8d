"""Connects plans and added steps to the engine."""

from typing import Final

from execution._added_steps.hooks import AddedSteps, ArticleApproval
from execution._plans.hooks import PlanApproval, Plans
from execution.engine._hooks import Hooks

STANDARD_HOOKS: Final = Hooks(
    approval_sources=(PlanApproval(), ArticleApproval()),
    composite=Plans(),
    follow_ups=AddedSteps(),
)
