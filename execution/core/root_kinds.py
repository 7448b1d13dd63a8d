"""What a command is (`Kind`), and on whose behalf it runs (`Role`). `Command` derives both from its stored row.

The two are independent, and a command of any role can also be an undo: an article's edit can be a plan's call that
reverses an earlier edit.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, Final

from execution.core import kinds

GROUP: Final = "REMIT-PLAN"
"""The name of a plan's definition. The hyphen keeps it apart from every name that an intent can have."""
STEP_RUN: Final = "ARTICLE-STEPS"
"""The type of the command with which a person runs steps (`execution.core.plans.step_runs`)."""
WITHDRAWAL: Final = "ARTICLE_WITHDRAW"
"""The name of the saga that unpublishes an article."""
LINK: Final = "group"
"""The key in a root's parameters that names the group which admitted it."""
STEP_LINK: Final = "step_of"
"""The key in a root's parameters that names the command which admitted it as a step."""
UNDOES: Final = "undoes"
"""The key in a frozen plan that names the command which it reverses."""


class Kind(Enum):
    """What a command is."""

    CALL = auto()
    """A call of a wrapped tool, a connector or an author's intent."""
    PLAN = auto()
    """Several commands under one approval."""
    ARTICLE = auto()
    """The publication, draft or edit of an article."""
    WITHDRAWAL = auto()
    """Unpublishes an article."""
    STEP_RUN = auto()
    """Only runs an article's added steps, at a person's request."""

    @property
    def writes_article(self) -> bool:
        """Whether the command is one of an article's versions."""
        return self is Kind.ARTICLE or self is Kind.WITHDRAWAL

    @property
    def concerns_article(self) -> bool:
        """Whether the command is about one article, even if it leaves the post alone."""
        return self.writes_article or self is Kind.STEP_RUN

    @property
    def noun(self) -> str:
        """What a note about another request calls it."""
        return "plan" if self is Kind.PLAN else "proposal"


class Role(Enum):
    """On whose behalf a command runs."""

    STANDALONE = auto()
    """It was proposed by itself, and has its own approval."""
    SIGNED_CALL = auto()
    """A call of a plan that a person has approved."""
    CALL_UNDER_RULES = auto()
    """A call of a plan that no person has signed, so a rule may approve it."""
    ROLLBACK = auto()
    """Undoes a call of a plan that has stopped."""
    ADDED_STEP = auto()
    """A step that an operator has added after an article."""

    @property
    def is_in_plan(self) -> bool:
        """Whether a plan admitted the command. The plan then stands for it in lists, and ends it."""
        return self is not Role.STANDALONE and self is not Role.ADDED_STEP

    @property
    def can_be_proposed_again(self) -> bool:
        """Whether an agent can correct the command after a failure. If not, an operator gets the chance to retry it."""
        return self is not Role.ADDED_STEP


def derive_kind(command_type: str, object_kind: str) -> Kind:
    """Return the kind of a root with these columns."""
    if command_type == GROUP:
        return Kind.PLAN
    if command_type == STEP_RUN:
        return Kind.STEP_RUN
    if object_kind != kinds.ARTICLE:
        return Kind.CALL
    return Kind.WITHDRAWAL if command_type == WITHDRAWAL else Kind.ARTICLE


def derive_role(params: Mapping[str, Any]) -> Role:
    """Return the role of a root with these parameters."""
    if params.get(STEP_LINK):  # first, so that a link to a plan in an altered row cannot hide a step from its checks
        return Role.ADDED_STEP
    link = params.get(LINK)
    if not link:
        return Role.STANDALONE
    if link.get("rollback"):
        return Role.ROLLBACK
    return Role.CALL_UNDER_RULES if link.get("is_under_rules") else Role.SIGNED_CALL
