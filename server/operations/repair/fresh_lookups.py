"""Asks the external systems about a review now, for the terminal. This needs their credentials."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from execution.core.command import Review
from execution.ports import Ports
from execution.views.review_case import ReviewCase, load_review_case
from server.intents.ports import build_adapters
from server.runtime.installation import Installation


@asynccontextmanager
async def open_ports(at: Installation) -> AsyncIterator[Ports]:
    """Raises ConfigError."""
    outside = build_adapters(at)
    try:
        yield outside.ports
    finally:
        await outside.aclose()


async def load_case_with_lookups(at: Installation, review: Review) -> ReviewCase:
    """Look up every step that has started. Raises ConfigError."""
    async with open_ports(at) as ports:
        looker = at.build_observer(ports, at.throttle())
        return await load_review_case(at.store, at.catalog, at.clock, review, looker)
