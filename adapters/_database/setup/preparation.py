"""Starts the setup of the database that the operator named."""

from __future__ import annotations

from contextlib import AbstractContextManager

from adapters._database.setup.plan import Plan, Request, Setup, other_database
from adapters._database.setup.url import Target


def planned(target: Target, request: Request) -> AbstractContextManager[Plan]:
    """Connect as the owner and yield the plan. Nothing is changed before `run`. Raises SetupError."""
    if request.saved and request.saved.kind != target.kind:
        raise other_database(request.saved)
    return Setup.of(target.kind)().planned(target.text, request)
