"""The inbox's notices about changes that let agents act with fewer approvals."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from execution.store.approvals import loosening_log
from execution.store.approvals.loosening_log import Loosening
from server.console.rendering import OperatorRequest
from server.jobs.loosening import sees_notice

SHOWN_MS: Final = 7 * 86_400_000


@dataclass(frozen=True, slots=True)
class LooseningNotices:
    """The notices, newest first. Setting `cookie` clears them in one browser, so an agent cannot hide them."""

    notices: tuple[Loosening, ...]
    cookie: str


async def load_loosening(visit: OperatorRequest) -> LooseningNotices:
    """Load the recent notices that this browser has not cleared."""
    name = f"remit-loosening-{visit.request.url.port or 0}"  # browsers share cookies across ports
    cleared = visit.request.cookies.get(name, "")
    is_valid = cleared.isascii() and cleared.isdecimal() and len(cleared) < 16 and int(cleared) <= visit.now_ms
    since_ms = max(visit.now_ms - SHOWN_MS, int(cleared) if is_valid else 0)
    viewer = visit.viewer
    stored = await visit.at.store.read(loosening_log.load)
    notices = tuple(each for each in reversed(stored) if each.at_ms > since_ms and sees_notice(viewer, each))
    return LooseningNotices(notices, f"{name}={max((each.at_ms for each in notices), default=0)}")
