"""Questions about a command's kind that several layers ask, answered from its stored row.

The kinds overlap: an article's edit can be a plan's call and an undo at once. So no single type lists them.
"""

from __future__ import annotations

from typing import Final

from execution.core.command import Command
from execution.core.follow_up import step_link_of
from execution.core.plans.groups import link_of

WITHDRAWAL: Final = "ARTICLE_WITHDRAW"
"""The name of the saga that unpublishes an article."""


def stands_alone(root: Command) -> bool:
    """Whether the command is neither a plan's call nor an article's added step, and so has its own approval."""
    return link_of(root) is None and step_link_of(root) is None


def is_withdrawal(root: Command) -> bool:
    """Whether the command unpublishes an article."""
    return root.command_type == WITHDRAWAL
