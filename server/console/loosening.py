"""The inbox's notices about changes that let agents act with fewer approvals."""

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.store.approvals import loosening_log
from execution.store.approvals.loosening_log import Loosening
from execution.store.connection import Connection
from server.console.rendering import OperatorRequest
from server.jobs.access_watch import NOTICE_KIND
from server.jobs.loosening import sees_notice
from server.operations.access.loosening import ended_rule_notice
from server.permissions.viewer import Viewer

SHOWN_MS: Final = 7 * 86_400_000


@dataclass(frozen=True, slots=True)
class LooseningNotices:
    """The notices, newest first. Setting `cookie` clears them in one browser, so an agent cannot hide them."""

    notices: tuple[Loosening, ...]
    heading: str
    cookie: str


async def load_loosening(visit: OperatorRequest) -> LooseningNotices:
    """Load the recent notices that this browser has not cleared."""
    name = f"remit-loosening-{visit.request.url.port or 0}"  # browsers share cookies across ports
    cleared = visit.request.cookies.get(name, "")
    is_valid = cleared.isascii() and cleared.isdecimal() and len(cleared) < 16 and int(cleared) <= visit.now_ms
    since_ms = max(visit.now_ms - SHOWN_MS, int(cleared) if is_valid else 0)
    return await visit.at.store.read(partial(_read_notices, visit.viewer, name, since_ms, visit.now_ms))


def _read_notices(viewer: Viewer, cookie_name: str, since_ms: int, now_ms: int, conn: Connection) -> LooseningNotices:
    notices = []
    heading = "Access has changed"
    for notice in reversed(loosening_log.load(conn)):
        if notice.at_ms <= since_ms or not sees_notice(viewer, notice):
            continue
        ended = ended_rule_notice(conn, notice, now_ms)
        notices.append(ended or notice)
        if ended is None and notice.kind != NOTICE_KIND:
            heading = "Agents can now do more"
    newest_ms = max((each.at_ms for each in notices), default=0)
    return LooseningNotices(tuple(notices), heading, f"{cookie_name}={newest_ms}")
