"""Notices when the wrapped servers' files become less strict, and alerts operators to every such change."""

from contextlib import suppress
from functools import partial
from typing import Final

from execution.ports.alerts import Alert
from execution.store.approvals import loosening_log
from execution.store.approvals.loosening_log import Loosening
from execution.store.connection import Connection
from server.configuration.loader import ConfigError
from server.configuration.tool_modes import ToolMode, describe_loosening, tool_modes
from server.intents.loading import server_text
from server.intents.wrapped.file import read_toml
from server.jobs.access_watch import NOTICE_KIND
from server.jobs.alert_readers import divided
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

KIND: Final = "approval.loosened"
ACCESS_KIND: Final = "access.changed"


class ModeWatch:
    """Compares each server's file with the modes in the journal, once for each version of the file.

    Workers on different hosts may have different files for a while. Comparing only after a change keeps them from
    reporting each other's modes again and again.
    """

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._seen: dict[str, tuple[int, ...]] = {}

    async def check(self) -> None:
        """Record a notice for each server with a tool that became less restricted. Raises StoreError."""
        for name in (name for name, server in self._at.catalog.servers.items() if not server.targets):
            config = self._at.config
            path = config.path(config.settings.intent[name].file or "")
            with suppress(OSError, ConfigError):  # a broken file takes no effect
                status = path.stat()
                version = (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)
                if self._seen.get(name) == version:
                    continue
                tools = tool_modes(read_toml(server_text(config, name, path) or "", str(path)))
                await self._at.store.transact(partial(self._record, name, tools), locks=loosening_log.LOCKS)
                self._seen[name] = version

    def _record(self, server: str, tools: dict[str, ToolMode], conn: Connection) -> None:
        now_ms = self._at.clock.now_ms()
        known = loosening_log.load_modes(conn)
        before = known.get(server, {})
        if change := describe_loosening(before, tools):
            text = f"The tools of {server} are less restricted. {change}"
            advice = f"To reverse it, run `remit wrap {server}` with --ask TOOL or --off TOOL, and then `remit up`."
            loosening_log.add(conn, Loosening(kind="mode", subject=server, at_ms=now_ms, text=text, advice=advice))
        removed = dict.fromkeys(before, "off")
        modes = removed | {call: tool.mode for call, tool in tools.items()}
        if modes != before:
            loosening_log.save_modes(conn, known | {server: modes})


async def loosening_alerts(at: Installation) -> list[Alert]:
    """Return the alerts for the notices that no worker has sent yet, and record them as sent."""
    if all(each.is_alerted for each in await at.store.read(loosening_log.load)):
        return []
    notices = await at.store.transact(loosening_log.claim_unalerted, locks=loosening_log.LOCKS)
    access = [each for each in notices if each.kind == NOTICE_KIND]
    others = [each for each in notices if each.kind != NOTICE_KIND]
    alerts = []
    if whole := _access_alert(access, ADMINISTRATOR):
        alerts.append(divided(whole, partial(_access_alert, access)))
    if others:
        changes = "a change lets" if len(others) == 1 else f"{len(others)} changes let"
        alerts.append(Alert(kind=KIND, summary=f"{changes} agents do more", lines=_lines(others)))
    return alerts


def sees_notice(viewer: Viewer, notice: Loosening) -> bool:
    """Whether the person gets the notice, in the inbox or as an alert."""
    return viewer.sees_access_of(notice.subject) if notice.kind == NOTICE_KIND else viewer.sees_all


def _access_alert(notices: list[Loosening], viewer: Viewer) -> Alert | None:
    lines = _lines([each for each in notices if sees_notice(viewer, each)])
    return Alert(kind=ACCESS_KIND, summary="people, passkeys or rights were added", lines=lines) if lines else None


def _lines(notices: list[Loosening]) -> tuple[str, ...]:
    return tuple(f"{each.text} {each.advice}" for each in notices)
