"""All evaluation scenarios, in report order."""

from tests.system.evals import asked, decided, in_trouble, under_way
from tests.system.evals.situations import SITUATIONS

__all__ = ["SITUATIONS", "asked", "decided", "in_trouble", "under_way"]
